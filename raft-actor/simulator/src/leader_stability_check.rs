//! Checks after the recovery that an undisturbed leader remains the leader, and that a dead leader is replaced soon.

use std::time::Duration;

use raft_actor::consensus::{NodeId, Role, Term};

use super::checker::Violation;
use super::event_loop::Engine;

/// How long the leader must stay undisturbed, in maximum election timeouts.
const STABLE_TIMEOUTS: u32 = 3;
/// How long a follower is cut off, in maximum election timeouts.
const TIMEOUTS_ALONE: u32 = 2;
/// Maximum time without a leader, in maximum election timeouts. Some elections may end in split votes, but not one
/// after another, because the timeouts are random (§5.2).
const TIMEOUTS_TO_ELECT: u32 = 6;
/// Maximum number of elections, and of transfers that time out for each group, until the selected voter leads.
const HAND_OVERS_MAX: u64 = 1;

const CALM: &str = "all members follow one leader after the faults";

fn is_about_the_leadership(violation: &Violation) -> bool {
    matches!(violation.invariant, "leads_in_peace" | "terms_rise_for_a_reason")
}

impl Engine {
    /// Waits until all members follow a leader, in runs without faults. From then on, requests must be answered
    /// promptly.
    pub(super) fn await_first_leader(&mut self, limit: Duration) -> Result<(), Violation> {
        for group in 0..self.groups.len() {
            self.with_group(group, |sim| {
                sim.check(limit, "all members follow a leader", |sim| sim.agreed_leader().is_some())
            })?;
        }
        self.run_for(self.election_timeout_max())?;
        (0..self.groups.len()).for_each(|group| self.with_group(group, Self::begin_fault_free_period));
        Ok(())
    }

    /// Checks that heartbeats preserve the leadership: no member campaigns while it hears a leader (§5.2).
    pub(super) fn check_stable_leader(&mut self, limit: Duration) -> Result<(), Violation> {
        let leader = self.await_calm_leader(limit)?;
        let outcome = self.check_peace(limit);
        // Such a leader has to hand over once, and a selected voter may lead until the next comparison of the calendars.
        let is_wrong = |voter: Option<NodeId>| voter.is_some_and(|voter| self.has_wrong_calendar(voter));
        let leader_is_wrong = is_wrong(leader);
        let may_change = leader_is_wrong || is_wrong(self.selected_leader());
        if !may_change || !outcome.as_ref().is_err_and(is_about_the_leadership) {
            return outcome;
        }
        self.group_mut().calm = None;
        let successor = self.await_calm_leader(limit)?;
        // An election that has brought the same leader back was needless. The successor gets no exception.
        if leader_is_wrong && successor == leader { outcome } else { self.check_peace(limit) }
    }

    fn await_calm_leader(&mut self, limit: Duration) -> Result<Option<NodeId>, Violation> {
        let timeout = self.election_timeout_max();
        let follow = |sim: &mut Self| sim.check(limit, CALM, |sim| sim.followed_leader().is_some());
        follow(self)?;
        // After this time, a leader that has missed some messages knows which members are reachable again.
        self.run_for(timeout)?;
        follow(self)?;
        self.await_machines_caught_up(limit)?;
        follow(self)?;
        self.await_selected_leader(limit)?;
        Ok(self.leader())
    }

    fn check_peace(&mut self, limit: Duration) -> Result<(), Violation> {
        let leadership = self.agreed_leader();
        self.begin_fault_free_period();
        let peace = self.election_timeout_max() * STABLE_TIMEOUTS;
        if self.run_until(peace, |sim| sim.agreed_leader() != leadership)? {
            let state: Vec<String> = self.running().iter().map(ToString::to_string).collect();
            let what =
                format!("the leadership {leadership:?} was disturbed although nothing is broken: {}", state.join("; "));
            return Err(Violation { invariant: "leads_in_peace", node: None, what });
        }
        self.end_fault_free_period()?;
        self.check_harmless_rejoin(limit)
    }

    /// Waits until the leader that all members follow has handed over to the selected voter, if there is one. Nothing is
    /// broken, so that takes one election.
    fn await_selected_leader(&mut self, limit: Duration) -> Result<(), Violation> {
        let before = self.followed_leader();
        let timed_out = self.checks.situations().transfer_timed_out;
        self.check(limit, CALM, |sim| sim.agreed_leader().is_some())?;
        let elections = before.zip(self.agreed_leader()).map_or(0, |(before, after)| after.0.get() - before.0.get());
        let timed_out = self.checks.situations().transfer_timed_out - timed_out;
        if elections > HAND_OVERS_MAX || timed_out > HAND_OVERS_MAX * self.groups.len() as u64 {
            let what = format!(
                "{before:?} took {elections} terms to hand over to the selected voter, and {timed_out} transfers timed out"
            );
            return Err(Violation { invariant: "leads_in_peace", node: None, what });
        }
        Ok(())
    }

    /// Cuts off a follower for a while. It campaigns in vain, and when it returns, it disturbs no other member and the
    /// term is unchanged (dissertation 9.6).
    fn check_harmless_rejoin(&mut self, limit: Duration) -> Result<(), Violation> {
        let Some(before) = self.agreed_leader() else { return Ok(()) };
        let voters = self.voters();
        let others: Vec<NodeId> =
            self.intact_servers().into_iter().filter(|id| voters.contains(id) && *id != before.1).collect();
        // Without this follower, the others must still be a majority.
        if others.len() * 2 <= voters.len() {
            return Ok(());
        }
        let lonely = others[0];
        // So must the voters whose calendars agree with the leader's, or it has to hand over.
        if self.is_outvoted_without(before.1, Some(lonely)) {
            return Ok(());
        }
        let links = self.ids().into_iter().filter(|id| *id != lonely).flat_map(|id| [(id, lonely), (lonely, id)]);
        let links: Vec<_> = links.collect();
        links.iter().for_each(|link| self.network.cut(*link));
        self.run_for(self.election_timeout_max() * TIMEOUTS_ALONE)?;
        links.into_iter().for_each(|link| self.network.heal(link));
        let goal = self.observed_state(before.1).map(|seen| seen.commit).unwrap_or_default();
        self.check(limit, CALM, |sim| {
            sim.agreed_leader().is_some() && sim.observed_state(lonely).is_some_and(|seen| seen.applied >= goal)
        })?;
        let after = self.agreed_leader();
        if after != Some(before) {
            let what = format!("n{lonely} was cut off for a while and has returned: {before:?} has become {after:?}");
            return Err(Violation { invariant: "terms_rise_for_a_reason", node: Some(lonely), what });
        }
        Ok(())
    }

    /// Checks that quiescent groups notice the loss of their leader, although its machine crashes without notice.
    pub(super) fn check_quiescent_failover(&mut self, limit: Duration) -> Result<(), Violation> {
        // A Raft group becomes quiescent only if none of its members has lost its data.
        if self.setup.settings.quiesce_after().is_none() || self.intact_servers().len() < self.nodes.len() {
            return Ok(());
        }
        // Each alarm wakes the group.
        if self.next_alarm().is_some_and(|(_, due_in)| due_in < limit) {
            return Ok(());
        }
        self.await_quiescence(limit)?;
        self.check_failover(Self::crash_machine)?;
        if self.setup.groups == 1 {
            return Ok(());
        }
        // This time only the leader's group stops, and its host continues. The other members learn that only from the
        // host's reports about its groups.
        self.await_quiescence(limit)?;
        self.check_failover(Self::stop_group)
    }

    fn await_quiescence(&mut self, limit: Duration) -> Result<(), Violation> {
        self.check(limit, "a group without requests becomes quiescent after the faults", |sim| {
            sim.leader().is_some_and(|leader| sim.checks.is_quiescent(sim.group().id, leader))
        })
    }

    /// Checks that a dead leader is replaced soon. It is restarted afterwards.
    pub(super) fn check_failover(&mut self, dies: impl FnOnce(&mut Self, NodeId)) -> Result<(), Violation> {
        let Some(leader) = self.leader() else { return Ok(()) };
        let voters = self.voters();
        let others = self.intact_servers().iter().filter(|id| **id != leader && voters.contains(*id)).count();
        if others * 2 <= voters.len() {
            return Ok(());
        }
        dies(self, leader);
        self.run_until_idle()?;
        let limit = self.election_timeout_max() * TIMEOUTS_TO_ELECT;
        let is_replaced = self.run_until(limit, |sim| sim.leader().is_some())?;
        if !is_replaced {
            let state: Vec<String> = self.running().iter().map(ToString::to_string).collect();
            let what = format!(
                "there is no leader {}s after n{leader} has crashed: {}",
                limit.as_secs_f64(),
                state.join("; ")
            );
            return Err(Violation { invariant: "replaces_a_dead_leader", node: None, what });
        }
        if self.is_up(leader) {
            self.open_group(leader);
        }
        self.start(leader);
        Ok(())
    }

    /// Returns the [followed leader](Self::followed_leader), unless it has to hand over.
    fn agreed_leader(&self) -> Option<(Term, NodeId)> {
        let selected = self.selected_leader().filter(|selected| self.intact_servers().contains(selected));
        let selected = selected.filter(|selected| !self.has_wrong_calendar(*selected));
        self.followed_leader().filter(|(_, leader)| selected.is_none_or(|selected| selected == *leader))
    }

    /// Returns the term and the leader if all healthy members are in that term, none campaigns, and none is leaving.
    fn followed_leader(&self) -> Option<(Term, NodeId)> {
        let sound = self.intact_servers();
        let leader = self.leader()?;
        let seen: Vec<_> = self.running().into_iter().filter(|seen| sound.contains(&seen.node)).collect();
        let term = seen.iter().find(|seen| seen.node == leader)?.term;
        let follows = |role: Role| matches!(role, Role::Follower | Role::Learner);
        let is_whole = seen.len() == sound.len();
        let is_whole = is_whole && self.nodes.iter().all(|node| !node.is_leaving);
        let is_calm = seen.iter().all(|seen| seen.term == term && (seen.node == leader || follows(seen.role)));
        (is_whole && is_calm).then_some((term, leader))
    }

    /// Returns the voter that has to lead in the end, if the leaders are spread. Its rank is the fractional part of the
    /// group's id times the golden ratio, as a share of the voters.
    fn selected_leader(&self) -> Option<NodeId> {
        let voters = self.setup.spreads_leaders.then(|| self.voters())?;
        let share = (self.group().id.get() as f64 * (1.0 + 5_f64.sqrt()) / 2.0).fract();
        voters.iter().copied().nth((share * voters.len() as f64) as usize)
    }

    fn election_timeout_max(&self) -> Duration {
        self.setup.settings.election_timeout_min() * 2
    }
}
