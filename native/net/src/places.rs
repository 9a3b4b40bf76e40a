//! A copy of where the peers are. A dial reads it at once, even while the loop gets no thread.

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
    /// Only has peers that the node has, so `max_peers` bounds it.
    table: Mutex<BTreeMap<NodeName, Place>>,
    is_waiting: AtomicBool,
}

impl Places {
    /// `None` unless this peer is heard.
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

    /// Whether this node stays out until an older one with its name is gone.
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
