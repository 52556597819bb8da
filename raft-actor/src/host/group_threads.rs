//! The threads on which the groups of a host run. Thread 0 is the host's own, and runs its transport.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use actix::prelude::*;
use actix_rt::task::JoinHandle;
use raft_actor_core::{Effects, NodeId};

use super::outbound::Relay;
use super::threads::OwnedThreads;
use super::{NodeThread, Placement, StartError};
use crate::busy_poll::busy_poll;
use crate::clock::Clock;
use crate::log_storage::LogWriter;
use crate::node::Timer;
use crate::scheduler::WakeScheduler;
use crate::transport::Outbound;

/// What the groups on one thread share. As an actor, it starts the nodes of a thread other than the host's.
pub(super) struct GroupThread {
    pub(super) number: usize,
    pub(super) effects: Rc<Cell<Effects>>,
    pub(super) timer: Timer,
    pub(super) scheduler: WakeScheduler,
    pub(super) log: LogWriter,
    /// The thread of the state machines. `None` if they run on this one.
    pub(super) machines: Option<ArbiterHandle>,
    /// The task that runs the timer, and the task that wakes groups with pending work, a few at a time.
    tasks: [JoinHandle<()>; 2],
}

/// Starts a node on the thread that it is given, with that thread's way to the transport.
pub(super) type StartNode = Box<dyn FnOnce(&GroupThread, Rc<dyn Outbound>) + Send>;

#[derive(Message)]
#[rtype(result = "()")]
struct StartOnThread(StartNode, Relay);

/// A thread that is running, or the host's own, before it has the parts for groups.
pub(super) struct PlannedThread {
    /// `None` stands for the host's own thread.
    arbiter: Option<ArbiterHandle>,
    /// Keeps a thread running that the user has given.
    given: Option<NodeThread>,
    machines: Option<ArbiterHandle>,
    pub(super) scheduler: WakeScheduler,
}

impl PlannedThread {
    /// Starts the threads that `placement` asks for, and adds them to `owned`.
    pub(super) fn start_all(
        placement: &Placement,
        node: NodeId,
        owned: &mut OwnedThreads,
    ) -> Result<Vec<Self>, StartError> {
        let mut planned = Vec::new();
        for number in 0..placement.group_thread_count() {
            let name = if number == 0 { format!("raft-{node}") } else { format!("raft-{node}.{number}") };
            let machines = (!placement.is_apply_inline()).then(|| owned.spawn(&format!("{name}-state"))).transpose()?;
            let (arbiter, given) = if number == 0 || placement.is_current_thread() {
                (None, None)
            } else if let Some(given) = placement.given_group_thread(number) {
                (Some(given.arbiter()), Some(given.clone()))
            } else {
                (Some(owned.spawn(&name)?), None)
            };
            planned.push(Self { arbiter, given, machines, scheduler: WakeScheduler::default() });
        }
        Ok(planned)
    }
}

/// All threads of a host that run groups.
pub(super) struct GroupThreads {
    pub(super) own: GroupThread,
    others: Vec<OtherThread>,
    /// The number of groups that run on each thread.
    groups: Vec<usize>,
}

struct OtherThread {
    actor: Addr<GroupThread>,
    _given: Option<NodeThread>,
}

impl GroupThreads {
    /// Gives each thread its parts. `logs` has a writer for each. Call this on the host's thread.
    pub(super) fn new(planned: Vec<PlannedThread>, logs: Vec<LogWriter>, clock: &Clock, poll_for: Duration) -> Self {
        let (groups, mut own, mut others) = (vec![0; planned.len()], None, Vec::new());
        for (number, (thread, log)) in planned.into_iter().zip(logs).enumerate() {
            let (PlannedThread { arbiter, given, machines, scheduler }, clock) = (thread, clock.clone());
            let parts = move || {
                if !poll_for.is_zero() {
                    actix_rt::spawn(busy_poll(poll_for));
                }
                let timer = Timer::new(clock, scheduler.clone());
                let tasks = [actix_rt::spawn(timer.clone().run()), actix_rt::spawn(scheduler.clone().run())];
                GroupThread { number, effects: Rc::default(), timer, scheduler, log, machines, tasks }
            };
            let actor = match arbiter {
                None if number == 0 => {
                    own = Some(parts());
                    continue;
                }
                None => parts().start(),
                Some(arbiter) => GroupThread::start_in_arbiter(&arbiter, |_| parts()),
            };
            others.push(OtherThread { actor, _given: given });
        }
        Self { own: own.expect("a host has at least one thread"), others, groups }
    }

    /// Starts a node on the thread that has the fewest, and returns the number of that thread.
    pub(super) fn start_node(&mut self, start: StartNode, outbound: Rc<dyn Outbound>, relay: &Relay) -> usize {
        let number = (0..self.groups.len()).min_by_key(|number| self.groups[*number]).unwrap_or(0);
        self.groups[number] += 1;
        match number.checked_sub(1) {
            None => start(&self.own, outbound),
            Some(other) => self.others[other].actor.do_send(StartOnThread(start, relay.clone())),
        }
        number
    }

    /// Records that a node on the thread with this number has stopped.
    pub(super) fn record_stop(&mut self, number: usize) {
        self.groups[number] -= 1;
    }
}

impl Actor for GroupThread {
    type Context = Context<Self>;
}

impl Handler<StartOnThread> for GroupThread {
    type Result = ();

    fn handle(&mut self, StartOnThread(start, relay): StartOnThread, _: &mut Context<Self>) {
        start(self, Rc::new(relay));
    }
}

impl Drop for GroupThread {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}
