//! Checks after the faults that the cluster recovers and serves requests.

use std::time::Duration;

use raft_actor::consensus::NodeId;

use super::checker::Violation;
use super::cluster::Report;
use super::event_loop::{Engine, Node};
use super::faults::FaultKind;
use super::group_lifecycle::Group;

/// How long a group may take to settle. By then, it has elected a leader if it can, and the leader treats all servers
/// that do not answer as unreachable.
const SETTLES_AFTER: Duration = Duration::from_secs(10);

impl Engine {
    pub(crate) fn recover(&mut self, limit: Duration) -> Result<(), Violation> {
        self.heal_all();
        if self.setup.majority_may_be_lost {
            return self.record_write_availability();
        }
        self.maybe_stop_clients()?;
        // Of many groups, only the first one loses its leader again, because a hundred failovers in a row take too long.
        let is_many = self.has_many_groups();
        let (side_by_side, in_turn): (Vec<_>, Vec<_>) = (0..self.groups.len())
            .partition(|&group| is_many && group > 0 && self.groups[group].applications.all.is_empty());
        let prepare = |sim: &mut Self| {
            sim.check_leader_and_repairs(limit)?;
            if sim.group().is_silent {
                sim.resume_clients();
            }
            sim.make_all_voters(limit).map(|()| sim.group_mut().acked_at.clear())
        };
        self.check_each(&side_by_side, prepare)?;
        self.check_each(&side_by_side, |sim| {
            sim.check_writes_accepted(&sim.intact_servers(), limit).map(|()| sim.stop_new_requests())
        })?;
        self.check_each(&side_by_side, |sim| {
            sim.check_requests_end(limit)?;
            sim.check_servers_agree(&sim.intact_servers(), limit)
        })?;
        self.check_each(&in_turn, |sim| sim.recover_group(limit))?;
        self.check_tombstones(limit)
    }

    /// Runs a check for each of these groups that can recover. One that has lost too many disks for an election cannot. Its
    /// answers were checked during the run.
    fn check_each(
        &mut self,
        groups: &[usize],
        check: impl Fn(&mut Self) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        let can_recover = |sim: &Self| !sim.group().is_over && sim.intact_servers().len() * 2 > sim.nodes.len();
        groups
            .iter()
            .try_for_each(|group| self.with_group(*group, |sim| if can_recover(sim) { check(sim) } else { Ok(()) }))
    }

    fn check_leader_and_repairs(&mut self, limit: Duration) -> Result<(), Violation> {
        self.await_pending_syncs()?;
        self.check_rot_blocks_no_member(limit)?;
        self.check(limit, "a server leads after the faults", |sim| {
            sim.leader().is_some_and(|leader| sim.may_lead(leader))
        })?;
        self.check(limit, "damaged logs of voters are repaired after the faults", |sim| {
            let voters = sim.voters();
            // Servers on which the group was destroyed need no repair, even if other members still count on them.
            let is_there = |node: &Node| !sim.group().ends.contains_key(&node.id);
            let is_damaged = |node: &Node| is_there(node) && node.may_be_repaired() && !sim.is_intact(node);
            !sim.nodes.iter().any(|node| voters.contains(&node.id) && is_damaged(node))
        })
    }

    fn recover_group(&mut self, limit: Duration) -> Result<(), Violation> {
        self.check_leader_and_repairs(limit)?;
        self.check_idle_repair(limit)?;
        let sound = self.intact_servers();
        self.make_all_voters(limit)?;
        self.group_mut().acked_at.clear();
        self.check_writes_accepted(&sound, limit)?;
        self.check_stable_leader(limit)?;
        self.check_failover(Self::crash)?;
        // Compare the whole state of all members after each of the following commands.
        self.checks.enable_comparing_every_state(self.group().id);
        self.group_mut().acked_at.clear();
        self.check(limit, "a last write is applied after the faults", |sim| {
            sim.stop_clients() || !sim.group().acked_at.is_empty()
        })?;
        self.check_applications_progress(&sound, limit)?;
        self.stop_new_requests();
        self.check_requests_end(limit)?;
        self.check_applications_finish(&sound, limit)?;
        self.maybe_run_long_idle(limit)?;
        self.check_quiescent_failover(limit)?;
        self.check_servers_agree(&sound, limit)
    }

    fn check_writes_accepted(&mut self, sound: &[NodeId], limit: Duration) -> Result<(), Violation> {
        self.check(limit, "every server accepts new writes after the faults", |sim| {
            sim.stop_clients() || sound.iter().all(|id| sim.group().acked_at.contains(id))
        })
    }

    fn check_requests_end(&mut self, limit: Duration) -> Result<(), Violation> {
        self.check(limit, "every request ends after the faults", |sim| {
            let mut clients = sim.clients.of(sim.selected);
            clients.all(|client| sim.clients.is_idle(client) && !sim.sessions.must_retry(client))
        })
    }

    fn check_servers_agree(&mut self, sound: &[NodeId], limit: Duration) -> Result<(), Violation> {
        self.check(limit, "all servers agree after the faults", |sim| {
            let seen: Vec<_> = sim.running().into_iter().filter(|seen| sound.contains(&seen.node)).collect();
            seen.len() == sound.len()
                && seen.iter().all(|seen| (seen.last, seen.commit) == (seen.applied, seen.applied))
                && seen.windows(2).all(|pair| pair[0].applied == pair[1].applied)
        })?;
        self.checks.check_whole_log_applied(self.group().id, sound)
    }

    fn stop_clients(&self) -> bool {
        self.group().is_quiet || self.clients.of(self.selected).next().is_none()
    }

    /// Waits for stalled syncs, which continue after their disk was repaired. Until they end, these servers cannot
    /// work, and the others may be too few.
    fn await_pending_syncs(&mut self) -> Result<(), Violation> {
        let longest = self.nodes.iter().map(|node| node.clock.sync_time_left()).max();
        self.run_for(longest.unwrap_or_default())
    }

    /// Records in the statistics whether the cluster still accepts writes after so many disks were lost that no
    /// majority is left. The cluster may stop accepting them, but its answers must stay correct.
    fn record_write_availability(&mut self) -> Result<(), Violation> {
        self.run_for(SETTLES_AFTER)?;
        let before = self.acked_writes;
        self.run_for(SETTLES_AFTER)?;
        self.tally.standstills += u64::from(self.acked_writes == before);
        Ok(())
    }

    pub(super) fn check(
        &mut self,
        limit: Duration,
        claim: &str,
        wanted: impl FnMut(&mut Self) -> bool,
    ) -> Result<(), Violation> {
        if self.run_until(limit, wanted)? { Ok(()) } else { Err(self.missed(limit, claim)) }
    }

    /// Returns the violation for a claim that has not come true in time.
    pub(super) fn missed(&self, limit: Duration, claim: &str) -> Violation {
        let state: Vec<String> = self.running().iter().map(ToString::to_string).collect();
        let whose = self.group().group_label();
        let what = format!("it does not hold within {}s that {claim}{whose}: {}", limit.as_secs(), state.join("; "));
        Violation { invariant: "liveness", node: None, what }
    }

    /// Returns the servers whose disks have lost nothing of the group, and on which it was not destroyed.
    pub(super) fn intact_servers(&self) -> Vec<NodeId> {
        self.nodes.iter().filter(|node| self.is_intact(node)).map(|node| node.id).collect()
    }

    fn is_intact(&self, node: &Node) -> bool {
        // Damage to other Raft groups on this server does not matter here.
        let is_whole = || node.may_be_repaired() && self.checks.is_intact_in(self.group().id, node.id);
        let is_member = self.group().runs_on(node.id) && !self.is_foreign(node.id);
        is_member && (node.is_intact() || is_whole())
    }

    /// Returns whether a server may be elected when all faults are over. That includes a server whose disk was emptied
    /// before it became a voter, because it has forgotten no vote that counted.
    fn may_lead(&self, node: NodeId) -> bool {
        let node = self.node(node);
        self.is_intact(node) || (node.is_wiped && !node.has_lost_its_vote && !node.is_lost)
    }

    /// Runs the checks that are possible only at the end of a run.
    pub(super) fn finish(&mut self) -> Result<(), Violation> {
        for Group { id, replay, applications, .. } in &mut self.groups {
            self.checks
                .take_waiting_read_answers(*id)
                .into_iter()
                .for_each(|(index, answer)| replay.defer_answer_check(index, answer));
            self.checks.check_with_log(*id, |log, words| replay.follow(log, words));
            self.checks.check_with_states(*id, |log, states| replay.finish(log, states));
            self.checks
                .check_with_log(*id, |log, _| applications.all.iter().try_for_each(|task| task.check(&**replay, log)));
        }
        self.checks.finish()?;
        let finished = if self.workload_is_over { Ok(()) } else { self.workload.finished() };
        finished.map_err(|what| Violation { invariant: "workload", node: None, what })
    }

    pub(super) fn report(&self) -> Report {
        let mut tally = self.tally.clone();
        self.count_disk_faults(&mut tally);
        tally.add(FaultKind::MembershipChange, self.checks.replaced_voter_count());
        Report {
            seed: self.setup.seed,
            lasted: self.now(),
            events: self.events,
            acked_writes: self.acked_writes,
            answered_reads: self.answered_reads,
            tally,
            steps: self.checks.step_count(),
            situations: self.situations(),
            hash: self.checks.hash(),
        }
    }
}
