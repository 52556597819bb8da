//! Finds a way around a cut link.
//!
//! When a request to a host stays without an answer, this host pings it, both directly and through other hosts. If only another host
//! reaches it, all requests go through that one until the link works again. Requests may arrive twice and out of order anyway, so only
//! progress depends on the way.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use raft_actor::NodeId;
use raft_actor::consensus::Time;
use tokio::sync::Notify;

use super::backlog::Backlog;

/// How this host reaches another one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Way {
    #[default]
    Direct,
    Through(NodeId),
    None,
}

#[derive(Default)]
pub(super) struct Link {
    pub(super) way: Way,
    pub(super) is_watched: bool,
    pub(super) is_doubted: bool,
    /// Whether the host's machine has refused a connection since the host last answered.
    pub(super) has_exited: bool,
    /// The number of probes that have ended.
    pub(super) probes: u64,
}

/// The links that are in doubt or do not work, and the requests that wait for each link.
#[derive(Default)]
pub(crate) struct Links {
    by_host: Mutex<BTreeMap<NodeId, Link>>,
    pub(super) has_changed: Notify,
    /// Notified when a link is doubted, or has lost messages.
    pub(crate) has_trouble: Notify,
    backlogs: Mutex<BTreeMap<NodeId, Backlog>>,
}

impl Links {
    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Link>> {
        self.by_host.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn backlogs(&self) -> MutexGuard<'_, BTreeMap<NodeId, Backlog>> {
        self.backlogs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the requests to a host are late because the link that they take is full.
    pub(super) fn is_full_and_moves(&self, host: NodeId, now: Time) -> bool {
        let next = self.next_hop(host);
        self.backlogs().get(&next).is_some_and(|backlog| backlog.is_full_and_moves(now))
    }

    /// Returns the host at the other end of the link that the requests to `host` take.
    pub(super) fn next_hop(&self, host: NodeId) -> NodeId {
        if let Way::Through(relay) = self.way(host) { relay } else { host }
    }

    pub(crate) fn way(&self, host: NodeId) -> Way {
        self.lock().get(&host).map_or(Way::Direct, |link| link.way)
    }

    /// Returns the hosts that this one reaches only through another.
    pub(crate) fn detoured(&self) -> Vec<NodeId> {
        self.lock().iter().filter(|(_, link)| matches!(link.way, Way::Through(_))).map(|(host, _)| *host).collect()
    }

    pub(crate) fn has_exited(&self, host: NodeId) -> bool {
        self.lock().get(&host).is_some_and(|link| link.has_exited)
    }

    pub(super) fn record_exit(&self, host: NodeId) {
        self.lock().entry(host).or_default().has_exited = true;
        self.doubt(host);
    }

    /// Has the link to a host probed soon.
    pub(crate) fn doubt(&self, host: NodeId) {
        if !std::mem::replace(&mut self.lock().entry(host).or_default().is_doubted, true) {
            self.has_trouble.notify_one();
            self.has_changed.notify_waiters();
        }
    }

    /// Returns the way that the next probe finds.
    pub(super) async fn check(&self, host: NodeId) -> Way {
        self.doubt(host);
        let before = self.lock().get(&host).map(|link| link.probes);
        self.wait_for(|links| (links.get(&host).map(|link| link.probes) != before).then_some(())).await;
        self.way(host)
    }

    pub(super) async fn wait_for<R>(&self, find: impl Fn(&mut BTreeMap<NodeId, Link>) -> Option<R>) -> R {
        loop {
            let changed = self.has_changed.notified();
            if let Some(found) = find(&mut self.lock()) {
                return found;
            }
            changed.await;
        }
    }
}
