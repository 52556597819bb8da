//! Keeps the latest report of each member, and sends this member's own.
//!
//! **A quiescent group exchanges few reports**, because a host may have thousands of groups, and a canary may run for days. Its reports do
//! not expire meanwhile: the hosts wake the group when a member is lost, and a member sends each change of its report at once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft_actor_core::{LogIndex, NodeId, Settings, Time};

use super::send_report;
use crate::builds::{Charge, Group, Member, Report};
use crate::node::context::PartContext;

/// How often a member asks within the time for which a report counts.
const QUESTIONS_PER_LIFETIME: u32 = 4;
/// In a quiescent group, it waits for this share of the time in which nothing has changed, up to the maximum.
const QUIESCENT_SHARE: u32 = 4;
const QUIESCENT_INTERVAL_MAX: Duration = Duration::from_secs(30);

pub(super) struct Reports {
    received: BTreeMap<NodeId, Received>,
    /// The members that wait for this one's report.
    askers: BTreeSet<NodeId>,
    sent: Option<Report>,
    ask_at: Time,
    lifetime: Duration,
    is_quiescent: bool,
    /// When this member's report last changed. The intervals cannot grow with the time of quiescence instead, because that ends at
    /// each of the leader's rare heartbeats.
    changed_at: Time,
}

struct Received {
    report: Report,
    commit: LogIndex,
    counts_until: Time,
    /// Whether it has arrived after this member last learnt of a stop.
    follows_last_stop: bool,
}

/// The latest report of another member that leads.
#[derive(Clone, Copy)]
pub(super) struct LeaderNews<'a> {
    pub(super) id: NodeId,
    pub(super) report: &'a Report,
    pub(super) commit: LogIndex,
}

impl Received {
    fn counts_at(&self, now: Time) -> bool {
        now < self.counts_until
    }
}

impl Reports {
    pub(super) fn new(settings: &Settings) -> Self {
        let lifetime = settings.election_timeout_min();
        let (received, askers) = Default::default();
        Self { received, askers, sent: None, ask_at: Time::ZERO, lifetime, is_quiescent: false, changed_at: Time::ZERO }
    }

    /// Keeps the reports that count while the group is quiescent. Afterwards, their senders get the usual time to repeat them.
    pub(super) fn follow_quiescence(&mut self, now: Time, is_quiescent: bool) {
        if is_quiescent == self.is_quiescent {
            return;
        }
        self.is_quiescent = is_quiescent;
        if !is_quiescent {
            self.ask_at = Time::ZERO;
        }
        let counts_until = self.expiry(now);
        for received in self.received.values_mut().filter(|received| received.counts_at(now)) {
            received.counts_until = counts_until;
        }
    }

    fn expiry(&self, now: Time) -> Time {
        if self.is_quiescent { Time::NEVER } else { now.after(self.lifetime) }
    }

    /// Returns how long a member that asks waits before it asks again.
    fn interval(&self, now: Time) -> Duration {
        let usual = self.lifetime / QUESTIONS_PER_LIFETIME;
        if !self.is_quiescent {
            return usual;
        }
        (now.since(self.changed_at) / QUIESCENT_SHARE).min(QUIESCENT_INTERVAL_MAX).max(usual)
    }

    pub(super) fn add(&mut self, now: Time, from: NodeId, report: Report, commit: LogIndex, wants_answer: bool) {
        if report.is_stopping && !self.stopping().any(|id| id == from) {
            self.received.values_mut().for_each(|received| received.follows_last_stop = false);
            self.ask_at = Time::ZERO;
        }
        let counts_until = self.expiry(now);
        self.received.insert(from, Received { report, commit, counts_until, follows_last_stop: true });
        if wants_answer {
            self.askers.insert(from);
        }
    }

    pub(super) fn forget(&mut self, peer: NodeId) {
        self.received.remove(&peer);
        self.ask_at = Time::ZERO;
    }

    pub(super) fn outdate(&mut self, peer: NodeId) {
        if let Some(received) = self.received.get_mut(&peer) {
            received.counts_until = Time::ZERO;
        }
    }

    pub(super) fn owes_answer(&self) -> bool {
        !self.askers.is_empty()
    }

    /// Returns the members that have begun to stop, and have not returned.
    pub(super) fn stopping(&self) -> impl Iterator<Item = NodeId> {
        self.received.iter().filter(|(_, received)| received.report.is_stopping).map(|(id, _)| *id)
    }

    /// Returns the other members that have shown since the last stop began that they run, and have not been lost since.
    pub(super) fn staying(&self, now: Time) -> impl Iterator<Item = NodeId> {
        let stays = move |its: &Received| its.follows_last_stop && its.counts_at(now) && !its.report.is_stopping;
        self.received.iter().filter(move |(_, received)| stays(received)).map(|(id, _)| *id)
    }

    /// Returns `None` unless another member has lately reported as the leader of this term.
    pub(super) fn of_leader(&self, cx: &PartContext<'_>) -> Option<LeaderNews<'_>> {
        let id = cx.raft.leader()?;
        let received = self.received.get(&id)?;
        let is_of_term = received.report.leader.as_ref()?.term == cx.raft.term();
        if !is_of_term || !received.counts_at(cx.now) {
            return None;
        }
        Some(LeaderNews { id, report: &received.report, commit: received.commit })
    }

    pub(super) fn group<'a>(&'a self, cx: &PartContext<'_>, own: &'a Report, charge: &'a Charge) -> Group<'a> {
        let configuration = cx.raft.log().configuration();
        let member = |id| {
            let received = self.received.get(&id).map(|received| (&received.report, received.counts_at(cx.now)));
            Member::of(configuration, id, if id == cx.node() { Some((own, true)) } else { received })
        };
        Group { members: configuration.members().into_iter().map(member).collect(), charge }
    }

    /// Answers the members that have asked. An active member also tells all others of a change, and one that `is_asking` repeats its
    /// report. Returns when to call this again.
    pub(super) fn send(&mut self, cx: &PartContext<'_>, own: Report, is_active: bool, is_asking: bool) -> Time {
        let has_changed = self.sent.as_ref() != Some(&own);
        if has_changed {
            self.changed_at = cx.now;
            self.ask_at = self.ask_at.min(cx.now.after(self.interval(cx.now)));
        }
        let is_due = is_asking && cx.now >= self.ask_at;
        let mut receivers = std::mem::take(&mut self.askers);
        if is_due || (is_active && has_changed) {
            receivers.extend(cx.raft.log().configuration().members());
        }
        for member in receivers.into_iter().filter(|member| *member != cx.node()) {
            send_report(cx, member, &own, is_due);
        }
        if is_due {
            self.ask_at = cx.now.after(self.interval(cx.now));
        }
        self.sent = Some(own);
        // A decision may rest on a report that is about to expire.
        let expiries = self.received.values().map(|received| received.counts_until).filter(|until| *until > cx.now);
        expiries.fold(if is_asking { self.ask_at } else { Time::NEVER }, Time::min)
    }
}
