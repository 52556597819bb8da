//! Lets a state pass to the next build although the build in charge cannot read it back.
//!
//! A snapshot that fails its check is kept as an *unverified snapshot*. Only another build loads it, and its trial stands for the check.
//!
//! **Before the switch, the old build loses nothing.** An unverified snapshot replaces no snapshot and cuts no log, because the core never
//! learns of it. The [`Flaw`] is in the file itself, so that holds on each member, whichever way the file has come. The old build never
//! loads the file, and starts from its snapshot and its log. Releases up to 0.1.5 never ask for such a file, and refuse its first bytes.
//!
//! **After the switch, the new build loses nothing.** A standby stores the file durably before it reports the state as reached, and the
//! leader appends the switch only when a majority has done so. So any majority has the file, and any member gives it to the others,
//! whichever build it runs. A member that restarts is a standby with its old snapshot. It [chooses](Group::choose_unverified) the file
//! again, passes the switch, and applies the later commands, which are all in its log. The file [stays](is_needed) until a verified snapshot
//! covers it, even if the new build cannot read its own state back either.
//!
//! **An accepted replay begins at a verified snapshot**, and so at the same state after a restart. A standby with an unverified state
//! neither offers a replay nor runs one, and a standby takes no such state before it has searched its log for a switch that names it.
//! That replay is also the way out if no build can load the file.

use std::collections::BTreeSet;

use raft_actor_core::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};

use super::charge::Release;
use super::plan::Group;
use super::report::{Report, StandbyReport};
use super::standby::{LoadOutcome, StandbyProgress};

/// Why a snapshot is unverified. It is stored and sent, so its names never change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Flaw {
    /// The build that was in charge, and has written the snapshot.
    pub(crate) release: Release,
    /// False only if that build is known to have failed at decoding. A successful load then shows that the fault is corrected.
    pub(crate) has_other_values: bool,
    /// The error of the check.
    pub(crate) error: String,
}

/// An unverified snapshot that a member has stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Unverified {
    /// The last entry that it covers.
    pub(crate) end: LogIndex,
    pub(crate) flaw: Flaw,
}

impl Unverified {
    pub(crate) fn is_of(&self, executable: u64) -> bool {
        self.flaw.release.contains(executable)
    }
}

/// Returns whether a member has to keep `one` of its `stored` unverified snapshots. Its verified snapshot ends at `verified`.
///
/// The newest one is for the next build. The newest one of another build is the state with which the writer of the first has taken
/// charge, and from which it restarts. So at most two stay.
pub(crate) fn is_needed(one: &Unverified, stored: &[Unverified], verified: LogIndex) -> bool {
    let later = stored.iter().filter(|other| other.end > one.end);
    let later_builds = BTreeSet::from_iter(later.map(|other| other.flaw.release.name()));
    let is_outdated = later_builds.contains(&one.flaw.release.name()) || later_builds.len() > 1;
    one.end > verified && !is_outdated
}

impl Report {
    /// Returns the end of the newest snapshot of its sender, verified or not.
    pub(crate) fn last_stored(&self) -> LogIndex {
        self.unverified.iter().map(|unverified| unverified.end).fold(self.snapshot, LogIndex::max)
    }

    /// Returns the end of its sender's newest unverified snapshot that this executable may load.
    fn unverified_for(&self, executable: u64) -> Option<LogIndex> {
        self.unverified.iter().filter(|unverified| !unverified.is_of(executable)).map(|unverified| unverified.end).max()
    }
}

impl StandbyProgress {
    /// Returns the end of the snapshot that the standby has loaded last. Its verified one ends at `verified`.
    pub(crate) fn loaded_end(&self, verified: LogIndex) -> LogIndex {
        match &self.unverified {
            Some(unverified) => unverified.end,
            None => verified,
        }
    }

    /// Returns whether an accepted replay may begin at the standby's state.
    pub(crate) fn may_replay(&self) -> bool {
        matches!(self.load, LoadOutcome::Loaded { .. }) && self.unverified.is_none()
    }

    /// Returns why the trial fails, if the loaded state may have wrong values. `name`: the value of `accept_replay` that accepts them.
    pub(super) fn describe_other_values(&self, dropped: &BTreeSet<String>, name: &str) -> Option<String> {
        let Flaw { has_other_values, error, .. } = &self.unverified.as_ref()?.flaw;
        if !has_other_values {
            return None;
        }
        let further_loss = match dropped.first() {
            Some(field) => format!(" It would also drop stored values, such as those of `{field}`."),
            None => String::new(),
        };
        Some(format!(
            "it may load other values than the build in charge has, because that build cannot verify its state ({error}).{further_loss} \
             If this build gives the fields that were left out their right values, go on: until the switch is done, set the option \
             accept_replay to {name}"
        ))
    }
}

impl Group<'_> {
    fn takes_unverified(&self, standby: &StandbyReport) -> bool {
        standby.loads_unverified && (self.is_served() || !standby.accepts_replay)
    }

    /// Returns the giver and the end of the newest unverified snapshot that the standby `id` takes. It prefers its own copy, and then
    /// that of the build in charge. If it changed the giver because another standby has got the file, its transfer would take seconds longer.
    fn newest_unverified(&self, id: NodeId) -> Option<(NodeId, LogIndex)> {
        let report = self.report_of(id)?;
        if !self.takes_unverified(report.standby()?) {
            return None;
        }
        let executable = report.build.executable;
        let offers = self.members.iter().filter_map(|giver| {
            let report = giver.report?;
            Some((report.unverified_for(executable)?, giver.id == id, report.standby().is_none(), giver.id))
        });
        offers.max().map(|(end, .., giver)| (giver, end))
    }

    /// Returns the giver and the end of the unverified snapshot that the standby `id` loads next. Its verified one ends at `verified`.
    pub(crate) fn choose_unverified(
        &self,
        id: NodeId,
        progress: &StandbyProgress,
        verified: LogIndex,
    ) -> Option<(NodeId, LogIndex)> {
        // The last switch may name this standby for a replay, and the node can hear of it before its state machine has read it.
        if progress.scanned < self.charge.since {
            return None;
        }
        let (giver, end) = self.newest_unverified(id)?;
        // A member that has given up its charge would otherwise go back to the state with which it has taken it.
        let is_of_the_past = end < progress.reached.min(self.charge.since);
        if end > progress.loaded_end(verified) && !is_of_the_past { Some((giver, end)) } else { None }
    }

    /// Returns whether the standby `id` has yet to load an unverified snapshot with a later state than its own.
    pub(super) fn awaits_unverified(&self, id: NodeId, standby: &StandbyReport) -> bool {
        let reached = standby.migration.map_or(standby.reached, |migration| migration.through);
        matches!(self.newest_unverified(id), Some((_, end)) if end > reached)
    }

    /// Returns the entry that the next snapshot of a giver has to cover, or zero if each standby can use one that the giver has.
    pub(crate) fn wanted_of(&self, giver: &Report) -> LogIndex {
        let unmet_wish = |report: &Report| {
            let standby = report.standby()?;
            let is_met_by_unverified =
                self.takes_unverified(standby) && giver.unverified_for(report.build.executable) >= Some(standby.wants);
            if standby.wants <= giver.snapshot || is_met_by_unverified { None } else { Some(standby.wants) }
        };
        self.members.iter().filter_map(|member| unmet_wish(member.report?)).max().unwrap_or_default()
    }
}
