//! What a standby decides for itself: which snapshot it needs, whether its build has passed the trial, and whether it is ready.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_actor_core::LogIndex;

use super::advice::advise_on_large_state;
use super::migration::MigrationFailure;
use super::plan::Group;
use super::report::{Report, StandbyReport, Trial};
use super::unverified::Unverified;
use crate::encoding::rounding::{self, has_rounded};

/// Maximum number of fields that a message names.
const NAMED_MAX: usize = 5;

const MIXED_STATE_IS_MISSING: &str = "the previous build has allowed mixed builds, but no member that answers has stored \
    its state since. Start that build once more on one node, and replace it after it has taken a snapshot";

/// Follows each advice to keep a stored name.
pub(crate) const KEYS_FOLLOW_THE_SOURCE: &str =
    "The keys of an outbox's jobs change nevertheless, so let these jobs finish first";

/// What a standby's build has made of its newest snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LoadOutcome {
    /// It has loaded the state, except for the values of these fields.
    Loaded {
        dropped: BTreeSet<String>,
    },
    Failed(String),
    /// It cannot load the state, because rows of a table break one of its unique indexes. The text names two of them.
    HasDuplicates(String),
    /// It has migrated the state of the snapshot that ends at this entry. Such a state is never used for a replay.
    Migrated {
        snapshot: LogIndex,
        digest: u64,
    },
    /// The state has another schema, and it cannot migrate it.
    NotMigrated(MigrationFailure),
    /// It has loaded the state, but would repeat attempted jobs under other keys. These are its names for their outboxes.
    ChangesKeys(BTreeSet<String>),
    /// A check had found the state wrong, so neither this member nor another one may use the snapshot.
    Diverged,
}

/// How far a standby's state machine has come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StandbyProgress {
    pub(crate) load: LoadOutcome,
    /// Whether a verdict has stopped the member since its last snapshot from another one. Its load may have failed as well.
    pub(crate) is_rejected: bool,
    /// The last entry of its state.
    pub(crate) reached: LogIndex,
    /// Whether it may not pass the entry after that.
    pub(crate) is_blocked: bool,
    /// The last entry that it has searched for a switch.
    pub(crate) scanned: LogIndex,
    /// Whether the member has been in charge with its present build.
    pub(crate) is_left_behind: bool,
    /// The snapshot from which it has loaded its state, if that is unverified.
    pub(crate) unverified: Option<Box<Unverified>>,
    /// The last entry in its database, which may be later than its snapshot. `None` for a state in memory.
    pub(crate) database: Option<LogIndex>,
}

impl StandbyProgress {
    /// Returns the progress directly after loading a snapshot that ends at this entry.
    pub(crate) fn new(load: LoadOutcome, reached: LogIndex, is_left_behind: bool) -> Self {
        let is_blocked = !matches!(load, LoadOutcome::Loaded { .. } | LoadOutcome::Migrated { .. });
        let is_rejected = load == LoadOutcome::Diverged;
        Self {
            load,
            is_rejected,
            reached,
            is_blocked,
            scanned: reached,
            is_left_behind,
            unverified: None,
            database: None,
        }
    }

    /// Returns whether its trial has failed for a reason that later commands can remove.
    pub(crate) fn may_pass_later(&self) -> bool {
        matches!(self.load, LoadOutcome::ChangesKeys(_) | LoadOutcome::HasDuplicates(_))
    }

    /// Returns why its database has failed to load a snapshot. The member does not use that database again in this run.
    pub(crate) fn failure_of_database(&self) -> Option<&str> {
        let LoadOutcome::Failed(error) = &self.load else { return None };
        if self.database.is_some() { Some(error) } else { None }
    }

    /// Returns the first entry at which its next snapshot may end, if its present one ends at `snapshot`. An earlier one would
    /// overwrite results in its database that may exist nowhere else.
    pub(crate) fn first_useful_end(&self, snapshot: LogIndex) -> LogIndex {
        snapshot.max(self.database.unwrap_or_default()).next()
    }
}

/// What the operator accepts of a new build.
#[derive(Debug, Clone, Default)]
pub(crate) struct TrialRules {
    pub(crate) pause_max: Duration,
    /// The whole value of `accept_replay` that accepts a loss, unless the operator has accepted it.
    pub(crate) name_to_accept_loss: Option<String>,
}

impl TrialRules {
    /// The rest of the pause is a margin, because a switch that is abandoned again and again would leave one member to serve.
    fn fits(&self, transfer_time: Duration) -> bool {
        transfer_time <= self.pause_max * 3 / 4
    }

    /// Returns about how long a state takes to move, if the leader's `save_time` alone is longer than the pause. A trial would then copy
    /// the state only to learn that.
    pub(crate) fn hopeless_time(&self, save_time: Duration) -> Option<Duration> {
        if save_time > self.pause_max { Some(estimate_transfer(save_time)) } else { None }
    }

    /// Returns the warning before a release, if a state with this `save_time` would probably fail its trial.
    pub(crate) fn warn_of_large_state(&self, save_time: Duration) -> Option<String> {
        let takes = estimate_transfer(save_time);
        if self.fits(takes) { None } else { Some(advise_on_large_state(takes, self.pause_max)) }
    }

    /// Returns the names of some fields whose values the standby would drop, unless the operator has accepted that.
    pub(crate) fn refused_loss(&self, progress: &StandbyProgress) -> Option<String> {
        let LoadOutcome::Loaded { dropped } = &progress.load else { return None };
        let is_refused = !dropped.is_empty() && self.name_to_accept_loss.is_some();
        if is_refused { Some(list_names(dropped)) } else { None }
    }

    /// Returns the value of `accept_replay` that the trial waits for, if the standby would drop or change values.
    pub(crate) fn awaited_value(&self, progress: &StandbyProgress) -> Option<&str> {
        let may_change_values = progress.unverified.as_ref().is_some_and(|snapshot| snapshot.flaw.has_other_values);
        let is_refused = match &progress.load {
            LoadOutcome::Loaded { dropped } => may_change_values || !dropped.is_empty(),
            LoadOutcome::Migrated { .. } => may_change_values,
            LoadOutcome::Failed(_)
            | LoadOutcome::NotMigrated(_)
            | LoadOutcome::ChangesKeys(_)
            | LoadOutcome::HasDuplicates(_)
            | LoadOutcome::Diverged => false,
        };
        if is_refused { self.name_to_accept_loss.as_deref() } else { None }
    }

    /// `took`: how long it took to get a fresh snapshot and to load it, if that was measured.
    pub(crate) fn judge(&self, progress: &StandbyProgress, took: Option<Duration>) -> Trial {
        let dropped = match &progress.load {
            LoadOutcome::Loaded { dropped } => dropped,
            LoadOutcome::Migrated { .. } => &BTreeSet::new(),
            LoadOutcome::NotMigrated(failure) => return Trial::Failed(failure.why.clone()),
            LoadOutcome::ChangesKeys(outboxes) => return Trial::Failed(advise_on_changed_keys(outboxes)),
            LoadOutcome::HasDuplicates(rows) => return Trial::Failed(advise_on_duplicates(rows)),
            LoadOutcome::Diverged => return Trial::NotBegun,
            LoadOutcome::Failed(error) if progress.database.is_some() => {
                return Trial::Failed(format!(
                    "it cannot load the state ({error}). Deploy a corrected build, or go back: each loads the snapshot of this node \
                     again. If the disk was the cause, correct that, and restart the node"
                ));
            }
            LoadOutcome::Failed(error) => {
                return Trial::Failed(format!(
                    "it cannot load the state ({error}). A new field needs #[serde(default)], and a variant has to stay while the \
                     state uses it. Deploy a corrected build, or go back"
                ));
            }
        };
        if let Some(name) = &self.name_to_accept_loss
            && let Some(why) = progress.describe_other_values(dropped, name)
        {
            return Trial::Failed(why);
        }
        if let Some(fields) = self.refused_loss(progress)
            && let Some(name) = &self.name_to_accept_loss
        {
            if has_rounded(dropped) {
                return Trial::Failed(format!(
                    "it would lose stored values of {fields}. {}. To give these values up for good instead, set the option \
                     accept_replay to {name} until the switch is done",
                    rounding::ADVICE
                ));
            }
            return Trial::Failed(format!(
                "it would drop the stored values of {fields}. If a field was moved or renamed, keep its stored name with \
                 #[serde(rename)] or #[serde(flatten)]. {KEYS_FOLLOW_THE_SOURCE}. If a field was removed, as by a rollback, you can delete its values for good: until \
                 the switch is done, set the option accept_replay to {name}"
            ));
        }
        match took {
            // The state has moved between these two builds before.
            None if progress.is_left_behind => Trial::Passed,
            None => Trial::Untimed,
            Some(took) if self.fits(took) => Trial::Passed,
            Some(took) => Trial::TooSlow(advise_on_large_state(took, self.pause_max)),
        }
    }
}

/// A save reads its snapshot back, so the transfer and the load take about half as long again.
fn estimate_transfer(save_time: Duration) -> Duration {
    save_time.saturating_add(save_time / 2)
}

fn list_names(names: &BTreeSet<String>) -> String {
    Vec::from_iter(names.iter().take(NAMED_MAX).map(|name| format!("`{name}`"))).join(", ")
}

fn advise_on_duplicates(rows: &str) -> String {
    format!(
        "it cannot load the state ({rows}). Change or remove one of these rows through the build in charge, and the trial is repeated. \
         If no node runs that build any more, start it again first. Or deploy a build in which that index is not unique. See docs/guide/TABLES.md#adding-an-index"
    )
}

fn advise_on_changed_keys(outboxes: &BTreeSet<String>) -> String {
    format!(
        "it gives an outbox the new name {}, which is a part of the keys of its jobs. A provider may have seen a waiting job, and would take \
         its next attempt for a new one. Deploy a build in which the outbox and its actor have their old fields. Or let the build in \
         charge run until these jobs have finished or you have dropped them, and pause the outbox if new ones keep coming. A paused \
         outbox repeats no failed job. See \
         docs/operate/DEPLOYING.md#renaming-an-outbox",
        list_names(outboxes)
    )
}

/// Returns the entry that a standby's next snapshot has to cover for the sake of a switch, or zero if it can wait.
/// `leader`: the report of its leader, if it has one.
pub(crate) fn needed_snapshot(
    group: &Group<'_>,
    executable: u64,
    progress: &StandbyProgress,
    leader: Option<&Report>,
) -> LogIndex {
    let next = progress.reached.next();
    let Some(leader) = leader else { return LogIndex::ZERO };
    if !progress.is_blocked {
        return LogIndex::ZERO;
    }
    if !group.charge.excludes(executable) {
        return next.max(group.charge.since);
    }
    match (&progress.load, leader.paused_at()) {
        // Another snapshot would fail too, and the leader would write one after the other.
        (LoadOutcome::Failed(_) | LoadOutcome::HasDuplicates(_) | LoadOutcome::NotMigrated(_), _) => LogIndex::ZERO,
        (_, Some(last)) => next.max(last),
        (_, None) if leader.serves(group.charge) => LogIndex::ZERO,
        (_, None) => next,
    }
}

/// Returns why a rollout must not go on after this standby. `was_ready`: whether it has been ready in this run.
///
/// A rollout replaces the next member when this one is ready. So two voters of the build in charge have to serve, and one of them is left
/// for the transfer. Of three voters, the second new one is therefore ready only after the switch. With one or two voters that cannot
/// hold, so the last one hands over by its [stop](super::stop).
pub(crate) fn why_not_ready(
    group: &Group<'_>,
    executable: u64,
    own: &StandbyReport,
    was_ready: bool,
) -> Option<String> {
    let is_last_state_stored = matches!(group.newest_snapshot(), Some((_, end)) if end >= group.charge.since);
    if group.charge.release.is_none() && !is_last_state_stored && !group.is_served() {
        return Some(MIXED_STATE_IS_MISSING.to_owned());
    }
    if !group.charge.excludes(executable) {
        return Some("this node fetches the state of its build".to_owned());
    }
    if own.is_left_behind {
        return None;
    }
    match &own.trial {
        Trial::Failed(why) | Trial::TooSlow(why) => Some(format!("the build of this node has failed its trial: {why}")),
        Trial::NotBegun | Trial::Untimed => {
            Some("this node has a new build, and loads the state as a trial".to_owned())
        }
        Trial::Passed if was_ready || group.voter_count() <= 2 || group.serving_voters().count() >= 2 => None,
        Trial::Passed => Some(
            "this node waits for the switch to its build, because only one voter of the build in charge is left"
                .to_owned(),
        ),
    }
}
