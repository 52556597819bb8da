//! Ends some runs with a long idle time, in which servers restart and the leader changes.
//!
//! The log does not show an idle time, so members may disagree about it. This module checks that little of it is lost.
//! Then it lets a leader die with the first command of a session, which the client repeats. If log time jumped now, the
//! session would expire and the command would be applied twice. The checks of every run notice both.

use std::time::Duration;

use raft_actor::consensus::NodeId;
use raft_actor::remote::Sequence;

use crate::checker::Violation;
use crate::client_sessions::SessionCommand;
use crate::clients::Request;
use crate::event_loop::Engine;
use crate::seeded_rng::SimRng;

/// Fraction of the runs with faults that end with an idle time, in parts per million.
const IDLE_PARTS: u32 = 150_000;
/// Identifies this module's stream of random numbers: see [`SimRng::for_purpose`].
const PURPOSE: u64 = 30;
/// Durations of the idle time before the first restart, in seconds. Short sessions expire in 17 s.
const IDLE_SECONDS: [u64; 4] = [17, 17, 25, 65];
/// How much a change of leader may lose according to the manual, besides two heartbeat intervals.
const LOSS_MAX: Duration = Duration::from_secs(1);

impl Engine {
    /// In some runs, lets the group be idle while its servers restart. Its clients must be quiet.
    pub(crate) fn maybe_run_long_idle(&mut self, limit: Duration) -> Result<(), Violation> {
        let mut chance = SimRng::for_purpose(self.setup.seed, PURPOSE);
        let has_had_faults = self.tally.faults().next().is_some();
        let is_chosen = chance.happens(IDLE_PARTS) && has_had_faults && self.scripted.is_none();
        if !is_chosen
            || self.group().is_over
            || !self.group().is_quiet
            || self.intact_servers().len() < self.nodes.len()
        {
            return Ok(());
        }
        let voters: Vec<NodeId> = self.voters().into_iter().collect();
        if voters.len() < 3 {
            return Ok(());
        }
        let Some(client) = self.clients.of(self.selected).next() else { return Ok(()) };
        self.await_convergence(limit)?;
        let began = self.now();
        let Some(first) = self.write_first_command(client, "before-idle", false, limit)? else { return Ok(()) };
        let mut uncounted = self.now() - began;
        self.run_for(Duration::from_secs(*chance.pick(&IDLE_SECONDS)))?;
        let mut node = *chance.pick(&voters);
        for _ in 0..chance.between(1..=5) {
            node = *chance.pick(&voters);
            uncounted += self.restart_or_transfer(node, chance.between(0..=3), limit)?;
        }
        // The server that was restarted last leads, and dies with the next command.
        uncounted += self.restart_or_transfer(node, 3, limit)?;
        let passed = self.now() - began;
        let Some(second) = self.write_first_command(client, "after-idle", true, limit)? else { return Ok(()) };
        self.situations.idle_with_restarts += 1;
        let counted = second.saturating_sub(first);
        if counted + uncounted < passed {
            let what = format!("log time counts {passed:?} as {counted:?}, but may lose only {uncounted:?}");
            return Err(Violation { invariant: "log_time_loses_little", node: None, what });
        }
        self.await_convergence(limit).map(drop)
    }

    /// Restarts a server, or makes it the leader. Returns how much time the group need not count because of that.
    fn restart_or_transfer(&mut self, node: NodeId, how: u64, limit: Duration) -> Result<Duration, Violation> {
        let began = self.now();
        let leader = self.leader();
        match how {
            0 => self.crash(node),
            1 => self.crash_machine(node),
            2 => {
                self.shut_down(node);
                self.run_until(limit, |sim| !sim.is_up(node))?;
            }
            _ => {
                self.transfer_leadership(leader.unwrap_or(node), Some(node));
                self.run_until(self.setup.settings.election_timeout_min(), |sim| sim.leader() == Some(node))?;
            }
        }
        self.start(node);
        let calm_at = self.await_convergence(limit)?;
        let keeps_its_leader = leader != Some(node) && leader == self.leader();
        let lost = calm_at - began + LOSS_MAX + self.setup.settings.heartbeat() * 2;
        Ok(if keeps_its_leader { Duration::ZERO } else { lost })
    }

    /// Waits until all members have applied the leader's log, and then for two heartbeats. Returns when they had.
    fn await_convergence(&mut self, limit: Duration) -> Result<Duration, Violation> {
        self.check(limit, "all members of an idle group have the same log and state", Self::members_agree)?;
        let calm_at = self.now();
        self.run_for(self.setup.settings.heartbeat() * 2)?;
        Ok(calm_at)
    }

    /// Sends the workload's next write to the leader, as the first command of a session, and waits until it has ended.
    /// Returns its log time, or `None` if it was not applied.
    fn write_first_command(
        &mut self,
        client: usize,
        session: &str,
        leader_dies: bool,
        limit: Duration,
    ) -> Result<Option<Duration>, Violation> {
        let is_over = |sim: &mut Self| sim.clients.is_idle(client) && !sim.sessions.must_retry(client);
        let acked_writes = self.acked_writes;
        let mut requests = (0..20).map(|_| self.workload.next(client, &mut self.chance));
        let Some(write) = requests.find(|what| matches!(what.kind, Request::Write(_))) else { return Ok(None) };
        let Some(leader) = self.leader().and_then(|leader| self.observed_state(leader)) else { return Ok(None) };
        let sequence = Sequence { client: session, sequence: 1, acknowledged: 0, may_open: true };
        self.request_in_session(client, leader.node, write, Some(SessionCommand::scripted(sequence, self.now_us())));
        if leader_dies {
            let is_replicated =
                |sim: &mut Self| sim.running().iter().filter(|seen| seen.last > leader.last).count() > 1;
            self.run_until(self.setup.request_timeout, is_replicated)?;
            self.crash(leader.node);
            self.schedule_restart(leader.node);
        }
        self.check(limit, "a write to an idle group ends", is_over)?;
        self.start(leader.node);
        let mut time = Duration::ZERO;
        self.checks.check_with_log(self.group().id, |log, _| {
            time = log.time_at(log.end());
            Ok(())
        });
        Ok((self.acked_writes > acked_writes).then_some(time))
    }
}
