//! Warns when a clone of the state makes the calls wait.

use std::cell::Cell;
use std::time::Duration;

use raft_actor_core::Time;

use crate::clock::Clock;

/// How long a clone may take before a warning is logged.
const SLOW: Duration = Duration::from_millis(10);
/// How long a member does not repeat the warning.
const REPORTED_FOR: Duration = Duration::from_secs(3_600);

/// Times the clones of one member's state: those for rehearsals, digests and snapshots.
pub(crate) struct SlowClones {
    /// The name of the state's type.
    state: &'static str,
    clock: Clock,
    warns_at: Cell<Time>,
}

impl SlowClones {
    pub(crate) fn new(state: &'static str, clock: Clock) -> Self {
        Self { state, clock, warns_at: Cell::default() }
    }

    /// Runs a function that clones the state, and warns if it is slow.
    pub(crate) fn time<T>(&self, clone: impl FnOnce() -> T) -> T {
        let began = self.clock.now();
        let copy = clone();
        self.note_clone(began);
        copy
    }

    fn note_clone(&self, began: Time) {
        let took = self.clock.now().since(began);
        if took >= SLOW && self.warns_at.get() <= began {
            self.warns_at.set(began.after(REPORTED_FOR));
            crate::log::warn!(
                state = self.state,
                ?took,
                "a clone of the state is slow, and all calls wait for it. Keep large maps in a raft_actor::collections::StateMap, whose \
                 clone costs nothing. It replaces a BTreeMap without a migration; see docs/guide/STATE_MACHINES.md#large-states"
            );
        }
    }
}
