//! The NIF resource through which Elixir holds a [`Driver`].

use std::{
    io,
    sync::{Arc, LazyLock, Mutex, PoisonError, TryLockError},
    time::Duration,
};

use native_gossip_core::{Alert, Config, NetworkConfig, NodeName};
use native_gossip_net::{Driver, Handle};
use rustler::{Env, LocalPid, Monitor, Resource, ResourceArc};

use crate::terms::atom;

mod atoms {
    rustler::atoms! { gossip_peer }
}

/// Counts the open loops: each of them holds a clone of this `Arc`.
static OPEN: LazyLock<Arc<()>> = LazyLock::new(Arc::default);

/// The number of open loops in this BEAM.
pub(crate) fn loops() -> usize {
    Arc::strong_count(&OPEN) - 1
}

/// A loop belongs to the process that opened it, and closes when that owner exits. If another
/// process calls `serve`, it must be linked to the owner.
pub(crate) struct GossipLoop {
    /// `None` once the loop is closed. The tuple drops the driver before the clone of [`OPEN`], so
    /// a loop counts as open until its sockets are closed.
    driver: Mutex<Option<(Driver, Arc<()>)>>,
    pub(crate) handle: Handle,
    owner: LocalPid,
}

#[rustler::resource_impl]
impl Resource for GossipLoop {
    const IMPLEMENTS_DOWN: bool = true;

    fn down<'a>(&'a self, _env: Env<'a>, _owner: LocalPid, _monitor: Monitor) {
        self.handle.stop();
        self.close_if_stopped();
    }
}

impl GossipLoop {
    pub(crate) fn open(
        env: Env<'_>,
        config: Config,
        network: NetworkConfig,
    ) -> io::Result<ResourceArc<Self>> {
        let (driver, handle) = Driver::new(config, network)?;
        let driver = Mutex::new(Some((driver, Arc::clone(&OPEN))));
        let gossip_loop = ResourceArc::new(Self { driver, handle, owner: env.pid() });
        env.monitor(&gossip_loop, &env.pid());
        Ok(gossip_loop)
    }

    /// Sends `{:gossip_peer, node}` to the owner for each node that should be connected to.
    pub(crate) fn serve(
        &self,
        env: Env<'_>,
        identity: Option<NodeName>,
        debug: bool,
        slice: Duration,
    ) -> io::Result<Vec<Alert>> {
        let announce = |node: &NodeName| {
            #[cfg(feature = "fault_injection")]
            crate::fault_injection::panic_if_named("panic-serve@", node);
            // This fails if the owner has ended, which closes the loop.
            let _ = env.send(&self.owner, (atoms::gossip_peer(), atom(env, node.as_str())));
        };
        let events = self.with_driver(|driver| driver.serve(identity, debug, slice, announce));
        events.unwrap_or(Ok(Vec::new()))
    }

    /// Calls `act` with the driver, or returns `None` if the loop is closed. If another process is
    /// inside [`serve`](Self::serve), this blocks until that call returns.
    pub(crate) fn with_driver<T>(&self, act: impl FnOnce(&mut Driver) -> T) -> Option<T> {
        let mut driver = self.driver.lock().unwrap_or_else(PoisonError::into_inner);
        let result = driver.as_mut().map(|(driver, _)| act(driver));
        drop(driver);
        // If the owner exited while we held the lock, `down` couldn't close the loop, so do it
        // here.
        self.close_if_stopped();
        result
    }

    fn close_if_stopped(&self) {
        if self.handle.is_stopped() {
            let driver = match self.driver.try_lock() {
                Ok(mut driver) => driver.take(),
                Err(TryLockError::Poisoned(driver)) => driver.into_inner().take(),
                Err(TryLockError::WouldBlock) => None,
            };
            drop(driver);
        }
    }
}
