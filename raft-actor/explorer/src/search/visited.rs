//! The states that a search has reached.
//!
//! Only 72 bits of each fingerprint are kept. Among a billion states, two share them with a chance of 1 in 10 000. The
//! search would then miss one of the two, but never report a run that does not exist.

use std::sync::{Mutex, MutexGuard};

use rustc_hash::{FxHashMap, FxHashSet};

use super::Model;

/// The set is split by the lowest bits of the fingerprints, so that threads rarely wait and tables grow in small steps.
const SHARDS: usize = 256;

pub(super) struct Visited<M: Model> {
    shards: Vec<Mutex<Shard<M::State>>>,
}

struct Shard<State> {
    fingerprints: FxHashSet<u64>,
    /// Used instead if states can subsume each other: for each fingerprint, the states that no other subsumes.
    maximal_states: FxHashMap<u64, Vec<State>>,
}

impl<M: Model> Visited<M> {
    pub(super) fn new() -> Self {
        let empty = |_| Mutex::new(Shard { fingerprints: FxHashSet::default(), maximal_states: FxHashMap::default() });
        Self { shards: (0..SHARDS).map(empty).collect() }
    }

    fn lock(&self, fingerprint: u128) -> MutexGuard<'_, Shard<M::State>> {
        self.shards[fingerprint as usize % SHARDS].lock().expect("no thread has panicked")
    }

    /// Takes all states out of `reached`, and moves those that are news to `new`.
    pub(super) fn insert_all(&self, model: &M, reached: &mut Vec<(u128, M::State)>, new: &mut Vec<M::State>) {
        // With one lock for many states, the processor can wait for several places of the table at once.
        let mut by_shard: Vec<Vec<usize>> =
            (0..SHARDS).map(|_| Vec::with_capacity(2 * reached.len() / SHARDS)).collect();
        reached.iter().enumerate().for_each(|(at, (fingerprint, _))| by_shard[*fingerprint as usize % SHARDS].push(at));
        let mut is_new = vec![false; reached.len()];
        for places in by_shard.into_iter().filter(|places| !places.is_empty()) {
            let mut shard = self.lock(reached[places[0]].0);
            for at in places {
                is_new[at] = shard.insert(model, (reached[at].0 >> 64) as u64, &reached[at].1);
            }
        }
        // The order is kept, because related states need the same parts of the model's tables.
        new.extend(reached.drain(..).zip(is_new).filter_map(|((_, state), is_new)| is_new.then_some(state)));
    }

    /// Removes the states that a later one of the same level subsumes. So the result does not depend on the order.
    pub(super) fn remove_subsumed(&self, model: &M, states: &mut Vec<M::State>) {
        if M::HAS_SUBSUMPTION {
            states.retain(|state| {
                let fingerprint = model.fingerprint(state);
                self.lock(fingerprint).maximal_states[&((fingerprint >> 64) as u64)]
                    .iter()
                    .any(|kept| model.subsumes(state, kept))
            });
        }
    }
}

impl<State: Clone> Shard<State> {
    fn insert<M: Model<State = State>>(&mut self, model: &M, fingerprint: u64, state: &State) -> bool {
        if !M::HAS_SUBSUMPTION {
            return self.fingerprints.insert(fingerprint);
        }
        let known = self.maximal_states.entry(fingerprint).or_default();
        let is_new = !known.iter().any(|known| model.subsumes(known, state));
        if is_new {
            known.retain(|known| !model.subsumes(state, known));
            known.push(state.clone());
        }
        is_new
    }
}
