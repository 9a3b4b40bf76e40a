//! Sleeping until there are packets, interface changes or commands.
//!
//! By mio, as `polling` registers sockets by an unsafe function, and this workspace forbids unsafe
//! code.

use std::{
    io,
    sync::{Arc, Weak},
    time::Duration,
};

use mio::{Events, Interest, Poll, Token, Waker, event::Source};

pub(crate) const SOCKET: Token = Token(0);
/// What reports interface changes.
pub(crate) const INTERFACES: Token = Token(1);
const COMMAND: Token = Token(2);

pub(crate) struct Poller {
    poll: Poll,
    events: Events,
    /// Owned here, so that its descriptor closes with the loop, not when the BEAM collects the last
    /// reference to that.
    waker: Arc<Waker>,
}

impl Poller {
    pub(crate) fn new() -> io::Result<Self> {
        let poll = Poll::new()?;
        let waker = Arc::new(Waker::new(poll.registry(), COMMAND)?);
        Ok(Self { poll, events: Events::with_capacity(3), waker })
    }

    /// Lets other threads end the sleep.
    pub(crate) fn waker(&self) -> Weak<Waker> {
        Arc::downgrade(&self.waker)
    }

    /// From now on, `source` ends the sleep. Closing it is enough to forget it.
    pub(crate) fn watch(&self, source: &mut impl Source, token: Token) -> io::Result<()> {
        self.poll.registry().register(source, token, Interest::READABLE)
    }

    /// Sleeps until something happens or the time is over. Returns whether interfaces have changed.
    pub(crate) fn wait(&mut self, timeout: Duration) -> io::Result<bool> {
        match self.poll.poll(&mut self.events, Some(timeout)) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(false),
            waited => waited.map(|()| self.events.iter().any(|event| event.token() == INTERFACES)),
        }
    }
}
