//! Warns when a clone of the state makes the calls wait.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use raft_actor_core::Time;

use crate::clock::Clock;

/// How long a clone may take before a warning is logged.
const SLOW: Duration = Duration::from_millis(10);
/// How long a member does not repeat the warning.
const REPORTED_FOR: Duration = Duration::from_secs(3_600);

/// Times the clones of a state: those for rehearsals, digests, snapshots and atomic handlers.
pub(crate) struct SlowClones {
    clock: Clock,
    warns_at_us: AtomicU64,
}

impl SlowClones {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { clock, warns_at_us: AtomicU64::new(0) }
    }

    /// Runs a function that clones the state, whose type has this name, and warns if it is slow.
    pub(crate) fn time<T>(&self, state: &str, clone: impl FnOnce() -> T) -> T {
        let began = self.clock.now();
        let copy = clone();
        self.note_clone(state, began);
        copy
    }

    pub(super) fn note_clone(&self, state: &str, began: Time) {
        let took = self.clock.now().since(began);
        if took >= SLOW && self.warns_at_us.load(Ordering::Relaxed) <= began.as_micros() {
            self.warns_at_us.store(began.after(REPORTED_FOR).as_micros(), Ordering::Relaxed);
            crate::log::warn!(
                state,
                ?took,
                "a clone of the state is slow, and all calls wait for it. Keep large maps in a raft_actor::collections::StateMap, whose \
                 clone costs nothing. It replaces a BTreeMap without a migration; see docs/guide/STATE_MACHINES.md#large-states"
            );
        }
    }
}
