//! Checks changes of the membership (§6, dissertation chapter 4).

use raft_actor::consensus::{Configuration, LogIndex, LogPosition, NodeId, Raft};

use super::member_record::{CoreState, ProcessRunRecord, Step};
use super::violation::{Verdict, ensure};
use super::{Checker, ClusterRecords};

impl ClusterRecords {
    /// Returns whether this server is a voter in the last committed configuration.
    pub(super) fn is_voter(&self, node: NodeId) -> bool {
        let committed = self.written.configurations().rev().find(|at| self.commits.contains(*at));
        self.written.configuration(committed).is_voter(node)
    }

    /// Returns the configuration in force at `commit`, and the later ones, which may still be rolled back.
    pub(super) fn active_configurations<'a>(
        &'a self,
        run: &'a ProcessRunRecord,
        commit: LogIndex,
    ) -> impl Iterator<Item = &'a Configuration> {
        let all = run.log.configurations();
        let first = all.partition_point(|at| at.index <= commit);
        let committed = first.checked_sub(1).map(|at| all[at]);
        std::iter::once(self.written.configuration(committed))
            .chain(all[first..].iter().map(|at| self.written.configuration(Some(*at))))
    }

    /// Checks that a server uses the latest configuration in its log (§6). A leader that is not a voter in it must step
    /// down once it is committed.
    pub(super) fn check_configuration(&mut self, step: Step<'_>, run: &mut ProcessRunRecord, raft: &Raft) -> Verdict {
        let Step { id, before, after } = step;
        let latest = run.log.configurations().last().copied();
        let index = latest.map_or(LogIndex::ZERO, |at| at.index);
        ensure!(
            "latest_configuration_counts",
            id,
            index == after.configured_at,
            "n{id} uses the configuration at {}, but the latest in its log is at {index}",
            after.configured_at
        );
        let has_changed = after.configured_at != before.configured_at || (after.leads() && !before.leads());
        if has_changed {
            let is_same = raft.log().configuration() == self.written.configuration(latest);
            ensure!(
                "latest_configuration_counts",
                id,
                is_same,
                "n{id} uses another configuration than that at {index}"
            );
            if after.leads() && before.leads() && before.term == after.term {
                self.check_membership_change(step, run)?;
                self.check_replication_peers(id, run, raft)?;
            }
        }
        if after.leads() && (has_changed || after.commit != before.commit) {
            let is_needed = self.written.configuration(latest).is_voter(id) || index > after.commit;
            ensure!(
                "who_is_removed_leads_no_more",
                id,
                is_needed,
                "n{id} still leads, although the configuration at {index} without it is committed"
            );
        }
        Ok(())
    }

    /// Forgets the entries that the leader has sent to servers that it has just added. Such a server may have been a
    /// member before, and those entries were sent to it then. Must be called before the step's messages are checked.
    pub(super) fn forget_sent_to_new_peers(&self, run: &mut ProcessRunRecord, before: &CoreState, after: &CoreState) {
        if after.configured_at == before.configured_at {
            return;
        }
        let mut all = run.log.configurations().iter().rev().copied();
        let new = self.written.configuration(all.next());
        let old = self.written.configuration(all.next());
        run.windows.retain(|peer, _| old.is_member(*peer) || !new.is_member(*peer));
    }

    /// Checks that a leader replicates to all other members of its latest configuration, and to no other server.
    /// Removed members only get a notice.
    pub(super) fn check_replication_peers(&self, id: NodeId, run: &ProcessRunRecord, raft: &Raft) -> Verdict {
        let configuration = self.written.configuration(run.log.configurations().last().copied());
        let peers = raft.status().peers;
        let are_all = configuration.members().into_iter().filter(|member| *member != id).eq(peers.keys().copied());
        ensure!(
            "latest_configuration_counts",
            id,
            are_all,
            "leader n{id} replicates to {:?}, but its configuration is {configuration:?}",
            peers.keys()
        );
        Ok(())
    }

    /// Checks that a leader appends a configuration only after it has committed the previous one and an entry of its
    /// own term, and that their majorities overlap.
    pub(super) fn check_membership_change(&self, step: Step<'_>, run: &ProcessRunRecord) -> Verdict {
        let Step { id, before, after } = step;
        let all = run.log.configurations();
        let new_from = all.partition_point(|at| at.index <= before.last.index);
        for place in new_from..all.len() {
            let at = all[place];
            let old_at = place.checked_sub(1).map(|before| all[before]);
            let old_index = old_at.map_or(LogIndex::ZERO, |at| at.index);
            let is_alone = old_index <= after.commit;
            ensure!(
                "one_change_at_a_time",
                id,
                is_alone,
                "n{id} appends the configuration {at}, but the one at {old_index} is not committed"
            );
            let newest = run.log.position_at(after.commit).unwrap_or(LogPosition::ZERO);
            let is_own = newest.term == after.term;
            ensure!(
                "one_change_at_a_time",
                id,
                is_own,
                "n{id} appends the configuration {at}, but has committed only {newest}"
            );
            check_configuration_transition(
                id,
                at,
                self.written.configuration(old_at),
                self.written.configuration(Some(at)),
            )?;
        }
        Ok(())
    }
}

/// Checks that one configuration may follow another.
fn check_configuration_transition(id: NodeId, at: LogPosition, old: &Configuration, new: &Configuration) -> Verdict {
    let overlaps = old.voter_sets().any(|set| new.voter_sets().any(|other| set == other));
    ensure!("majorities_overlap", id, overlaps, "majorities of {old:?} and {new:?} at {at} need not overlap");
    let are_known = new.voters.iter().all(|voter| old.is_member(*voter));
    ensure!("no_stranger_gets_a_vote", id, are_known, "voters at {at} were no members before: {old:?}, {new:?}");
    let is_direct = !old.is_joint() || !new.is_joint();
    ensure!("majorities_overlap", id, is_direct, "the joint {old:?} is followed at {at} by the joint {new:?}");
    Ok(())
}

impl Checker {
    /// Records that a server with a new disk creates the group again, instead of joining it. It cannot know that it has
    /// forgotten something, so it may vote and campaign. The other members must not count that.
    pub(crate) fn record_group_recreation(&mut self, node: NodeId) {
        self.known.forgetful.remove(&node);
    }

    /// Returns the last committed configuration, and the later ones that may still be committed.
    pub(crate) fn configurations(&self) -> impl Iterator<Item = &Configuration> {
        let ClusterRecords { written, commits, .. } = &self.known;
        let committed = written.configurations().rev().find(|at| commits.contains(*at));
        let later = written.configurations().rev().take_while(|at| *at > commits.last());
        std::iter::once(committed).chain(later.map(Some)).map(|at| written.configuration(at))
    }
}
