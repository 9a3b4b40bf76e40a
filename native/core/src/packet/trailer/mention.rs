//! Messages to single nodes, within a heartbeat that all nodes hear.
//!
//! On the wire an echo is a number without a tag. Only the node whose incarnation went into it can tell its kind.

use std::ops::Deref;

use crate::util::WallTime;

/// With eight echoes, a trailer has 114 bytes without its sender.
pub const MAX_ECHOES: usize = 8;

/// A message to the node with this incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Echo {
    /// "I have heard you." That proves our heartbeat to be new, and the node echoes us in turn to prove its own. A node
    /// that doesn't know us yet also takes it as a request to dial us at once.
    Heard { incarnation: u64 },
    /// "Send heartbeats."
    Question { incarnation: u64 },
    /// To a node with our name: "I have heard your heartbeat with this stamp."
    Twin { incarnation: u64, stamp: WallTime },
}

impl Echo {
    fn number(self) -> u64 {
        match self {
            Self::Heard { incarnation } => incarnation,
            Self::Question { incarnation } => !incarnation,
            Self::Twin { incarnation, stamp } => incarnation ^ stamp.millis(),
        }
    }
}

/// The echoes of a heartbeat, as on the wire. Any after the eighth are left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EchoList {
    numbers: [u64; MAX_ECHOES],
    count: usize,
}

impl EchoList {
    pub(crate) fn of(echoes: impl Iterator<Item = Echo>) -> Self {
        echoes.map(Echo::number).collect()
    }

    pub(crate) fn has(&self, echo: Echo) -> bool {
        self.contains(&echo.number())
    }

    /// Reads each number as an [`Echo::Twin`] to this incarnation. Any other echo yields an implausible stamp.
    pub(crate) fn twin_stamps(&self, incarnation: u64) -> impl Iterator<Item = WallTime> {
        self.iter().map(move |number| WallTime::from_millis(number ^ incarnation))
    }
}

impl FromIterator<u64> for EchoList {
    fn from_iter<I: IntoIterator<Item = u64>>(numbers: I) -> Self {
        let mut echoes = Self::default();
        for (element, number) in echoes.numbers.iter_mut().zip(numbers) {
            *element = number;
            echoes.count += 1;
        }
        echoes
    }
}

impl Deref for EchoList {
    type Target = [u64];

    fn deref(&self) -> &[u64] {
        self.numbers.get(..self.count).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_echo_has_its_number_on_the_wire() {
        let (incarnation, stamp) = (0x0102_0304_0506_0708, WallTime::from_millis(0xff));
        let echoes = [
            Echo::Heard { incarnation },
            Echo::Question { incarnation },
            Echo::Twin { incarnation, stamp },
        ];
        let list = EchoList::of(echoes.into_iter());
        assert_eq!(*list, [0x0102_0304_0506_0708, 0xfefd_fcfb_faf9_f8f7, 0x0102_0304_0506_07f7]);
        assert_eq!(list.twin_stamps(incarnation).last(), Some(stamp));
    }
}
