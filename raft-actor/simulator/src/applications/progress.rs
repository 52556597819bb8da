//! Checks that applications make progress while a majority is healthy: every waiter wakes or fails, and every message of an
//! outbox is attempted, within a bound.
//!
//! The planned faults are too short to tell a wait from silence. So when they are over, the seed chooses troubles that last
//! for as long as the checks do: a follower that is stuck, messages that fail in every attempt, and a pause in a check of
//! waiters. The other servers are known to be healthy meanwhile.

use std::sync::Arc;
use std::time::Duration;

use raft_actor::consensus::{DiskSpace, NodeId};

use super::BadMessages;
use crate::checker::{Verdict, Violation};
use crate::event_loop::Engine;
use crate::faults::FaultKind;
use crate::seeded_rng::SimRng;
use crate::virtual_time::WorkDurationRange;

/// The stream of random numbers for the first group; see [`SimRng::for_purpose`].
const PURPOSE: u64 = 4_000;
/// Probabilities of bad messages, and of a pause where clocks may jump, in parts per million.
const BAD_MESSAGES_PARTS: u32 = 500_000;
const PAUSE_PARTS: u32 = 800_000;
/// For how long the clients go on writing once messages are bad.
const BAD_MESSAGES_FOR: Duration = Duration::from_millis(2_500);
/// How long a disk or a state machine hangs. A restart ends that.
const HANG: Duration = Duration::from_secs(3_600);
/// How long the clients may write until a server finds its disk full.
const FULL_WITHIN: Duration = Duration::from_secs(3);
/// The size of a disk that no run fills.
const LARGE_BYTES: u64 = 1 << 30;

/// Why a follower applies nothing, although it hears its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stall {
    FullDisk,
    HangingDisk,
    HangingMachine,
}

impl Engine {
    /// Causes troubles while the clients still write, stops the clients, and checks the progress of the applications on
    /// these servers. Nothing else may be broken.
    pub(crate) fn check_applications_progress(&mut self, nodes: &[NodeId], limit: Duration) -> Verdict {
        if self.group().applications.all.is_empty() || self.group().is_quiet {
            return Ok(());
        }
        let mut chance = SimRng::for_purpose(self.setup.seed, PURPOSE + self.selected as u64);
        let has_paused = self.maybe_pause_in_check(nodes, &mut chance)?;
        let has_bad_messages = chance.happens(BAD_MESSAGES_PARTS);
        if has_bad_messages {
            self.set_bad_messages(BadMessages::Arrive);
            self.run_for(BAD_MESSAGES_FOR)?;
            self.set_bad_messages(BadMessages::Stay);
        }
        let voters = self.voters();
        let leader = self.leader();
        let followers: Vec<NodeId> = nodes.iter().copied().filter(|id| Some(*id) != leader).collect();
        if nodes.iter().filter(|id| voters.contains(id)).count() > voters.len() / 2 + 1 {
            let stall = *chance.pick(&[Stall::FullDisk, Stall::HangingDisk, Stall::HangingMachine]);
            self.check_waiters_leave(*chance.pick(&followers), stall)?;
        }
        self.stop_new_requests();
        if has_paused {
            // By the manual, waiters pause for one second at most.
            self.run_for(Duration::from_secs(2))?;
            self.check_no_wake_up_is_lost()?;
        }
        if has_bad_messages {
            self.await_no_backlog(nodes, limit)?;
            self.set_bad_messages(BadMessages::None);
        }
        Ok(())
    }

    fn set_bad_messages(&self, phase: BadMessages) {
        self.group().applications.all.iter().for_each(|tasks| tasks.set_bad_messages(phase));
    }

    /// Returns whether it has planned a pause. To the process, a pause is a jump of its clock. So it needs a run in which
    /// clocks may jump without a limit.
    fn maybe_pause_in_check(&mut self, nodes: &[NodeId], chance: &mut SimRng) -> Result<bool, Violation> {
        let may_jump = self.setup.clock_bound.is_none() && self.tally.of(FaultKind::ClockJump) > 0;
        if !may_jump || !chance.happens(PAUSE_PARTS) {
            return Ok(false);
        }
        let node = *chance.pick(nodes);
        let pause = Duration::from_millis(chance.between(500..=5_000));
        self.checks.plan_pause_in_check((self.group().id, node), Arc::clone(&self.node(node).clock), pause);
        self.run_for(Duration::from_millis(300))?;
        self.checks.cancel_pause_in_check(self.group().id);
        Ok(true)
    }

    /// Makes a follower stuck while the others commit, and checks that its waiting reads end. Then restarts it.
    fn check_waiters_leave(&mut self, node: NodeId, stall: Stall) -> Verdict {
        match stall {
            Stall::FullDisk => {
                // A server only watches its free space if its disk has a size when it starts.
                self.set_disk_size(node, Some(LARGE_BYTES));
                self.crash_and_start(node)?;
                self.run_for(self.setup.settings.election_timeout_min())?;
                self.set_disk_size(node, Some(0));
                self.run_until(FULL_WITHIN, |sim| sim.status(node).is_none_or(|now| now.disk_room == DiskSpace::Full))?;
            }
            Stall::HangingDisk => self.node(node).clock.set_sync_duration(WorkDurationRange::constant(HANG)),
            Stall::HangingMachine => self.node(node).clock.set_apply_duration(WorkDurationRange::constant(HANG)),
        }
        let timeout = self.setup.settings.election_timeout_min();
        self.run_for(Duration::from_millis(300))?;
        self.stop_new_requests();

        let waits = self.group().applications.audit.take_waits_of(node);
        let run = self.node(node).run;
        let applied = |sim: &Self| match sim.observed_state(node) {
            Some(now) if sim.node(node).run == run => Some(now.applied),
            _ => None,
        };
        let stuck_at = applied(self).filter(|applied| self.running().iter().any(|other| other.commit > *applied));
        if stuck_at.is_some() && Arc::strong_count(&waits) > 1 {
            // By the manual: a second to learn of the entries, the time without progress, and the timeout of the read.
            let second = Duration::from_secs(1);
            let bound = second + second.max(2 * timeout) + self.setup.request_timeout + second;
            let claim = format!("every waiting read at n{node} wakes or fails while that node is stuck ({stall:?})");
            self.check(bound, &claim, |sim| Arc::strong_count(&waits) == 1 || applied(sim) != stuck_at)?;
            let was_stuck = u64::from(applied(self) == stuck_at);
            match stall {
                Stall::FullDisk => self.situations.waiter_on_full_disk += was_stuck,
                Stall::HangingDisk => self.situations.waiter_on_hanging_disk += was_stuck,
                Stall::HangingMachine => self.situations.waiter_on_hanging_machine += was_stuck,
            }
        }

        if stall == Stall::FullDisk {
            self.set_disk_size(node, Some(LARGE_BYTES));
        }
        self.node(node).apply_slowdowns();
        self.crash_and_start(node)
    }

    fn crash_and_start(&mut self, node: NodeId) -> Verdict {
        self.crash(node);
        self.start(node);
        self.run_until_idle()
    }
}
