//! Uses the public items that 0a4a1d99 added to `raft_actor::handle`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};

use raft_actor::extension::Remedy;
use raft_actor::handle::{
    CannotApplyCause, Conflict, DropTimerError, FirstDifference, KeyedHandle, Metrics, NotCompared, OutboxError,
    RepairError, RepairOptions, Repaired, StateCheck, Status, StopReason, UndecodableEntry,
};
use raft_actor::{ReadError, StateMachine, WriteError};
use raft_actor_core::{LogIndex, NodeId};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::{any, take};

fn cannot_apply_cause_api() {
    let _: CannotApplyCause = CannotApplyCause::Undecodable;
    let _: CannotApplyCause = CannotApplyCause::ReplayDiffers;
    let _: CannotApplyCause = CannotApplyCause::Diverged;
    let _: CannotApplyCause = CannotApplyCause::AwaitsRepair;
    let _: CannotApplyCause = CannotApplyCause::Panicked;
    implements!(CannotApplyCause: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send);
    implements!(CannotApplyCause: Serialize + Sync);
}

fn conflict_api() {
    let _: Option<Remedy> = Conflict::remedy(any::<&Conflict>());
}

fn drop_timer_error_api() {
    if let DropTimerError::NotLeader { leader, .. } = any::<DropTimerError>() {
        take::<Option<NodeId>>(leader)
    }
    let _ = matches!(any::<DropTimerError>(), DropTimerError::NoneFails { .. });
    let _ = matches!(any::<DropTimerError>(), DropTimerError::Handwritten { .. });
    let _ = matches!(any::<DropTimerError>(), DropTimerError::Unknown { .. });
    implements!(DropTimerError: Clone + Debug + Display + std::error::Error + Send + Sync);
}

fn first_difference_api() {
    let _: LogIndex = any::<FirstDifference>().after;
    let _: LogIndex = any::<FirstDifference>().index;
    let _: Option<String> = any::<FirstDifference>().command;
    implements!(FirstDifference: Clone + Debug + Eq + PartialEq + Send + Serialize + Sync);
}

fn keyed_handle_api<S: StateMachine>() {
    implements!(KeyedHandle<S>: Clone);
}

fn metrics_api<'a, A1: IntoIterator<Item = (&'a str, u64)>>() {
    Metrics::gauges_by(any::<&mut Metrics>(), any::<&str>(), any::<&str>(), any::<&str>(), any::<A1>());
}

fn not_compared_api() {
    let _: NotCompared = NotCompared::Unknown;
}

fn outbox_error_api() {
    if let OutboxError::UnknownOutbox { known, .. } = any::<OutboxError>() {
        take::<Vec<&'static str>>(known)
    }
    let _ = matches!(any::<OutboxError>(), OutboxError::UnknownMessage { .. });
    let _ = matches!(any::<OutboxError>(), OutboxError::NeedsUpgrade { .. });
    let _: OutboxError = OutboxError::Read(any::<ReadError>());
    let _: OutboxError = OutboxError::Write(any::<WriteError>());
    implements!(OutboxError: Debug + Display + std::error::Error + From<WriteError> + From<ReadError> + Send);
    implements!(OutboxError: Sync);
}

fn repair_error_api() {
    if let RepairError::Refused { reason, .. } = any::<RepairError>() {
        take::<String>(reason)
    }
    if let RepairError::NeedsForce { reason, .. } = any::<RepairError>() {
        take::<String>(reason)
    }
    if let RepairError::Incomplete { reason, .. } = any::<RepairError>() {
        take::<String>(reason)
    }
    if let RepairError::NodeStopped { reason, .. } = any::<RepairError>() {
        take::<StopReason>(reason)
    }
    implements!(RepairError: Clone + Debug + Display + std::error::Error + Send + Sync);
}

fn repair_options_api() {
    let _: RepairOptions = RepairOptions::force(any::<RepairOptions>(), any::<bool>());
    implements!(RepairOptions: Clone + Copy + Debug + Default + Send + Sync);
}

fn repaired_api() {
    let _: NodeId = any::<Repaired>().from;
    let _: BTreeSet<NodeId> = any::<Repaired>().repaired;
    let _: LogIndex = any::<Repaired>().index;
    let _: BTreeMap<NodeId, String> = any::<Repaired>().old_states;
    implements!(Repaired: Clone + Debug + Eq + PartialEq + Send + Serialize + Sync);
}

fn state_check_api() {
    let _: BTreeSet<NodeId> = any::<StateCheck>().majority;
    let _: Option<FirstDifference> = any::<StateCheck>().first_difference;
    let _: Option<String> = any::<StateCheck>().advice;
}

fn status_api() {
    let _: Option<String> = any::<Status>().refused_migration;
    let _: u64 = any::<Status>().handler_panics;
    let _: Option<String> = any::<Status>().failing_timer;
    let _: bool = any::<Status>().has_unchecked_replay;
}

fn stop_reason_api() {
    let _: Option<Remedy> = StopReason::remedy(any::<&StopReason>());
}

fn undecodable_entry_api() {
    let _: CannotApplyCause = any::<UndecodableEntry>().cause;
    let _: Option<Remedy> = UndecodableEntry::remedy(any::<&UndecodableEntry>());
}
