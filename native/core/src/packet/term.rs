//! As much of Erlang's external term format as it takes to read an atom, and to find the end of any other term.

use std::borrow::Cow;

pub(super) const SMALL_ATOM_UTF8: u8 = 119;
const ATOM_UTF8: u8 = 118;
/// Atoms in Latin-1, as OTP 25 and earlier send them.
const SMALL_ATOM: u8 = 115;
const ATOM: u8 = 100;

/// Levels of terms within terms. Each takes a frame on the small stack of a dirty scheduler.
const MAX_DEPTH: usize = 32;

/// Returns the atom at the start, and what follows it.
#[inline(always)] // Twice for every heartbeat.
pub(super) fn read_atom(bytes: &[u8]) -> Option<(Cow<'_, str>, &[u8])> {
    let (tag, rest) = bytes.split_first()?;
    let (len, rest) = match *tag {
        SMALL_ATOM_UTF8 | SMALL_ATOM => number::<1>(rest)?,
        ATOM_UTF8 | ATOM => number::<2>(rest)?,
        _ => return None,
    };
    let (text, rest) = rest.split_at_checked(len)?;
    if matches!(*tag, SMALL_ATOM_UTF8 | ATOM_UTF8) || text.is_ascii() {
        Some((std::str::from_utf8(text).ok()?.into(), rest))
    } else {
        Some((text.iter().copied().map(char::from).collect(), rest))
    }
}

/// Returns what follows this many terms. Each takes a byte at least, so a forged count costs nothing.
pub(super) fn skip(bytes: &[u8], terms: usize, depth: usize) -> Option<&[u8]> {
    (0..terms).try_fold(bytes, |bytes, _| {
        if let Some((_, rest)) = read_atom(bytes) {
            return Some(rest);
        }
        let (inner_terms, data, rest) = layout(bytes).filter(|_| depth < MAX_DEPTH)?;
        skip(rest, inner_terms, depth + 1)?.get(data..)
    })
}

/// Reads the header of any term but an atom. Returns how many terms follow it, how many bytes follow those, and the rest.
fn layout(bytes: &[u8]) -> Option<(usize, usize, &[u8])> {
    let (tag, rest) = bytes.split_first()?;
    let (n, rest) = match *tag {
        104 | 110 => number::<1>(rest)?,
        90 | 107 => number::<2>(rest)?,
        77 | 105 | 108 | 109 | 111 | 112 | 116 => number::<4>(rest)?,
        _ => (0, rest),
    };
    let (terms, data) = match *tag {
        97 => (0, 1),                             // small integer
        98 => (0, 4),                             // integer
        70 => (0, 8),                             // float
        99 => (0, 31),                            // float as text
        107 | 109 => (0, n),                      // string, binary
        77 | 110 | 111 => (0, n.checked_add(1)?), // bitstring, big integers
        106 => (0, 0),                            // empty list
        108 => (n.checked_add(1)?, 0),            // list with its tail
        104 | 105 => (n, 0),                      // tuples
        116 => (n.checked_mul(2)?, 0),            // map
        88 | 120 => (1, 12),                      // pid, large port
        89 => (1, 8),                             // port
        90 => (1, 4 + 4 * n),                     // reference
        112 => (0, n.checked_sub(4)?),            // closure
        113 => (3, 0),                            // captured function
        _ => return None,
    };
    Some((terms, data, rest))
}

/// Reads a big-endian number of `N` bytes.
pub(super) fn number<const N: usize>(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let (digits, rest) = bytes.split_first_chunk::<N>()?;
    Some((digits.iter().fold(0, |number, digit| number << 8 | usize::from(*digit)), rest))
}
