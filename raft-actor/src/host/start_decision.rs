//! Judges the start of a member: whether it founds or joins its group, whether it may serve, and by which rules. This is pure code.
//!
//! `start_group` collects the facts from the disk, and `start_node` carries the decision out.

use raft_actor_core::{HardState, IntroductionRules, LogIndex, LogPosition, NodeId};

use super::any_machine::MachineTraits;
use super::build_options::{FoundBuild, build_setup};
use super::member_options::MemberConfig;
use super::start_group::GroupLifetime;
use crate::builds::{Charge, LoadOutcome, StandbyProgress};
use crate::executable::Build;
use crate::node::MemberStart;
use crate::revision;
use crate::state_machine::guard::{FoundRecord, FoundState, GuardRules, GuardStart, SnapshotLoss};
use crate::state_machine::{Needs, OwnDuty};

/// All that the start of a member depends on.
pub(super) struct StartFacts<'a> {
    pub(super) node: NodeId,
    /// `None` if the executable cannot be read.
    pub(super) executable: Option<u64>,
    pub(super) config: &'a MemberConfig,
    pub(super) lifetime: GroupLifetime,
    pub(super) traits: &'a MachineTraits,
    pub(super) machine: MachineFacts,
    pub(super) log: LogFacts,
    pub(super) state: StateFacts,
}

/// What the state machine says once it has loaded its state.
pub(super) struct MachineFacts {
    /// The version of commands that it understands.
    pub(super) version: u32,
    /// The newest revision that it can use.
    pub(super) revision: u32,
    pub(super) needs: Needs,
    pub(super) undoes_panics: bool,
}

/// What the log storage has recovered.
#[derive(Default)]
pub(super) struct LogFacts {
    pub(super) last: LogPosition,
    pub(super) hard_state: HardState,
    pub(super) is_damaged: bool,
}

/// The loaded state, and what earlier runs have noted about it.
#[derive(Default)]
pub(super) struct StateFacts {
    /// The last entry of the state.
    pub(super) applied: LogIndex,
    /// Whether the state has applied a command.
    pub(super) has_results: bool,
    /// The revision that the group uses at that entry.
    pub(super) revision: u32,
    /// The build in charge at that entry.
    pub(super) charge: Charge,
    /// What this build has made of the snapshot, if another one is in charge.
    pub(super) foreign: Option<LoadOutcome>,
    /// Whether a state on disk was empty or older than the snapshot.
    pub(super) is_emptied: bool,
    /// `None` if the member has no data directory.
    pub(super) record: Option<FoundRecord>,
    pub(super) loss: SnapshotLoss,
    /// The entry at which the last run has stopped with a failure.
    pub(super) stopped_at: Option<LogIndex>,
    /// The entry that the last run has begun to apply, and has not finished.
    pub(super) unfinished: Option<LogIndex>,
}

/// How a member starts.
pub(super) struct StartDecision {
    pub(super) entry: GroupEntry,
    pub(super) introductions: IntroductionRules,
    pub(super) rules: GuardRules,
    pub(super) guard: GuardStart,
    pub(super) version_hold: VersionHold,
    /// What the node has to know.
    pub(super) member: MemberStart,
    /// What the state machine has to know of its build.
    pub(super) duty: OwnDuty,
    /// Whether a panic in `apply` only halts the state machine, and does not stop the group.
    pub(super) halts_at_panic: bool,
    pub(super) gaps: SupervisionGaps,
}

/// What the host has to do so that the member finds its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct GroupEntry {
    /// Whether the host connects to the other founders.
    pub(super) seeks_founders: bool,
    /// Whether it also keeps their addresses, because another group may make it forget one of them.
    pub(super) remembers_founders: bool,
    /// Whether the member has a blank log, and waits for a group that others have founded.
    pub(super) joins: bool,
}

/// The version that the guard keeps from rising while an earlier build must be able to return.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum VersionHold {
    /// The group decides its version alone. `is_held`: whether the guard holds it in this run.
    Own { is_held: bool },
    /// The group is a shard, which holds the version of its directory.
    OfDirectory,
    /// The group is that directory. Its shards hold its version, and its own guard does not.
    ByShards,
}

/// The reasons why a supervised program is not protected from a panic. The operator is warned of each.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct SupervisionGaps {
    /// The state can neither be copied for a rehearsal, nor undo a panic.
    pub(super) cannot_rehearse: bool,
    /// A limit on the version of commands keeps the group from the revision that supervises handlers.
    pub(super) cannot_begin: bool,
    /// Such a limit keeps it from the revision in which a state on disk undoes a panic.
    pub(super) cannot_undo: bool,
}

/// Decides how a member starts.
pub(super) fn judge_start(facts: StartFacts<'_>) -> StartDecision {
    let StartFacts { node, executable, config, lifetime, traits, machine, log, state } = facts;
    let (entry, introductions) = judge_entry(config, lifetime, &log);

    let is_supervised = config.is_supervised && traits.can_fork;
    let halts_at_panic = config.is_supervised && traits.is_in_memory;
    let is_limited = config.commands_version_max != u32::MAX;
    let revision_max = if is_limited { 0 } else { machine.revision };
    let needed_for_panics = machine.needs.revision().min(revision::FAILED_FUNCTIONS);
    let lacks_needed_revision = revision_max.max(state.revision) < needed_for_panics;
    let gaps = SupervisionGaps {
        cannot_rehearse: config.is_supervised && !traits.can_fork && !machine.undoes_panics && !config.is_directory(),
        cannot_begin: halts_at_panic && is_limited && state.revision < revision::SUPERVISION,
        cannot_undo: config.is_supervised && machine.undoes_panics && lacks_needed_revision,
    };
    let mut needs = machine.needs;
    needs.add(Needs::rules_of(config.needed_revision(is_supervised)));
    if config.builds.is_wanted() && state.charge.release.is_none() {
        needs.add(Needs::FIRST_SWITCH);
    }

    let rules = guard_rules(executable, config, traits, &machine, &log);
    let is_standby = state.foreign.is_some();
    let failed_at = failed_entry(&state);
    let StateFacts { applied, has_results, charge, foreign, is_emptied, record, loss, .. } = state;
    let is_in_charge = !is_standby && charge.release.is_some();
    let may_change_rules = config.builds.may_change_rules();
    let switched_at = charge.since;
    let found = FoundState {
        applied,
        has_results,
        record,
        loss,
        is_standby,
        is_in_charge,
        may_change_rules,
        switched_at,
        is_emptied,
    };
    let guard = GuardStart::judge(&rules, &found);

    let losses = traits.loss_rules(executable, config.accepts_replay_of.clone());
    let executable = executable.unwrap_or_default();
    let duty = OwnDuty {
        executable: Some(executable),
        node: Some(node),
        has_been_in_charge: guard.has_been_in_charge,
        is_on_disk: !traits.is_in_memory,
        ..OwnDuty::default()
    };
    let is_rejected = guard.refusal.is_some();
    let standby =
        standby_load(foreign, &guard).map(|load| StandbyProgress { is_rejected, ..duty.progress_at(load, applied) });
    let found = FoundBuild { schema: traits.schema, charge, standby, failed_at, settled_at: guard.settled_at };
    let builds = build_setup(config, executable, &losses, found);
    let member = MemberStart {
        may_found: introductions.founds.is_some(),
        // A standby serves nothing anyway, and reports a refusal as the outcome of its load.
        cannot_apply: if is_standby { None } else { guard.refusal.clone() },
        state: guard.state,
        builds,
        commands_version_max: machine.version.min(config.commands_version_max),
        revision_max,
        needs,
        is_supervised,
        queries_read_time: traits.queries_read_time,
        may_take_snapshots: rules.may_take_snapshots,
    };
    let version_hold = version_hold(config, &guard);
    StartDecision { entry, introductions, rules, guard, version_hold, member, duty, halts_at_panic, gaps }
}

/// A member may found its group only if it has never run. Any other member with a blank log joins, unless damage has emptied that.
fn judge_entry(config: &MemberConfig, lifetime: GroupLifetime, log: &LogFacts) -> (GroupEntry, IntroductionRules) {
    let is_blank = log.last == LogPosition::ZERO;
    // A crash may have kept the term of the first entry, and lost the entry.
    let is_unused = matches!(log.hard_state, HardState { term, vote: None, damage: None } if term.get() <= 1);
    let mut rules = IntroductionRules::default();
    // A host's only group is founded together with its cluster, and the gate keeps other foundings out.
    rules.trusts_founding = lifetime == GroupLifetime::WithHost;
    if is_blank && is_unused {
        rules.founds.clone_from(&config.founds);
    }
    rules.searches_group = rules.founds.is_some();
    rules.expected_founders.extend(&config.founders);
    let seeks_founders = is_blank && config.founds.is_some();
    let entry = GroupEntry {
        seeks_founders,
        remembers_founders: seeks_founders && lifetime == GroupLifetime::OfItsOwn,
        joins: is_blank && !log.is_damaged && rules.founds.is_none(),
    };
    (entry, rules)
}

fn guard_rules(
    executable: Option<u64>,
    config: &MemberConfig,
    traits: &MachineTraits,
    machine: &MachineFacts,
    log: &LogFacts,
) -> GuardRules {
    GuardRules {
        build: executable.map(|executable| Build::new(executable, traits.type_name, machine.version)),
        was_always_strict: config.is_supervised || machine.undoes_panics,
        accepts_replay_of: config.accepts_replay_of.clone(),
        accepts_any_replay: config.accepts_any_replay,
        replays_through: log.last,
        has_digest: traits.has_digest,
        is_in_memory: traits.is_in_memory,
        may_take_snapshots: config.relies_on_snapshots(traits) || traits.has_digest || config.builds.is_wanted(),
    }
}

/// Returns the entry at which the last run has failed, unless the loaded state has passed it.
fn failed_entry(state: &StateFacts) -> Option<LogIndex> {
    let index = match state.stopped_at {
        Some(index) => index,
        None => state.unfinished?,
    };
    if index > state.applied { Some(index) } else { None }
}

/// Returns what a standby has made of its state. `None` if the member is no standby.
fn standby_load(foreign: Option<LoadOutcome>, guard: &GuardStart) -> Option<LoadOutcome> {
    let load = foreign?;
    // Only a failure keeps the member from using its database again.
    let has_failed = matches!(load, LoadOutcome::Failed(_)) && guard.state.is_from_database;
    Some(if guard.refusal.is_some() && !has_failed { LoadOutcome::Diverged } else { load })
}

fn version_hold(config: &MemberConfig, guard: &GuardStart) -> VersionHold {
    if config.version_holders.is_none() {
        VersionHold::Own { is_held: guard.holds_version() }
    } else if config.is_directory() {
        VersionHold::ByShards
    } else {
        VersionHold::OfDirectory
    }
}

#[cfg(test)]
mod tests;
