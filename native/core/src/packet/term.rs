//! As much of Erlang's external term format as it takes to read an atom, and to find the end of any
//! other term.

use std::borrow::Cow;

// The tags, with their names in Erlang's documentation.
const NEW_FLOAT: u8 = 70;
const BIT_BINARY: u8 = 77;
const NEW_PID: u8 = 88;
const NEW_PORT: u8 = 89;
const NEWER_REFERENCE: u8 = 90;
const SMALL_INTEGER: u8 = 97;
const INTEGER: u8 = 98;
const FLOAT: u8 = 99;
const ATOM: u8 = 100;
const SMALL_TUPLE: u8 = 104;
const LARGE_TUPLE: u8 = 105;
const NIL: u8 = 106;
const STRING: u8 = 107;
const LIST: u8 = 108;
const BINARY: u8 = 109;
const SMALL_BIG: u8 = 110;
const LARGE_BIG: u8 = 111;
const NEW_FUN: u8 = 112;
const EXPORT: u8 = 113;
const SMALL_ATOM: u8 = 115;
const MAP: u8 = 116;
const ATOM_UTF8: u8 = 118;
pub(super) const SMALL_ATOM_UTF8: u8 = 119;
const V4_PORT: u8 = 120;

/// The limit on nested terms. Each level takes a frame on the small stack of a dirty scheduler.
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
        // Latin-1, as OTP 25 and earlier send it.
        Some((text.iter().copied().map(char::from).collect(), rest))
    }
}

/// Returns what follows this many terms.
///
/// Each term takes at least one byte, so the loop fails at the end of the packet, however large a
/// forged count is.
pub(super) fn skip(mut bytes: &[u8], terms: usize, depth: usize) -> Option<&[u8]> {
    for _ in 0..terms {
        bytes = skip_one(bytes, depth)?;
    }
    Some(bytes)
}

fn skip_one(bytes: &[u8], depth: usize) -> Option<&[u8]> {
    if let Some((_, rest)) = read_atom(bytes) {
        return Some(rest);
    }
    if depth >= MAX_DEPTH {
        return None;
    }
    let (tag, rest) = bytes.split_first()?;
    let (size, rest) = read_size(*tag, rest)?;
    let (inner_terms, data_bytes) = contents(*tag, size)?;
    skip(rest, inner_terms, depth + 1)?.get(data_bytes..)
}

/// Reads the size that follows some tags. It is 0 for the others.
fn read_size(tag: u8, bytes: &[u8]) -> Option<(usize, &[u8])> {
    match tag {
        SMALL_TUPLE | SMALL_BIG => number::<1>(bytes),
        NEWER_REFERENCE | STRING => number::<2>(bytes),
        BIT_BINARY | LARGE_TUPLE | LIST | BINARY | LARGE_BIG | NEW_FUN | MAP => number::<4>(bytes),
        _ => Some((0, bytes)),
    }
}

/// How many terms follow a tag and its size, and how many bytes follow those.
fn contents(tag: u8, size: usize) -> Option<(usize, usize)> {
    Some(match tag {
        SMALL_INTEGER => (0, 1),
        INTEGER => (0, 4),
        NEW_FLOAT => (0, 8),
        FLOAT => (0, 31),
        STRING | BINARY => (0, size),
        // An extra byte precedes the data: the number of bits in a bitstring's last byte, or the
        // sign of an integer.
        BIT_BINARY | SMALL_BIG | LARGE_BIG => (0, size.checked_add(1)?),
        NIL => (0, 0),
        // The elements are followed by one more term, the list's tail.
        LIST => (size.checked_add(1)?, 0),
        SMALL_TUPLE | LARGE_TUPLE => (size, 0),
        MAP => (size.checked_mul(2)?, 0),
        // These begin with the name of their node.
        NEW_PID | V4_PORT => (1, 12),
        NEW_PORT => (1, 8),
        NEWER_REFERENCE => (1, 4 + 4 * size),
        // The size of a fun includes the four bytes of the size field.
        NEW_FUN => (0, size.checked_sub(4)?),
        EXPORT => (3, 0),
        _ => return None,
    })
}

/// Reads a big-endian number of `N` bytes.
pub(super) fn number<const N: usize>(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let (digits, rest) = bytes.split_first_chunk::<N>()?;
    Some((digits.iter().fold(0, |number, digit| number << 8 | usize::from(*digit)), rest))
}
