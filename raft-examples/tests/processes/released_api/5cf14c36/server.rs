//! Uses the public items that 5cf14c36 added to `raft_actor_server`.

use std::error::Error;
use std::fmt::{Debug, Display};
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

use actix_web::web::ServiceConfig;
use clap::Args;
use raft_actor::group::NodeId;
use raft_actor::{HostBuilder, RaftHandle, StateMachine};
use raft_actor_entities::{Entities, EntityAdmin, EntityOptions, EntityTypes};
use raft_actor_server::{AccessDenied, BoxError, NodeSetup, Role, RunningNode, Server};
use tokio::net::TcpListener;

use super::super::{any, future};

fn access_denied_api() {
    let _: u16 = AccessDenied::status(any::<&AccessDenied>());
    implements!(AccessDenied: Debug + Display + Error + Send + Sync);
}

fn box_error_api() {
    let _: Box<dyn Error + Send + Sync> = any::<BoxError>();
}

fn node_setup_api<O>() {
    let _: NodeId = NodeSetup::<O>::id(any::<&NodeSetup<O>>());
    let _: &O = NodeSetup::<O>::options(any::<&NodeSetup<O>>());
    let _: io::Result<PathBuf> = NodeSetup::<O>::state_dir(any::<&NodeSetup<O>>());
}

fn node_setup_traits_api() {
    implements!(NodeSetup<u64>: Debug + Send + Sync);
}

fn running_node_api<S: StateMachine, O>() {
    let _: &RaftHandle<S> = RunningNode::<S, O>::raft(any::<&RunningNode<S, O>>());
}

fn running_node_entities_api<T: EntityTypes, O>() {
    let _: &Entities<T> = RunningNode::<Entities<T>, O>::entities(any::<&RunningNode<Entities<T>, O>>());
    let _: &EntityAdmin = RunningNode::<Entities<T>, O>::admin(any::<&RunningNode<Entities<T>, O>>());
}

fn running_node_options_api<S, O>() {
    let _: &O = RunningNode::<S, O>::options(any::<&RunningNode<S, O>>());
    implements!(RunningNode<S, O>: Clone);
}

fn running_node_authorize_api<S, O, A1: AsRef<[u8]>>() {
    let _: Result<(), AccessDenied> =
        RunningNode::<S, O>::authorize(any::<&RunningNode<S, O>>(), any::<Option<A1>>(), any::<Role>());
}

fn running_node_traits_api<S, O>()
where
    O: Sync + Send,
{
    implements!(RunningNode<S, O>: Send + Sync);
}

fn server_api<S: StateMachine, A1: Fn(&NodeSetup) -> Result<S, BoxError> + Send + Sync + 'static>() {
    let _: Server<S> = Server::<S>::new(any::<&'static str>(), any::<A1>());
}

fn server_with_options_api<
    S: StateMachine,
    O: Args + Send + Sync + 'static,
    A1: Fn(&NodeSetup<O>) -> Result<S, BoxError> + Send + Sync + 'static,
>() {
    let _: Server<S, O> = Server::<S, O>::with_options(any::<&'static str>(), any::<A1>());
}

fn server_entities_api<T: EntityTypes>() {
    let _: Server<Entities<T>> = Server::<()>::entities::<T>(any::<&'static str>(), any::<EntityOptions>());
}

fn server_entities_with_options_api<
    T: EntityTypes,
    O: Args + Send + Sync + 'static,
    A1: Fn(&O) -> EntityOptions + Send + Sync + 'static,
>() {
    let _: Server<Entities<T>, O> = Server::<()>::entities_with_options::<T, O>(any::<&'static str>(), any::<A1>());
}

fn server_version_api<S: 'static, O: Args + Send + Sync + 'static>() {
    let _: Server<S, O> = Server::<S, O>::version(any::<Server<S, O>>(), any::<&'static str>());
    let _: Server<S, O> = Server::<S, O>::about(any::<Server<S, O>>(), any::<&'static str>());
    let _: Server<S, O> = Server::<S, O>::example(any::<Server<S, O>>(), any::<fn(&str, &str) -> String>());
    let _: ExitCode = Server::<S, O>::main(any::<Server<S, O>>());
    future::<ExitCode>(Server::<S, O>::run(any::<Server<S, O>>()));
}

fn server_routes_api<
    S: 'static,
    O: Args + Send + Sync + 'static,
    A1: Fn(&mut ServiceConfig) -> &mut ServiceConfig + Send + Sync + 'static,
>() {
    let _: Server<S, O> = Server::<S, O>::routes(any::<Server<S, O>>(), any::<A1>());
}

fn server_roles_api<
    S: 'static,
    O: Args + Send + Sync + 'static,
    A1: Fn(&str, &str) -> Option<Role> + Send + Sync + 'static,
>() {
    let _: Server<S, O> = Server::<S, O>::roles(any::<Server<S, O>>(), any::<A1>());
}

fn server_task_api<
    S: 'static,
    O: Args + Send + Sync + 'static,
    F,
    E,
    A1: Fn(RunningNode<S, O>) -> F + Send + Sync + 'static,
>()
where
    F: IntoFuture<Output = Result<(), E>, IntoFuture: Send + 'static>,
    E: Into<BoxError>,
{
    let _: Server<S, O> = Server::<S, O>::task::<F, E>(any::<Server<S, O>>(), any::<A1>());
}

fn server_serve_api<
    S: 'static,
    O: Args + Send + Sync + 'static,
    F,
    E,
    A1: Fn(TcpListener, RunningNode<S, O>) -> F + Send + Sync + 'static,
>()
where
    F: IntoFuture<Output = Result<(), E>, IntoFuture: Send + 'static>,
    E: Into<BoxError>,
{
    let _: Server<S, O> = Server::<S, O>::serve::<F, E>(any::<Server<S, O>>(), any::<A1>());
}

fn server_host_api<
    S: 'static,
    O: Args + Send + Sync + 'static,
    A1: Fn(HostBuilder, &O) -> HostBuilder + Send + Sync + 'static,
>() {
    let _: Server<S, O> = Server::<S, O>::host(any::<Server<S, O>>(), any::<A1>());
}

fn server_traits_api<S, O>() {
    implements!(Server<S, O>: Send + Sync);
}

/// The server turns on the feature `actix-web` of the entities.
fn entities_in_routes_api<T: EntityTypes>() {
    implements!(raft_actor_entities::Entities<T>: actix_web::FromRequest);
    implements!(raft_actor_entities::EntityError: actix_web::ResponseError);
}

fn role_api() {
    let _ = [Role::Read, Role::Write, Role::Administer];
}

fn _futures_are_sync<E: raft_actor_entities::Entity>(
    host: &raft_actor::RaftHost,
    client: &raft_transport::RemoteClient<E>,
) -> impl Sync {
    let options = raft_actor::GroupOptions::default;
    (
        host.create_group(2, E::default(), options()),
        host.open_group(3, E::default(), options()),
        raft_actor_entities::Entities::through(client),
    )
}
