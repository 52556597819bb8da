//! Orders the voters by how much they should lead. No safety depends on this order.
//!
//! A member's *precedence* is its election priority, unless it *stands back* because it has given way as a leader
//! (`role/leader/blocked_entries`). Only a member below the highest precedence reports it, so most groups send nothing. It repeats
//! the report once in an election timeout while it gets messages. So a peer that answers without a recent report has the highest
//! precedence again, and one that is down or quiescent keeps the precedence that it had.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{ELECTION_PRIORITY_MAX, NodeId, Settings, Time};

/// For how many election timeouts a report counts while its sender is active. So two in a row may be lost.
const REPORT_TIMEOUTS: u32 = 3;
/// For how many election timeouts a member stands back after it has first given way.
const STANDS_BACK_TIMEOUTS: u32 = 30;
/// How often that time doubles at most. With the default timeout, it ends at about an hour.
const DOUBLINGS_MAX: u32 = 7;

/// How much a member should lead. A leader that chooses its successor takes the greatest value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Precedence {
    /// False while the member stands back, because its entries have reached no majority when it led.
    pub is_willing: bool,
    /// The member's [`election_priority`](Settings::election_priority).
    pub priority: u8,
}

impl Precedence {
    /// The precedence of a member with the default settings.
    pub const HIGHEST: Self = Self { is_willing: true, priority: ELECTION_PRIORITY_MAX };
}

#[derive(Debug, Clone, Copy)]
struct Report {
    precedence: Precedence,
    arrived_at: Time,
    /// Whether the sender has connected again since, perhaps with another priority.
    is_doubted: bool,
}

/// What a member knows about its own precedence and that of the others.
#[derive(Debug, Clone, Default)]
pub(crate) struct Precedences {
    /// The last report of each member.
    reports: BTreeMap<NodeId, Report>,
    gave_way_at: Time,
    stands_back_until: Time,
    /// How often this member has given way in a row.
    times_given_way: u32,
}

impl Precedences {
    pub(crate) fn own(&self, settings: &Settings, now: Time) -> Precedence {
        let priority = settings.election_priority.min(ELECTION_PRIORITY_MAX);
        Precedence { is_willing: !self.stands_back(now), priority }
    }

    /// Returns the precedence of a peer. `active_at` is when that peer last had a reason to repeat its report.
    pub(crate) fn of_peer(&self, peer: NodeId, active_at: Option<Time>, settings: &Settings) -> Precedence {
        let valid_for = settings.election_timeout_min().saturating_mul(REPORT_TIMEOUTS);
        let is_valid = |report: &&Report| match active_at {
            Some(active_at) => active_at.since(report.arrived_at) < valid_for,
            None => !report.is_doubted,
        };
        self.reports.get(&peer).filter(is_valid).map_or(Precedence::HIGHEST, |report| report.precedence)
    }

    pub(crate) fn on_peer_connected(&mut self, peer: NodeId) {
        if let Some(report) = self.reports.get_mut(&peer) {
            report.is_doubted = true;
        }
    }

    /// Records a report, and forgets those of servers that are no members.
    pub(crate) fn record(&mut self, from: NodeId, report: Precedence, now: Time, is_member: impl Fn(NodeId) -> bool) {
        let precedence = report.min(Precedence::HIGHEST);
        self.reports.insert(from, Report { precedence, arrived_at: now, is_doubted: false });
        self.reports.retain(|id, _| is_member(*id));
    }

    /// Returns the members that have ever reported.
    pub(crate) fn reporters(&self) -> impl Iterator<Item = NodeId> {
        self.reports.keys().copied()
    }

    pub(crate) fn stands_back(&self, now: Time) -> bool {
        now < self.stands_back_until
    }

    pub(crate) fn gave_way_at(&self) -> Time {
        self.gave_way_at
    }

    /// Returns how often this member has given way lately. The count begins again after a calm as long as the longest wait.
    pub(crate) fn times_given_way(&self, settings: &Settings, now: Time) -> u32 {
        let is_recent = now.since(self.stands_back_until) < stands_back_for(DOUBLINGS_MAX, settings);
        if is_recent { self.times_given_way } else { 0 }
    }

    /// Lets this member stand back, twice as long as the last time.
    pub(crate) fn give_way(&mut self, settings: &Settings, now: Time) {
        let times = self.times_given_way(settings, now);
        self.gave_way_at = now;
        self.stands_back_until = now.after(stands_back_for(times, settings));
        self.times_given_way = times.saturating_add(1);
    }
}

fn stands_back_for(times_before: u32, settings: &Settings) -> Duration {
    settings.election_timeout_min().saturating_mul(STANDS_BACK_TIMEOUTS << times_before.min(DOUBLINGS_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTINGS: &Settings = &Settings::DEFAULT;

    fn second(seconds: u64) -> Time {
        Time::from_millis(seconds * 1000)
    }

    #[test]
    fn report_counts_until_its_sender_answers_without_one() {
        let peer = NodeId::new(3);
        let low = Precedence { is_willing: true, priority: 0 };
        let mut known = Precedences::default();
        known.record(peer, low, second(10), |_| true);
        assert_eq!(known.of_peer(peer, None, SETTINGS), low, "a new leader has no answer yet");
        assert_eq!(known.of_peer(peer, Some(second(12)), SETTINGS), low);
        assert_eq!(known.of_peer(peer, Some(second(13)), SETTINGS), Precedence::HIGHEST);
        known.on_peer_connected(peer);
        assert_eq!(known.of_peer(peer, None, SETTINGS), Precedence::HIGHEST, "it may have restarted");
    }

    #[test]
    fn member_stands_back_twice_as_long_each_time() {
        let mut own = Precedences::default();
        let seconds = [100, 200, 300, 10_000].map(|at| {
            own.give_way(SETTINGS, second(at));
            own.stands_back_until.since(second(at)).as_secs()
        });
        assert_eq!(seconds, [30, 60, 120, 30]);
        assert!(own.own(SETTINGS, second(10_029)) < Precedence { is_willing: true, priority: 0 });
        assert_eq!(own.own(SETTINGS, second(10_030)), Precedence::HIGHEST);
    }
}
