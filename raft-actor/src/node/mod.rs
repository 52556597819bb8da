//! [`RaftNode`], the actor that runs the members of all groups on one thread of a host.
//!
//! The node works in *turns*. It takes everything that has arrived, reads the clock once, and lets each member handle its
//! messages and requests, and then apply its committed entries. It passes all their writes to the log together. The same
//! code runs for many members in a row, so it stays in the processor's caches, and a member without work costs nothing.
//!
//! This module contains no rules of Raft. It compares no terms, counts no votes and computes no index.
//!
//! | module | what it is about |
//! |---|---|
//! | `inbox`, `messages` | how messages reach a member, and which ones there are |
//! | `member` | the loop that steps a member's core, and passes messages, effects and orders to its parts |
//! | `context`, `parts` | what every part may use, when a part runs, and what else it gets then |
//! | `condition` | whether a member serves, stops or has left, and the questions that its parts ask about that |
//! | `requests` | writes and reads: served here, or forwarded to the leader |
//! | `apply`, `versions` | feed the state machine, and agree on the version of its commands |
//! | `membership` | changes of the members and of the leader, and the addresses of peers |
//! | `snapshots` | takes, sends and installs snapshots, and frees disk space with them |
//! | `time` | the timer, late heartbeats, the log time, the state machine's alarm, and leases |
//! | `speed` | finds what is slow, and keeps the leadership away from it |
//! | `state_checks` | compare the states of the members, and append the verdict |
//! | `repairs`, `builds` | give all members one state, and let one build at a time run the commands |
//! | `snapshot_fetch` | gets the snapshot of another member, for a repair or a switch |
//! | `commit_notices` | tell followers of a commit before the next heartbeat |
//! | `status`, `shutdown` | what a member reports, and how it stops in order |
//! | `setup` | what a member shares with its host and its handles |

use std::cell::OnceCell;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{self, Poll};

use actix::prelude::*;
use raft_actor_core::{Effects, Time};
use smallvec::SmallVec;

use crate::busy_poll;
use crate::clock::Clock;
use crate::handle::BATCH_WRITES_MAX;
use crate::log_storage::LogWriter;
use crate::member_recipient::MemberKey;
use crate::transport::Outbound;

mod apply;
mod builds;
mod commit_notices;
mod condition;
mod context;
mod inbox;
mod member;
mod membership;
mod messages;
mod parts;
mod repairs;
mod requests;
mod setup;
mod shutdown;
mod snapshot_fetch;
mod snapshots;
mod speed;
mod state_checks;
mod status;
mod time;
mod versions;

use context::WorkQueue;
use inbox::Mail;
use member::Member;
use messages::MemberMessage;

pub(crate) use builds::BuildSetup;
pub(crate) use inbox::{Inbox, MemberAddress};
pub(crate) use membership::introductions::JoiningHost;
pub(crate) use messages::{
    ForwardNotSent, GroupStopped, HostSilent, MembersChanged, PeerExited, PeerIntroduced, PeerMessageReceived,
    PeerMoved, RemoteClientRequest, StartMember, StopMember, VotingPermission,
};
pub(crate) use setup::{DateSetup, HandleChannels, MachineAddresses, MemberLinks, MemberSetup, MemberStart};
pub(crate) use time::timer::Timer;

/// The node counts as behind if a turn has more members than this, and as many have callers that wait. It then saves
/// heartbeats and commit notices.
const BEHIND_FROM_MEMBERS: usize = 8;

/// Maximum number of members whose client queues are taken in one turn. Their data is then still in the processor's caches
/// when their followers answer. With 512 KiB of L2 cache, 12 to 24 are equally fast, and 64 are a seventh slower.
const REQUESTING_MEMBERS_MAX: usize = 16;

/// Number of members that do the first half of their turn before they do the second. With more, their data would leave
/// the processor's caches between the halves. With fewer, the code of each half would be fetched more often.
const MEMBERS_TOGETHER: usize = 16;

/// A node with more members than this prefetches their data. The data of fewer ones stays in the processor's caches.
const PREFETCH_FROM_MEMBERS: usize = 32;

/// The host's transport, once it has started. Only the node on the host's own thread can call it.
pub(crate) type LocalTransport = Rc<OnceCell<Weak<dyn Outbound>>>;

/// The actor that runs the members of all groups on one thread of a host.
pub(crate) struct RaftNode {
    inbox: Arc<Inbox>,
    clock: Clock,
    timer: Timer,
    transport: LocalTransport,
    /// The members, by their slots.
    members: Vec<Option<Box<Member>>>,
    /// When each slot needs a turn at the latest. This lies apart from the members, so that a search reads little memory.
    deadlines: Vec<Time>,
    /// No deadline is earlier than this.
    earliest: Time,
    /// The number of members that have callers without an answer.
    busy_members: usize,
    /// The messages of the present turn.
    mail: Vec<Mail>,
    /// The members whose client queues have requests, in the order in which they get them.
    with_requests: VecDeque<MemberKey>,
    /// The work of the present turn, with the slot that it belongs to.
    tasks: Vec<(usize, Task)>,
    /// For each slot with work in the present turn, the position of its first task.
    arrivals: Vec<usize>,
    turn: Turn,
}

/// A piece of work for one member. A member does its tasks in this order.
#[derive(Debug, Clone, Copy)]
enum Task {
    /// Handle the message at this position of the mail.
    Message(usize),
    /// Accept the requests that were collected from the client queue.
    Requests { is_queue_closed: bool },
    /// The member's deadline has passed. It comes last, because a heartbeat among the messages may move it.
    Deadline,
}

/// What all members use during a turn, one after another. They share the buffers, which therefore stay in the caches.
struct Turn {
    /// The time of all steps in this turn. It was read after their messages and requests had arrived, which leases and
    /// the log time rely on.
    now: Time,
    is_behind: bool,
    queue: WorkQueue,
    effects: Effects,
    log: LogWriter,
}

impl RaftNode {
    /// Starts a node on this thread. It runs until its inbox is closed.
    pub(crate) fn start_here(inbox: Arc<Inbox>, log: LogWriter, clock: Clock, transport: LocalTransport) {
        let turn =
            Turn { now: Time::ZERO, is_behind: false, queue: WorkQueue::default(), effects: Effects::new(), log };
        let node = Self {
            inbox,
            timer: Timer::new(clock.clone()),
            clock,
            transport,
            members: Vec::new(),
            deadlines: Vec::new(),
            earliest: Time::NEVER,
            busy_members: 0,
            mail: Vec::new(),
            with_requests: VecDeque::new(),
            tasks: Vec::new(),
            arrivals: Vec::new(),
            turn,
        };
        node.start();
    }

    /// Does all work that has arrived or is due.
    fn take_turn(&mut self) {
        self.tasks.extend(self.mail.iter().enumerate().map(|(at, (member, _))| (member.slot, Task::Message(at))));
        self.collect_requests();
        self.turn.now = self.clock.now();
        self.find_due_members();
        if self.tasks.is_empty() {
            return;
        }
        busy_poll::note_activity();
        let mut tasks = std::mem::take(&mut self.tasks);
        self.group_by_member(&mut tasks);
        let mut members = tasks.chunk_by(|a, b| a.0 == b.0).peekable();
        self.turn.is_behind =
            self.busy_members > BEHIND_FROM_MEMBERS && members.clone().nth(BEHIND_FROM_MEMBERS).is_some();
        while members.peek().is_some() {
            let together: SmallVec<[_; MEMBERS_TOGETHER]> = members.by_ref().take(MEMBERS_TOGETHER).collect();
            // Members with requests were prefetched before these were collected.
            self.prefetch(
                together.iter().filter(|tasks| !matches!(tasks[0].1, Task::Requests { .. })).map(|tasks| tasks[0].0),
            );
            together.iter().for_each(|tasks| self.run_member(tasks[0].0, |node, slot| node.do_tasks(slot, tasks)));
            if members.peek().is_none() {
                // Let the log begin its sync while the state machines apply.
                self.turn.log.flush();
            }
            together.iter().for_each(|tasks| self.run_member(tasks[0].0, Self::finish_turn));
        }
        self.turn.log.flush();
        self.mail.clear();
        tasks.clear();
        self.tasks = tasks;
    }

    /// Puts the tasks of each member together. The members keep the order in which their work has arrived. In any fixed
    /// order, the same ones would always be last, and get fewer turns.
    fn group_by_member(&mut self, tasks: &mut [(usize, Task)]) {
        for (position, &(slot, _)) in tasks.iter().enumerate().rev() {
            if slot >= self.members.len() {
                self.members.resize_with(slot + 1, || None);
                self.deadlines.resize(slot + 1, Time::NEVER);
                self.arrivals.resize(slot + 1, 0);
            }
            self.arrivals[slot] = position;
        }
        // The sort is stable, so the tasks of one member keep their order.
        tasks.sort_by_key(|&(slot, _)| self.arrivals[slot]);
    }

    /// Collects requests from the client queues, until there are as many writes as one group may propose at once. So a
    /// turn is short, however many requests wait. The other members keep their places for the next turn.
    fn collect_requests(&mut self) {
        self.prefetch(self.with_requests.iter().take(REQUESTING_MEMBERS_MAX).map(|key| key.slot));
        let mut writes = 0;
        for _ in 0..REQUESTING_MEMBERS_MAX {
            let Some(key) = self.with_requests.pop_front() else { break };
            if let Some(Some(member)) = self.members.get(key.slot)
                && member.key() == key
            {
                let collected = member.collect_requests();
                writes += collected.writes;
                self.tasks.push((key.slot, Task::Requests { is_queue_closed: collected.is_closed }));
            }
            if writes >= BATCH_WRITES_MAX {
                break;
            }
        }
    }

    fn prefetch(&self, slots: impl Iterator<Item = usize>) {
        if self.members.len() > PREFETCH_FROM_MEMBERS {
            let members = slots.filter_map(|slot| self.members.get(slot)?.as_deref());
            member::prefetch_members(&members.collect::<SmallVec<[_; REQUESTING_MEMBERS_MAX]>>(), &self.turn.log);
        }
    }

    fn find_due_members(&mut self) {
        let now = self.turn.now;
        if now < self.earliest {
            return;
        }
        self.earliest = Time::NEVER;
        for (slot, &deadline) in self.deadlines.iter().enumerate() {
            if deadline <= now {
                self.tasks.push((slot, Task::Deadline));
            } else {
                self.earliest = self.earliest.min(deadline);
            }
        }
    }

    /// Runs `work` for the member in this slot, and drops the member if that returns `None`. A panic, for example in an
    /// observer, stops only that member.
    fn run_member(&mut self, slot: usize, work: impl FnOnce(&mut Self, usize) -> Option<()>) {
        let is_busy = |node: &Self| usize::from(node.members[slot].as_ref().is_some_and(|member| member.is_busy()));
        self.busy_members -= is_busy(self);
        if catch_unwind(AssertUnwindSafe(|| work(self, slot))).is_ok_and(|runs| runs.is_some()) {
            self.busy_members += is_busy(self);
        } else if let Some(member) = self.members[slot].take() {
            self.deadlines[slot] = Time::NEVER;
            // The host may open the group again as soon as it learns of the stop. So the log has to get the writes first.
            self.turn.log.flush();
            self.turn.queue = WorkQueue::default();
            self.turn.effects = Effects::new();
            drop(member);
        }
    }

    /// The first half of a member's turn. Returns `None` if the member cannot start.
    fn do_tasks(&mut self, slot: usize, tasks: &[(usize, Task)]) -> Option<()> {
        let place = &mut self.members[slot];
        let turn = &mut self.turn;
        for (_, task) in tasks {
            match (*task, &mut *place) {
                (Task::Message(at), place) => {
                    let (key, message) = &mut self.mail[at];
                    match place {
                        Some(member) if member.key() == *key => member.receive(message, turn),
                        // Any other message is for a member that has stopped. Dropping it answers its caller.
                        Some(_) | None => {
                            if let Some(MemberMessage::StartMember(start)) = message.take() {
                                let setup = (start.0)(self.transport.get().and_then(Weak::upgrade))?;
                                place.insert(Box::new(Member::new(setup))).start(turn);
                            }
                        }
                    }
                }
                (Task::Requests { is_queue_closed }, Some(member)) => member.accept_requests(is_queue_closed, turn),
                (Task::Deadline, Some(member)) => member.expire_queued_requests(turn.now),
                (Task::Requests { .. } | Task::Deadline, None) => {}
            }
            if let Some(member) = place {
                member.work(turn);
            }
        }
        Some(())
    }

    /// The second half of a member's turn. Returns `None` if the member has stopped.
    fn finish_turn(&mut self, slot: usize) -> Option<()> {
        self.deadlines[slot] = self.members[slot].as_mut()?.finish_turn(&mut self.turn)?;
        self.earliest = self.earliest.min(self.deadlines[slot]);
        Some(())
    }
}

impl Actor for RaftNode {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.spawn(Turns);
    }
}

/// Also runs if the node's thread ends first, so that no caller waits for a message that is never handled.
impl Drop for RaftNode {
    fn drop(&mut self) {
        self.inbox.close();
    }
}

/// Gives the node one turn each time it is polled, so that the other tasks on its thread run between two turns.
struct Turns;

impl ActorFuture<RaftNode> for Turns {
    type Output = ();

    fn poll(
        self: Pin<&mut Self>,
        node: &mut RaftNode,
        ctx: &mut Context<RaftNode>,
        task: &mut task::Context<'_>,
    ) -> Poll<()> {
        if !node.inbox.take(&mut node.mail, &mut node.with_requests, task.waker()) {
            ctx.stop();
            return Poll::Ready(());
        }
        node.take_turn();
        if !node.with_requests.is_empty() || node.timer.poll_until(node.earliest, node.turn.now, task).is_ready() {
            task.waker().wake_by_ref();
        }
        Poll::Pending
    }
}
