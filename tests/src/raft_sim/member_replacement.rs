//! A second run for some seeds: a cluster without an operator loses disks and voters, several in a row.
//!
//! The seed chooses each loss, and the faults and changes of the leader in the middle of each repair. The checks use only
//! what this file has done to the servers, and what they report:
//!
//! - `automatic_change_ends`: soon after the faults, each server has the role that it should have, and no change waits.
//! - `majority_remains`: a request that is not forced never stops a group whose running voters were a majority.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_actor::DesiredMembership;
use raft_actor::consensus::{Message, NodeId, Settings};
use raft_actor::envelope::Body;
use raft_simulator::{Failure, FaultKind, InterceptAction, Outcome, Report, Sim, SimCluster, SimRng, Violation};

use super::run_config::RunConfig;
use crate::counter::Counter;

/// Probability that a seed has such a run, in parts per million.
const CHOSEN_PARTS: u32 = 250_000;
/// Number of servers. Those that are no members stay switched off until they are needed.
const SERVERS: u64 = 10;
/// Number of losses in a run.
const LOSSES: u64 = 4;
/// How long a voter has to be gone before the leader replaces it.
const REPLACED_AFTER: Duration = Duration::from_secs(15);
/// Maximum time after the last fault until the members are as they should be.
const ENDS_WITHIN: Duration = Duration::from_secs(90);
/// Number of voters beyond which a leader adds only learners.
const VOTERS_MAX: usize = 7;

/// Returns whether this run is followed by one without an operator. That needs wiped disks and changes of the members
/// among its faults.
pub(super) fn runs_for_seed(run: &RunConfig) -> bool {
    let has_faults = run.faults.contains(FaultKind::WipedDisk) && run.faults.contains(FaultKind::MembershipChange);
    has_faults && SimRng::new(run.seed ^ u64::from_be_bytes(*b"operator")).happens(CHOSEN_PARTS)
}

/// Runs the cluster of this seed. If `traced`, every event goes to standard output.
///
/// # Errors
/// If a check fails.
pub fn run(seed: u64, traced: bool) -> Result<Report, Box<Failure>> {
    let mut chance = SimRng::new(seed ^ u64::from_be_bytes(*b"upkeep  "));
    let settings = Settings {
        election_timeout_ms_min: *chance.pick(&[500, 1000]),
        heartbeat_ms: 150,
        snapshot_entries: *chance.pick(&[0, 8]),
        log_tail_entries: *chance.pick(&[0, 20]),
        rest_after_ms: *chance.pick(&[0, 100]),
        ..Settings::default()
    };
    let cluster = SimCluster::<Counter>::of(1).joiners(SERVERS - 1).settings(settings);
    let cluster = cluster.add_nodes(true).replace_after(REPLACED_AFTER);
    let mut counts = FaultCounts::default();
    let mut report = if traced { cluster.traced() } else { cluster }.run_script(seed, |sim| {
        let voters = (1..=*chance.pick(&[3, 3, 4, 5])).map(NodeId::from).collect();
        MemberReplacementTest { sim, chance, voters, learners: BTreeSet::new(), counts: &mut counts }.run_all_faults()
    })?;
    report.situations.automatic_replacements_in_a_row += u64::from(counts.replaced > 1);
    report.situations.leader_changed_in_automatic_change += counts.leaders_changed;
    report.situations.change_that_needs_a_dead_voter += counts.risky_requests;
    Ok(report)
}

#[derive(Default)]
struct FaultCounts {
    replaced: u64,
    leaders_changed: u64,
    risky_requests: u64,
}

/// A cluster, and the members that it should have.
struct MemberReplacementTest<'a> {
    sim: &'a mut Sim<Counter>,
    chance: SimRng,
    voters: BTreeSet<NodeId>,
    learners: BTreeSet<NodeId>,
    counts: &'a mut FaultCounts,
}

type CheckResult = Result<(), Violation>;

impl MemberReplacementTest<'_> {
    fn run_all_faults(mut self) -> CheckResult {
        self.sim.ids().into_iter().filter(|id| !self.voters.contains(id)).for_each(|id| self.sim.crash(id));
        self.check_members_converge("the cluster has grown")?;
        for _ in 0..LOSSES {
            match self.chance.between(0..=7) {
                0 | 1 => self.lose_voter()?,
                2 if self.voters.len() < VOTERS_MAX => self.lose_voter_briefly()?,
                3 if self.voters.len() % 2 == 1 => self.request_impossible_change()?,
                4 if self.voters.len() > 3 => self.wipe_learner_disk()?,
                _ => {
                    let voter = self.any_voter();
                    self.wipe_voter_disk(voter)?;
                }
            }
        }
        Ok(())
    }

    fn wipe_voter_disk(&mut self, id: NodeId) -> CheckResult {
        self.sim.wipe(id);
        self.sim.run_for(Duration::from_millis(self.chance.between(0..=3_000)))?;
        self.sim.start(id);
        self.counts.replaced += 1;
        if self.voters.contains(&id) {
            self.sim.run_until(ENDS_WITHIN, |sim| sim.leader().is_some() && !sim.voters().contains(&id))?;
        }
        self.inject_short_faults()?;
        self.check_members_converge(&format!("n{id} has a new disk"))
    }

    fn wipe_learner_disk(&mut self) -> CheckResult {
        let id = self.any_voter();
        self.voters.remove(&id);
        self.learners.insert(id);
        let leader = self.sim.await_leader()?;
        self.sim.change_membership(
            leader,
            DesiredMembership::of_voters(self.voters.clone()).learners(self.learners.clone()),
        );
        self.check_members_converge(&format!("n{id} was made a learner"))?;
        self.wipe_voter_disk(id)
    }

    /// A voter dies for good, and a spare waits. Sometimes a server that answers but never catches up was there first.
    fn lose_voter(&mut self) -> CheckResult {
        let dead = self.any_voter();
        let spares = self.spare_servers();
        let [stuck, spare, ..] = spares[..] else { return Ok(()) };
        let has_stuck = self.chance.happens(500_000) && self.voters.len() < VOTERS_MAX - 1;
        if has_stuck {
            self.start_without_progress(stuck);
            self.await_membership_change()?;
        }
        self.sim.crash_in_silence(dead);
        self.voters.remove(&dead);
        self.voters.insert(spare);
        self.sim.run_for(Duration::from_secs(4))?;
        self.sim.start(spare);
        self.counts.replaced += 1;
        self.await_membership_change()?;
        self.inject_short_faults()?;
        self.await_condition(&format!("n{spare} waits, and n{dead} is dead"), |sim| !sim.voters().contains(&dead))?;
        self.sim.intercept_nothing();
        if has_stuck {
            self.restart_sometimes(stuck)?;
            self.voters.insert(stuck);
        }
        self.check_members_converge(&format!("n{dead} was replaced, and all others can catch up"))
    }

    /// A voter returns while a spare catches up to replace it. Then the spare is only added.
    fn lose_voter_briefly(&mut self) -> CheckResult {
        let away = self.any_voter();
        let Some(spare) = self.spare_servers().pop() else { return Ok(()) };
        self.sim.crash_in_silence(away);
        self.sim.run_for(Duration::from_secs(4))?;
        self.start_without_progress(spare);
        self.await_membership_change()?;
        self.sim.start(away);
        self.inject_short_faults()?;
        self.await_condition(&format!("n{away} is back"), |sim| {
            let leader = sim.leader().and_then(|leader| sim.status(leader));
            let contact = leader.as_ref().map(|leader| leader.peers.get(&away).map(|peer| peer.last_contact));
            contact.is_some_and(|contact| contact.is_none_or(|contact| contact.is_some()))
        })?;
        self.sim.intercept_nothing();
        self.voters.insert(spare);
        self.check_members_converge(&format!("n{away} has returned before n{spare} could replace it"))
    }

    /// As many voters die as the group can bear. A moment later, an operator removes a healthy one.
    fn request_impossible_change(&mut self) -> CheckResult {
        let mut running: Vec<NodeId> = self.voters.iter().copied().collect();
        running.rotate_left(usize::try_from(self.chance.number() % self.voters.len() as u64).unwrap_or(0));
        let dead = running.split_off(running.len() / 2 + 1);
        dead.iter().for_each(|id| self.sim.crash_in_silence(*id));
        self.sim.run_for(Duration::from_millis(*self.chance.pick(&[0, 0, 100, 2_500])))?;
        let asked = *self.chance.pick(&running);
        let removed = *self.chance.pick(&running);
        let voters = self.voters.iter().copied().filter(|id| *id != removed);
        self.sim.change_membership(asked, DesiredMembership::of_voters(voters).learners(self.learners.clone()));
        self.counts.risky_requests += 1;
        self.sim.run_for(Duration::from_secs(7))?;
        if !self.check_write_accepted(&running)? {
            let what = format!("{running:?} run, but take no write after n{asked} was asked to remove n{removed}");
            return Err(Violation { invariant: "majority_remains", node: Some(asked), what });
        }
        dead.iter().for_each(|id| self.sim.start(*id));
        self.check_members_converge("the dead voters are back")
    }

    /// Starts a server that gets heartbeats, but neither entries nor snapshots.
    fn start_without_progress(&mut self, id: NodeId) {
        // The first entries may still arrive, so that the server has a log.
        let mut passing = self.chance.between(0..=2);
        self.sim.intercept(move |envelope| match &envelope.body {
            Body::Raft(Message::AppendEntries(append)) if envelope.to == id && !append.entries.is_empty() => {
                let is_old = append.entries.last_position().is_some_and(|last| last.index < append.commit);
                passing = passing.saturating_sub(1);
                if is_old && passing > 0 { InterceptAction::Arrives } else { InterceptAction::Lost }
            }
            Body::SnapshotChunk(_) if envelope.to == id => InterceptAction::Lost,
            _ => InterceptAction::Arrives,
        });
        self.sim.start(id);
    }

    fn await_membership_change(&mut self) -> CheckResult {
        self.await_condition("a server waits", |sim| {
            sim.leader().and_then(|leader| sim.status(leader)).is_some_and(|leader| leader.changing_to.is_some())
        })
    }

    fn restart_sometimes(&mut self, id: NodeId) -> CheckResult {
        if self.chance.happens(500_000) {
            self.sim.crash(id);
            self.sim.run_for(Duration::from_millis(self.chance.between(0..=500)))?;
            self.sim.start(id);
        }
        Ok(())
    }

    /// Lets a few short faults hit the leader, while a client writes.
    fn inject_short_faults(&mut self) -> CheckResult {
        let before = self.sim.leader();
        for _ in 0..self.chance.between(0..=3) {
            let leader = self.sim.await_leader()?;
            self.sim.write(leader, 1);
            self.sim.run_for(Duration::from_millis(*self.chance.pick(&[0, 1, 300, 1_100])))?;
            match self.chance.between(0..=2) {
                0 => drop(self.sim.transfer_leadership(leader, None)),
                1 => self.sim.crash(leader),
                _ => self.sim.isolate(leader),
            }
            self.sim.run_for(Duration::from_millis(self.chance.between(0..=2_500)))?;
            self.sim.heal_network();
            self.sim.start(leader);
        }
        self.counts.leaders_changed += u64::from(Some(self.sim.await_leader()?) != before);
        Ok(())
    }

    /// Checks that the members become those that the cluster should have, and that all of them get the log.
    fn check_members_converge(&mut self, after: &str) -> CheckResult {
        let voters = self.voters.clone();
        let learners = self.learners.clone();
        let is_settled = |sim: &mut Sim<Counter>| {
            let Some(leader) = sim.leader().and_then(|leader| sim.status(leader)) else { return false };
            let is_as_wanted = |id: &NodeId| {
                sim.status(*id).is_some_and(|status| {
                    let are_members = status.voters.iter().eq(&voters) && status.learners.iter().eq(&learners);
                    are_members && status.changing_to.is_none() && status.commit_index == leader.last_log_index
                })
            };
            voters.iter().chain(&learners).all(is_as_wanted)
        };
        self.await_condition(after, is_settled)?;
        let members: Vec<NodeId> = voters.iter().copied().collect();
        for _ in 0..3 {
            let is_written = self.check_write_accepted(&members)?;
            self.sim.require(is_written, "a settled cluster takes writes")?;
        }
        self.await_condition(after, is_settled)
    }

    fn await_condition(&mut self, after: &str, mut has_ended: impl FnMut(&mut Sim<Counter>) -> bool) -> CheckResult {
        if self.sim.run_until(ENDS_WITHIN, |sim| sim.leader().is_some() && has_ended(sim))? {
            return Ok(());
        }
        let leader = self.sim.leader().and_then(|leader| self.sim.status(leader));
        let found = leader.as_ref().map(|leader| (&leader.voters, &leader.learners, &leader.changing_to));
        let voters = &self.voters;
        let learners = &self.learners;
        let what =
            format!("{after}; voters should be {voters:?} and learners {learners:?}, but the leader has {found:?}");
        Err(Violation { invariant: "automatic_change_ends", node: None, what })
    }

    /// Returns whether one of a few writes through these servers is acknowledged.
    fn check_write_accepted(&mut self, through: &[NodeId]) -> Result<bool, Violation> {
        for _ in 0..3 {
            let Some(ticket) = self.sim.write(*self.chance.pick(through), 1) else { continue };
            self.sim.run_until(Duration::from_secs(5), |sim| sim.is_done(ticket))?;
            if matches!(self.sim.outcome(ticket), Some(Outcome::Applied(_))) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns a voter other than the founder, whose options would not let it join again.
    fn any_voter(&mut self) -> NodeId {
        let joined: Vec<NodeId> = self.voters.iter().copied().filter(|id| id.get() > 1).collect();
        *self.chance.pick(&joined)
    }

    /// Returns the servers that have never run.
    fn spare_servers(&self) -> Vec<NodeId> {
        let is_empty = |id: &NodeId| self.sim.durable(*id).is_ok_and(|log| log.state(1.into()).last().index.get() == 0);
        self.sim.ids().into_iter().filter(|id| !self.sim.is_up(*id) && is_empty(id)).collect()
    }
}
