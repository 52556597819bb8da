//! Clients that were evicted to make room for others, before their lifetime was over.
//!
//! Their answers are lost, so a command that such a client sends again may have been applied. To detect this, the hash
//! of the client's name is kept until the end of its lifetime.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::CLIENTS_MAX;

/// Number of evicted clients after which no new client may open a session. They occupy 25 MB then.
const EVICTED_MAX: usize = 1 << 19;

/// The evicted clients, by the hash of their names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct EvictedClients {
    /// The end of each client's lifetime, in milliseconds of log time, by hash.
    ends: Arc<BTreeMap<u64, u64>>,
    /// The evicted clients as pairs of the end of their lifetime and the hash of their name, earliest end first.
    order: BTreeSet<(u64, u64)>,
}

impl From<BTreeMap<u64, u64>> for EvictedClients {
    fn from(ends: BTreeMap<u64, u64>) -> Self {
        Self { order: ends.iter().map(|(hash, ends_ms)| (*ends_ms, *hash)).collect(), ends: Arc::new(ends) }
    }
}

impl EvictedClients {
    /// Returns a copy that is only good for saving. It shares the clients, and lacks their order.
    pub(super) fn frozen(&self) -> Self {
        Self { ends: Arc::clone(&self.ends), order: BTreeSet::new() }
    }

    /// Returns the end of each client's lifetime, by the hash of its name.
    pub(super) fn all(&self) -> &BTreeMap<u64, u64> {
        &self.ends
    }

    /// Returns the end of this client's lifetime, if the client was evicted.
    pub(super) fn ends_ms(&self, client: &str) -> Option<u64> {
        self.ends.get(&hash(client)).copied()
    }

    /// Returns whether no more clients can be recorded. The leader then lets no client open a session, so that no other
    /// has to be evicted.
    pub(super) fn is_full(&self) -> bool {
        self.ends.len() >= EVICTED_MAX
    }

    /// Records an evicted client. Returns the hashes whose record has changed.
    pub(super) fn insert(&mut self, client: &str, ends_ms: u64) -> impl Iterator<Item = u64> + use<> {
        let hash = hash(client);
        if let Some(before) = Arc::make_mut(&mut self.ends).insert(hash, ends_ms) {
            self.order.remove(&(before, hash));
        }
        self.order.insert((ends_ms, hash));
        // Once `EVICTED_MAX` is reached, no client can open a session. But clients that have one may still be evicted
        // because of large answers, so record those, too. This higher bound is exceeded only if a leader of an earlier
        // build ignores `EVICTED_MAX`.
        let has_too_many = self.ends.len() > EVICTED_MAX + 2 * CLIENTS_MAX;
        let dropped = has_too_many.then(|| self.pop_first()).flatten();
        std::iter::once(hash).chain(dropped)
    }

    /// Returns whether the lifetime of any evicted client is over.
    fn has_expired_client(&self, time_ms: u64) -> bool {
        self.order.first().is_some_and(|(ends_ms, _)| *ends_ms < time_ms)
    }

    /// Forgets clients whose lifetime is over, and returns their hashes.
    pub(super) fn forget_ended(&mut self, time_ms: u64) -> impl Iterator<Item = u64> {
        std::iter::from_fn(move || if self.has_expired_client(time_ms) { self.pop_first() } else { None })
    }

    fn pop_first(&mut self) -> Option<u64> {
        let (_, hash) = self.order.pop_first()?;
        Arc::make_mut(&mut self.ends).remove(&hash);
        Some(hash)
    }
}

/// Hashes a client's name with FNV-1a. The hash is stored on disk, so it must not change. Among a million names, two
/// have the same hash once in 30 million cases. The second of these clients would be told that its session has expired.
pub(super) fn hash(client: &str) -> u64 {
    client.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
}
