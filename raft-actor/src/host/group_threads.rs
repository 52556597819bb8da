//! The threads on which the groups of a host run. Thread 0 is the host's own, and runs its transport.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use raft_actor_core::NodeId;

use super::threads::OwnedThreads;
use super::{NodeThread, Placement, StartError};
use crate::busy_poll::busy_poll;
use crate::clock::Clock;
use crate::log_storage::LogWriter;
use crate::node::{Inbox, LocalTransport, MemberAddress, RaftNode};
use crate::transport::Outbound;

/// A thread that runs groups. Its node stops when this is dropped.
struct GroupThread {
    /// `None` stands for the host's own thread.
    arbiter: Option<ArbiterHandle>,
    /// Keeps a thread running that the user has given.
    _given: Option<NodeThread>,
    /// The thread of the state machines. `None` if they run on this one.
    machines: Option<ArbiterHandle>,
    inbox: Arc<Inbox>,
    /// The number of groups that run here.
    groups: usize,
}

/// Where a new member runs.
pub(super) struct MemberPlace {
    pub(super) thread: usize,
    pub(super) address: MemberAddress,
    /// The thread of its state machine. `None` if that runs on the same one.
    pub(super) machines: Option<ArbiterHandle>,
}

/// All threads of a host that run groups.
pub(super) struct GroupThreads {
    threads: Vec<GroupThread>,
    transport: LocalTransport,
}

impl GroupThreads {
    /// Starts the threads that `placement` asks for, and adds them to `owned`.
    pub(super) fn start(placement: &Placement, node: NodeId, owned: &mut OwnedThreads) -> Result<Self, StartError> {
        let mut threads = Vec::new();
        for number in 0..placement.group_threads {
            let name = if number == 0 { format!("raft-{node}") } else { format!("raft-{node}.{number}") };
            let machines = (!placement.apply_inline).then(|| owned.spawn(&format!("{name}-state"))).transpose()?;
            let (arbiter, given) = if number == 0 || placement.is_current_thread() {
                (None, None)
            } else if let Some(given) = placement.given_group_thread(number) {
                (Some(given.arbiter()), Some(given.clone()))
            } else {
                (Some(owned.spawn(&name)?), None)
            };
            threads.push(GroupThread { arbiter, _given: given, machines, inbox: Arc::default(), groups: 0 });
        }
        Ok(Self { threads, transport: LocalTransport::default() })
    }

    pub(super) fn inboxes(&self) -> impl Iterator<Item = Arc<Inbox>> {
        self.threads.iter().map(|thread| Arc::clone(&thread.inbox))
    }

    /// Starts a node on each thread. `logs` has a writer for each. Call this on the host's thread.
    pub(super) fn start_nodes(&self, logs: Vec<LogWriter>, clock: &Clock, poll_for: Duration) {
        for (thread, log) in self.threads.iter().zip(logs) {
            let inbox = Arc::clone(&thread.inbox);
            let clock = clock.clone();
            let start = move |transport| {
                if !poll_for.is_zero() {
                    actix_rt::spawn(busy_poll(poll_for));
                }
                RaftNode::start_here(inbox, log, clock, transport);
            };
            match &thread.arbiter {
                None => start(Rc::clone(&self.transport)),
                Some(arbiter) => drop(arbiter.spawn_fn(|| start(LocalTransport::default()))),
            }
        }
    }

    /// Lets the members on the host's own thread call the transport.
    pub(super) fn set_transport(&self, outbound: &Rc<dyn Outbound>) {
        self.transport.get_or_init(|| Rc::downgrade(outbound));
    }

    /// Places a new member on the thread that has the fewest.
    pub(super) fn place_member(&mut self) -> MemberPlace {
        let least_used = self.threads.iter_mut().enumerate().min_by_key(|(_, thread)| thread.groups);
        let (number, thread) = least_used.expect("a host has at least one thread");
        thread.groups += 1;
        MemberPlace { thread: number, address: thread.inbox.new_address(), machines: thread.machines.clone() }
    }

    /// Records that a member on the thread with this number has stopped.
    pub(super) fn record_stop(&mut self, number: usize) {
        self.threads[number].groups -= 1;
    }
}

impl Drop for GroupThread {
    fn drop(&mut self) {
        self.inbox.close();
    }
}
