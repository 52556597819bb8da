//! Three simulated servers with a client of any kind, and the checks that follow every fault.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use actix::Message;
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, pending};
use raft_actor::client::RequestError;
use raft_actor::consensus::{GroupId, NodeId, Role};
use raft_actor::envelope::Body;
use raft_actor::handle::QueueLimits;
use raft_actor_entities::EntityHost;
use raft_actor_entities::prelude::*;
use raft_simulator::internal::programs::{Program, World};
use raft_simulator::internal::remote_clients::ClientMachine;
use raft_simulator::{InterceptAction, SimCluster, Violation};
use raft_transport::RemoteClient;
use raft_transport::client::ClientOptions;
use serde::{Deserialize, Serialize};

use crate::support::{ScriptResult, as_append_reply, ms, settings};

/// The lifetime of sessions, except in shards, which always have the default.
pub(super) const LIFETIME: Duration = Duration::from_secs(10);
/// The timeout of each write. It is long enough for a retry after the lifetime.
pub(super) const WRITE_TIMEOUT: Duration = Duration::from_secs(18);
/// Maximum size of the commands that a client holds. The router of the entities has this limit built in.
pub(super) const BYTES_MAX: usize = 16 << 20;

/// The numbers of all applied writes, in their order.
#[derive(Clone, Default, Serialize, Deserialize)]
struct List(Vec<usize>);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Vec<usize>")]
struct Append {
    number: usize,
    padding: String,
}

impl Update<Append> for List {
    fn update(&mut self, append: Append, _: &mut ApplyContext<'_>) -> Vec<usize> {
        self.0.push(append.number);
        self.0.clone()
    }
}

replicated_actor!(List { commands { append: Append } });
// This also tests that a crate can have entities beside those that one of its libraries declares with `#[sharded]`.
entities!(Lists { list: List });

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Handle,
    Remote,
    Entity,
}

/// What the caller of a write is told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Told {
    Applied,
    MaybeApplied,
    NotApplied,
}

/// The list after a write, or whether the write may have been applied.
type Outcome = Result<Vec<usize>, bool>;
type Client = dyn Fn(Append) -> LocalBoxFuture<'static, Outcome>;

/// The client in each server's process. Only that process keeps it alive.
#[derive(Clone, Default)]
struct Clients(Rc<RefCell<BTreeMap<NodeId, Weak<Client>>>>);

impl Clients {
    fn add(&self, node: NodeId, client: impl RaftClient<List>) {
        let client: Rc<Client> = Rc::new(move |append| {
            client.call(append).map(|outcome| outcome.map_err(|error| error.maybe_applied())).boxed_local()
        });
        self.0.borrow_mut().insert(node, Rc::downgrade(&client));
        tokio::task::spawn_local(pending().map(move |()| drop(client)));
    }

    fn program(self, kind: Kind) -> Program {
        Box::new(move |node, builder| {
            let clients = self.clone();
            Box::pin(async move {
                if kind == Kind::Entity {
                    let host = EntityHost::<Lists>::start(builder, EntityOptions::new(1)).await?;
                    clients.add(node, host.entities().with_timeout(WRITE_TIMEOUT).entity::<List>("a"));
                    return Ok(host.admin().host().clone());
                }
                let limits = QueueLimits { bytes_max: BYTES_MAX as u64, ..QueueLimits::default() };
                let builder = builder.session_lifetime(LIFETIME).queue_limits(limits);
                let (host, raft) = builder.start_host_with(List::default()).await?;
                clients.add(node, raft.with_timeout(WRITE_TIMEOUT));
                Ok(host)
            })
        })
    }

    async fn add_remote(self, node: NodeId, machine: ClientMachine, leader: NodeId) {
        let options = ClientOptions { timeout: WRITE_TIMEOUT, bytes_max: BYTES_MAX, ..ClientOptions::default() };
        let builder = RemoteClient::<List>::builder("simulated", [format!("sim:{leader}")]).options(options);
        self.add(node, builder.simulated(machine).connect().await.expect("the leader runs"));
    }
}

pub(super) struct Cluster<'a> {
    pub(super) world: &'a mut World,
    pub(super) kind: Kind,
    /// The server that leads at the start.
    pub(super) leader: NodeId,
    /// The follower in whose process the client runs.
    pub(super) caller: NodeId,
    machine: ClientMachine,
    clients: Clients,
    /// The outcome of each write, by its number.
    outcomes: Rc<RefCell<Vec<Option<Outcome>>>>,
}

/// Runs a fault with each kind of client.
pub(super) fn with_each_client(fault: fn(&mut Cluster<'_>) -> ScriptResult) {
    for kind in [Kind::Handle, Kind::Remote, Kind::Entity] {
        let run = SimCluster::of(3).settings(settings()).run_program(7, |world| {
            let mut cluster = Cluster::start(world, kind)?;
            fault(&mut cluster)?;
            cluster.check()
        });
        run.unwrap_or_else(|failure| panic!("{kind:?}: {failure}"));
    }
}

impl<'a> Cluster<'a> {
    fn start(world: &'a mut World, kind: Kind) -> Result<Self, Violation> {
        let clients = Clients::default();
        world.install_program(clients.clone().program(kind), &[]);
        world.run_for(ms(4_000))?;
        let members = world.observe_group(GroupId::new(if kind == Kind::Entity { 2 } else { 1 })).running;
        let [leader, caller] = [Role::Leader, Role::Follower]
            .map(|role| members.iter().find(|member| member.role == role).expect("the group is founded").node);
        let machine = ClientMachine::of_server(world, caller);
        if kind == Kind::Remote {
            world.spawn_on(caller, Box::pin(clients.clone().add_remote(caller, machine.clone(), leader)));
        }
        world.run_for(ms(100))?;
        Ok(Self { world, kind, leader, caller, machine, clients, outcomes: Rc::default() })
    }

    /// Begins a write with this many further bytes, and returns its number.
    pub(super) fn begin_write(&mut self, padding: usize) -> usize {
        let client = self.clients.0.borrow()[&self.caller].upgrade().expect("its process runs");
        let number = self.outcomes.borrow().len();
        let outcomes = Rc::clone(&self.outcomes);
        outcomes.borrow_mut().push(None);
        let write = async move {
            let outcome = client(Append { number, padding: "x".repeat(padding) }).await;
            outcomes.borrow_mut()[number] = Some(outcome);
        };
        self.world.spawn_on(self.caller, Box::pin(write));
        number
    }

    /// Begins a write that all members store, and holds their acknowledgements back.
    pub(super) fn begin_uncommitted_write(&mut self) -> Result<usize, Violation> {
        self.world.intercept(|sent| as_append_reply(sent).map_or(InterceptAction::Arrives, |_| InterceptAction::Held));
        let write = self.begin_write(0);
        self.world.run_for(ms(60))?;
        self.world.intercept_nothing();
        self.require_now(write, None).map(|()| write)
    }

    /// Loses the requests and replies of the client for a moment, while the members go on.
    pub(super) fn lose_client_messages(&mut self) -> ScriptResult {
        self.machine.lose_connections();
        self.world.intercept(|sent| match sent.body {
            Body::Forward(_) | Body::ForwardReply(_) => InterceptAction::Lost,
            _ => InterceptAction::Arrives,
        });
        self.world.send_held();
        self.world.run_for(ms(60))?;
        self.world.intercept_nothing();
        Ok(())
    }

    pub(super) fn crash_majority(&mut self) {
        self.world.ids().into_iter().filter(|id| *id != self.caller).for_each(|id| self.world.crash(id));
    }

    pub(super) fn start_all(&mut self) {
        self.world.ids().into_iter().for_each(|id| self.world.start(id));
    }

    pub(super) fn require_now(&self, write: usize, wanted: Option<Told>) -> ScriptResult {
        let told = self.outcomes.borrow()[write].as_ref().map(|outcome| match outcome {
            Ok(_) => Told::Applied,
            Err(true) => Told::MaybeApplied,
            Err(false) => Told::NotApplied,
        });
        self.world.require(told == wanted, &format!("write {write} is told {wanted:?}, not {told:?}"))
    }

    /// Waits for the end of all writes, and requires this outcome of one.
    pub(super) fn require(&mut self, write: usize, wanted: Told) -> ScriptResult {
        let have_ended = self.world.run_until(2 * WRITE_TIMEOUT, |_| !self.outcomes.borrow().contains(&None))?;
        self.world.require(have_ended, "all writes end")?;
        self.require_now(write, Some(wanted))
    }

    pub(super) fn write(&mut self, wanted: Told) -> ScriptResult {
        let write = self.begin_write(0);
        self.require(write, wanted)
    }

    /// Checks that the client works again, and that all it has told its callers is true.
    fn check(&mut self) -> ScriptResult {
        self.start_all();
        self.world.run_for(ms(2_000))?;
        self.write(Told::Applied)?;
        let outcomes: Vec<Outcome> = self.outcomes.take().into_iter().flatten().collect();
        let all = outcomes.last().and_then(|last| last.as_ref().ok()).expect("it was applied");
        self.world.require(all.is_sorted_by(|a, b| a < b), &format!("writes apply once, and in order: {all:?}"))?;
        outcomes.iter().enumerate().try_for_each(|(write, outcome)| {
            let is_true = match outcome {
                Ok(list) => all.starts_with(list) && list.last() == Some(&write),
                Err(maybe_applied) => *maybe_applied || !all.contains(&write),
            };
            self.world.require(is_true, &format!("the outcome {outcome:?} of write {write} fits {all:?}"))
        })
    }
}
