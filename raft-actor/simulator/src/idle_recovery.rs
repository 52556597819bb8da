//! Checks in some runs that the cluster recovers after the faults although clients send no requests.
//!
//! A write hides many problems: it shows the leader which entries its followers lack, and tells followers what is
//! committed. If only the next write repaired the cluster, it would look healthy in every run with active clients.

mod long_idle;

use std::time::Duration;

use raft_actor::consensus::NodeId;

use super::checker::Violation;
use super::event_loop::Engine;
use super::seeded_rng::SimRng;

/// Fraction of runs without requests after the faults, in parts per million.
const SILENT_PARTS: u32 = 300_000;
/// Among the runs that do have requests after the faults, the fraction with an outage that is longer than the lifetime
/// of a session, in parts per million.
const OUTAGE_PARTS: u32 = 300_000;
/// Identifies this module's stream of random numbers, so that its choices do not depend on those of other modules: see
/// [`SimRng::for_purpose`].
const PURPOSE: u64 = 8;

/// A time without any leader, in microseconds since the beginning.
#[derive(Debug, Clone, Copy)]
pub(super) struct LeaderlessPeriod {
    pub(super) from_us: u64,
    pub(super) to_us: u64,
}

impl Engine {
    /// In some runs, stops all clients after the faults. In some others, cuts all links for a long time.
    pub(super) fn maybe_stop_clients(&mut self) -> Result<(), Violation> {
        let mut chance = SimRng::for_purpose(self.setup.seed, PURPOSE);
        if chance.happens(SILENT_PARTS) {
            self.groups.iter_mut().for_each(|group| group.is_silent = true);
            return Ok(());
        }
        // The only voter of a group goes on leading without its links.
        let needs_others = self.groups.iter().all(|group| group.is_over || self.checks.voters_min(group.id) > 1);
        match self.setup.session_silence_us {
            Some(lifetime_us) if needs_others && chance.happens(OUTAGE_PARTS) => {
                self.inject_outage(Duration::from_micros(lifetime_us * 3 / 2))
            }
            _ => Ok(()),
        }
    }

    /// Cuts all links for this long. No session may expire meanwhile, because its lifetime counts only while there is a
    /// leader.
    fn inject_outage(&mut self, duration: Duration) -> Result<(), Violation> {
        self.groups.iter_mut().for_each(|group| group.is_silent = true);
        let ids = self.ids();
        let links: Vec<_> = ids.iter().flat_map(|from| ids.iter().map(move |to| (*from, *to))).collect();
        links.iter().for_each(|link| self.network.cut(*link));
        let from_us = self.now_us();
        self.run_for(duration)?;
        links.into_iter().for_each(|link| self.network.heal(link));
        self.outage = Some(LeaderlessPeriod { from_us, to_us: self.now_us() });
        (0..self.groups.len()).for_each(|group| self.with_group(group, Self::resume_clients));
        Ok(())
    }

    pub(super) fn resume_clients(&mut self) {
        self.group_mut().is_silent = false;
        let clients: Vec<usize> = self.clients.of(self.selected).collect();
        clients.into_iter().for_each(|client| self.schedule_next_request(client));
    }

    /// Checks that all members have the same log and state, before and after the leader crashes. Then the clients
    /// continue.
    pub(super) fn check_idle_repair(&mut self, limit: Duration) -> Result<(), Violation> {
        if !self.group().is_silent {
            return Ok(());
        }
        self.check(limit, "all members have the same log and state although no client writes", Self::members_agree)?;
        self.check_no_wake_up_is_lost()?;
        self.check_failover(Self::crash)?;
        self.check(
            limit,
            "all members have the same log and state after a crash of their leader, although no client writes",
            |sim| sim.members_agree(),
        )?;
        self.resume_clients();
        Ok(())
    }

    /// Waits for slow state machines, which may have many entries to apply before they can answer.
    pub(super) fn await_machines_caught_up(&mut self, limit: Duration) -> Result<(), Violation> {
        let leader = self.leader().and_then(|leader| self.observed_state(leader));
        let goal = leader.map(|seen| seen.commit).unwrap_or_default();
        self.check(limit, "every state machine applies the log after the faults", |sim| {
            let members = sim.intact_members();
            members.is_some_and(|members| {
                members.iter().all(|id| sim.observed_state(*id).is_some_and(|seen| seen.applied >= goal))
            })
        })
    }

    /// Returns the members that the leader knows and whose disks have lost nothing or were repaired.
    fn intact_members(&mut self) -> Option<Vec<NodeId>> {
        let status = self.leader().and_then(|leader| self.handle(leader))?.status();
        let is_member = |id: &NodeId| status.voters.contains(id) || status.learners.contains(id);
        Some(self.intact_servers().iter().copied().filter(is_member).collect())
    }

    /// Returns whether all these members have applied the leader's whole log.
    fn members_agree(&mut self) -> bool {
        let Some(status) = self.leader().and_then(|leader| self.handle(leader)).map(|leader| leader.status()) else {
            return false;
        };
        let last = status.last_log_index;
        let members = self.intact_members();
        let has_all = |id: &NodeId| {
            self.observed_state(*id).is_some_and(|seen| (seen.last, seen.commit, seen.applied) == (last, last, last))
        };
        members.is_some_and(|members| members.iter().all(has_all))
    }
}
