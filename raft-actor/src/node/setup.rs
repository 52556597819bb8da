//! What the host passes to a new node.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use raft_actor_core::{AutopilotRules, Effects, LogIndex, NodeId, Raft};

use super::{GroupStopped, HandleChannels, MembersChanged, Timer};
use crate::handle::JoiningNode;
use crate::latency::Histogram;
use crate::log_storage::LogWriter;
use crate::observer::Observer;
use crate::replication::StreamContext;
use crate::scheduler::WakeScheduler;
use crate::state_machine::waiters::{WaiterLimit, WaitingReadsNotice};
use crate::state_machine::{Apply, GetDueAlarm, InlineMachine, Query, RestoreSnapshot, SharedSessions, TakeSnapshot};

/// The state machine's actor, without the types that the application defines.
#[derive(Clone)]
pub(crate) struct MachineAddresses {
    /// Applies entries by a direct call instead of a message, for a fast state machine on the same thread.
    pub(crate) inline: Option<Rc<dyn InlineMachine>>,
    pub(crate) apply: Recipient<Apply>,
    pub(crate) query: Recipient<Query>,
    pub(crate) waiters: Recipient<WaitingReadsNotice>,
    pub(crate) alarm: Recipient<GetDueAlarm>,
    pub(crate) take_snapshot: Recipient<TakeSnapshot>,
    pub(crate) restore: Recipient<RestoreSnapshot>,
}

/// Everything that the host passes to a new node.
pub(crate) struct NodeSetup {
    pub(crate) raft: Raft,
    pub(crate) observer: Option<Arc<dyn Observer>>,
    pub(crate) context: StreamContext,
    pub(crate) storage: LogWriter,
    pub(crate) machine: MachineAddresses,
    pub(crate) client_side: HandleChannels,
    pub(crate) effects: Rc<Cell<Effects>>,
    pub(crate) timer: Timer,
    pub(crate) scheduler: WakeScheduler,
    pub(crate) host: Recipient<GroupStopped>,
    /// The host's actor, which the node tells when the members change.
    pub(crate) members: Recipient<MembersChanged>,
    /// The addresses of other nodes that were given at the start.
    pub(crate) addresses: BTreeMap<NodeId, String>,
    /// The index of the last committed configuration that the host has handled in an earlier run.
    pub(crate) configured: LogIndex,
    /// Where the node records how long commands take to be committed.
    pub(crate) commit_times: Arc<Histogram>,
    /// What the node may change without an operator while it leads.
    pub(crate) upkeep: AutopilotRules,
    /// Returns the nodes that wait to be added to the group.
    pub(crate) joining: Rc<dyn Fn() -> Vec<JoiningNode>>,
    /// The version of commands that the state machine understands.
    pub(crate) commands_version_max: u32,
    /// The newest revision of the library's rules that this member agrees to.
    pub(crate) revision_max: u32,
    /// Whether the state machine is known to have timers or outboxes, so that the group should use that revision.
    pub(crate) needs_revision: bool,
    /// The entry with the state machine's initial state, if the log of a new group should begin with it.
    pub(crate) initial_state_entry: Option<bytes::Bytes>,
    /// The sessions that the state machine has applied.
    pub(crate) sessions: SharedSessions,
    pub(crate) waiter_limit: WaiterLimit,
    /// How long an unused session is remembered.
    pub(crate) session_lifetime: Duration,
    /// The factor that makes snapshots rarer as the state grows; see
    /// [`HostBuilder::snapshot_expansion`](crate::HostBuilder::snapshot_expansion).
    pub(crate) snapshot_expansion: u32,
    /// See [`HostBuilder::stagger_snapshots_from`](crate::HostBuilder::stagger_snapshots_from).
    pub(crate) staggers_snapshots_from_bytes: u64,
    /// See [`HostBuilder::spread_leaders`](crate::HostBuilder::spread_leaders).
    pub(crate) spreads_leaders: bool,
    /// A number that differs each time the node starts.
    pub(crate) run: u64,
}
