//! Guards a member's state against mistakes in the user's code.
//!
//! | file | guards against | by |
//! |---|---|---|
//! | `first_state` | a changed `Default` | the first state in the log |
//! | `checks` | an `apply` that is not deterministic | digests, which the members compare; a strict member that differs serves nothing |
//! | `record` | | the file with the digests on which the members have agreed, the *recorded states* |
//! | `replay` | a changed rule | a comparison of each replay with the recorded states; `replay_decision` says what a comparison means |
//! | `at_stop` | | the state of a clean stop, which is loaded only if the replay differs |
//! | `skipped_fields` | a renamed field | a warning, and a note for the build that reads the field again |
//! | `origin` | a majority with a changed rule | a note of the builds that have answered the commands in the state |
//! | `inherited_log` | a changed rule on a database | a snapshot at the first start of another build |
//! | `lost_fields` | a moved or renamed field | a survey of what a loaded state has dropped; `loss_decision` says what that means |
//! | `unstable_digest` | a false alarm | several loads of one state, which `comparison` and `checks` ask for after a difference |
//! | `repair` | | the entry at which all members take the state of one |
//! | `development` | | a changed replay that is accepted, because a developer has edited the program |
//! | `link` | | the runner's access to all this |
//!
//! A false alarm is worse than the fault, so only a proven difference stops a member. A start that goes well loads nothing that it
//! would not load otherwise, because `load` wipes the fields that serde skips.
//!
//! The functions here see the state machine as a [`Guarded`], so that they are compiled once.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::{Arc, Weak};

use actix::prelude::Message;
use raft_actor_core::{LogIndex, LogPosition, NodeId, SnapshotMeta, Term};

use super::sessions::Sessions;
use crate::callers::UndecodableEntry;
use crate::clock::Clock;
use crate::executable::Build;
use crate::member_recipient::MemberRecipient;
use crate::state_machine::api::digest::Digest;
use crate::state_machine::api::initial_state::InitialState;
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::formats::snapshots::{SnapshotError, SnapshotStore};

mod any_state;
mod at_stop;
mod checks;
mod comparison;
mod development;
mod first_state;
mod inherited_log;
mod link;
mod loss_decision;
mod lost_fields;
mod origin;
mod record;
mod repair;
mod replay;
mod replay_decision;
mod replay_refusal;
pub(crate) mod skipped_fields;
mod unstable_digest;

pub(crate) use any_state::AnyState;
pub(crate) use at_stop::{STOP_WAIT_MAX, SaveAtStop, warn_of_large_state, warn_of_unsaved_state};
pub(crate) use checks::{RecentDigests, TracedCommand, Verdict};
pub(crate) use link::GuardLink;
pub(crate) use lost_fields::{LossRules, LossWatch, judge_foreign_load};
pub(crate) use record::{EarlierStates, RecordFile};
pub(crate) use replay::ReplayMode;
pub(crate) use replay_refusal::{RefusedReplay, WayOn, is_accepted};
pub(crate) use unstable_digest::StabilityTest;

/// Writes the sessions and the state that were frozen together.
pub(crate) type WriteState = Box<dyn FnOnce(&mut dyn io::Write) -> io::Result<()> + Send>;

/// What the guard needs of a state machine with its sessions.
pub(crate) trait Guarded {
    fn covered(&self) -> &SnapshotMeta;
    fn snapshots(&self) -> &SnapshotStore;
    fn state(&self) -> &dyn AnyState;
    /// Returns the digest of the present state, and a value that a stopping group waits for.
    fn digest(&self) -> (Digest, Box<dyn Send>);
    /// Lets a state machine on disk commit, because its read transactions see only what is committed.
    fn commit(&mut self) -> Result<(), MachineError>;
    /// Returns the version of the snapshot's format, and the function that writes its content.
    fn freeze(&self) -> Result<(u32, WriteState), SnapshotError>;
    /// Returns the function that reads such content back, as for every snapshot.
    fn check_of_saved(&self) -> fn(&mut dyn Read) -> Result<(), SnapshotError>;
    /// Loads the content of a snapshot into another machine, and returns its digest. Only a state that serde saves can do that.
    fn digest_of_saved(&self, body: &mut dyn Read) -> Option<io::Result<Digest>>;
    /// Loads the state of a snapshot, and returns its sessions.
    fn load(&mut self, body: &mut dyn Read) -> Result<Sessions, SnapshotError>;
    /// Takes the rest of a snapshot whose state was loaded.
    fn continue_from(&mut self, covered: SnapshotMeta, sessions: Sessions);
    fn describe_initial_state(&self) -> InitialState;
    fn adopt_initial_state(&mut self, saved: &[u8]) -> io::Result<()>;
}

/// What the host tells the guard of a member.
pub(crate) struct GuardSetup {
    /// `None` if entries are applied without a member.
    pub(crate) node: Option<NodeId>,
    /// `None` if the executable cannot be read.
    pub(crate) build: Option<Build>,
    pub(crate) is_strict: bool,
    /// The names of what the operator accepts, with commas between them: a changed replay, a lost field, or both.
    pub(crate) accepts_replay_of: Option<Arc<str>>,
    /// See [`accept_any_replay`](crate::extension::accept_any_replay).
    pub(crate) accepts_any_replay: bool,
    /// The end of the log when the member started. It may have applied the entries up to there before.
    pub(crate) replays_through: LogPosition,
    /// `None` if the state machine gives no digests.
    pub(crate) digests: Option<Arc<RecentDigests>>,
    /// `None` if the member has no data directory.
    pub(crate) file: Option<RecordFile>,
    pub(crate) losses: LossWatch,
    /// Keeps the version of the host's directory from rising while it has an owner.
    pub(crate) version_holders: Option<Weak<()>>,
    /// Whether the state machine is rebuilt from the log at each start.
    pub(crate) is_in_memory: bool,
    /// Whether another build is in charge of the loaded state, so that this one replays nothing.
    pub(crate) is_standby: bool,
    /// Whether the loaded snapshot puts this build in charge, so that no other one has answered the commands after it.
    pub(crate) is_in_charge: bool,
    /// Whether a state on disk was empty or older than the snapshot, so that the log has to fill it again.
    pub(crate) is_emptied: bool,
    /// Whether the guard may ask for a snapshot that the program has not asked for. A program that needs none may save nothing.
    pub(crate) may_take_snapshots: bool,
    pub(crate) may_start_threads: bool,
    pub(crate) notices: MemberRecipient<GuardNotice>,
    pub(crate) clock: Clock,
}

impl GuardSetup {
    /// Returns the setup for entries that are applied without a member.
    pub(crate) fn without_member(clock: Clock) -> Self {
        Self {
            node: None,
            build: None,
            is_strict: false,
            accepts_replay_of: None,
            accepts_any_replay: false,
            replays_through: LogPosition::new(Term::default(), LogIndex::new(u64::MAX)),
            digests: None,
            file: None,
            losses: LossWatch::default(),
            version_holders: None,
            is_in_memory: true,
            is_standby: false,
            is_in_charge: false,
            is_emptied: false,
            may_take_snapshots: false,
            may_start_threads: false,
            notices: MemberRecipient::absent(),
            clock,
        }
    }

    /// Returns whether a replay can be compared with recorded states at all.
    fn can_compare(&self) -> bool {
        self.digests.is_some() && self.build.is_some() && self.is_in_memory
    }

    /// Gives the node the origin of the recorded state, as this build sees it.
    fn share_origin(&self, record: &record::StateRecord) {
        let Some((digests, own)) = self.digests.as_ref().zip(self.build) else { return };
        let origin = if record.build == own {
            record.origin
        } else if record.build == Build::default() {
            origin::Origin::unrecorded()
        } else {
            record.origin.for_another_build(record.build.executable(), own.executable())
        };
        digests.change_origin(|shared| *shared = origin.starting_in(self.replays_through.term));
    }

    /// Returns whether another build may have applied the log. Without a record, any build may have.
    fn may_have_new_build(&self, record: &record::StateRecord) -> bool {
        self.can_compare() && self.file.is_some() && self.build != Some(record.build) && !self.is_in_charge
    }
}

/// What the guard tells the node.
pub(crate) enum GuardNotice {
    /// The state machine has reached the entry of a check.
    CheckReached(LogIndex),
    /// The state machine goes on applying, but must not serve.
    Diverged(UndecodableEntry),
    /// It may serve again.
    Agrees,
    /// Its first state differs from the one in the log, which the other members have to know.
    KeepsFirstState,
    /// The state of its last stop has become its newest snapshot, because the log before it gives another state.
    AdoptedStopState(Box<SnapshotMeta>),
    /// It is about to halt, because another build has applied the log differently.
    RefusedReplay(Box<RefusedReplay>),
    /// It is about to halt at this entry, and continues from any member's snapshot that covers it.
    NeedsSnapshot(LogIndex),
    /// It is about to stop at the entry of a repair from this member.
    AwaitsStateOf(NodeId),
    /// It has stopped waiting for a repair, and continues after this entry.
    Resumed(LogPosition),
    /// It has refused a migration for this reason. `None` ends an earlier refusal.
    RefusedMigration(Option<Box<str>>),
    /// It has rolled back a command whose handler has panicked.
    UndonePanic,
}

/// What the node tells the guard.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) enum GuardOrder {
    /// The check at this index has a result for this member.
    Judged(LogIndex, Verdict),
    /// The member has met a leader or has become one, and not all leaders had its build.
    MetLeader,
    /// Serve again with the present state, because the operator has chosen it. Has the index at which the member has stopped serving.
    Resume(LogIndex),
    /// The member has stopped cleanly.
    SaveAtStop,
}

/// The guard of one member's state.
pub(crate) struct StateGuard {
    setup: GuardSetup,
    record: record::StateRecord,
    replay: replay::ReplayPhase,
    trace: checks::Trace,
    /// Checks before this index say nothing of the present state.
    judged_through: LogIndex,
    /// Whether the last check has found this member apart from a majority, or in a program that is not strict, apart from any.
    has_diverged: bool,
    /// The entry of a repair that does not stop this member.
    passes_repair: LogIndex,
    /// Whether the log up to the present state has to be replaced by a snapshot, because a replay would give another state.
    ends_replay: bool,
    /// Whether another build than this one may have applied the log before.
    follows_other_build: bool,
    /// Whether there is a record, and it names another build.
    has_new_build: bool,
    /// Whether the member has started without a record, and has applied no command since.
    lacks_record: bool,
    /// Whether the member has returned to the build that has answered all commands meanwhile.
    is_rolled_back: bool,
    /// The last entry that an earlier build may have applied to a database that is empty now.
    foreign_through: Option<LogIndex>,
    /// The fields of which this member has warned, each with the first entry that may have it.
    skipped_fields: BTreeMap<String, LogIndex>,
}

impl StateGuard {
    /// `applied`: the last entry of the state that the machine has loaded.
    pub(crate) fn new(mut setup: GuardSetup, applied: LogIndex) -> Box<Self> {
        let mut record = setup.file.as_mut().map(RecordFile::take_found).unwrap_or_default();
        record.states.retain(|state| state.position.index > applied);
        let follows_other_build = setup.build != Some(record.build);
        let has_new_build = !setup.is_standby && setup.may_have_new_build(&record) && record.build != Build::default();
        let found = record.clone();
        let is_rolled_back = setup.build.is_some_and(|build| record.origin.is_rollback_to(build.executable()));
        setup.share_origin(&record);
        // A standby leaves the record to the build that has last applied commands here.
        let replay = if setup.is_standby {
            replay::ReplayPhase::Over
        } else {
            replay::ReplayPhase::begin(&setup, &mut record, applied)
        };
        let mut guard = Box::new(Self {
            follows_other_build,
            lacks_record: setup.can_compare() && found.build == Build::default(),
            has_new_build,
            is_rolled_back,
            foreign_through: None,
            skipped_fields: BTreeMap::new(),
            has_diverged: record.diverged.is_some(),
            trace: checks::Trace::new(&setup, applied),
            setup,
            record,
            replay,
            judged_through: applied,
            passes_repair: LogIndex::ZERO,
            ends_replay: false,
        });
        if !guard.replay.is_running() {
            guard.forget_stop_state();
        }
        guard.begin_on_disk(&found, applied);
        guard.refuse_loss_at_start(found.build, applied);
        guard
    }

    /// Notes which build has answered a command, and fails if this member must not apply it.
    fn admit_command(&mut self, position: LogPosition) -> Result<(), UndecodableEntry> {
        self.refuse_foreign_command(position.index)?;
        // The record has the origin of the commands before its last state.
        if !self.replay.is_running() {
            self.change_origin(|origin| origin.on_command(position));
            // After a crash before the first check, the next build could not know that another one has answered the commands.
            if std::mem::take(&mut self.lacks_record) {
                self.store_record_soon();
            }
        }
        Ok(())
    }

    /// Changes the origin of the state, and stores it if a crash must not undo the change.
    fn change_origin(&mut self, change: impl FnOnce(&mut origin::Origin)) {
        let Some(origin) = self.setup.digests.as_ref().map(|digests| digests.change_origin(change)) else { return };
        if origin.has_outdated(&self.record.origin) && self.is_own_record() {
            self.record.origin = origin.for_record();
            self.store_record_soon();
        }
    }

    /// Stores the builds of the leaders that this member has met. After a rollback, the earlier build needs them in its own record.
    pub(crate) fn store_leaders(&mut self) {
        if self.is_own_record() {
            return self.change_origin(|_| {});
        }
        let Some((digests, own)) = self.setup.digests.as_ref().zip(self.setup.build) else { return };
        let recorded = self.record.build;
        if recorded == Build::default() {
            return;
        }
        let origin = self.record.origin.with_leaders_of(recorded.executable(), digests.origin(), own.executable());
        if origin != self.record.origin && self.setup.file.as_ref().is_some_and(|file| file.writer.store_only(origin)) {
            self.record.origin = origin;
        }
    }

    /// Returns whether this build has taken the record over. Until then, the record stays as the earlier build needs it.
    fn is_own_record(&self) -> bool {
        self.setup.build == Some(self.record.build)
    }

    /// Returns the record with the present origin of the state.
    fn current_record(&self) -> record::StateRecord {
        let own = self.setup.digests.as_ref().filter(|_| self.is_own_record());
        let origin = own.map_or(self.record.origin, |digests| digests.origin().for_record());
        record::StateRecord { origin, ..self.record.clone() }
    }

    /// Returns whether the state comes from a database, which another program may have changed since the last run.
    pub(crate) fn starts_unchecked(&self) -> bool {
        !self.setup.is_in_memory && self.judged_through > LogIndex::ZERO
    }

    /// Returns whether the last run has left a state that no check has confirmed. A rollback may have made such a check possible.
    pub(crate) fn starts_unconfirmed(&self) -> bool {
        !self.record.origin.standing().is_confirmed()
    }

    /// The others take this member's state at this entry. Its recorded states stay, because they guard the replay until it has a snapshot.
    pub(crate) fn on_state_chosen(&mut self, index: LogIndex) {
        self.forget_checks(index);
        self.change_origin(origin::Origin::on_state_chosen);
        if self.record.diverged.take().is_some() {
            self.store_record();
        }
    }

    fn forget_checks(&mut self, through: LogIndex) {
        self.judged_through = self.judged_through.max(through);
        self.has_diverged = false;
        self.forget_traced(through);
    }

    fn forget_traced(&mut self, through: LogIndex) {
        self.setup.digests.iter().for_each(|digests| digests.note_agreement(through));
        self.trace.previous = through;
    }

    /// The state is that of another member from this entry on. So earlier checks and recorded states no longer count.
    fn on_state_replaced(&mut self, index: LogIndex) {
        self.forget_checks(index);
        self.replay = replay::ReplayPhase::Over;
        let had_record = !self.record.states.is_empty() || self.record.diverged.is_some();
        self.record.states = Vec::new();
        self.record.diverged = None;
        // The replay may not have ended, and the next recorded states are those of this build.
        if self.foreign_through.is_none() {
            self.record.build = self.setup.build.unwrap_or_default();
        }
        self.on_database_reached(index);
        self.change_origin(|origin| origin.on_state_replaced(index));
        self.forget_stop_state();
        if had_record {
            self.store_record();
        }
    }

    /// Returns whether this build is the last one that has been in charge on this disk.
    pub(crate) fn has_been_in_charge(&self) -> bool {
        self.setup.build.is_some_and(|build| self.record.in_charge == Some(build.executable()))
    }

    /// Returns whether the member has been in charge after a later switch than the one at this index. It then only replays its past,
    /// as in a rollback from a snapshot that precedes that switch. So it must not count as left behind, which would make it ready at once.
    pub(crate) fn knows_later_switch(&self, index: LogIndex) -> bool {
        self.record.in_charge_since > Some(index)
    }

    /// This build is in charge after the switch at this index. The record has to say so, because that tells an earlier build from a new
    /// one after a restart.
    pub(crate) fn on_switch(&mut self, index: LogIndex) {
        let is_recorded = self.has_been_in_charge() && self.record.in_charge_since == Some(index);
        if !is_recorded && !self.knows_later_switch(index) {
            self.record.in_charge = self.setup.build.map(|build| build.executable());
            self.record.in_charge_since = Some(index);
            self.store_record_soon();
        }
    }

    pub(crate) fn notify(&self, notice: GuardNotice) {
        self.setup.notices.do_send(notice);
    }

    /// Returns when the record is durable, or has failed to become so.
    fn store_record(&mut self) {
        self.record = self.current_record();
        self.setup.file.iter().for_each(|file| file.writer.store(&self.record));
    }

    /// Stores the record without waiting for the disk, if the member may start threads.
    fn store_record_soon(&mut self) {
        if !self.setup.may_start_threads {
            return self.store_record();
        }
        self.record = self.current_record();
        self.setup.file.iter().for_each(|file| file.store_soon(&self.record));
    }
}
