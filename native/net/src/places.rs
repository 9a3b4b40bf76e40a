//! A copy of each peer's *place*: the addresses and the port at which it can be dialled. A process
//! that dials a peer reads this copy, so it gets an answer at once, even while no thread is running
//! the driver.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

use native_gossip_core::{NodeName, status::Place};

use crate::handle::lock;

#[derive(Default)]
pub struct Places {
    /// Only holds peers that are in the node's own table, so it is bounded by `max_peers`.
    table: Mutex<BTreeMap<NodeName, Place>>,
    is_waiting: AtomicBool,
}

impl Places {
    /// Returns where this peer can be dialled. `None` unless it was heard lately.
    pub fn get(&self, name: &str) -> Option<Place> {
        lock(&self.table).get(name).cloned()
    }

    /// Withdraws the place of a peer that has left or was lost, until the node publishes it again.
    pub fn forget_if_gone(&self, name: &str) {
        let mut table = lock(&self.table);
        if table.get(name).is_some_and(|place| place.is_gone) {
            table.remove(name);
        }
    }

    /// Whether this node holds off connecting to peers until an older node with its name is gone.
    pub fn is_waiting(&self) -> bool {
        self.is_waiting.load(Ordering::Relaxed)
    }

    pub(crate) fn set_waiting(&self, is_waiting: bool) {
        self.is_waiting.store(is_waiting, Ordering::Relaxed);
    }

    pub(crate) fn set(&self, node: NodeName, place: Option<Place>) {
        let mut table = lock(&self.table);
        match place {
            Some(place) => table.insert(node, place),
            None => table.remove(&node),
        };
    }

    pub(crate) fn keep_only(&self, is_heard: impl Fn(&NodeName) -> bool) {
        lock(&self.table).retain(|node, _| is_heard(node));
    }
}
