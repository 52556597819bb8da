//! Uses the public items that 0a4a1d99 added to `raft_actor_server`.

use std::fmt::{Debug, Display};

use actix::{Actor, Context, Handler, Message, Recipient};
use actix_web::{App, HttpServer};
use clap::{Args, CommandFactory, FromArgMatches, Parser};
use raft_actor::handle::{Gateway, JoiningNode};
use raft_actor::{NodeId, RaftHandle, StateMachine};
use raft_actor_entities::{Entities, EntityTypes, MessageFilter};
use raft_actor_server::config::ConfigError;
use raft_actor_server::data_dir::ProgramRecord;
use raft_actor_server::failure::Failure;
use raft_actor_server::http::bodies::{
    ChaosAnswer, InitAnswer, JobsAnswer, JobsRequest, KeysAnswer, LogLevelAnswer, MessagesAnswer, MessagesRequest,
    MoveAnswer, MoveRequest, NodeCondition, RestoreAnswer, ShardRow, ShardsAnswer, TypesAnswer,
};
use raft_actor_server::{EmbeddedError, EmbeddedNode, NodeOptions, PrefixedNodeOptions, Server};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::{any, local_future};

fn embedded_error_api() {
    let _: u8 = EmbeddedError::exit_code(any::<&EmbeddedError>());
    implements!(EmbeddedError: Debug + Display + std::error::Error + From<Failure> + From<ConfigError> + Send);
    implements!(EmbeddedError: Sync);
}

fn embedded_node_api<S: StateMachine>() {
    let _: RaftHandle<S> = EmbeddedNode::<S>::raft(any::<&EmbeddedNode<S>>());
}

fn embedded_node_recipient_api<S: StateMachine, M: Message<Result: Send> + Send + 'static>()
where
    Gateway<S>: Handler<M> + Actor<Context = Context<Gateway<S>>>,
{
    let _: Recipient<M> = EmbeddedNode::<S>::recipient::<M>(any::<&EmbeddedNode<S>>());
}

fn embedded_node_entities_api<T: EntityTypes>() {
    let _: Entities<T> = EmbeddedNode::<Entities<T>>::entities(any::<&EmbeddedNode<Entities<T>>>());
}

fn embedded_node_app_api<S>() {
    let _: App<_> = EmbeddedNode::<S>::app(any::<&EmbeddedNode<S>>());
    EmbeddedNode::<S>::stop(any::<&EmbeddedNode<S>>());
    local_future::<Result<(), EmbeddedError>>(any::<&EmbeddedNode<S>>().run(HttpServer::new(App::new)));
    implements!(EmbeddedNode<S>: Clone);
}

fn node_options_api() {
    implements!(NodeOptions: Args + Clone + CommandFactory + Debug + Default + FromArgMatches);
    implements!(NodeOptions: From<PrefixedNodeOptions> + Parser + Send + Sync);
}

fn prefixed_node_options_api() {
    implements!(PrefixedNodeOptions: Args + Clone + Debug + Default + FromArgMatches + Send + Sync);
    implements!(NodeOptions: From<PrefixedNodeOptions>);
}

fn server_api<S: 'static, A1: Into<NodeOptions>>() {
    local_future::<Result<EmbeddedNode<S>, EmbeddedError>>(Server::<S>::embed(
        any::<Server<S>>(),
        any::<A1>(),
        any::<&str>(),
    ));
}

fn server_multi_threaded_http_api<S: 'static, O: Args + Send + Sync + 'static>() {
    let _: Server<S, O> = Server::<S, O>::multi_threaded_http(any::<Server<S, O>>());
    let _: Server<S, O> = Server::<S, O>::without_default_cors(any::<Server<S, O>>());
    let _: Server<S, O> = Server::<S, O>::pass_preflights(any::<Server<S, O>>());
    let _: Server<S, O> = Server::<S, O>::strict(any::<Server<S, O>>());
    let _: Server<S, O> = Server::<S, O>::supervised(any::<Server<S, O>>());
}

fn config_error_api() {
    implements!(EmbeddedError: From<ConfigError>);
}

fn program_record_api() {
    let _: Option<&str> = ProgramRecord::embedded_scope(any::<&str>());
}

fn failure_api() {
    implements!(EmbeddedError: From<Failure>);
}

fn chaos_answer_api() {
    let _: bool = any::<ChaosAnswer>().allowed;
    let _: Vec<NodeCondition> = any::<ChaosAnswer>().nodes;
    implements!(ChaosAnswer: Debug + Send + Serialize + Sync);
}

fn init_answer_api() {
    let _: Vec<JoiningNode> = any::<InitAnswer>().joining;
    let _: NodeId = any::<InitAnswer>().node_id;
    implements!(InitAnswer: Debug + Send + Serialize + Sync);
}

fn jobs_answer_api() {
    let _: JobsAnswer = JobsAnswer::Dropped(any::<String>());
    let _: JobsAnswer = JobsAnswer::Paused(any::<String>());
    let _: JobsAnswer = JobsAnswer::Resumed(any::<String>());
    implements!(JobsAnswer: Debug + Send + Serialize + Sync);
}

fn jobs_request_api() {
    let _: JobsRequest = JobsRequest::Drop(any::<String>());
    let _: JobsRequest = JobsRequest::Pause(any::<String>());
    let _: JobsRequest = JobsRequest::Resume(any::<String>());
    implements!(JobsRequest: Debug + DeserializeOwned + Send + Sync);
}

fn keys_answer_api() {
    let _: Vec<String> = any::<KeysAnswer>().keys;
    let _: Option<u64> = any::<KeysAnswer>().next;
    implements!(KeysAnswer: Debug + Send + Serialize + Sync);
}

fn log_level_answer_api() {
    let _: Option<u64> = any::<LogLevelAnswer>().left_ms;
    let _: String = any::<LogLevelAnswer>().level;
    let _: String = any::<LogLevelAnswer>().usual;
    implements!(LogLevelAnswer: Debug + Send + Serialize + Sync);
}

fn messages_answer_api() {
    let _: Option<u64> = any::<MessagesAnswer>().messages;
    implements!(MessagesAnswer: Debug + Send + Serialize + Sync);
}

fn messages_request_api() {
    let _: MessagesRequest = MessagesRequest::SetAside(any::<MessageFilter>());
    let _: MessagesRequest = MessagesRequest::Deliver(any::<MessageFilter>());
    let _: MessagesRequest = MessagesRequest::Drop(any::<MessageFilter>());
    implements!(MessagesRequest: Debug + DeserializeOwned + Send + Sync);
}

fn move_answer_api() {
    let _: NodeId = any::<MoveAnswer>().from;
    let _: u32 = any::<MoveAnswer>().shard;
    let _: NodeId = any::<MoveAnswer>().to;
    implements!(MoveAnswer: Debug + Send + Serialize + Sync);
}

fn move_request_api() {
    let _: u32 = any::<MoveRequest>().shard;
    let _: NodeId = any::<MoveRequest>().from;
    let _: NodeId = any::<MoveRequest>().to;
    let _: MoveRequest = MoveRequest::new(any::<u32>(), any::<NodeId>(), any::<NodeId>());
    implements!(MoveRequest: Debug + DeserializeOwned + Send + Sync);
}

fn node_condition_api() {
    let _: NodeId = any::<NodeCondition>().node_id;
    let _: bool = any::<NodeCondition>().is_running;
    let _: bool = any::<NodeCondition>().is_paused;
    let _: bool = any::<NodeCondition>().is_isolated;
    implements!(NodeCondition: Debug + Send + Serialize + Sync);
}

fn restore_answer_api() {
    let _: u64 = any::<RestoreAnswer>().bytes;
    let _: String = any::<RestoreAnswer>().cluster;
    let _: u64 = any::<RestoreAnswer>().entities;
    let _: u32 = any::<RestoreAnswer>().shards;
    implements!(RestoreAnswer: Debug + Send + Serialize + Sync);
}

fn shard_row_api<Report>() {
    let _: Option<Report> = any::<ShardRow<Report>>().report;
    let _: Option<String> = any::<ShardRow<Report>>().problem;
    let _: u32 = any::<ShardRow<Report>>().shard;
}

fn shard_row_traits_api<Report: Debug>() {
    implements!(ShardRow<Report>: Debug);
}

fn shard_row_traits_more_api<Report>()
where
    Report: Serialize,
{
    implements!(ShardRow<Report>: Serialize);
}

fn shards_answer_api<Row>() {
    let _: Vec<Row> = any::<ShardsAnswer<Row>>().shards;
}

fn shards_answer_traits_api<Row: Debug>() {
    implements!(ShardsAnswer<Row>: Debug);
}

fn shards_answer_traits_more_api<Row>()
where
    Row: Serialize,
{
    implements!(ShardsAnswer<Row>: Serialize);
}

fn types_answer_api() {
    let _: Vec<String> = any::<TypesAnswer>().types;
    implements!(TypesAnswer: Debug + Send + Serialize + Sync);
}
