//! Owns the parts of the guard, and passes each event of the state machine to the parts that it concerns.

use raft_actor_core::{LogIndex, LogPosition, NodeId, Term};

use super::at_stop::{SaveAtStop, freeze_state};
use super::checks::Checks;
use super::command_digests::CommandDigests;
use super::first_state::FirstStateStep;
use super::inherited_log::{ForeignCommands, refuse_foreign_command};
use super::lost_fields::LossWatch;
use super::machine::Guarded;
use super::messages::GuardNotice;
use super::record::{Record, RecordFile};
use super::repair::RepairGate;
use super::replay::{ReplayCheck, ReplayMode, ReplayStep};
use super::rules::GuardRules;
use super::setup::GuardSetup;
use super::skipped_fields::SkippedFields;
use super::start_decision::{DatabaseStart, FoundState, GuardStart, StateAtStart};
use crate::builds::Charge;
use crate::callers::Fault;
use crate::clock::Clock;
use crate::encoding::skipped::Unread;
use crate::member_recipient::MemberRecipient;
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::formats::snapshots::SnapshotFile;
use crate::verdict::Verdict;

/// The guard of one member's state.
pub(crate) struct StateGuard {
    setup: GuardSetup,
    at_start: StateAtStart,
    record: Record,
    checks: Checks,
    commands: CommandDigests,
    losses: LossWatch,
    skipped: SkippedFields,
    foreign_commands: ForeignCommands,
    repair: RepairGate,
    replay: ReplayCheck,
}

impl StateGuard {
    /// Carries out what the `start` has decided. `file` is `None` if the member has no data directory.
    pub(crate) fn new(
        setup: GuardSetup,
        start: &GuardStart,
        file: Option<RecordFile>,
        mut losses: LossWatch,
    ) -> Box<Self> {
        let foreign_commands = ForeignCommands::new(start.database);
        let record = Record::begin(file, &setup, start);
        if let Some(digests) = &setup.digests {
            digests.set_answered_at(record.has_answered().then_some(setup.rules.replays_through.index));
        }
        losses.on_start(&start.phase);
        Box::new(Self {
            at_start: start.state,
            checks: Checks::new(start.applied),
            commands: CommandDigests::new(&setup, start.applied),
            replay: ReplayCheck::new(&start.phase, &setup, &record, start.applied),
            skipped: SkippedFields::default(),
            repair: RepairGate::default(),
            foreign_commands,
            losses,
            record,
            setup,
        })
    }

    /// Returns the guard for entries that are applied without a member. `applied`: the last entry of the loaded state.
    pub(crate) fn without_member(clock: Clock, applied: LogIndex) -> Box<Self> {
        let replays_through = LogPosition::new(Term::default(), LogIndex::new(u64::MAX));
        let rules = GuardRules { replays_through, is_in_memory: true, ..GuardRules::default() };
        let start = GuardStart::judge(&rules, &FoundState { applied, ..FoundState::default() });
        let setup = GuardSetup {
            node: None,
            rules,
            digests: None,
            version_holders: None,
            may_start_threads: false,
            notices: MemberRecipient::absent(),
            clock,
        };
        Self::new(setup, &start, None, LossWatch::default())
    }

    pub(super) fn setup(&self) -> &GuardSetup {
        &self.setup
    }

    pub(super) fn at_start(&self) -> StateAtStart {
        self.at_start
    }

    /// Returns the end of the entries that another build may have applied.
    pub(super) fn inherited_log_end(&self) -> LogIndex {
        if self.record.follows_other_build() { self.setup.rules.replays_through.index } else { LogIndex::ZERO }
    }

    pub(crate) fn notify(&self, notice: GuardNotice) {
        self.setup.notify(notice);
    }

    /// Returns why this member must not serve, if a verdict has stopped it.
    pub(crate) fn divergence(&self) -> Option<Fault> {
        self.setup.rules.divergence(self.record.diverged(), self.record.stop()?)
    }

    /// Returns why this member must not serve, if it has lost stored values.
    pub(crate) fn loss(&self) -> Option<Fault> {
        self.losses.refusal()
    }

    /// Returns whether a snapshot has to replace the log, or the newest snapshot, now.
    pub(super) fn take_wish_for_snapshot(&mut self) -> bool {
        let follows_repair = self.repair.take_wish_for_snapshot();
        let is_snapshot_outdated = self.replay.allows_snapshot() && self.losses.take_wish_for_snapshot();
        follows_repair || is_snapshot_outdated
    }

    /// Fails if this member must not apply the command at this position.
    pub(super) fn admit_command(&mut self, position: LogPosition) -> Result<(), Fault> {
        if !self.foreign_commands.admit(&mut self.record, position.index) {
            self.notify(GuardNotice::NeedsSnapshot(position.index));
            let names = self.losses.names_to_accept(self.record.name_to_accept());
            return Err(refuse_foreign_command(&self.record, position.index, &names));
        }
        // Until the replay has passed, the record stays as the earlier build needs it.
        if !self.replay.is_running() {
            self.record.on_command();
        }
        Ok(())
    }

    /// Warns once of each of these fields, which commands in this range of entries have.
    pub(super) fn warn_of_skipped(
        &mut self,
        names: impl IntoIterator<Item = String>,
        from: LogIndex,
        through: LogIndex,
    ) {
        // In a rolling upgrade, an old build skips the new fields of new entries. That is no rename.
        let is_inherited = self.record.follows_other_build() && from <= self.setup.rules.replays_through.index;
        // A replay that is compared gives the record its skipped fields only when it has passed.
        let record = if is_inherited && !self.replay.is_running() { Some(&mut self.record) } else { None };
        self.skipped.warn_once(names, from, through, record);
    }

    /// See [`CommandDigests::compare`].
    pub(crate) fn compare_command(&mut self, machine: &mut dyn Guarded, command: &[u8]) -> Result<(), MachineError> {
        self.commands.compare(&self.setup, machine, command)
    }

    /// See [`Checks::begin`].
    pub(super) fn begin_check(&mut self, machine: &mut dyn Guarded) -> Result<bool, MachineError> {
        self.losses.on_check();
        self.commands.on_check(&self.setup);
        self.checks.begin(&self.setup, &self.record, machine, self.replay.is_running())
    }

    /// See [`Checks::record_state`].
    pub(crate) fn record_state(&mut self, machine: &dyn Guarded, check: LogIndex) {
        if !self.replay.is_running() {
            self.checks.record_state(&self.setup, &mut self.record, machine, check);
        }
    }

    /// Applies the verdict at the present entry. If a recorded state lies ahead, the member has done that in an earlier run.
    pub(crate) fn apply_verdict(&mut self, machine: &dyn Guarded, verdict: &Verdict) {
        if !self.replay.is_running() {
            let index = machine.covered().position.index;
            self.checks.apply_verdict(&self.setup, &mut self.record, machine, (index, *verdict));
        }
    }

    /// See [`Checks::on_digest`].
    pub(crate) fn on_digest(&mut self, machine: &dyn Guarded, check: LogIndex) {
        self.checks.on_digest(&self.setup, &mut self.record, machine, check);
    }

    /// A caller is about to get the result of the command at this index.
    #[cold]
    pub(super) fn on_answer(&mut self, index: LogIndex) {
        if let Some(digests) = &self.setup.digests {
            digests.set_answered_at(Some(index));
            self.record.on_answer();
        }
    }

    /// See [`Record::become_strict`].
    pub(crate) fn on_all_agreed(&mut self) {
        self.record.become_strict();
    }

    /// See [`Record::ensure_stop_is_stored`].
    pub(crate) fn ensure_stop_is_stored(&mut self) -> bool {
        self.record.ensure_stop_is_stored()
    }

    /// See [`Record::on_switch`].
    pub(crate) fn on_switch(&mut self, charge: &Charge) {
        let index = charge.since;
        if !self.setup.rules.is_in_memory && charge.release.is_some() {
            // The charge keeps the commands of other builds away from here on.
            self.foreign_commands = ForeignCommands::new(DatabaseStart::TakeOver);
            self.record.on_database_switched(index);
        }
        self.record.on_switch(index, charge.release.is_none());
    }

    /// See [`Record::knows_later_switch`].
    pub(crate) fn knows_later_switch(&self, index: LogIndex) -> bool {
        self.record.knows_later_switch(index)
    }

    /// See [`FirstStateStep::adopt`].
    pub(crate) fn adopt_first_state(&mut self, machine: &mut dyn Guarded, entry: &[u8]) -> Result<(), String> {
        self.first_state_step().adopt(machine, entry)
    }

    /// See [`FirstStateStep::load`].
    pub(crate) fn load_first_state(&mut self, machine: &mut dyn Guarded, saved: &[u8]) -> std::io::Result<()> {
        self.first_state_step().load(machine, saved)
    }

    fn first_state_step(&mut self) -> FirstStateStep<'_> {
        let replays_other_build = self.record.follows_other_build() && self.replay.is_running();
        let losses = if replays_other_build { Some(&mut self.losses) } else { None };
        FirstStateStep { setup: &self.setup, record: &mut self.record, losses }
    }

    /// See [`ReplayCheck::next_comparison`].
    pub(super) fn next_comparison(&self) -> Option<LogIndex> {
        self.replay.next_comparison(&self.setup)
    }

    /// See [`ReplayCheck::is_unproven`].
    pub(super) fn is_unproven(&self, applied: LogIndex) -> bool {
        self.replay.is_unproven(&self.losses, applied)
    }

    pub(crate) fn replay_mode(&self) -> ReplayMode {
        self.replay.mode(&self.setup, &self.record)
    }

    /// See [`ReplayCheck::compare`].
    pub(super) fn compare_replay(&mut self, machine: &mut dyn Guarded, has_unchecked: bool) -> Result<bool, Fault> {
        let (replay, mut step) = self.replay_step();
        replay.compare(&mut step, machine, has_unchecked)
    }

    /// See [`ReplayCheck::on_failure`].
    pub(crate) fn on_replay_failure(
        &mut self,
        machine: &dyn Guarded,
        index: LogIndex,
        what: &str,
    ) -> Result<(), Fault> {
        let (replay, mut step) = self.replay_step();
        replay.on_failure(&mut step, machine, index, what)
    }

    fn replay_step(&mut self) -> (&mut ReplayCheck, ReplayStep<'_>) {
        let Self { replay, setup, skipped, record, losses, .. } = self;
        (replay, ReplayStep { setup, skipped, record, losses })
    }

    /// Passes the entry of a repair, or returns why this member has to wait.
    pub(crate) fn apply_repair(&mut self, index: LogIndex, source: NodeId) -> Result<(), Fault> {
        self.repair.pass(&self.setup, index, source)?;
        self.on_state_chosen(index);
        Ok(())
    }

    /// See [`RepairGate::allow`].
    pub(crate) fn pass_repair(&mut self, index: LogIndex) {
        self.repair.allow(index);
    }

    /// The others take this member's state at this entry.
    pub(crate) fn on_state_chosen(&mut self, index: LogIndex) {
        self.checks.forget(index);
        self.record.on_state_chosen(index);
    }

    /// The machine has loaded the snapshot of another member, and has left this of it unread. [`loss`](Self::loss) has the result.
    pub(crate) fn examine_received(&mut self, machine: &dyn Guarded, snapshot: &SnapshotFile, unread: &Unread) {
        if self.losses.examine_received(&mut self.record, machine, snapshot, unread).is_err() {
            self.replay.on_loss(&self.setup);
        }
    }

    /// The state is that of another member from this entry on. So earlier checks and recorded states no longer count.
    pub(super) fn on_state_replaced(&mut self, index: LogIndex) {
        self.checks.forget(index);
        self.setup.digests.iter().for_each(|digests| digests.set_answered_at(None));
        self.commands.on_state_replaced();
        self.replay.on_state_replaced();
        let refill = self.foreign_commands.on_reached(index);
        self.record.on_state_replaced(index, refill);
    }

    /// Freezes the state, and returns the work that stores it. Returns `None` if the next start has no use for it.
    pub(crate) fn freeze_at_stop(&mut self, machine: &dyn Guarded) -> Option<SaveAtStop> {
        self.record.ensure_stop_is_stored();
        // A state that has diverged is not what happened, and a replay may well give the right one.
        if self.record.diverged().is_some() || self.replay.is_running() {
            return None;
        }
        freeze_state(&self.setup, &self.record, machine)
    }
}
