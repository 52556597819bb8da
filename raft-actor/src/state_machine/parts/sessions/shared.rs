//! The sessions of a member, shared by its state machine and its node.
//!
//! The state machine changes them when it applies commands. The node asks, while it leads, whether a client may open a
//! session. The two may run on different threads. No code of the user runs while the sessions are locked.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::Sessions;
use crate::state_machine::api::variants::SharedVariants;
use crate::state_machine::formats::versions::Versions;

/// The shared sessions. Clones refer to the same sessions.
#[derive(Debug, Clone)]
pub(crate) struct SharedSessions(pub(super) Arc<Mutex<Sessions>>);

impl From<Sessions> for SharedSessions {
    fn from(sessions: Sessions) -> Self {
        Self(Arc::new(Mutex::new(sessions)))
    }
}

impl SharedSessions {
    /// Locks the sessions. The other thread has to wait meanwhile.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Sessions> {
        // Only our own code runs under this lock, and it leaves the sessions consistent, so continue with a poisoned
        // mutex.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the list of the applied commands' variants, which the sessions store.
    pub(crate) fn variants(&self) -> SharedVariants {
        Arc::clone(&self.0) as SharedVariants
    }

    /// See [`Sessions::frozen`].
    pub(crate) fn frozen(&self) -> Sessions {
        self.lock().frozen()
    }

    /// Returns the log time in milliseconds, and the version of commands and the revision that the group uses.
    pub(crate) fn time_and_version(&self) -> (u64, Versions) {
        let sessions = self.lock();
        (sessions.time_ms(), sessions.versions())
    }
}
