//! A *mention* is an entry in a signed heartbeat's trailer that addresses one *incarnation*, which
//! is the random number that identifies one run of a node. All nodes receive the heartbeat, but
//! only that node acts on the mention.
//!
//! On the wire, a mention is a number that is computed from the incarnation, with no tag for its
//! kind. A node finds the mentions that address it, and their kinds, by comparing the numbers with
//! what its own incarnation would yield.

use std::ops::Deref;

use crate::util::WallTime;

/// The most mentions in one heartbeat. With eight, a trailer takes 114 of its 255 bytes, not
/// counting the section that describes the sender.
pub const MAX_MENTIONS: usize = 8;

/// A message to the node with this incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mention {
    /// "I have heard you." We can only know the node's incarnation from its heartbeats, so this
    /// proves that our heartbeat isn't an old recording. The node then mentions us, to prove the
    /// same of its own. A node that doesn't know us yet also takes this as a request to dial us at
    /// once.
    Heard { incarnation: u64 },
    /// "Send heartbeats."
    Question { incarnation: u64 },
    /// To a node with our name: "I have heard your heartbeat with this stamp."
    Twin { incarnation: u64, stamp: WallTime },
}

impl Mention {
    fn number(self) -> u64 {
        match self {
            Self::Heard { incarnation } => incarnation,
            Self::Question { incarnation } => !incarnation,
            Self::Twin { incarnation, stamp } => incarnation ^ stamp.millis(),
        }
    }
}

/// The mentions of a heartbeat, as on the wire. Any after the eighth are left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MentionList {
    numbers: [u64; MAX_MENTIONS],
    count: usize,
}

impl MentionList {
    pub(crate) fn of(mentions: impl Iterator<Item = Mention>) -> Self {
        mentions.map(Mention::number).collect()
    }

    pub(crate) fn has(&self, mention: Mention) -> bool {
        self.contains(&mention.number())
    }

    /// Decodes every mention as if it were a [`Mention::Twin`] to this incarnation, and returns the
    /// stamps. Any other mention decodes to an implausible stamp, which the caller has to filter
    /// out.
    pub(crate) fn twin_stamps(&self, incarnation: u64) -> impl Iterator<Item = WallTime> {
        self.iter().map(move |number| WallTime::from_millis(number ^ incarnation))
    }
}

impl FromIterator<u64> for MentionList {
    fn from_iter<I: IntoIterator<Item = u64>>(numbers: I) -> Self {
        let mut mentions = Self::default();
        for (element, number) in mentions.numbers.iter_mut().zip(numbers) {
            *element = number;
            mentions.count += 1;
        }
        mentions
    }
}

impl Deref for MentionList {
    type Target = [u64];

    fn deref(&self) -> &[u64] {
        self.numbers.get(..self.count).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_mention_has_its_number_on_the_wire() {
        let (incarnation, stamp) = (0x0102_0304_0506_0708, WallTime::from_millis(0xff));
        let mentions = [
            Mention::Heard { incarnation },
            Mention::Question { incarnation },
            Mention::Twin { incarnation, stamp },
        ];
        let list = MentionList::of(mentions.into_iter());
        assert_eq!(*list, [0x0102_0304_0506_0708, 0xfefd_fcfb_faf9_f8f7, 0x0102_0304_0506_07f7]);
        assert_eq!(list.twin_stamps(incarnation).last(), Some(stamp));
    }
}
