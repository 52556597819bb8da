//! Uses the public items that d442502c added to `raft_actor::handle`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::time::Duration;

use raft_actor::handle::{BuildStatus, CannotApplyCause, StateCheck, StateCheckError, Status};
use raft_actor_core::{LogIndex, NodeId, Precedence};
use serde::Serialize;

use super::super::any;

fn build_status_api() {
    let _: String = any::<BuildStatus>().own;
    let _: Option<String> = any::<BuildStatus>().in_charge;
    let _: bool = any::<BuildStatus>().is_standby;
    let _: BTreeMap<NodeId, String> = any::<BuildStatus>().members;
    let _: Option<String> = any::<BuildStatus>().waits_for;
    let _: bool = any::<BuildStatus>().is_held;
    let _: Option<String> = any::<BuildStatus>().not_ready;
    let _: Duration = any::<BuildStatus>().snapshot_time;
    let _: Duration = any::<BuildStatus>().stop_timeout;
    implements!(BuildStatus: Clone + Debug + Default + Eq + PartialEq + Send + Serialize + Sync);
}

fn cannot_apply_cause_api() {
    let _: CannotApplyCause = CannotApplyCause::AwaitsSnapshot;
}

fn state_check_api() {
    let _: BTreeSet<NodeId> = any::<StateCheck>().acknowledged;
}

fn state_check_error_api() {
    let _ = matches!(any::<StateCheckError>(), StateCheckError::Standby { .. });
}

fn status_api() {
    let _: BTreeMap<NodeId, Precedence> = any::<Status>().precedences;
    let _: Option<LogIndex> = any::<Status>().results_kept_through;
    let _: Option<Box<BuildStatus>> = any::<Status>().builds;
    let _: Precedence = Status::precedence(any::<&Status>(), any::<NodeId>());
}
