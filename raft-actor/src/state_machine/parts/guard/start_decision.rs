//! Judges the state with which a member starts, from its record and its build. These functions are pure.

use raft_actor_core::LogIndex;

use super::rules::{GuardRules, name_of_replay};
use crate::builds::Charge;
use crate::callers::Fault;
use crate::executable::{Build, Executable};
use crate::verdict::Stop;

/// A founder starts with this entry, which is no command.
const FIRST_ENTRY: LogIndex = LogIndex::new(1);

/// What a member has found on its disk.
#[derive(Default)]
pub(crate) struct FoundState {
    /// The last entry of the state that the machine has loaded.
    pub(crate) applied: LogIndex,
    /// Whether that state has applied a command.
    pub(crate) has_results: bool,
    /// `None` if the member has no data directory.
    pub(crate) record: Option<FoundRecord>,
    pub(crate) loss: SnapshotLoss,
    /// Whether another build is in charge of the loaded state, so that this one replays nothing.
    pub(crate) is_standby: bool,
    /// Whether the loaded snapshot puts this build in charge, so that no other one has answered the commands after it.
    pub(crate) is_in_charge: bool,
    /// Whether the program's next executable may have other rules. That also holds if this one allows mixed builds.
    pub(crate) may_change_rules: bool,
    /// The index of the last switch in the loaded state.
    pub(crate) switched_at: LogIndex,
    /// Whether a state on disk was empty or older than the snapshot, so that the log has to fill it again.
    pub(crate) is_emptied: bool,
}

/// What the record of a member says. A data directory without a record gives the default.
#[derive(Clone, Default)]
pub(crate) struct FoundRecord {
    /// The build that has last applied commands here.
    pub(crate) build: Build,
    /// The entries of the last recorded state, and of the state of a clean stop.
    pub(crate) last_state: Option<LogIndex>,
    pub(crate) stop_state: Option<LogIndex>,
    /// The verdict that has stopped this member, and the message for the operator.
    pub(crate) diverged: Option<(LogIndex, String)>,
    pub(super) stop: Stop,
    /// The last verdict or repair that has named this member's state.
    pub(super) settled_at: Option<LogIndex>,
    /// Whether the member may have answered a write from its state.
    pub(super) has_answered: bool,
    /// The last entry whose result comes from an earlier build than the recorded one.
    pub(crate) inherited_through: LogIndex,
    /// Whether the database was emptied in an earlier run, and is not filled again.
    pub(crate) is_rebuilding: bool,
    /// The executable with which this member was last in charge, and the index of the switch to it.
    pub(crate) in_charge: Option<Executable>,
    pub(crate) in_charge_since: Option<LogIndex>,
    /// Whether `build` runs the user's code, and has had a state here although none was in charge.
    pub(crate) awaits_first_switch: bool,
    /// Whether a check may keep the member from serving.
    pub(crate) is_strict: bool,
}

impl FoundRecord {
    /// Returns whether a build is in charge of the loaded state, which has this `charge`, and no later switch is recorded. A later one
    /// may have allowed mixed builds.
    pub(crate) fn confirms(&self, charge: &Charge) -> bool {
        charge.release.is_some() && self.in_charge_since <= Some(charge.since)
    }

    /// Returns the build that has to run here until the first switch, if `executable` is another one.
    ///
    /// Without a build in charge, nothing keeps two builds from running the same commands. The upgrade that brings this library has to
    /// mix them, and must change no rule. Its next release has no such excuse. Nor has the release that stops allowing mixed builds: its
    /// author may believe that it is protected already.
    pub(crate) fn other_build_before_switch(&self, executable: u64) -> Option<Build> {
        let is_other = self.build.executable() != Executable::new(executable);
        if self.awaits_first_switch && is_other { Some(self.build) } else { None }
    }
}

/// Whether the loaded snapshot has lost stored values.
#[derive(Default)]
pub(crate) enum SnapshotLoss {
    #[default]
    Nothing,
    /// It has dropped values, which count as lost only if the replay shows that.
    Possible,
    /// They count as lost unless the replay shows otherwise. The member then halts with this message.
    Likely(Fault),
}

/// How the guard begins a run.
#[derive(Debug)]
pub(crate) struct GuardStart {
    pub(super) applied: LogIndex,
    pub(super) phase: FirstPhase,
    pub(super) database: DatabaseStart,
    pub(super) record: RecordPlan,
    /// Why the member must not serve: it has lost stored values, or a verdict has stopped it.
    pub(crate) refusal: Option<Fault>,
    /// Whether this build is the last one that has been in charge on this disk.
    pub(crate) has_been_in_charge: bool,
    /// See [`FoundRecord::settled_at`].
    pub(crate) settled_at: LogIndex,
    pub(crate) state: StateAtStart,
}

/// The first phase of the check of the replay.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FirstPhase {
    /// Recorded states lie ahead, and the replay is compared with each.
    Compare(ComparisonPlan),
    /// The snapshot has lost values, and no replay can show otherwise. The member halts, and the earlier build must be able to return.
    RefuseLoss(Fault),
    /// Another build may have applied the rest of the log, but no state is recorded for it.
    Unrecorded,
    /// There is nothing to check.
    Over,
}

/// What the comparison of a replay has to know of the start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ComparisonPlan {
    /// The entry of the last recorded state.
    pub(super) last: LogIndex,
    /// Whether another build may have applied entries after the last recorded state.
    pub(super) has_unrecorded_end: bool,
    /// Whether the version of the data directory must not rise until then, so that the earlier build can return.
    pub(super) holds_version: bool,
}

/// How a state on disk goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DatabaseStart {
    /// The state is in memory, its record cannot tell builds apart, or the member is a standby.
    Unguarded,
    /// This build continues with the database.
    TakeOver,
    /// It fills an emptied database by its own rules and warns, because the member runs for development.
    TakeOverAfterEdit,
    /// The database was emptied, and an earlier build may have applied the commands through this entry. The member applies none of them.
    AwaitSnapshot { through: LogIndex },
}

/// What the start changes in the record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct RecordPlan {
    /// Whether another build than this one may have applied the log before.
    pub(super) follows_other_build: bool,
    /// Whether the record names this build from now on. For a database, [`DatabaseStart`] decides that.
    pub(super) takes_over: bool,
    /// The switch that has put this build in charge, if the record has yet to name it.
    pub(super) takes_charge_at: Option<LogIndex>,
    pub(super) forgets_states: bool,
    pub(super) forgets_skipped: bool,
    pub(super) forgets_stop_state: bool,
    /// Whether there is no record yet, and the first command has to create one.
    pub(super) stores_at_first_command: bool,
    /// See [`FoundState::may_change_rules`].
    pub(super) may_change_rules: bool,
    pub(super) knows_build_in_charge: bool,
    /// See [`FoundState::has_results`].
    pub(super) has_results: bool,
    /// See [`FoundRecord::has_answered`].
    pub(super) has_answered: bool,
    /// See [`FoundRecord::is_strict`].
    pub(super) is_strict: bool,
}

/// How far a member may rely on the state that it starts with, and on its replay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct StateAtStart {
    /// The entries after and before which the replayed state must be neither shown nor saved.
    pub(crate) unproven_after: LogIndex,
    pub(crate) unproven_before: LogIndex,
    /// Whether the state comes from a database, which another program may have changed since the last run.
    pub(crate) is_from_database: bool,
    /// Whether another build has run here, and none is in charge. The members may now have one build, so that a check can judge them.
    pub(crate) follows_mixed_build: bool,
    /// Whether the replay has entries that another build may have applied, and for which no state is recorded.
    pub(crate) has_unchecked_replay: bool,
    /// The last entry that has to leave the log, so that no other member applies it by the rules of this build.
    pub(crate) inherited_through: LogIndex,
    /// See [`Status::results_kept_through`](crate::handle::Status::results_kept_through).
    pub(crate) results_kept_through: Option<LogIndex>,
}

impl StateAtStart {
    /// Returns whether the state needs a check even before a command changes it.
    pub(crate) fn is_unchecked(self) -> bool {
        self.is_from_database || self.follows_mixed_build
    }
}

/// Returns the entry after which the state must not be shown until the replay is checked. `applied`: the last entry of the loaded state.
/// `may_have_lost_values`: whether that state is in doubt too.
pub(super) fn unproven_after(applied: LogIndex, may_have_lost_values: bool) -> LogIndex {
    if may_have_lost_values { applied.prev() } else { applied }
}

impl GuardStart {
    /// The guard's share in the judgement of a member's start.
    pub(crate) fn judge(rules: &GuardRules, found: &FoundState) -> Self {
        let no_record = FoundRecord::default();
        let start = Start { rules, found, record: found.record.as_ref().unwrap_or(&no_record) };
        let phase = start.first_phase();
        let database = start.database();
        let record = start.record_plan(&phase, database);
        let refusal = match &phase {
            FirstPhase::RefuseLoss(refusal) => {
                Some(Fault { follows_verdict: start.record.diverged.is_some(), ..refusal.clone() })
            }
            FirstPhase::Compare(_) | FirstPhase::Unrecorded | FirstPhase::Over => {
                rules.divergence(start.record.diverged.as_ref(), start.record.stop)
            }
        };
        let has_been_in_charge = start.was_in_charge() || (record.takes_charge_at.is_some() && rules.build.is_some());
        let state = start.state(&phase, database);
        let settled_at = start.record.settled_at.unwrap_or_default();
        Self { applied: found.applied, phase, database, record, refusal, has_been_in_charge, settled_at, state }
    }

    /// Returns whether the guard keeps the version of the data directory from rising, so that the earlier build can return.
    pub(crate) fn holds_version(&self) -> bool {
        match self.phase {
            FirstPhase::Compare(plan) => plan.holds_version,
            FirstPhase::RefuseLoss(_) => true,
            FirstPhase::Unrecorded | FirstPhase::Over => false,
        }
    }
}

/// All that the judgement depends on.
struct Start<'a> {
    rules: &'a GuardRules,
    found: &'a FoundState,
    record: &'a FoundRecord,
}

impl Start<'_> {
    fn has_record(&self) -> bool {
        self.record.build != Build::default()
    }

    /// Without a record, any build may have applied the log.
    fn follows_other_build(&self) -> bool {
        self.rules.build != Some(self.record.build)
    }

    /// Returns whether another build may have answered the commands of a replay that could be compared.
    fn may_have_new_build(&self) -> bool {
        let has_data_directory = self.found.record.is_some();
        self.rules.can_compare() && has_data_directory && self.follows_other_build() && !self.found.is_in_charge
    }

    fn was_in_charge(&self) -> bool {
        let Some(build) = self.rules.build else { return false };
        self.record.in_charge == Some(build.executable())
    }

    /// Returns the switch that has put this build in charge, unless the record names it or a later one.
    fn unrecorded_switch(&self) -> Option<LogIndex> {
        let switch = Some(self.found.switched_at);
        let is_recorded = self.was_in_charge() && self.record.in_charge_since == switch;
        let knows_later_switch = self.record.in_charge_since > switch;
        if self.found.is_in_charge && !is_recorded && !knows_later_switch { switch } else { None }
    }

    /// The last switch may be only in the log. The record then says whether it has left a build in charge.
    fn knows_build_in_charge(&self) -> bool {
        if self.record.in_charge_since > Some(self.found.applied) {
            return !self.record.awaits_first_switch;
        }
        self.found.is_in_charge || self.found.is_standby
    }

    /// Only the record of an earlier release can be that of a lenient program. Such a member has never stopped for a check, and has had no
    /// build in charge.
    fn is_strict(&self) -> bool {
        let was_strict = self.rules.was_always_strict || self.record.diverged.is_some() || self.knows_build_in_charge();
        !self.has_record() || self.record.is_strict || was_strict
    }

    /// Without a record of this release, the member cannot know.
    fn has_answered(&self) -> bool {
        let is_unknown = !self.record.is_strict && self.rules.replays_through.index > FIRST_ENTRY;
        self.record.has_answered || is_unknown
    }

    fn first_phase(&self) -> FirstPhase {
        // A standby leaves the record to the build that has last applied commands here.
        let replays = !self.found.is_standby;
        let has_unrecorded_end = self.may_have_new_build() && self.record.stop_state.is_none();
        if replays
            && self.rules.can_compare()
            && let Some(last) = self.record.last_state
            && last > self.found.applied
        {
            return FirstPhase::Compare(ComparisonPlan {
                last,
                has_unrecorded_end,
                holds_version: self.may_have_new_build(),
            });
        }
        if let SnapshotLoss::Likely(refusal) = &self.found.loss {
            return FirstPhase::RefuseLoss(refusal.clone());
        }
        if replays && has_unrecorded_end { FirstPhase::Unrecorded } else { FirstPhase::Over }
    }

    fn database(&self) -> DatabaseStart {
        let Self { rules, found, record } = self;
        let can_tell_builds_apart = rules.build.is_some() && found.record.is_some();
        if rules.is_in_memory || !can_tell_builds_apart || !rules.may_take_snapshots || found.is_standby {
            return DatabaseStart::Unguarded;
        }
        // All commands up to the next switch are its own.
        if found.is_in_charge {
            return DatabaseStart::TakeOver;
        }
        let is_emptied = found.is_emptied || record.is_rebuilding;
        // Without a record, the earlier build is unknown. A recovery also empties a database, and must not halt.
        let has_other_build = self.follows_other_build() && self.has_record();
        let through = if has_other_build { rules.replays_through.index } else { record.inherited_through };
        let may_change_results = is_emptied && found.applied < through;
        if !may_change_results || rules.accepts(&name_of_replay(record.build, self.follows_other_build())) {
            DatabaseStart::TakeOver
        } else if rules.accepts_any_replay {
            DatabaseStart::TakeOverAfterEdit
        } else {
            DatabaseStart::AwaitSnapshot { through }
        }
    }

    fn record_plan(&self, phase: &FirstPhase, database: DatabaseStart) -> RecordPlan {
        let compares = matches!(phase, FirstPhase::Compare(_));
        let has_lost_values = matches!(phase, FirstPhase::RefuseLoss(_));
        let replaces_build_unchecked = self.follows_other_build() && !compares && !self.found.is_standby;
        RecordPlan {
            follows_other_build: self.follows_other_build(),
            // After a loss, the earlier build has to find its own record.
            takes_over: replaces_build_unchecked && !has_lost_values && database == DatabaseStart::Unguarded,
            takes_charge_at: self.unrecorded_switch(),
            forgets_states: !self.found.is_standby && !self.rules.can_compare(),
            forgets_skipped: replaces_build_unchecked,
            forgets_stop_state: !compares,
            stores_at_first_command: self.rules.can_compare() && !self.has_record(),
            may_change_rules: self.found.may_change_rules,
            knows_build_in_charge: self.knows_build_in_charge(),
            has_results: self.found.has_results,
            has_answered: self.has_answered(),
            is_strict: self.is_strict(),
        }
    }

    fn state(&self, phase: &FirstPhase, database: DatabaseStart) -> StateAtStart {
        let applied = self.found.applied;
        let takes_database = matches!(database, DatabaseStart::TakeOver | DatabaseStart::TakeOverAfterEdit);
        let mut state = StateAtStart {
            unproven_after: applied,
            unproven_before: LogIndex::ZERO,
            is_from_database: !self.rules.is_in_memory && applied > LogIndex::ZERO,
            follows_mixed_build: self.may_have_new_build() && self.has_record() && !self.knows_build_in_charge(),
            has_unchecked_replay: self.has_unchecked_replay(phase),
            inherited_through: self.inherited_through(phase, takes_database),
            results_kept_through: self.results_kept_through(phase),
        };
        if let FirstPhase::Compare(comparison) = phase {
            state.unproven_after = unproven_after(applied, !matches!(self.found.loss, SnapshotLoss::Nothing));
            state.unproven_before = comparison.last;
        }
        state
    }

    fn has_unchecked_replay(&self, phase: &FirstPhase) -> bool {
        let unrecorded_after = match phase {
            FirstPhase::Compare(plan) if plan.has_unrecorded_end => plan.last,
            FirstPhase::Unrecorded => self.found.applied,
            FirstPhase::Compare(_) | FirstPhase::RefuseLoss(_) | FirstPhase::Over => return false,
        };
        unrecorded_after.max(FIRST_ENTRY) < self.rules.replays_through.index
    }

    fn inherited_through(&self, phase: &FirstPhase, takes_database: bool) -> LogIndex {
        let applies_entries = !self.found.is_standby && !matches!(phase, FirstPhase::RefuseLoss(_));
        let inherits_snapshot = applies_entries && self.may_have_new_build() && self.has_record();
        let inherits_database = takes_database && self.follows_other_build();
        if inherits_snapshot || inherits_database {
            return self.found.applied;
        }
        // The last run may have ended before the snapshot that follows a switch.
        let switched_at = if takes_database { self.found.switched_at } else { LogIndex::ZERO };
        let recorded = if self.found.is_standby && !self.rules.is_in_memory {
            LogIndex::ZERO
        } else {
            self.record.inherited_through
        };
        recorded.min(self.found.applied).max(switched_at)
    }

    fn results_kept_through(&self, phase: &FirstPhase) -> Option<LogIndex> {
        let compares = matches!(phase, FirstPhase::Compare(_));
        let has_inherited_log = self.follows_other_build() && self.rules.replays_through.index > FIRST_ENTRY;
        if !has_inherited_log {
            return None;
        }
        if self.record.diverged.is_some() {
            return Some(LogIndex::ZERO);
        }
        // Only a comparison can return to the state of the stop.
        if compares && let Some(stop) = self.record.stop_state {
            return Some(stop);
        }
        Some(self.found.applied)
    }
}

#[cfg(test)]
mod tests;
