//! Ends the faults, and compares what the members report with the states that they really have.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use raft_actor::consensus::{NodeId, Role};
use raft_actor::handle::{FaultCause, RepairError};
use raft_simulator::Violation;
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::observer::{NEW_BUILD, observe};
use super::operator::{Operator, TICK};
use super::tills::Booking;
use super::{Mistake, require};

/// Maximum time for each step after the faults.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);
/// Within this time, healthy members have compared their states and recorded the result.
const AGREED_WITHIN: Duration = Duration::from_secs(3);

type States = BTreeMap<NodeId, Vec<Booking>>;

impl Operator<'_> {
    pub(super) fn heal_and_compare(&mut self, is_last_round: bool) -> Result<(), Violation> {
        self.heal()?;
        // A difference that stays meets the faults of the next round.
        let repairs = is_last_round || self.chance.happens(600_000);
        let mut agreed = Vec::new();
        for till in 0..self.plan.tills {
            let mut states = self.probe(till)?;
            if !are_equal(&states) {
                let majority = self.check_divergence(till, &states)?;
                if !repairs {
                    return Ok(());
                }
                states = self.check_repair(till, &states, &majority)?;
            }
            self.wait_for("alarms_end", |operator| {
                let is_quiet = |node| {
                    operator.status(node, till).is_some_and(|its| its.cannot_apply.is_none() && its.diverged.is_empty())
                };
                states.keys().copied().all(is_quiet)
            })?;
            agreed.extend(states.into_values().next().unwrap_or_default());
        }
        if !is_last_round {
            self.pause(AGREED_WITHIN)?;
        }
        observe(|seen| {
            agreed.iter().for_each(|booking| seen.check_result(booking));
            seen.on_agreement(&agreed);
        });
        self.accepted_replays.clear();
        if is_last_round {
            self.wait_for("receipts_are_delivered", |_| observe(|seen| seen.are_receipts_delivered()))?;
        }
        if is_last_round && !self.plan.keeps_log && self.chance.happens(500_000) {
            let node = self.any_node();
            let purge = self.purge(node, true, PATIENCE / 2);
            let outcome = self.complete(purge)?;
            require(outcome.is_ok(), "purge_ends", || format!("{outcome:?}"))?;
        }
        self.pause(TICK)
    }

    pub(super) fn end_faults(&mut self) -> Result<(), Violation> {
        self.world.heal_all();
        self.machines.ids().into_iter().for_each(|node| self.world.switch_on(node));
        observe(|seen| seen.servers.values_mut().for_each(|server| server.has_flaw = false));
        self.wait_until_calm()
    }

    pub(super) fn wait_until_calm(&mut self) -> Result<(), Violation> {
        self.wait_for("every_caller_is_answered", |operator| {
            let are_up = operator.machines.ids().into_iter().all(|node| operator.world.is_up(node));
            are_up && operator.world.is_calm() && Rc::strong_count(&operator.requests) == 1
        })
    }

    /// Ends the faults and the upgrade.
    fn heal(&mut self) -> Result<(), Violation> {
        self.end_faults()?;
        loop {
            (0..self.plan.tills).try_for_each(|till| self.probe(till).map(drop))?;
            let old = self.nodes_to_upgrade();
            // The build that one till has asked for may be refused by a till that was probed before.
            if old.is_empty() && self.machines.ids().into_iter().all(|node| self.refusal_of(node).is_none()) {
                return Ok(());
            }
            old.into_iter().for_each(|node| self.restart_with(node, NEW_BUILD, true));
            self.wait_until_calm()?;
        }
    }

    /// Pays until all members have applied the same payment, and returns their states after it.
    pub(super) fn probe(&mut self, till: u64) -> Result<States, Violation> {
        let mut probe = 0;
        let mut ticks = 0_u32;
        let mut states = States::new();
        self.wait_for("cluster_heals", |operator| {
            let probed = |node| observe(|seen| seen.server(node).process.probed.get(&till).cloned());
            states = operator.machines.ids().into_iter().filter_map(|node| Some((node, probed(node)?))).collect();
            states.retain(|_, bookings| bookings.last().is_some_and(|last| last.id == probe));
            if states.len() == operator.machines.ids().len() {
                return true;
            }
            if ticks.is_multiple_of(8) {
                operator.answer_refusals();
                let node = operator.any_node();
                probe = operator.pay(node, till);
                observe(|seen| seen.probes.insert(probe));
            }
            ticks += 1;
            false
        })?;
        let (due, repaired_at) = observe(|seen| (seen.acknowledged(till), seen.repaired_at.get(&till).copied()));
        let repaired =
            |bookings: &[Booking]| Vec::from_iter(bookings.iter().copied().filter(|its| Some(its.index) < repaired_at));
        for (node, bookings) in &states {
            let is_complete = bookings.iter().zip(&due).all(|(booking, id)| booking.id == *id);
            require(is_complete, "nothing_is_lost", || format!("n{node} has {bookings:?}, and not {due:?}"))?;
            let is_alike = states.values().all(|other| repaired(other) == repaired(bookings));
            require(is_alike, "repair_gives_one_state", || format!("after a repair at {repaired_at:?}: {states:?}"))?;
        }
        Ok(states)
    }

    /// Checks that all members notice the difference, and that exactly the right ones stop serving. Returns the majority that serves.
    fn check_divergence(&mut self, till: u64, states: &States) -> Result<Vec<NodeId>, Violation> {
        let is_common = |bookings| 2 * states.values().filter(|other| *other == bookings).count() > states.len();
        let (majority, others): (Vec<NodeId>, Vec<NodeId>) = states.keys().partition(|node| is_common(&states[node]));
        // With two builds, a majority counts only if it has the leader, whose answer to the last probe a client has seen.
        let leads = |node: &NodeId| self.status(*node, till).is_some_and(|status| status.role == Role::Leader);
        let counts = self.plan.mistake == Mistake::Flaw || majority.iter().any(leads);
        let mut majority = if counts { majority } else { Vec::new() };
        let mut outvoted = if majority.is_empty() { Vec::new() } else { others };
        if self.leaves_choice_to_operator(till, states, &majority, &outvoted)? {
            majority.retain(|node| !self.is_refuted(*node, till));
            outvoted.retain(|node| self.is_out(*node, till));
        }
        observe(|seen| seen.counts.mistake_left_no_majority += u64::from(majority.is_empty()));
        self.wait_for("divergence_is_noticed", |operator| {
            states.keys().all(|node| {
                let Some(status) = operator.status(*node, till) else { return false };
                let cause = status.cannot_apply.as_ref().map(|entry| entry.cause);
                !status.diverged.is_empty()
                    && (operator.is_out(*node, till) || !outvoted.contains(node))
                    && (cause.is_none() || !majority.contains(node))
            })
        })?;
        for node in outvoted {
            observe(|seen| {
                seen.server(node).outvoted.insert(till, states[&node].clone());
                seen.counts.mistake_outvoted += 1;
            });
            self.check_harmless(node, till, majority[0])?;
            // With a snapshot, the wrong state survives a restart.
            let snapshot = self.spawn(node, async move |shop| shop.member(till)?.snapshot().await.ok());
            if self.plan.tills == 1 && self.complete(snapshot)?.is_some() && self.chance.happens(500_000) {
                self.restart_with(node, observe(|seen| seen.server(node).installed), false);
                self.wait_for("cluster_heals", |operator| operator.status(node, till).is_some())?;
                self.check_harmless(node, till, majority[0])?;
            }
        }
        Ok(majority)
    }

    fn is_out(&self, node: NodeId, till: u64) -> bool {
        let leads = self.status(node, till).is_some_and(|status| status.role == Role::Leader);
        self.cause(node, till) == Some(FaultCause::Diverged) && !leads
    }

    /// Returns whether a member is out because a check has preferred the only state that clients had seen.
    fn is_refuted(&self, node: NodeId, till: u64) -> bool {
        let problem = self.status(node, till).and_then(|status| status.cannot_apply.clone());
        self.is_out(node, till) && problem.is_some_and(|entry| entry.reason.contains("clients have seen another state"))
    }

    /// Returns whether the `minority` still serves or a member of the `majority` does not, and the library says that no check has confirmed
    /// the majority's state.
    ///
    /// After a changed rule, the majority may have applied writes with another build than the one that has answered them. Its members then
    /// report the same standings, whether or not the minority is a keeper. A keeper must not be outvoted, so this check cannot demand that
    /// the minority stops. Nor need a member return that a keeper has refuted, only because its snapshot has reached the others before that.
    /// LIMITS lists this gap, also for the `Default` of an entity, and `mixed_builds_left_the_choice` counts it.
    ///
    /// With one build, the same holds only if the majority needs members that may have copied their state. A copy of a flawed state and its source
    /// are two of three, and report the same standings as a copy of the right state and its source. So neither pair may stop the third.
    ///
    /// It also holds if the majority needs a member that has accepted a replay. That member has given up the results that it had, so it is
    /// unconfirmed, and cannot end a dispute that began while it was halted. Clients may have been told the results of either side. FAULTS lists
    /// this as "any other case". A majority that is complete without such members gets no excuse. The operator sees no standings, so this
    /// also excuses such a member beside a confirmed one, in all tills of its server, until the end of the round.
    ///
    /// The difference must still be noticed, and a confirmed majority must still stop the minority, which the mutation
    /// `mistakes_majority_stops_no_member` tests. The tests of `Origin` show that a check does confirm a state.
    fn leaves_choice_to_operator(
        &mut self,
        till: u64,
        states: &States,
        majority: &[NodeId],
        minority: &[NodeId],
    ) -> Result<bool, Violation> {
        let is_witness = |node: &&NodeId| {
            !self.accepted_replays.contains(*node) && !observe(|seen| seen.may_have_copied(**node, &states[*node]))
        };
        let lacks_witnesses = 2 * majority.iter().filter(is_witness).count() <= states.len();
        let has_mixed_rules = self.plan.changes_a_rule();
        let may_be_in_doubt = has_mixed_rules || (self.plan.mistake == Mistake::Flaw && lacks_witnesses);
        if !may_be_in_doubt {
            return Ok(false);
        }
        let is_decided = |operator: &Self| {
            let is_out = |node: &NodeId| operator.is_out(*node, till);
            minority.iter().all(is_out) && !majority.iter().any(is_out)
        };
        let end = self.world.now() + AGREED_WITHIN;
        while !is_decided(self) && self.world.now() < end {
            self.pause(TICK)?;
        }
        let serving = majority.iter().find(|node| !self.is_out(**node, till));
        let Some(&serving) = serving.filter(|_| !is_decided(self)) else { return Ok(false) };
        let check = self.spawn(serving, async move |shop| shop.member(till)?.check_state().await.ok()?.advice);
        let admits_doubt = self.complete(check)?.is_some_and(|advice| advice.contains("no check has confirmed"));
        observe(|seen| seen.counts.mixed_builds_left_the_choice += u64::from(admits_doubt && has_mixed_rules));
        Ok(admits_doubt)
    }

    /// Asks an outvoted member to serve, to give a backup, and to lead. The observer sees if it serves.
    fn check_harmless(&mut self, node: NodeId, till: u64, healthy: NodeId) -> Result<(), Violation> {
        let asked = self.spawn(node, async move |shop| {
            shop.clients[till as usize].bookings(true).await;
            shop.member(till)?.stream_backup_local().await.ok().map(drop)
        });
        let backup = self.complete(asked)?;
        require(backup.is_none(), "outvoted_member_serves_nothing", || format!("n{node} gives a backup"))?;
        let transfer =
            self.spawn(healthy, async move |shop| shop.member(till)?.transfer_leadership(Some(node)).await.ok());
        let leads = self.complete(transfer)?.is_some();
        require(!leads, "outvoted_member_serves_nothing", || format!("n{node} leads"))
    }

    /// Repairs from any member, and returns the states after that.
    fn check_repair(&mut self, till: u64, states: &States, majority: &[NodeId]) -> Result<States, Violation> {
        let source = if majority.is_empty() || self.chance.happens(400_000) { self.any_node() } else { majority[0] };
        let has_one_build = self.plan.mistake == Mistake::Flaw;
        let mut repair = |is_forced| {
            // A member that has just started may not know the leader yet.
            self.probe(till)?;
            let repair = self.repair(till, source, is_forced, PATIENCE / 2);
            self.complete(repair)
        };
        let mut outcome = repair(false)?;
        if !majority.is_empty() && !majority.contains(&source) {
            let needs_force = matches!(outcome, Some(Err(RepairError::NeedsForce { .. })));
            require(needs_force, "majority_needs_force", || format!("n{source} against {majority:?}: {outcome:?}"))?;
            observe(|seen| seen.counts.mistake_repaired_against_majority += 1);
            outcome = repair(true)?;
        } else if majority.is_empty()
            && let Some(Err(RepairError::NeedsForce { reason, .. })) = &outcome
            && (!has_one_build || reason.contains("a check has found") || reason.contains("a majority any more"))
        {
            // A check prefers the state that clients have seen, or a majority had outvoted the source before its own members differed.
            outcome = repair(true)?;
        }
        require(matches!(outcome, Some(Ok(()))), "repair_ends", || format!("the repair from n{source}: {outcome:?}"))?;
        let after = self.probe(till)?;
        let has_source = are_equal(&after) && after[&source].starts_with(&states[&source]);
        require(has_source, "repair_gives_one_state", || {
            format!("n{source} had {:?}, and now {after:?}", states[&source])
        })?;
        Ok(after)
    }

    fn complete<R>(&mut self, mut request: oneshot::Receiver<R>) -> Result<R, Violation> {
        let mut result = Err(TryRecvError::Empty);
        self.wait_for("every_caller_is_answered", |_| {
            result = request.try_recv();
            !matches!(result, Err(TryRecvError::Empty))
        })?;
        result.map_err(|_| Violation { invariant: "cluster_heals", node: None, what: "a server has ended".to_owned() })
    }

    fn wait_for(&mut self, invariant: &'static str, mut holds: impl FnMut(&mut Self) -> bool) -> Result<(), Violation> {
        let end = self.world.now() + PATIENCE;
        while !holds(self) {
            require(self.world.now() < end, invariant, || format!("long after the faults: {}", self.describe()))?;
            self.pause(TICK)?;
        }
        Ok(())
    }

    pub(super) fn describe(&self) -> String {
        let members =
            self.machines.ids().into_iter().flat_map(|node| (0..self.plan.tills).map(move |till| (node, till)));
        let describe = |(node, till)| {
            let status = self.status(node, till)?;
            let problem = status.cannot_apply.as_ref().map(|entry| (entry.cause, entry.index));
            Some(format!(
                "n{node} is {:?} of till {till} with {problem:?} and names {:?}",
                status.role, status.diverged
            ))
        };
        Vec::from_iter(members.filter_map(describe)).join("; ")
    }
}

fn are_equal(states: &States) -> bool {
    states.values().all(|bookings| Some(bookings) == states.values().next())
}
