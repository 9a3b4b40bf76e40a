//! Sleeping until there are packets, interface changes or commands.
//!
//! This uses mio rather than the `polling` crate, which needs an unsafe function to register a
//! socket. This workspace forbids unsafe code.

use std::{
    io,
    sync::{Arc, Weak},
    time::Duration,
};

use mio::{Events, Interest, Poll, Token, Waker, event::Source};

pub(crate) const SOCKET: Token = Token(0);
/// The token of the socket that reports interface changes.
pub(crate) const INTERFACES: Token = Token(1);
const COMMAND: Token = Token(2);

pub(crate) struct Poller {
    poll: Poll,
    events: Events,
    /// The poller holds the only lasting reference, so the waker's descriptor closes together with
    /// the loop. If handles owned it, it would stay open until the BEAM had garbage collected the
    /// last of them.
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

    /// Registers `source`, so that the sleep ends when it becomes readable. There is no need to
    /// deregister it: closing it is enough.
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
