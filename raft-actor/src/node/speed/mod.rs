//! Finds slow disks, state machines and links, names them in the status, and keeps the leadership away from them.
//!
//! Each member measures itself (`own`), and reports to the others only while it is slow. So a healthy group sends nothing.
//! A leader also sees how long acknowledgements take. If a peer's disk does not explain that, its link is slow. `rules` has
//! the thresholds.

use std::time::Duration;

use litemap::LiteMap;
use raft_actor_core::{Input, LeaderInput, NodeId, ProposalId, SuccessorRank, Time};

use super::context::{Order, PartContext};
use super::membership::leader_spread;
use super::parts::{Part, RoleChange};
use super::status::StatusPublisher;
use super::{MemberSetup, MembersChanged};
use crate::envelope::{Carried, SpeedReport};
use crate::handle::{SlowPart, Slowness};
use crate::transport::LinkMonitor;

mod arrivals;
mod own;
mod rules;

use arrivals::CommitWatch;
pub(super) use own::OwnSpeed;
use rules::{HandOverRule, LastingDelay, NOTICED, SAMPLE_EVERY, is_much_slower};

/// How often a slow member repeats its report, and how long the others believe it.
const REPORT_EVERY: Duration = Duration::from_secs(1);
const REPORT_VALID_FOR: Duration = Duration::from_secs(3);

/// What this member knows about its own speed and that of the others.
#[derive(Default)]
pub(super) struct Speeds {
    /// When to measure next. `None` while nothing is slow.
    sample_at: Option<Time>,
    disk: LastingDelay,
    machine: LastingDelay,
    /// The delay in the last report of this member, and when that was sent.
    reported: (Duration, Time),
    peers: LiteMap<NodeId, PeerSpeed>,
    hand_over: HandOverRule,
    commits: CommitWatch,
    /// `None` if the transport reports no arrivals.
    links: Option<LinkMonitor>,
}

#[derive(Default, Clone, Copy)]
struct PeerSpeed {
    report: SpeedReport,
    reported_at: Time,
    declines_until: Time,
    /// How long this leader waits for acknowledgements while the peer answers heartbeats.
    acks: LastingDelay,
}

impl Part for Speeds {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self { links: setup.link_monitor.clone(), ..Self::default() }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.sample_at.unwrap_or(Time::NEVER)
    }

    /// A member that has replayed its log reports that at once, because an operator may wait to hand over to it.
    fn watches(&self, _: &PartContext<'_>) -> bool {
        is_much_slower(self.machine.get(), Duration::ZERO)
    }

    fn on_role_change(&mut self, change: &RoleChange) {
        if change.leader.is_none() {
            // A member that waits for the sync of a vote has no other turn in which it could notice a slow disk.
            self.sample_at = Some(change.now.after(SAMPLE_EVERY));
        }
        self.hand_over.on_role_change();
    }

    fn on_members_change(&mut self, change: &MembersChanged) {
        self.peers.retain(|peer, _| !change.is_gone(*peer));
    }
}

impl Speeds {
    /// Measures from now on, until nothing is slow any more.
    pub(super) fn begin_sampling(&mut self, now: Time) {
        self.sample_at.get_or_insert(now);
    }

    pub(super) fn on_report(&mut self, cx: &PartContext<'_>, from: NodeId, report: SpeedReport) {
        if cx.raft.log().configuration().is_member(from) {
            let peer = self.peers.entry(from).or_default();
            peer.report = report;
            peer.reported_at = cx.now;
            peer.declines_until = cx.now.after(report.declines_for);
            self.begin_sampling(cx.now);
        }
    }

    /// Tells the core, before a transfer, which voters must not lead, because they are too slow or have a wrong clock, and which of the others
    /// this group prefers.
    pub(super) fn rank_successors(&self, cx: &mut PartContext<'_>) {
        let preferred = leader_spread::choose_successor(cx, |voter| self.is_willing(cx, voter));
        let raft = cx.raft;
        for (voter, _) in raft.peers() {
            let rank = match preferred {
                Some(preferred) if preferred == voter => SuccessorRank::Preferred,
                _ if self.is_too_slow(cx, voter) || cx.condition.is_outvoted(voter) => SuccessorRank::TooSlow,
                _ => SuccessorRank::Able,
            };
            cx.input(Input::Leader(LeaderInput::Successor { voter, rank }));
        }
    }

    /// Returns whether this leader may hand over to a voter without being asked to.
    pub(super) fn is_willing(&self, cx: &PartContext<'_>, voter: NodeId) -> bool {
        !self.is_too_slow(cx, voter)
            && self.peer(voter).declines_until <= cx.now
            && cx.raft.precedence(voter).is_willing
            && !cx.condition.is_outvoted(voter)
    }

    fn is_too_slow(&self, cx: &PartContext<'_>, voter: NodeId) -> bool {
        let election_timeout = cx.raft.settings().election_timeout_min();
        rules::is_too_slow_to_lead(&self.peer(voter).report, &self.own_report(cx.now), election_timeout)
    }

    fn peer(&self, id: NodeId) -> PeerSpeed {
        self.peers.get(&id).copied().unwrap_or_default()
    }

    fn own_report(&self, now: Time) -> SpeedReport {
        SpeedReport {
            disk: self.disk.get(),
            machine: self.machine.get(),
            declines_for: self.hand_over.declines_for(now),
        }
    }

    fn sample(&mut self, cx: &mut PartContext<'_>, own_speed: &OwnSpeed) {
        if self.commits.is_stalled(cx) {
            arrivals::check_replication(cx, self.links.as_ref());
        }
        let own = own_speed.sample(cx);
        self.disk.record(own.disk);
        self.machine.record(own.machine);
        let mut is_any_slow = self.commits.has_begun() || self.disk.has_begun() || self.machine.has_begun();
        for (id, _) in cx.raft.peers() {
            self.peers.entry(id).or_default();
        }
        for (&id, peer) in self.peers.iter_mut() {
            peer.acks.record(if leader_spread::answers(cx, id) { own::ack_delay(cx, id) } else { Duration::ZERO });
            if cx.now.since(peer.reported_at) >= REPORT_VALID_FOR {
                peer.report = SpeedReport::default();
            }
            is_any_slow |= peer.acks.has_begun() || !peer.report.delay().is_zero();
        }
        self.sample_at = is_any_slow.then(|| cx.now.after(SAMPLE_EVERY));
    }

    fn hand_over_if_slower(&mut self, cx: &mut PartContext<'_>, own_speed: &OwnSpeed) {
        let own = self.own_report(cx.now);
        // An older build sends no reports, but its acknowledgements show a slow disk, too.
        let delay_of = |voter| self.peer(voter).report.delay().max(self.peer(voter).acks.get());
        let is_faster = |voter, than| is_much_slower(than, delay_of(voter)) && leader_spread::answers(cx, voter);
        // If the faster voters are no majority, any leader waits for a slow disk.
        let voters = &cx.raft.log().configuration().voters;
        let are_enough = 2 * voters.iter().filter(|voter| is_faster(**voter, own.delay())).count() > voters.len();
        let avoidable = if are_enough { own.delay() } else { own.machine };
        let successor =
            leader_spread::choose_successor(cx, |voter| is_faster(voter, avoidable) && self.is_willing(cx, voter));
        if self.hand_over.is_due(successor.is_some(), cx.now) && own_speed.is_slow_now(cx) {
            crate::log::warn!(node = %cx.node(), group = %cx.group(), sync = ?own.disk, apply = ?own.machine,
                to = successor.map(NodeId::get),
                "this leader hands over, because its disk or its state machine is much slower than that of another voter");
            self.hand_over.record_attempt(cx.now);
            self.report(cx);
            let id = ProposalId(cx.next_id());
            cx.order(Order::HandOver(id, successor));
        }
    }

    fn report_if_due(&mut self, cx: &PartContext<'_>) {
        let delay = self.own_report(cx.now).delay();
        let (before, reported_at) = self.reported;
        let has_changed = delay > before * 2 || delay * 2 < before;
        if has_changed || (!delay.is_zero() && cx.now.since(reported_at) >= REPORT_EVERY) {
            self.report(cx);
        }
    }

    fn report(&mut self, cx: &PartContext<'_>) {
        let report = self.own_report(cx.now);
        self.reported = (report.delay(), cx.now);
        for &voter in cx.raft.log().configuration().voters.iter().filter(|voter| **voter != cx.node()) {
            cx.send(voter, Carried::Speed(report));
        }
    }

    /// Returns what is slow enough to tell the operator.
    fn slow_parts(&self, cx: &PartContext<'_>) -> Vec<Slowness> {
        let own = PeerSpeed { report: self.own_report(cx.now), ..PeerSpeed::default() };
        let mut slow = Vec::new();
        for (&node_id, &PeerSpeed { report, acks, .. }) in [(&cx.node(), &own)].into_iter().chain(self.peers.iter()) {
            // A link that is full holds a quarter of an election timeout of entries.
            let is_link_slow =
                acks.get() >= cx.raft.settings().election_timeout_min() / 5 && is_much_slower(acks.get(), report.disk);
            let link = if is_link_slow { acks.get() } else { Duration::ZERO };
            let parts =
                [(SlowPart::Disk, report.disk), (SlowPart::StateMachine, report.machine), (SlowPart::Link, link)];
            let parts = parts.into_iter().filter(|(_, delay)| is_much_slower(*delay, Duration::ZERO));
            slow.extend(parts.map(|(part, delay)| Slowness { node_id, part, delay }));
        }
        slow
    }

    pub(in crate::node) fn run(
        &mut self,
        cx: &mut PartContext<'_>,
        own_speed: &OwnSpeed,
        status: &mut StatusPublisher,
    ) {
        let Some(sample_at) = self.sample_at else { return };
        if cx.now >= sample_at || (self.watches(cx) && own_speed.sample(cx).machine < NOTICED) {
            self.sample(cx, own_speed);
            self.hand_over_if_slower(cx, own_speed);
            self.report_if_due(cx);
        }
        status.set_slow(self.slow_parts(cx));
    }
}
