//! Holds the commands of a supervised leader until its state machine has [rehearsed](crate::state_machine::supervision) them.
//!
//! One rehearsal runs at a time, for all commands that have arrived during the one before. The leader's entries without a handler do not
//! wait. If one of them takes the position for which commands were rehearsed, those are rehearsed again.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use actix::Recipient;
use raft_actor_core::{Commands, Entries, LogIndex, LogPosition, Term, Time};

use super::failing_handlers::FailingHandlers;
use super::leader_request::LeaderRequest;
use super::proposals::{OwnEntry, Proposals, Proposer, uncommitted};
use crate::callers::Failure;
use crate::handle::{ClientQueue, StopReason, WriteBatch};
use crate::log_storage::LogCache;
use crate::node::MemberSetup;
use crate::node::context::{Order, PartContext};
use crate::node::parts::{Part, RoleChange};
use crate::node::status::StatusPublisher;
use crate::node::time::log_time::LogTime;
use crate::state_machine::supervision::{Purpose, Rehearse, Rehearsed};
use crate::state_machine::{DueAlarm, entry};

/// A rehearsal takes no further batch once it has this many commands, or this many bytes.
const COMMANDS_MAX: usize = 1_024;
const BYTES_MAX: usize = 1 << 20;

pub(crate) struct Rehearsals {
    machine: Recipient<Rehearse>,
    cache: Rc<RefCell<LogCache>>,
    waiting: VecDeque<HeldBatch>,
    alarm: Option<DueAlarm>,
    running: Option<Running>,
    /// Whether the state machine has yet to answer, perhaps about commands that were given up.
    pub(in crate::node) is_asked: bool,
    is_fork_wrong: bool,
    has_role_changed: bool,
    pub(in crate::node) failing: FailingHandlers,
}

/// Commands without stamps, and the only term in which they may be written, if they have one.
type HeldBatch = (WriteBatch, Option<Term>);

struct Running {
    /// Empty for an alarm.
    batches: Vec<HeldBatch>,
    alarm: Option<DueAlarm>,
    stamped: Commands,
    /// The number of the leader's own entries at the beginning of `stamped`.
    own_entries: u8,
    /// The end of the log for which the commands were stamped.
    after: LogIndex,
    is_sent: bool,
}

/// What a rehearsal uses of the leader.
pub(in crate::node) struct Leader<'a> {
    pub(in crate::node) proposals: &'a mut Proposals,
    pub(in crate::node) log_time: &'a mut LogTime,
    pub(in crate::node) queue: &'a ClientQueue,
}

fn may_propose(cx: &PartContext<'_>) -> bool {
    // Only a supervised leader rehearses.
    let is_supervised = true;
    cx.is_leader() && cx.raft.transfer_target().is_none() && cx.condition.may_propose(is_supervised)
}

impl Rehearsals {
    pub(in crate::node) fn add_batch(&mut self, batch: WriteBatch, only_in: Option<Term>) {
        self.waiting.push_back((batch, only_in));
    }

    pub(in crate::node) fn add_alarm(&mut self, due: DueAlarm) {
        self.alarm = Some(due);
    }

    pub(in crate::node) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.alarm.is_none() && self.running.is_none()
    }

    /// The core has not appended the commands that were rehearsed last.
    pub(in crate::node) fn on_refused(&mut self) {
        self.is_fork_wrong = true;
        self.failing.on_refused();
    }

    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>, status: &mut StatusPublisher) {
        self.failing.run(cx, status);
        if self.next_deadline(cx) <= cx.now {
            let unsent = Failure::TimedOut { maybe_applied: false };
            let left = |(batch, term): HeldBatch| Some((batch.remove_expired(cx.now, &unsent)?, term));
            self.waiting = std::mem::take(&mut self.waiting).into_iter().filter_map(left).collect();
            for (batch, _) in self.running.iter_mut().flat_map(|running| &mut running.batches) {
                batch.waiting.expire(cx.now, Failure::TimedOut { maybe_applied: true });
            }
        }
        self.has_role_changed &= !self.is_empty();
        if !self.is_empty() && (!self.is_asked || self.has_role_changed || !may_propose(cx)) {
            cx.order(Order::Rehearse);
        }
    }

    /// Begins the next rehearsal. If this member may not propose, it passes all commands on, and returns the alarm that it has not written.
    pub(in crate::node) fn advance(&mut self, cx: &mut PartContext<'_>, leader: Leader<'_>) -> Option<DueAlarm> {
        if std::mem::take(&mut self.has_role_changed) || !may_propose(cx) {
            return self.give_up(cx, leader);
        }
        if !self.is_asked {
            self.running = self.running.take().or_else(|| self.stamp_next(cx, leader));
            self.send(cx);
        }
        None
    }

    fn give_up(&mut self, cx: &mut PartContext<'_>, leader: Leader<'_>) -> Option<DueAlarm> {
        let (batches, alarm) = self.running.take().map(|running| (running.batches, running.alarm)).unwrap_or_default();
        leader.proposals.forget_stamped(leader.log_time);
        self.on_refused();
        for (batch, only_in) in batches.into_iter().chain(self.waiting.drain(..)) {
            let unsent = Failure::TimedOut { maybe_applied: false };
            // Callers that have timed out during the rehearsal are still in their batch, whose handler would block the next leader too.
            if batch.waiting.latest_deadline() <= cx.now {
                batch.waiting.fail(unsent);
                continue;
            }
            let Some(batch) = batch.remove_expired(cx.now, &unsent) else {
                continue;
            };
            cx.order(match only_in {
                Some(term) => Order::ProposeAsLeader(term, batch),
                None => Order::Dispatch(LeaderRequest::Write(batch)),
            });
        }
        self.alarm.take().or(alarm)
    }

    fn stamp_next(
        &mut self,
        cx: &mut PartContext<'_>,
        Leader { proposals, log_time, queue }: Leader<'_>,
    ) -> Option<Running> {
        let alarm = self.alarm.take();
        let mut batches = Vec::new();
        let mut stamped = Commands::default();
        let mut bytes = 0;
        while alarm.is_none()
            && stamped.len() < COMMANDS_MAX
            && bytes < BYTES_MAX
            && let Some((batch, only_in)) = self.waiting.pop_front()
        {
            let Some(batch) = proposals.refuse_if_full(cx, queue, batch) else { continue };
            bytes += batch.commands.iter().map(<[u8]>::len).sum::<usize>();
            stamped.append(batch.commands.clone());
            batches.push((batch, only_in));
        }
        let own_entries = match &alarm {
            Some(due) => proposals.stamp_alarm(cx, queue, log_time, due, &mut stamped),
            None if batches.is_empty() => return None,
            None => proposals.stamp(cx, queue, log_time, &mut stamped),
        };
        Some(Running { batches, alarm, stamped, own_entries, after: cx.raft.log().last().index, is_sent: false })
    }

    /// If the cache lacks an entry, the rehearsal waits until that is applied.
    fn send(&mut self, cx: &PartContext<'_>) {
        let Some(running) = &mut self.running else { return };
        let applied = cx.raft.applied();
        let last = cx.raft.log().last();
        let unapplied = if applied < last.index {
            self.cache.borrow().read(applied.next(), last.index, u64::MAX)
        } else {
            Some(Entries::default())
        };
        let Some(unapplied) = unapplied.filter(|found| found.last_position().is_none_or(|end| end == last)) else {
            return;
        };
        if std::mem::replace(&mut running.after, last.index) != last.index {
            let lag = uncommitted(cx) + running.stamped.len() as u64;
            running.stamped.change(entry::needs_time_stamp, |framed| entry::note_commit_lag(framed, lag));
        }
        running.is_sent = true;
        self.is_asked = true;
        self.machine.do_send(Rehearse {
            unapplied,
            first: LogPosition::new(cx.raft.term(), last.index.next()),
            commands: running.stamped.clone(),
            purpose: if running.alarm.is_some() {
                Purpose::Alarm { dropped: self.failing.send_timer_to_drop() }
            } else {
                Purpose::Calls
            },
            is_fork_wrong: std::mem::take(&mut self.is_fork_wrong),
            reply_to: cx.address().recipient(),
        });
    }

    /// Proposes the commands, if the log still ends where it did. Returns the alarm if its first command has failed.
    pub(in crate::node) fn on_rehearsed(
        &mut self,
        cx: &mut PartContext<'_>,
        leader: Leader<'_>,
        rehearsed: Rehearsed,
    ) -> Option<DueAlarm> {
        self.is_asked = false;
        let fits = |running: &mut Running| {
            std::mem::take(&mut running.is_sent)
                && running.after == cx.raft.log().last().index
                && !self.has_role_changed
                && may_propose(cx)
        };
        let Some(Running { batches, alarm, own_entries, .. }) = self.running.take_if(fits) else {
            self.is_fork_wrong = true;
            return None;
        };
        self.failing.on_rehearsed(cx, &rehearsed, alarm.is_some());
        let proposer = match alarm {
            Some(due) if rehearsed.commands.len() == usize::from(own_entries) => {
                leader.proposals.forget_stamped(leader.log_time);
                return Some(due);
            }
            Some(due) => Proposer::Own(OwnEntry::Alarm(due)),
            None => Proposer::Rehearsed(batches.into_iter().map(|(batch, _)| batch.waiting).collect()),
        };
        cx.wake_group();
        leader.proposals.queue_input(cx, rehearsed.commands, proposer, own_entries);
        None
    }

    fn batches(&self) -> impl Iterator<Item = &WriteBatch> {
        self.running.iter().flat_map(|running| &running.batches).chain(&self.waiting).map(|(batch, _)| batch)
    }
}

impl Part for Rehearsals {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            machine: setup.machine.actor.clone().recipient(),
            cache: Rc::clone(&setup.links.streams.cache),
            waiting: VecDeque::new(),
            alarm: None,
            running: None,
            is_asked: false,
            is_fork_wrong: false,
            has_role_changed: false,
            failing: FailingHandlers::default(),
        }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.batches().map(|batch| batch.waiting.earliest_deadline()).fold(self.failing.next_deadline(), Time::min)
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        !self.is_empty() || self.failing.is_dropping()
    }

    fn on_role_change(&mut self, _: &RoleChange) {
        self.has_role_changed = !self.is_empty();
        self.failing.on_role_change();
    }

    fn on_stop(&mut self, reason: &StopReason) {
        let failure = Failure::NodeStopped { reason: reason.clone(), maybe_applied: false };
        let running = self.running.take().into_iter().flat_map(|running| running.batches);
        running.chain(self.waiting.drain(..)).for_each(|(batch, _)| batch.waiting.fail(failure.clone()));
    }
}
