//! Why a member that runs serves nothing.

use std::sync::Arc;

use raft_actor_core::LogIndex;
use serde::{Deserialize, Serialize};

use super::Failure;
use crate::remedy::Remedy;

/// The entry at which a member has stopped serving, and why. The member still votes and stores the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Fault {
    /// The index of the entry.
    pub index: LogIndex,
    /// The error of the decoder. For other causes, what has happened and what to do.
    pub reason: Arc<str>,
    /// The kind of the problem.
    pub cause: FaultCause,
    #[serde(skip)]
    pub(crate) remedy: Option<Remedy>,
    /// Whether even an accepted replay must not leave the entry out.
    #[serde(skip)]
    pub(crate) is_essential: bool,
    /// Whether the leader answers this member's queries.
    #[serde(skip)]
    pub(crate) passes_queries_on: bool,
    /// Whether a verdict had stopped this member before it halted.
    #[serde(skip)]
    pub(crate) follows_verdict: bool,
}

/// Why a member serves nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum FaultCause {
    /// Its build cannot decode a committed entry.
    Undecodable,
    /// It has replayed its log to another state than it had before.
    ReplayDiffers,
    /// A check has found different states, and its own is not the one that serves.
    Diverged,
    /// It waits for the state of another member, during a [repair](crate::RaftAdmin::repair).
    AwaitsRepair,
    /// It is [supervised](crate::HostBuilder::supervised), and a handler has panicked that the leader has not marked as failed.
    Panicked,
    /// A migration is pending, and another build may apply a command in another way. It waits for the snapshot of such a member.
    AwaitsSnapshot,
}

impl Fault {
    /// Returns what the text advises, if a program may have an option for that.
    #[doc(hidden)]
    pub fn remedy(&self) -> Option<Remedy> {
        self.remedy
    }

    pub(crate) fn new(cause: FaultCause, index: LogIndex, reason: impl Into<Arc<str>>) -> Self {
        let reason = reason.into();
        Self {
            index,
            reason,
            cause,
            remedy: None,
            is_essential: false,
            passes_queries_on: false,
            follows_verdict: false,
        }
    }

    pub(crate) fn of_panic(index: LogIndex) -> Self {
        let reason = format!(
            "a handler has panicked at entry {index}, so this node serves nothing, and only votes and stores the log. Its standard error \
             has the panic. Start it with a corrected build; see docs/guide/STATE_MACHINES.md#supervision"
        );
        Self::new(FaultCause::Panicked, index, reason)
    }

    /// Returns what has happened and what to do, in whole sentences.
    pub(crate) fn explanation(&self) -> Arc<str> {
        let Self { index, reason, cause, .. } = self;
        if *cause != FaultCause::Undecodable {
            return Arc::clone(reason);
        }
        Arc::from(format!(
            "this node cannot decode entry {index} and applies nothing any more: {reason}. If its build is older than the \
             command, run the newer one on it. If its build is newer and cannot read what an older one wrote, give the fields \
             that it adds #[serde(default)]"
        ))
    }

    pub(crate) fn failure(&self, maybe_applied: bool) -> Failure {
        Failure::CannotApply { index: self.index, reason: self.explanation(), maybe_applied }
    }
}
