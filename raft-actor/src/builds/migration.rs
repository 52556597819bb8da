//! When a standby that has [migrated](crate::migrations) the state counts for a switch.
//!
//! **The standbys compare their results themselves**, because the leader's build may be older than migrations. Such a leader appends a
//! switch when a majority reports a state with its whole log. So a standby reports no state until a majority of the voters has the same
//! result, and no other standby of its build is still at work. It thus confirms each state anew, also the one at the switch.
//!
//! A standby passes only neutral entries. So its state is that of each entry from its snapshot through the entry that it has reached, and
//! two standbys have migrated the same state if these ranges overlap.

use raft_actor_core::{LogIndex, NodeId};

use super::plan::Group;
use super::report::{Duty, MigrationReport, Report, StandbyReport, Trial};
use super::standby::{LoadOutcome, StandbyProgress};

/// Why a build cannot migrate a state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MigrationFailure {
    /// The text for the operator.
    pub(crate) why: String,
    /// Whether it shows that the function is not deterministic, so that a success with a later state would be luck.
    is_lasting: bool,
}

impl MigrationFailure {
    /// Returns a failure that a later state may not have.
    pub(crate) fn of_state(why: String) -> Self {
        Self { why, is_lasting: false }
    }

    /// `place` says where the results have differed.
    pub(crate) fn of_differing_results(place: &str) -> Self {
        let why = format!(
            "the migration has given different results {place}. It must not depend on a clock, a random number, a setting or the \
             order of a HashMap. Deploy a corrected build, or go back. If you correct a setting instead, restart all new nodes"
        );
        Self { why, is_lasting: true }
    }
}

/// What the other members say of a standby's result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Agreement {
    Confirmed,
    Open,
    DiffersFrom(NodeId),
}

/// Remembers for the life of a process that its migration is not deterministic.
#[derive(Debug, Default)]
pub(crate) struct MigrationCheck {
    refusal: Option<String>,
}

impl MigrationCheck {
    /// Completes the `own` report of the standby `id`. Only the reports of the other members in `group` count.
    pub(crate) fn review(&mut self, group: &Group<'_>, id: NodeId, progress: &StandbyProgress, own: &mut Report) {
        let peers = peers_of(group, id, own);
        let Duty::Standby(standby) = &mut own.duty else { return };
        match &progress.load {
            LoadOutcome::Migrated { snapshot, digest } => {
                let result = MigrationReport { from: *snapshot, through: progress.reached, digest: *digest };
                let agreement = compare(group, id, result, &peers);
                if let Agreement::DiffersFrom(other) = agreement {
                    let place = format!("on nodes {} and {}", id.min(other), id.max(other));
                    self.refusal.get_or_insert(MigrationFailure::of_differing_results(&place).why);
                }
                if agreement != Agreement::Confirmed {
                    standby.reached = LogIndex::ZERO;
                }
                standby.migration = Some(result);
                // The commands that the log has after the snapshot are meant for the state before its migration.
                standby.accepts_replay = false;
            }
            LoadOutcome::NotMigrated(failure) if failure.is_lasting => {
                self.refusal.get_or_insert_with(|| failure.why.clone());
            }
            LoadOutcome::NotMigrated(_) => {}
            LoadOutcome::Loaded { .. }
            | LoadOutcome::Failed(_)
            | LoadOutcome::ChangesKeys(_)
            | LoadOutcome::HasDuplicates(_)
            | LoadOutcome::Diverged => return,
        }
        if let Some(refusal) = &self.refusal {
            standby.trial = Trial::Failed(refusal.clone());
        }
    }
}

/// Returns the other standbys that a switch to the build of `own` would put in charge.
fn peers_of<'a>(group: &Group<'a>, id: NodeId, own: &Report) -> Vec<(NodeId, &'a StandbyReport)> {
    let release = group.charge.release.clone().unwrap_or_default().successor(&own.build, group.builds());
    let is_peer = |report: &Report| !report.is_stopping && release.contains(report.build.executable);
    group.standbys().filter(|(other, _)| *other != id && group.report_of(*other).is_some_and(is_peer)).collect()
}

fn compare(group: &Group<'_>, id: NodeId, own: MigrationReport, peers: &[(NodeId, &StandbyReport)]) -> Agreement {
    let mut agreeing = vec![id];
    let mut awaits_peer = false;
    for (peer, standby) in peers {
        let Some(other) = standby.migration else { continue };
        let is_of_same_state = own.from <= other.through && other.from <= own.through;
        if !is_of_same_state {
            awaits_peer |= !matches!(standby.trial, Trial::TooSlow(_));
        } else if other.digest == own.digest {
            agreeing.push(*peer);
        } else {
            return Agreement::DiffersFrom(*peer);
        }
    }
    let voters = group.members.iter().filter(|member| member.is_voter && agreeing.contains(&member.id));
    if voters.count() >= group.majority() && !awaits_peer { Agreement::Confirmed } else { Agreement::Open }
}

/// Returns what a switch waits for if no voter serves, and these standbys migrate the newest stored state. `name`: the build in charge.
pub(super) fn describe_wait(results: &[MigrationReport], last: LogIndex, name: &str) -> String {
    if results.iter().any(|result| result.through >= last) {
        return "the members compare the results of their migration".to_owned();
    }
    format!(
        "no member with the build in charge, {name}, serves, and entries follow its last stored state. The new build migrates that \
         state, so it never runs their commands, even with the option accept_replay. Start all nodes, because any of them may have a \
         later state. Then start build {name} again on one node that has its data, and replace it by a graceful stop when it is ready; \
         see docs/operate/DEPLOYING.md#after-a-crash-of-all-nodes"
    )
}

/// Returns what a switch waits for if no voter serves, and the standbys would run the commands of build `name` without its migration.
pub(super) fn describe_earlier_schema(name: &str) -> String {
    format!(
        "no member with the build in charge, {name}, serves. It has migrated the state, and the other build has an earlier schema, so that \
         one never runs its commands, even with the option accept_replay. Start build {name} again, or restore a backup from before the \
         migration; see docs/operate/DEPLOYING.md#rollback"
    )
}
