//! Messages to single nodes, within a heartbeat that all nodes hear.
//!
//! On the wire a mention is a number without a tag. Only the node whose incarnation went into it
//! can tell its kind.

use std::ops::Deref;

use crate::util::WallTime;

/// With eight mentions, a trailer has 114 bytes without its sender.
pub const MAX_MENTIONS: usize = 8;

/// A message to the node with this incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mention {
    /// "I have heard you." That proves our heartbeat to be new, and the node mentions us in turn to
    /// prove its own. A node that doesn't know us yet also takes it as a request to dial us at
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

    /// Reads each number as a [`Mention::Twin`] to this incarnation. Any other mention yields an
    /// implausible stamp.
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
