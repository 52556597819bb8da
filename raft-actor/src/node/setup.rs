//! What the host passes to a new member.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::Duration;

use actix::{Addr, Recipient};
use raft_actor_core::{AutopilotRules, LogIndex, NodeId, Raft, Term, Time};

use super::{GroupStopped, MemberAddress, MembersChanged};
use crate::callers::Failure;
use crate::events::EventPublisher;
use crate::handle::{ClientQueue, JoiningNode, NodeStopped, StatusWriter, StopReason, Subscriptions};
use crate::latency::Histogram;
use crate::log_storage::LogCounters;
use crate::observer::Observer;
use crate::replication::StreamContext;
use crate::state_machine::guard::{RecentDigests, StateAtStart};
use crate::state_machine::waiters::WaiterLimit;
use crate::state_machine::{InlineMachine, SharedSessions, StateMachineActor};

/// The state machine's actor, without the types that the application defines.
#[derive(Clone)]
pub(crate) struct MachineAddresses {
    /// Applies entries by a direct call instead of a message, for a fast state machine on the same thread.
    pub(crate) inline: Option<Rc<dyn InlineMachine>>,
    pub(crate) actor: Addr<StateMachineActor>,
}

/// The member's side of the request queue and the events that it shares with its handles.
pub(crate) struct HandleChannels {
    pub(crate) queue: ClientQueue,
    pub(crate) subscriptions: Subscriptions,
    pub(crate) events: EventPublisher,
}

impl HandleChannels {
    /// Closes the queue for good, and tells waiting callers and subscribers why.
    pub(super) fn close(&self, reason: &StopReason, term: Term, now: Time) {
        let failure = match reason {
            StopReason::ShutDown => Failure::ShuttingDown,
            reason => Failure::NodeStopped { reason: reason.clone(), maybe_applied: false },
        };
        self.queue.close(failure);
        self.subscriptions.publish(&NodeStopped { reason: reason.clone() });
        self.events.close(term, now, reason.to_string());
    }
}

/// What a member itself talks to, or lends to its parts. None of it changes while the member runs.
pub(crate) struct MemberLinks {
    /// The member's own address, for the results of work on other threads.
    pub(crate) address: MemberAddress,
    pub(crate) observer: Option<Arc<dyn Observer>>,
    /// The transport, the log and the snapshots, which the member shares with its replication streams.
    pub(crate) streams: StreamContext,
    /// The size of the largest message that the transport takes.
    pub(crate) message_bytes_max: u64,
    pub(crate) handles: HandleChannels,
    /// The host's actor, for the two things that the member tells it.
    pub(crate) on_stop: Recipient<GroupStopped>,
    pub(crate) on_members_change: Recipient<MembersChanged>,
}

/// What a member does for the [date and the random numbers](crate::date_and_random) of handlers.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct DateSetup {
    /// Whether the member writes them while it leads.
    pub(crate) are_written: bool,
    /// Whether the group needs their revision, for itself or for the groups that follow it.
    pub(crate) are_needed: bool,
    /// See [`HostBuilder::set_date_back`](crate::HostBuilder::set_date_back).
    pub(crate) set_back_at: Option<std::time::SystemTime>,
}

/// What the host has decided for a member at its start (`host/start_decision.rs`).
pub(crate) struct MemberStart {
    /// Whether the member starts with a blank log, to found its group if all founders agree.
    pub(crate) may_found: bool,
    /// Why the member must not serve from its start.
    pub(crate) cannot_apply: Option<crate::handle::Fault>,
    pub(crate) state: StateAtStart,
    pub(crate) builds: super::BuildSetup,
    /// The newest version of commands that this member agrees to.
    pub(crate) commands_version_max: u32,
    /// The newest revision of the library's rules that this member agrees to.
    pub(crate) revision_max: u32,
    /// What the state machine and the options need.
    pub(crate) needs: crate::state_machine::Needs,
    /// Whether the member rehearses commands while it leads.
    pub(crate) is_supervised: bool,
    /// See [`StateMachine::queries_read_time`](crate::StateMachine::queries_read_time).
    pub(crate) queries_read_time: bool,
    /// Whether the member may take a snapshot that the program has not asked for.
    pub(crate) may_take_snapshots: bool,
}

/// Everything that the host passes to a new member. Each part takes from it what it needs.
pub(crate) struct MemberSetup {
    pub(crate) start: MemberStart,
    pub(crate) raft: Raft,
    /// `None` if local reads may see the state from the start.
    pub(crate) catch_up: Option<crate::catch_up::CatchUp>,
    pub(crate) links: MemberLinks,
    pub(crate) machine: MachineAddresses,
    pub(crate) log_counters: Arc<LogCounters>,
    pub(crate) status: StatusWriter,
    pub(crate) cluster: Arc<str>,
    pub(crate) host: Arc<dyn super::JoiningHost>,
    pub(crate) permission: super::VotingPermission,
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
    /// Whether another group decides the version and the revision.
    pub(crate) follows_versions: bool,
    /// The member offers no new version while this has an owner.
    pub(crate) version_holders: Option<Weak<()>>,
    /// The same for a group that decides its version alone. The owner is its guard, until that has checked the replay.
    pub(crate) own_version_holders: Option<Weak<()>>,
    pub(crate) budget: Arc<crate::state_machine::HostBudget>,
    /// The entry with the state machine's initial state, if the log of a new group should begin with it.
    pub(crate) initial_state_entry: Option<bytes::Bytes>,
    /// The state machine's note, if it wants preambles.
    pub(crate) preamble_note: Option<bytes::Bytes>,
    pub(crate) dates: DateSetup,
    /// What the metrics show of the state and its dates.
    pub(crate) backlog: Option<Arc<crate::state_machine::SharedBacklog>>,
    pub(crate) migration_hooks: Rc<crate::state_machine::MigrationHooks>,
    /// The version that the state machine understands, whatever limit the operator has set.
    pub(crate) machine_version: u32,
    /// The sessions that the state machine has applied.
    pub(crate) sessions: SharedSessions,
    pub(crate) waiter_limit: WaiterLimit,
    /// How long an unused session is remembered.
    pub(crate) session_lifetime: Duration,
    pub(crate) key_limits: crate::state_machine::KeyLimits,
    /// The factor that makes snapshots rarer as the state grows; see
    /// [`HostBuilder::snapshot_expansion`](crate::HostBuilder::snapshot_expansion).
    pub(crate) snapshot_expansion: u32,
    /// See [`HostBuilder::stagger_snapshots_from`](crate::HostBuilder::stagger_snapshots_from).
    pub(crate) staggers_snapshots_from_bytes: u64,
    /// See [`HostBuilder::spread_leaders`](crate::HostBuilder::spread_leaders).
    pub(crate) spreads_leaders: bool,
    /// `None` if the transport reports no arrivals.
    pub(crate) link_monitor: Option<crate::transport::LinkMonitor>,
    /// The digests of the state machine, if it gives any.
    pub(crate) digests: Option<Arc<RecentDigests>>,
    /// See [`HostBuilder::check_state_every`](crate::HostBuilder::check_state_every).
    pub(crate) check_state_every: Option<Duration>,
    pub(crate) executables: Arc<crate::executable::PeerExecutables>,
    pub(crate) data_dir: Option<(Arc<dyn crate::log_storage::disk::Disk>, std::path::PathBuf)>,
    pub(crate) file_checks: Option<Arc<crate::log_storage::lost_files::FileChecks>>,
    pub(crate) workers: Arc<crate::client::Workers>,
    /// A number that differs each time the node starts.
    pub(crate) run: u64,
}

impl MemberSetup {
    /// Returns whether the member writes its clock into the log while it leads, for handlers or for a database.
    pub(super) fn writes_dates(&self) -> bool {
        self.dates.are_written || self.preamble_note.is_some()
    }
}
