//! Checks reads that a leader answers by its lease, without contacting other members (dissertation 6.4.1).
//!
//! The promises on which leases rest are measured here in true time, which no server knows, and with the worst clocks
//! within the allowed drift. So a lease that is too long is detected even if no second leader appears.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor::consensus::{Effect, LeaseReadSettings, LogIndex, LogPosition, NodeId, Time};

use super::ClusterRecords;
use super::disk_interface::{Disks, holds};
use super::leadership::helps_to_elect;
use super::member_record::{InputSummary, ProcessRunRecord, Step};
use super::violation::{Verdict, ensure};

/// When each member last promised to help no other leader to be elected. It renews this promise whenever it hears from
/// a leader, whichever leader that is.
pub(super) type LeasePromises = BTreeMap<NodeId, Time>;

/// Returns the minimum true duration of a promise: the member's clock may run fast by the allowed drift. A lease must
/// not last longer.
fn promise_duration(lease_reads: LeaseReadSettings) -> Duration {
    let off = lease_reads.promise() * u32::from(lease_reads.drift_percent_max) / 100;
    lease_reads.promise().saturating_sub(off)
}

impl ClusterRecords {
    /// Returns the last configuration up to the entry `through`, if that allows lease reads.
    fn lease_reads(&self, run: &ProcessRunRecord, through: LogIndex) -> Option<(LogPosition, LeaseReadSettings)> {
        let configured_at = run.log.configurations().iter().copied().rfind(|at| at.index <= through)?;
        Some((configured_at, self.written.configuration(Some(configured_at)).lease_reads?))
    }

    /// Records a promise: a member has heard from a leader, or has started and may have heard from one just before.
    pub(super) fn record_lease_promise(&mut self, id: NodeId) {
        self.promises.insert(id, self.now);
    }

    /// Checks that a member keeps its promise: it helps no candidate, unless the leader itself has requested the
    /// election.
    pub(super) fn check_lease_promise(
        &self,
        step: Step<'_>,
        run: &ProcessRunRecord,
        cause: InputSummary,
        effects: &[Effect],
    ) -> Verdict {
        let Step { id, before, after } = step;
        let is_wanted = matches!(cause, InputSummary::VoteAsked { is_handed_over: true, .. });
        if !helps_to_elect(cause, before, after, effects) || is_wanted || self.told.contains(before.term, id) {
            return Ok(());
        }
        let (Some((_, lease_reads)), Some(given_at)) =
            (self.lease_reads(run, run.log.last().index), self.promises.get(&id))
        else {
            return Ok(());
        };
        let since = self.now.since(*given_at);
        ensure!(
            "words_are_kept",
            id,
            since >= promise_duration(lease_reads),
            "n{id}@{} helps to elect a leader ({cause:?}, vote {:?}), {since:?} after it heard one that may have a \
             lease",
            after.term,
            after.vote
        );
        Ok(())
    }

    /// Checks that a lease excludes other leaders, so no later term can have committed anything. The lease must rest on
    /// the promises of a majority that knows about leases, and the leader must not have told a member to campaign.
    pub(super) fn check_served_by_lease(
        &mut self,
        step: Step<'_>,
        run: &ProcessRunRecord,
        disks: &dyn Disks,
    ) -> Verdict {
        let Step { id, before, after } = step;
        let latest = self.elections.latest_leader();
        let is_latest = latest.is_some_and(|(term, _)| term <= after.term);
        ensure!(
            "leases_exclude_other_leaders",
            id,
            is_latest,
            "n{id}@{} answers a read by its lease, but {latest:?} was elected since",
            after.term
        );
        let has_told = self.told.has_target_in(after.term);
        ensure!(
            "who_hands_over_has_no_lease",
            id,
            !has_told,
            "n{id}@{} answers a read by its lease, but has told another member to campaign",
            after.term
        );
        // The leader answers first. At the end of any step, it may then append the next configuration of a change. No other member has that
        // yet, so it cannot have helped to elect another leader.
        let lease = self.lease_reads(run, before.last.index);
        ensure!("leases_rest_upon_words", id, lease.is_some(), "n{id} answers by a lease, but lease reads are off");
        let Some((configured_at, lease_reads)) = lease else { return Ok(()) };
        let keeps = |voter: NodeId| {
            let promise = self.promises.get(&voter);
            let is_kept = promise.is_some_and(|given_at| self.now.since(*given_at) <= promise_duration(lease_reads));
            // A member that has lost the configuration entry to damage does not vote until it is repaired. A member
            // with a wiped disk has no vote until it was removed and added again, which needs a later configuration
            // than this one.
            let held = || holds(disks, voter, configured_at) || self.counts_for_commit(voter, configured_at, disks);
            voter == id || (is_kept && held())
        };
        for set in self.written.configuration(Some(configured_at)).voter_sets() {
            let bound: Vec<NodeId> = set.iter().copied().filter(|voter| keeps(*voter)).collect();
            ensure!(
                "leases_rest_upon_words",
                id,
                bound.len() * 2 > set.len(),
                "n{id}@{} answers a read by its lease, but of {set:?} only {bound:?} are bound by a promise",
                after.term
            );
        }
        self.situations.read_by_lease += 1;
        Ok(())
    }
}
