//! The machine on which remote clients run: its clock, and its connections to the simulated hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use raft_actor::consensus::{GroupId, NodeId, Time};
use raft_actor::envelope::{Body, Envelope};
use raft_actor::internal::clock::Clock;
use raft_actor::internal::remote::ClientNotice;
use raft_actor::transport::{ClientRequest, FlowControlCredit};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::network::Network;
use crate::programs::World;
use crate::seeded_rng::SimRng;

/// How long a message takes between a client and a host, in microseconds.
const DELAY_US: std::ops::RangeInclusive<u64> = 50..=1_500;
/// How often the host's end of a connection looks whether its process has ended, or knows other hosts.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The machine on which remote clients run. Clones share it.
#[derive(Clone)]
pub struct ClientMachine {
    clock: Clock,
    network: Network,
    state: Arc<Mutex<MachineState>>,
}

pub(super) struct MachineState {
    chance: SimRng,
    /// The hosts that neither answer nor close their connections, because they hang or their machines are gone.
    pub(super) silent: BTreeSet<NodeId>,
    /// Number of connections that were opened.
    opened: u64,
    /// The connections up to this number swallow everything, as if a proxy had lost them.
    dead_through: u64,
    /// Number of dead connections that have swallowed requests of several groups.
    pub(super) dead_and_shared: u64,
}

/// The half of a connection that sends requests. `None` closes the connection.
pub struct RequestSender(UnboundedSender<Option<Envelope>>);

/// The half of a connection that receives replies.
pub struct ReplyReceiver {
    wire: Wire,
    members: BTreeMap<NodeId, String>,
    replies: UnboundedReceiver<Option<Envelope>>,
}

/// A connection to one run of a host's process.
#[derive(Clone)]
struct Wire {
    machine: ClientMachine,
    number: u64,
    node: NodeId,
    run: u64,
}

pub(super) fn address_of(node: NodeId) -> String {
    format!("sim:{node}")
}

impl ClientMachine {
    pub(super) fn new(clock: Clock, network: Network, chance: SimRng) -> Self {
        let state = MachineState { chance, silent: BTreeSet::new(), opened: 0, dead_through: 0, dead_and_shared: 0 };
        Self { clock, network, state: Arc::new(Mutex::new(state)) }
    }

    /// Returns a machine for clients that run in the process of a server, on its clock.
    pub fn of_server(world: &World, node: NodeId) -> Self {
        let clock = Clock::of(Arc::clone(&world.engine.node(node).clock) as _);
        Self::new(clock, world.engine.network.clone(), SimRng::new(node.get()))
    }

    pub(super) fn state(&self) -> MutexGuard<'_, MachineState> {
        // Every critical section leaves the state consistent, so a poisoned lock is safe to use.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets all open connections die without a sign. New ones work.
    pub fn lose_connections(&self) {
        let mut state = self.state();
        state.dead_through = state.opened;
    }

    /// Returns the time on the machine's clock.
    pub fn now(&self) -> Duration {
        self.clock.now().since(Time::ZERO)
    }

    /// Waits on the machine's clock.
    pub fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        let clock = self.clock.clone();
        let until = self.clock.now().after(duration);
        Box::pin(async move { clock.sleep_until(until).await })
    }

    /// Returns a number that the seed determines.
    pub fn random(&self) -> u64 {
        self.state().chance.number()
    }

    /// Connects to the host at `address`.
    ///
    /// # Errors
    /// At once if no process listens there, and after `limit` if the host is silent.
    pub async fn connect(&self, address: &str, limit: Duration) -> io::Result<(RequestSender, ReplyReceiver)> {
        let node = address.strip_prefix("sim:").and_then(|id| id.parse().ok()).map(NodeId::new);
        let node = node.ok_or(io::ErrorKind::NotFound)?;
        self.travel().await;
        if self.state().silent.contains(&node) {
            self.sleep(limit).await;
            return Err(io::ErrorKind::TimedOut.into());
        }
        let run = self.network.listening_host(node).ok_or(io::ErrorKind::ConnectionRefused)?.run;
        self.state().opened += 1;
        let wire = Wire { machine: self.clone(), number: self.state().opened, node, run };
        let (sender, requests) = unbounded_channel();
        let (replier, replies) = unbounded_channel();
        let members = wire.members();
        tokio::task::spawn_local(wire.clone().serve(requests, replier, members.clone()));
        Ok((RequestSender(sender), ReplyReceiver { wire, members, replies }))
    }

    fn travel(&self) -> BoxFuture<'static, ()> {
        let delay_us = self.state().chance.between(DELAY_US);
        self.sleep(Duration::from_micros(delay_us))
    }
}

impl Wire {
    fn members(&self) -> BTreeMap<NodeId, String> {
        let others = self.machine.network.known_hosts(self.node).into_iter().filter(|host| *host != self.node);
        others.map(|host| (host, address_of(host))).collect()
    }

    fn is_dead(&self) -> bool {
        self.number <= self.machine.state().dead_through
    }

    /// Does what a host's transport does for a client: passes its requests to the host, and tells it of other members.
    async fn serve(
        self,
        mut requests: UnboundedReceiver<Option<Envelope>>,
        replier: UnboundedSender<Option<Envelope>>,
        mut told: BTreeMap<NodeId, String>,
    ) -> Option<()> {
        let from = self.node;
        let mut swallowed = BTreeSet::new();
        let replies_for = |group| {
            let replier = replier.clone();
            let to = NodeId::new(0);
            move |reply| drop(replier.send(Some(Envelope { from, to, group, body: Body::ForwardReply(reply) })))
        };
        loop {
            let request = tokio::select! {
                biased;
                request = requests.recv() => Some(request??),
                () = self.machine.sleep(POLL_INTERVAL) => None,
            };
            if self.is_dead() {
                let is_second = request.is_some_and(|request| swallowed.insert(request.group) && swallowed.len() == 2);
                self.machine.state().dead_and_shared += u64::from(is_second);
                continue;
            }
            self.machine.travel().await;
            while self.machine.state().silent.contains(&from) && !replier.is_closed() {
                self.machine.sleep(POLL_INTERVAL).await;
            }
            let host = self.machine.network.listening_host(from);
            let Some(host) = host.filter(|host| host.run == self.run && !replier.is_closed()) else {
                return replier.send(None).ok();
            };
            if self.members() != told {
                told = self.members();
                replies_for(GroupId::new(0))(ClientNotice::Members(told.clone()).to_reply());
            }
            if let Some(Envelope { group, body: Body::Forward(forward), .. }) = request {
                let request = ClientRequest { group, forward, replies: Arc::new(replies_for(group)) };
                host.inbound.asked(request, FlowControlCredit::none());
            }
        }
    }
}

impl RequestSender {
    /// Sends a message. Returns whether the connection is open.
    pub fn push(&self, envelope: Envelope) -> bool {
        self.0.send(Some(envelope)).is_ok()
    }

    /// Closes the connection.
    pub fn close(&self) {
        // This fails if the host has closed it first.
        let _ = self.0.send(None);
    }
}

impl ReplyReceiver {
    /// Returns the node that has accepted the connection, and the addresses that it has named.
    pub fn welcome(&self) -> (NodeId, BTreeMap<NodeId, String>) {
        (self.wire.node, self.members.clone())
    }

    /// Returns the next message, or `None` if the host has closed the connection.
    pub async fn receive(&mut self) -> Option<Envelope> {
        let reply = self.replies.recv().await.flatten();
        self.wire.machine.travel().await;
        // A process that is killed says nothing more, although dropping its tasks answers their callers.
        let host = self.wire.machine.network.listening_host(self.wire.node);
        let has_ended = host.is_none_or(|host| host.run != self.wire.run);
        if self.wire.is_dead() || (has_ended && self.wire.machine.state().silent.contains(&self.wire.node)) {
            std::future::pending::<()>().await;
        }
        if has_ended { None } else { reply }
    }
}
