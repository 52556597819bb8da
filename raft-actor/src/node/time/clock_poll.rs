//! Lets a leader that writes dates compare its clock with those of the voters, and carries out the [rule](crate::clock_rule).
//!
//! The leader asks in *rounds*: when it is elected, when its clock has been set, and at intervals. Any member answers, also one whose build
//! never asks as a leader. A verdict uses the answers of one round only.

use std::time::Duration;

use raft_actor_core::{NodeId, ProposalId, Time};

use crate::clock::Clock;
use crate::clock_rule::{
    Agreement, ClockVerdict, OFFSET_MAX, Origin, OwnClock, RENEW_AFTER, Reading, Readings, clock_counts,
};
use crate::envelope::Carried;
use crate::node::context::{Order, PartContext};
use crate::node::membership::leader_spread;
use crate::node::parts::{Part, RoleChange};
use crate::node::status::StatusPublisher;
use crate::node::{MemberSetup, MembersChanged};

/// How often a leader repeats its question within an election timeout. After as many repeats, it decides without the silent voters.
const REPEATS: u32 = 4;
/// Minimum time for which the answers of a round count.
const ROUND_MIN: Duration = Duration::from_secs(5);
/// The time between two rounds while the leader's clock is disputed.
const ASK_DISPUTED_AFTER: Duration = Duration::from_secs(1);
/// The time between two rounds of an idle shard. A host may lead hundreds of them.
const ASK_IN_IDLE_SHARD_AFTER: Duration = Duration::from_secs(300);
/// Minimum and maximum time between two attempts to hand over, in minimum election timeouts. Commands wait during an attempt.
const HAND_OVER_AFTER_MIN: u32 = 3;
const HAND_OVER_AFTER_MAX: u32 = 96;
const WARN_EVERY: Duration = Duration::from_secs(600);

pub(in crate::node) struct ClockPoll {
    /// `None` unless this member writes dates while it leads.
    clock: Option<Clock>,
    is_shard: bool,
    election_timeout: Duration,
    round: Option<Round>,
    next_round_at: Time,
    /// Whether another part needs a new verdict.
    is_wanted: bool,
    run_at: Time,
    hand_over: HandOverAttempts,
    warn_at: Time,
}

struct Round {
    id: u64,
    begun_at: Time,
    ends_at: Time,
    /// How often the silent voters have been asked, and when they are asked next.
    questions: u32,
    ask_at: Time,
    readings: Readings,
    has_new_answer: bool,
    /// The origin of the leader's clock, once a majority agrees with it.
    agreed: Option<Origin>,
}

/// The attempts of this member to hand over because of its clock.
#[derive(Default)]
struct HandOverAttempts {
    count: u32,
    last_successor: Option<NodeId>,
    retry_at: Time,
    /// Since when another member leads.
    follows_since: Option<Time>,
}

impl Part for ClockPoll {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            clock: setup.writes_dates().then(|| setup.links.streams.clock.clone()),
            is_shard: setup.follows_versions,
            election_timeout: setup.raft.settings().election_timeout_min(),
            round: None,
            next_round_at: Time::ZERO,
            is_wanted: false,
            run_at: Time::NEVER,
            hand_over: HandOverAttempts::default(),
            warn_at: Time::ZERO,
        }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.run_at
    }

    fn on_role_change(&mut self, change: &RoleChange) {
        self.round = None;
        self.next_round_at = Time::ZERO;
        // An attempt has failed unless another member has led for a while.
        let long_enough = self.election_timeout * HAND_OVER_AFTER_MIN;
        if self.hand_over.follows_since.is_some_and(|since| change.now.since(since) >= long_enough) {
            self.hand_over = HandOverAttempts::default();
        }
        let follows = change.leader.is_some() && change.noop.is_none();
        self.hand_over.follows_since = follows.then_some(change.now);
    }

    fn on_members_change(&mut self, _: &MembersChanged) {
        self.want_verdict();
    }
}

impl ClockPoll {
    pub(in crate::node) fn want_verdict(&mut self) {
        self.is_wanted = true;
    }

    pub(in crate::node) fn on_answer(&mut self, cx: &PartContext<'_>, voter: NodeId, id: u64, unix_ms: u64) {
        if let Some(round) = &mut self.round
            && round.id == id
            && cx.now < round.ends_at
            && clock_counts(voter, cx.raft.log().configuration())
        {
            // A repeated question has the same id, so the voter may have read its clock at any time since the first one.
            round.readings.0.entry(voter).or_insert(Reading::of_answer(unix_ms, round.begun_at, cx.now));
            round.has_new_answer = true;
        }
    }

    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>, status: &mut StatusPublisher) {
        let Some(clock) = &self.clock else { return };
        self.run_at = Time::NEVER;
        if !cx.is_leader() {
            return status.set_date_stands_still(false);
        }
        let own = OwnClock::from(clock).origin();
        let is_wanted = std::mem::take(&mut self.is_wanted);
        let earlier = self.round.take();
        let is_undecided = earlier.as_ref().is_some_and(|round| round.agreed.is_none());
        let must_begin = !is_undecided && (is_wanted || cx.now >= self.next_round_at);
        let running = if must_begin { Some(self.begin_round(cx)) } else { earlier };
        let Some(mut round) = running else {
            self.run_at = self.next_round_at;
            return;
        };
        let has_news = round.ask_silent_voters(cx) | std::mem::take(&mut round.has_new_answer);
        let is_over = cx.now >= round.ends_at || round.silent_voters(cx).is_empty();
        let agreement = if has_news || is_over { round.judge(cx, own, is_over) } else { None };
        if let Some(agreement) = agreement {
            status.set_date_stands_still(agreement.is_disputed());
            self.carry_out(cx, &round, agreement);
            // The parts that wait for the verdict may have run in this turn already.
            self.run_at = cx.now;
        }
        if is_over {
            self.run_at = self.run_at.min(self.next_round_at);
        } else {
            self.run_at = self.run_at.min(round.ask_at).min(round.ends_at);
            self.round = Some(round);
        }
    }

    fn begin_round(&mut self, cx: &mut PartContext<'_>) -> Round {
        // The next one begins at once if this one ends without a verdict.
        self.next_round_at = cx.now;
        Round {
            id: cx.next_id(),
            begun_at: cx.now,
            ends_at: cx.now.after(ROUND_MIN.max(self.election_timeout * 4)),
            questions: 0,
            ask_at: cx.now,
            readings: Readings::default(),
            has_new_answer: false,
            agreed: None,
        }
    }

    fn carry_out(&mut self, cx: &mut PartContext<'_>, round: &Round, own: Agreement) {
        let members = cx.raft.log().configuration();
        let others = members.voters.iter().copied().filter(|voter| *voter != cx.node());
        let (successors, doubtful): (Vec<_>, Vec<_>) =
            others.partition(|voter| round.readings.is_surely_agreed(*voter, members));
        let has_majority = !own.is_disputed() || !successors.is_empty();
        let is_outvoted = |voter: &NodeId| {
            // The answer of a voter may come after those of a majority.
            let has_answered = round.readings.0.contains_key(voter);
            if has_answered { !round.readings.is_agreed(*voter, members) } else { cx.condition.is_outvoted(*voter) }
        };
        let outvoted = if has_majority { doubtful.into_iter().filter(is_outvoted).collect() } else { Vec::new() };
        let interval = if own.is_disputed() {
            ASK_DISPUTED_AFTER
        } else if self.is_shard && outvoted.is_empty() {
            ASK_IN_IDLE_SHARD_AFTER
        } else {
            RENEW_AFTER
        };
        self.next_round_at = round.begun_at.after(interval);
        cx.order(Order::SetClockVerdict(Box::new(ClockVerdict { own, outvoted })));
        if own.is_disputed() {
            // The verdict queues the commands that have waited behind this order, so they get their date from the successor.
            self.hand_over_or_warn(cx, successors);
        } else {
            self.hand_over = HandOverAttempts::default();
            self.warn_at = Time::ZERO;
        }
    }

    fn hand_over_or_warn(&mut self, cx: &mut PartContext<'_>, mut successors: Vec<NodeId>) {
        // A leader that does not serve or that stops hands over for that reason.
        if cx.raft.transfer_target().is_some() || !cx.can_serve() || cx.condition.stop.is_shutting_down() {
            return;
        }
        let seconds = OFFSET_MAX.as_secs();
        successors.retain(|voter| !cx.condition.builds.standbys.contains(voter));
        if let Some(successor) = self.hand_over.begin(cx, successors, self.election_timeout) {
            crate::log::warn!(node = %cx.node(), group = %cx.group(),
                "this leader hands over to node {successor}, because its clock differs by more than {seconds} s from those of most \
                 voters. Correct this node's clock; see docs/operate/RECOVERY.md#a-wrong-date");
            cx.wake_group();
            let id = ProposalId(cx.next_id());
            cx.order(Order::HandOver(id, Some(successor)));
        } else if cx.now >= self.warn_at {
            self.warn_at = cx.now.after(WARN_EVERY);
            crate::log::warn!(node = %cx.node(), group = %cx.group(),
                "the date stands still, and timers at dates wait, because at most half of the voters have a clock within {seconds} s of this \
                 leader's. If the group has no date yet, its commands wait too. Correct the clocks, and start the voters that are down; \
                 see docs/operate/RECOVERY.md#a-wrong-date");
        }
    }
}

impl Round {
    fn silent_voters(&self, cx: &PartContext<'_>) -> Vec<NodeId> {
        let members = cx.raft.log().configuration();
        let is_silent =
            |id: &NodeId| clock_counts(*id, members) && *id != cx.node() && !self.readings.0.contains_key(id);
        members.members().into_iter().filter(is_silent).collect()
    }

    /// Returns whether that was due.
    fn ask_silent_voters(&mut self, cx: &PartContext<'_>) -> bool {
        if cx.now < self.ask_at {
            return false;
        }
        self.questions += 1;
        self.ask_at = cx.now.after(cx.raft.settings().election_timeout_min() / REPEATS);
        for voter in self.silent_voters(cx) {
            cx.send(voter, Carried::AsksClock { id: self.id });
        }
        true
    }

    /// Returns `None` while further answers are worth waiting for.
    fn judge(&mut self, cx: &PartContext<'_>, own: Origin, is_over: bool) -> Option<Agreement> {
        if self.agreed.is_none() {
            self.readings.0.insert(cx.node(), Reading::exact(own));
            self.agreed = self.readings.is_agreed(cx.node(), cx.raft.log().configuration()).then_some(own);
        }
        if let Some(origin) = self.agreed {
            self.ask_at = Time::NEVER;
            return Some(Agreement::Agreed { origin, at: self.begun_at });
        }
        // Questions count, and not the time, because a process that was paused has not waited for answers. If no clock speaks against it,
        // the leader waits for the whole round. It normally steps down meanwhile, because no majority answers.
        let has_waited = self.questions > REPEATS && (is_over || self.readings.any_differs_from(own));
        let is_disputed = has_waited || self.silent_voters(cx).is_empty();
        is_disputed.then(|| Agreement::Disputed { last_agreed: cx.condition.clock_agreement().last_agreed() })
    }
}

impl HandOverAttempts {
    /// Returns the voter that this leader hands over to now, if an attempt is due.
    fn begin(&mut self, cx: &PartContext<'_>, mut among: Vec<NodeId>, election_timeout: Duration) -> Option<NodeId> {
        if cx.now < self.retry_at {
            return None;
        }
        if among.len() > 1 {
            among.retain(|voter| Some(*voter) != self.last_successor);
        }
        // A new leader may not know yet which voters are up to date.
        let successor =
            leader_spread::choose_successor(cx, |voter| among.contains(&voter)).or(among.first().copied())?;
        let timeouts = HAND_OVER_AFTER_MIN.saturating_mul(2_u32.saturating_pow(self.count)).min(HAND_OVER_AFTER_MAX);
        self.count = self.count.saturating_add(1);
        self.last_successor = Some(successor);
        self.retry_at = cx.now.after(election_timeout * timeouts);
        Some(successor)
    }
}
