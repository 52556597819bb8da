//! Ends the faults, and compares what the members report with the states that they really have.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::Status;
use raft_actor::consensus::{NodeId, Role};
use raft_actor::handle::{FaultCause, RepairError};
use raft_simulator::Violation;
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::observer::observe;
use super::operator::{Operator, Repair, TICK};
use super::require;
use super::tills::Booking;
use super::verdicts::TillVerdicts;

/// Maximum time for each step after the faults.
const PATIENCE: Duration = Duration::from_secs(60);
/// Within this time, healthy members have compared their states and recorded the result.
const AGREED_WITHIN: Duration = Duration::from_secs(3);
/// The operator chooses a state if no write has succeeded for so many ticks, and the members say why.
const OUTAGE_TICKS: u32 = 40;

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
                let serving = self.check_divergence(till, &states)?;
                if !repairs {
                    return Ok(());
                }
                states = self.check_repair(till, &states, &serving)?;
            }
            self.wait_for("alarms_end", |operator| {
                let is_quiet = |node| {
                    operator.status(node, till).is_some_and(|its| its.cannot_apply.is_none() && its.diverged.is_empty())
                };
                states.keys().copied().all(is_quiet)
            })?;
            if self.has_correction {
                self.read_after_correction(till);
            }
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
            for (node, target) in old.into_iter().zip(self.target.into_iter().cycle()) {
                self.restart_with(node, target, true);
            }
            self.wait_until_calm()?;
        }
    }

    /// Pays until all members have applied the same payment, and returns their states after it.
    pub(super) fn probe(&mut self, till: u64) -> Result<States, Violation> {
        let mut probe = 0;
        let mut ticks = 0_u32;
        let mut states = States::new();
        let mut repairs: Vec<Repair> = Vec::new();
        self.wait_for("cluster_heals", |operator| {
            // A payment that comes before a repair says nothing of the states after it.
            if !repairs.is_empty() {
                repairs.retain_mut(|repair| matches!(repair.try_recv(), Err(TryRecvError::Empty)));
                probe = 0;
                return false;
            }
            let probed = |node| observe(|seen| seen.server(node).process.probed.get(&till).cloned());
            states = operator.machines.ids().into_iter().filter_map(|node| Some((node, probed(node)?))).collect();
            states.retain(|_, bookings| bookings.last().is_some_and(|last| last.id == probe));
            if states.len() == operator.machines.ids().len() && operator.machines.are_settled() {
                return true;
            }
            operator.continue_replacements();
            if ticks % OUTAGE_TICKS == OUTAGE_TICKS - 1 {
                repairs.extend((0..operator.plan.tills).filter_map(|till| operator.end_outage(till)));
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

    /// Forces a repair from the stopped member with the longest log, if no member that serves can get the whole log. Also repairs from the
    /// only member that serves, if that has to leave, because the group refuses its removal until then.
    fn end_outage(&mut self, till: u64) -> Option<Repair> {
        let statuses = Vec::from_iter(self.machines.ids().into_iter().filter_map(|node| self.status(node, till)));
        let voters = || statuses.iter().filter(|status| status.voters.contains(&status.node_id));
        let cause = |status: &Status| self.cause(status.node_id, till);
        let serving = Vec::from_iter(voters().filter(|its| cause(its) != Some(FaultCause::Diverged)));
        if let [only] = serving[..]
            && only.cannot_apply.is_none()
            && self.machines.is_leaving(only.node_id)
        {
            return Some(self.repair(till, only.node_id, true, TICK * OUTAGE_TICKS));
        }
        let stopped =
            voters().filter(|its| matches!(cause(its), Some(FaultCause::Diverged | FaultCause::AwaitsRepair)));
        // A log that a snapshot has emptied shows no term, so the committed entries count first.
        let committed = statuses.iter().map(|status| status.commit_index).max()?;
        let source = stopped.max_by_key(|status| {
            let last_term = status.log_terms.last().map(|first| first.term);
            (status.last_log_index.min(committed), last_term, status.last_log_index)
        })?;
        let may_lead = |status: &&Arc<Status>| {
            let has_entries =
                status.last_log_index.next() >= source.first_log_index && !self.machines.is_joining(status.node_id);
            status.cannot_apply.is_none() && has_entries
        };
        let is_needed = !voters().any(|status| may_lead(&status));
        is_needed.then(|| self.repair(till, source.node_id, true, TICK * OUTAGE_TICKS))
    }

    /// Waits until the members have noticed the difference, and those with one state serve, or none. Returns these members.
    fn await_verdict(&mut self, till: u64, states: &States) -> Result<Vec<NodeId>, Violation> {
        let mut serving = Vec::new();
        self.wait_for("divergence_is_noticed", |operator| {
            serving = Vec::from_iter(states.keys().copied().filter(|node| !operator.is_out(*node, till)));
            let Some(first) = serving.first() else { return true };
            let has_noticed = |node: &NodeId| {
                let is_like_first = states[node] == states[first];
                operator.status(*node, till).is_some_and(|status| {
                    !status.diverged.is_empty()
                        && is_like_first == status.cannot_apply.is_none()
                        && is_like_first == serving.contains(node)
                })
            };
            states.keys().all(has_noticed)
        })?;
        Ok(serving)
    }

    /// Checks that the members that a verdict has stopped are harmless. Returns the others.
    fn check_divergence(&mut self, till: u64, states: &States) -> Result<Vec<NodeId>, Violation> {
        let mut serving = self.await_verdict(till, states)?;
        let is_undecided = observe(|seen| seen.verdicts.get(&till).is_some_and(TillVerdicts::is_undecided));
        if let Some(&asked) = serving.first().filter(|_| is_undecided) {
            let check = self.spawn(asked, async move |shop| shop.member(till)?.check_state().await.ok());
            self.complete(check)?;
            self.pause(AGREED_WITHIN)?;
            serving = self.await_verdict(till, states)?;
        }
        let Some(&healthy) = serving.first() else { return Ok(serving) };
        for &node in states.keys().filter(|node| !serving.contains(node)) {
            observe(|seen| {
                seen.server(node).outvoted.insert(till, states[&node].clone());
                seen.counts.mistake_outvoted += 1;
            });
            self.check_harmless(node, till, healthy)?;
            // With a snapshot, the wrong state survives a restart.
            let snapshot = self.spawn(node, async move |shop| shop.member(till)?.snapshot().await.ok());
            if self.plan.tills == 1 && self.complete(snapshot)?.is_some() && self.chance.happens(500_000) {
                self.restart_with(node, observe(|seen| seen.server(node).installed), false);
                self.wait_for("cluster_heals", |operator| operator.status(node, till).is_some())?;
                self.check_harmless(node, till, healthy)?;
            }
        }
        Ok(serving)
    }

    fn is_out(&self, node: NodeId, till: u64) -> bool {
        let leads = self.status(node, till).is_some_and(|status| status.role == Role::Leader);
        self.cause(node, till) == Some(FaultCause::Diverged) && !leads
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
    fn check_repair(&mut self, till: u64, states: &States, serving: &[NodeId]) -> Result<States, Violation> {
        let source = if serving.is_empty() || self.chance.happens(400_000) { self.any_node() } else { serving[0] };
        let mut repair = |is_forced| {
            // A member that has just started may not know the leader yet.
            if !serving.is_empty() {
                self.probe(till)?;
            }
            let repair = self.repair(till, source, is_forced, PATIENCE / 2);
            self.complete(repair)
        };
        let mut outcome = repair(false)?;
        if !serving.contains(&source) {
            let needs_force = matches!(outcome, Some(Err(RepairError::NeedsForce { .. })));
            require(needs_force, "stopped_source_needs_force", || {
                format!("n{source} against {serving:?}: {outcome:?}")
            })?;
            observe(|seen| seen.counts.mistake_repaired_against_majority += 1);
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
