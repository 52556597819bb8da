//! Uses the public items that b9f0d041 added to `raft_simulator`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};
use std::time::Duration;

use futures_util::future::{BoxFuture, LocalBoxFuture};
use raft_actor::backup::BackupStream;
use raft_actor::envelope::Envelope;
use raft_actor::{HostBuilder, RaftHost, StartError, StateMachine};
use raft_actor_core::{Configuration, GroupId, NodeId, Term};
use raft_simulator::durable::DiskFormatError;
use raft_simulator::programs::{NoMachine, ObservedGroup, Program, World};
use raft_simulator::remote_clients::{ClientMachine, ClientPlan, RemoteClients, ReplyReceiver, RequestSender};
use raft_simulator::{ObservedState, Sim, UnknownFault, Violation};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::{any, future, local_future};

fn disk_format_error_api() {
    implements!(DiskFormatError: Clone + Debug + Display + Eq + PartialEq + std::error::Error);
}

fn unknown_fault_api() {
    implements!(UnknownFault: Clone + Debug + Display + Eq + PartialEq + std::error::Error);
}

fn no_machine_api() {
    implements!(NoMachine: Clone + Default + DeserializeOwned + Send + Serialize + StateMachine + Sync);
}

fn observed_group_api() {
    let _: Vec<Configuration> = any::<ObservedGroup>().configurations;
    let _: Vec<ObservedState> = any::<ObservedGroup>().running;
    let _: Term = any::<ObservedGroup>().led_through;
    let _: BTreeSet<NodeId> = any::<ObservedGroup>().stored;
    let _: BTreeSet<NodeId> = any::<ObservedGroup>().complete;
    let _: Option<NodeId> = any::<ObservedGroup>().destroyed_voter;
    implements!(ObservedGroup: Debug + Send + Sync);
}

fn client_plan_api() {
    let _: Vec<String> = any::<ClientPlan>().addresses;
    let _: GroupId = any::<ClientPlan>().group;
    let _: Duration = any::<ClientPlan>().timeout;
    let _: Duration = any::<ClientPlan>().patience;
    implements!(ClientPlan: Clone + Debug + Send + Sync);
}

fn remote_clients_api<This: RemoteClients, S: StateMachine>() {
    local_future::<Option<This::Client<S>>>(This::connect::<S>(any::<ClientMachine>(), any::<ClientPlan>()));
    let _: This::Client<S> = This::of_group::<S>(any::<&This::Client<S>>(), any::<GroupId>());
}

fn client_machine_api() {
    let _: ClientMachine = ClientMachine::of_server(any::<&World>(), any::<NodeId>());
    ClientMachine::lose_connections(any::<&ClientMachine>());
    let _: Duration = ClientMachine::now(any::<&ClientMachine>());
    let _: BoxFuture<'static, ()> = ClientMachine::sleep(any::<&ClientMachine>(), any::<Duration>());
    let _: u64 = ClientMachine::random(any::<&ClientMachine>());
    future::<std::io::Result<(RequestSender, ReplyReceiver)>>(ClientMachine::connect(
        any::<&ClientMachine>(),
        any::<&str>(),
        any::<Duration>(),
    ));
    implements!(ClientMachine: Clone + Send + Sync);
}

fn reply_receiver_api() {
    let _: (NodeId, BTreeMap<NodeId, String>) = ReplyReceiver::welcome(any::<&ReplyReceiver>());
    future::<Option<Envelope>>(ReplyReceiver::receive(any::<&mut ReplyReceiver>()));
    implements!(ReplyReceiver: Send + Sync);
}

fn request_sender_api() {
    let _: bool = RequestSender::push(any::<&RequestSender>(), any::<Envelope>());
    RequestSender::close(any::<&RequestSender>());
    implements!(RequestSender: Send + Sync);
}

fn sim_api() {
    let _: Result<(), Violation> =
        Sim::<NoMachine>::restore_onto(any::<&mut Sim<NoMachine>>(), any::<NodeId>(), any::<BackupStream>());
}

fn program_api() {
    let _: Box<dyn Fn(NodeId, HostBuilder) -> LocalBoxFuture<'static, Result<RaftHost, StartError>>> = any::<Program>();
    let _: Sim<NoMachine> = any::<World>();
}
