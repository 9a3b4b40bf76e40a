//! The driver: it owns the socket and the clock, and makes the system calls that the
//! [`Node`](native_gossip_core::Node) asks for.
//!
//! One thread calls [`Driver::serve`] again and again. All others talk to it through its
//! [`Handle`].

mod clock;
mod driver;
mod handle;
mod interfaces;
mod places;
mod poller;
mod socket;
mod sys;
mod system_network;
#[cfg(test)]
mod test_support;

pub use driver::Driver;
pub use handle::{Command, Handle};
pub use places::Places;
