//! Checks that requests are answered quickly while nothing is broken, and not only at their deadlines.

use std::time::Duration;

use super::checker::Violation;
use super::clients::{FinishedRequest, Outcome};
use super::event_loop::Engine;

/// A period in which nothing in a group is broken and all members follow one leader.
#[derive(Debug, Clone, Copy)]
pub(super) struct FaultFreePeriod {
    /// The beginning of the period. Earlier requests may have met a fault.
    since_us: u64,
    /// Number of snapshots that hosts had started to send before the period. None should be necessary during the
    /// period.
    snapshots: u64,
}

impl Engine {
    /// Returns the maximum duration of a request while nothing is broken. A request takes a few round trips and syncs,
    /// and at most one heartbeat interval of waiting. That fits into an election timeout, or else leaders could not
    /// keep their leadership.
    fn latency_limit_us(&self) -> u64 {
        u64::try_from(self.setup.settings.election_timeout_min().as_micros()).unwrap_or(u64::MAX)
    }

    /// Records that nothing is broken in the group from now on.
    pub(super) fn begin_fault_free_period(&mut self) {
        let calm = FaultFreePeriod { since_us: self.now_us(), snapshots: self.snapshots_sent };
        self.group_mut().calm = Some(calm);
    }

    /// Called before the next fault. Checks that no request has been waiting for too long.
    pub(super) fn end_fault_free_period(&mut self) -> Result<(), Violation> {
        let Some(calm) = self.group_mut().calm.take() else { return Ok(()) };
        let now_us = self.now_us();
        let within_us = self.latency_limit_us();
        let sound = self.intact_servers();
        let waits_long = self.clients.in_progress(self.selected).find(|(_, node, asked_us)| {
            *asked_us >= calm.since_us && now_us - asked_us > within_us && sound.contains(node)
        });
        if let Some((request, node, asked_us)) = waits_long {
            let waits = Duration::from_micros(now_us - asked_us);
            let what = format!("request {request} has waited for {waits:?} at n{node} although nothing is broken");
            return Err(Violation { invariant: "answers_promptly", node: Some(node), what });
        }
        // If `log_tail_bytes_max` is 0, the log keeps no entries that a snapshot covers, so even a slightly slow
        // follower needs a snapshot.
        let waits_for_followers = self.setup.settings.log_tail_bytes_max > 0 && self.setup.groups == 1;
        // A server that has lost its disk may need a snapshot, so skip this check if there is one.
        let waits_for_followers = waits_for_followers && sound.len() == self.nodes.len();
        if waits_for_followers && self.snapshots_sent > calm.snapshots {
            let what = "a snapshot was sent although all members have followed the leader all the time".to_owned();
            return Err(Violation { invariant: "entries_before_snapshots", node: None, what });
        }
        Ok(())
    }

    /// Checks how long a request took.
    pub(super) fn check_latency(&self, returned: &FinishedRequest) {
        let FinishedRequest { request, node, ref outcome, is_forgotten, asked_us, .. } = *returned;
        let began_in_calm = self.group().calm.is_some_and(|calm| asked_us >= calm.since_us);
        if !began_in_calm || is_forgotten || !self.intact_servers().contains(&node) {
            return;
        }
        let took_us = self.now_us() - asked_us;
        let is_answered = matches!(outcome, Outcome::Applied(_) | Outcome::Answered(_));
        if !is_answered || took_us > self.latency_limit_us() {
            let how = if is_answered { "is answered" } else { "fails" };
            let took = Duration::from_micros(took_us);
            let what = format!("request {request} {how} after {took:?} at n{node} although nothing is broken");
            self.checks.flag_violation("answers_promptly", Some(node), what);
        }
    }
}
