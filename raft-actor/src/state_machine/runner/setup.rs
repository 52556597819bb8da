//! What a runner and its actor are made from.

use std::sync::Arc;

use raft_actor_core::{LogIndex, NodeId, SnapshotMeta};
use tokio::sync::watch;

use super::messages::MachineReportRecipients;
use crate::builds::{LoadOutcome, StandbyProgress};
use crate::clock::Clock;
use crate::latency::Histogram;
use crate::member_recipient::MemberRecipient;
use crate::state_machine::api::on_disk::StateOwner;
use crate::state_machine::formats::snapshots::SnapshotStore;
use crate::state_machine::parts::apply_limit::ApplyLimit;
use crate::state_machine::parts::apply_note::NoteWriter;
use crate::state_machine::parts::background::HostBudget;
use crate::state_machine::parts::backlog::SharedBacklog;
use crate::state_machine::parts::disk_commits::StoredRecordTracker;
use crate::state_machine::parts::guard::StateGuard;
use crate::state_machine::parts::sessions::{Sessions, SharedSessions};
use crate::state_machine::parts::supervision::PanicOutput;

/// What a runner knows of its own build.
#[derive(Debug, Clone, Default)]
pub(crate) struct OwnDuty {
    /// `None` if the runner passes every switch.
    pub(crate) executable: Option<u64>,
    pub(crate) node: Option<NodeId>,
    /// Whether the member has been in charge with its present build.
    pub(crate) has_been_in_charge: bool,
    /// The operator has accepted that this member runs all commands through this entry, whichever build was in charge.
    pub(crate) replays_through: LogIndex,
    pub(crate) is_on_disk: bool,
}

impl OwnDuty {
    /// Returns the progress of a member that begins to stand by with its state at this entry.
    pub(crate) fn progress_at(&self, load: LoadOutcome, reached: LogIndex) -> StandbyProgress {
        let database = if self.is_on_disk { Some(reached) } else { None };
        StandbyProgress { database, ..StandbyProgress::new(load, reached, self.has_been_in_charge) }
    }
}

/// Everything that the actor needs besides the state machine.
pub(crate) struct MachineActorSetup {
    pub(crate) backlog: Option<Arc<SharedBacklog>>,
    pub(crate) owner: StateOwner,
    /// The last entry that the state machine has applied, and the configuration at that entry. A snapshot taken now
    /// covers the log up to there.
    pub(crate) covered: SnapshotMeta,
    /// The answers to the commands of clients up to that entry, in case a client repeats a command.
    pub(crate) sessions: SharedSessions,
    /// The applied entry and the configuration that a state machine on disk has last stored.
    pub(crate) stored: Option<StoredRecordTracker>,
    /// Records how far the member has ever applied its log. `None` if the member keeps no such record.
    pub(crate) limit: Option<Box<ApplyLimit>>,
    /// `None` if the member notes no entries.
    pub(crate) notes: Option<Box<NoteWriter>>,
    /// Whether a panic in `apply` only halts the state machine, and does not stop the group.
    pub(crate) halts_at_panic: bool,
    /// See [`HostBuilder::fail_handler`](crate::HostBuilder::fail_handler).
    pub(crate) failing_handlers: Option<Arc<str>>,
    pub(crate) panic_output: PanicOutput,
    /// The group's snapshots.
    pub(crate) snapshots: SnapshotStore,
    /// Whether snapshots are written on this actor's thread, because no other thread may be started.
    pub(crate) saves_here: bool,
    pub(crate) budget: Arc<HostBudget>,
    pub(crate) guard: Box<StateGuard>,
    pub(crate) duty: OwnDuty,
    /// `None` unless another build is in charge of the loaded state.
    pub(crate) standby: Option<StandbyProgress>,
    pub(crate) feedback: MachineReportRecipients,
    pub(crate) clock: Clock,
    /// Where the actor records how long the entries of each batch take.
    pub(crate) apply_times: Arc<Histogram>,
    pub(crate) handler_times: Option<Arc<crate::state_machine::parts::handler_times::HandlerTimes>>,
    /// Signals that the state machine and its views no longer exist: this sender is dropped after them, which closes
    /// its channel.
    pub(crate) exists: watch::Sender<()>,
}

/// How far a loaded state machine has applied the log, and what else belongs to its state.
pub(crate) struct LoadedMachineProgress {
    /// The last entry that the state machine has applied, and the configuration at that entry.
    pub(crate) covered: SnapshotMeta,
    /// The sessions of clients at that entry, with the answers that are remembered for them.
    pub(crate) sessions: Sessions,
    /// Which position and configuration a state machine on disk has already stored. `None` if it has stored none.
    pub(crate) stored: Option<StoredRecordTracker>,
}

impl LoadedMachineProgress {
    /// Returns the setup for a replay or a fork from here.
    pub(crate) fn into_replay_setup(
        self,
        owner: StateOwner,
        snapshots: SnapshotStore,
        clock: Clock,
    ) -> MachineActorSetup {
        let Self { covered, sessions, stored } = self;
        let feedback = MachineReportRecipients {
            applied: MemberRecipient::absent(),
            stopped: MemberRecipient::absent(),
            snapshots: MemberRecipient::absent(),
            duty: MemberRecipient::absent(),
        };
        let guard = StateGuard::without_member(clock.clone(), covered.position.index);
        MachineActorSetup {
            owner,
            covered,
            sessions: sessions.into(),
            stored,
            limit: None,
            backlog: None,
            notes: None,
            halts_at_panic: false,
            failing_handlers: None,
            panic_output: PanicOutput::Hook,
            snapshots,
            saves_here: true,
            guard,
            duty: OwnDuty::default(),
            standby: None,
            budget: Arc::default(),
            feedback,
            clock,
            apply_times: Arc::default(),
            handler_times: None,
            exists: watch::Sender::new(()),
        }
    }
}
