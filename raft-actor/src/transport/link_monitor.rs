//! What a host and its transport tell each other about the links to other hosts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft_actor_core::{NodeId, Time};

use crate::clock::Clock;

/// After how many election timeouts without any sign of life a connection counts as dead.
const DEAD_AFTER_TIMEOUTS: u32 = 3;
/// Maximum number of peers whose arrivals are remembered. The oldest one makes room.
const PEERS_MAX: usize = 1 << 10;

/// Lets a [transport](super::Transport::monitor_links) report that data arrives at a peer. Clones share their records, and any
/// thread may use them.
#[derive(Debug, Clone)]
pub struct LinkMonitor {
    arrivals: Arc<Mutex<BTreeMap<NodeId, Time>>>,
    clock: Clock,
    election_timeout: Duration,
}

impl LinkMonitor {
    pub(crate) fn new(clock: Clock, election_timeout: Duration) -> Self {
        Self { arrivals: Arc::default(), clock, election_timeout }
    }

    /// Returns how long a connection may give no sign of life before the transport should replace it.
    pub fn dead_after(&self) -> Duration {
        self.election_timeout.saturating_mul(DEAD_AFTER_TIMEOUTS)
    }

    /// Records that `peer` has just received some bytes of [`send`](super::Outbound::send), even if only a part of a message.
    /// Once in 16 KiB is enough. Urgent messages do not count.
    pub fn record_arrival(&self, peer: NodeId) {
        let now = self.clock.now();
        let mut arrivals = self.arrivals();
        arrivals.insert(peer, now);
        if arrivals.len() > PEERS_MAX
            && let Some((&oldest, _)) = arrivals.iter().min_by_key(|(_, at)| **at)
        {
            arrivals.remove(&oldest);
        }
    }

    /// Returns when bytes have last arrived at `peer`.
    pub(crate) fn arrived_at(&self, peer: NodeId) -> Option<Time> {
        self.arrivals().get(&peer).copied()
    }

    fn arrivals(&self) -> MutexGuard<'_, BTreeMap<NodeId, Time>> {
        // Every change is a single insertion or removal, so continue with a poisoned mutex.
        self.arrivals.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
