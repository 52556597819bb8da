//! The service of entities. Its routes for operators act on the whole cluster.

use std::any::type_name;
use std::path::PathBuf;
use std::sync::Arc;

use actix_web::web::Payload;
use actix_web::{HttpRequest, HttpResponse, Result};
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use raft_actor::internal::web;
use raft_actor::internal::web::{AdminRoute, Answer, Methods, Target};
use raft_actor::web::bodies::SnapshotAnswer;
use raft_actor::{HostBuilder, Metrics};
use raft_actor_entities::{Entities, EntityAdmin, EntityHost, EntityOptions, EntityTypes};

use crate::embedded::EmbeddedNode;
use crate::node_context::RunningNode;
use crate::server::Server;
use crate::service::{Launch, NodePlace, OwnRoute, Service, StartFuture};

mod ask;
mod backup;
mod health;
mod hosts;
mod jobs;
mod keys;
mod messages;
mod overview;
mod placing;
mod requests;
mod start;

use requests::{TIMEOUT_MS_DEFAULT, admin_of, chosen_member, timed_out};

impl Server<()> {
    /// Begins a program that runs the entities `T` of the crate `raft-actor-entities`. Routes take [`Entities<T>`] as an argument, and
    /// tasks call [`RunningNode::entities`]. `raftctl` then acts on the whole cluster, as `docs/operate/SHARDS.md` describes.
    ///
    /// The option `--replace-after` overrides [`EntityOptions::rebuild_after`], and [takes spares](EntityOptions::take_spares).
    ///
    /// ```no_run
    /// use raft_actor_entities::prelude::*;
    /// use raft_actor_server::Server;
    /// # fn run<Bank: raft_actor_entities::EntityTypes>() -> std::process::ExitCode {
    ///
    /// Server::entities::<Bank>("bank", EntityOptions::new(16)).main()
    /// # }
    /// ```
    pub fn entities<T: EntityTypes>(name: &'static str, shards: EntityOptions) -> Server<Entities<T>> {
        Self::entities_with_options(name, move |_: &()| shards.clone())
    }

    /// Like [`entities`](Self::entities), for an application with [options of its own](Server::with_options). These may choose the
    /// number of shards, for example.
    pub fn entities_with_options<T: EntityTypes, O: clap::Args + Send + Sync + 'static>(
        name: &'static str,
        shards: impl Fn(&O) -> EntityOptions + Send + Sync + 'static,
    ) -> Server<Entities<T>, O> {
        let launch = move |host, place, options: Arc<O>| start::launch::<T>(host, place, shards(&options)).boxed();
        Server::begin(name, type_name::<T>(), &EntityService, Box::new(launch))
    }
}

impl<T: EntityTypes, O> RunningNode<Entities<T>, O> {
    /// Returns the entities of the whole cluster.
    pub fn entities(&self) -> &Entities<T> {
        self.handle::<EntityHost<T>>().entities()
    }

    /// Returns the operator's handle of the cluster, which also knows this host.
    pub fn admin(&self) -> &EntityAdmin {
        self.handle::<EntityHost<T>>().admin()
    }
}

impl<T: EntityTypes> EmbeddedNode<Entities<T>> {
    /// Returns the entities of the whole cluster. Like [`raft`](Self::raft), call this for each use.
    pub fn entities(&self) -> Entities<T> {
        self.running().entities().clone()
    }
}

struct EntityService;

impl Service for EntityService {
    fn has_entities(&self) -> bool {
        true
    }

    fn adapt_option(&self, option: clap::Arg) -> clap::Arg {
        let more = match option.get_long() {
            Some("replace-after") => {
                "The shards of a host that has been gone for this time are rebuilt on the other hosts. \
                 Without this option, that happens after five minutes, unless the program sets another time"
            }
            Some("label") => "The members of each shard are placed in different zones",
            // An entry of a shard holds up to 255 calls, and a host has many shards.
            Some("snapshot-every") => return option.default_value("10000"),
            _ => return option,
        };
        let help = format!("{}. {more}", option.get_help().cloned().unwrap_or_default());
        option.help(help)
    }

    fn command_to_json(&self, command: &raft_actor::recovery::StoredCommand) -> String {
        raft_actor_entities::command_to_json(command)
    }

    fn pending_restore(&self, place: &NodePlace) -> Option<PathBuf> {
        start::pending_restore(place)
    }

    fn start(&self, host: HostBuilder, place: NodePlace, launch: &Launch) -> StartFuture {
        start::start(host, place, launch)
    }

    fn answer(&self, route: AdminRoute, http: HttpRequest, body: Payload) -> Answer {
        match route {
            AdminRoute::Ready => Box::pin(health::ready(http, body)),
            AdminRoute::CanStop => Box::pin(health::can_stop(http, body)),
            AdminRoute::Groups => Box::pin(overview::groups(http)),
            AdminRoute::Backup => Box::pin(backup::backup(http, false)),
            AdminRoute::Membership => Box::pin(hosts::membership(http, body)),
            AdminRoute::Snapshot => Box::pin(snapshot(http)),
            AdminRoute::Transfer => Box::pin(placing::transfer(http, body)),
            _ => route.answer(Target::of_host(&http), http, body),
        }
    }

    fn metrics(&self, http: HttpRequest) -> LocalBoxFuture<'static, Result<(Metrics, bool)>> {
        Box::pin(overview::metrics(http))
    }

    fn ask(&self, http: HttpRequest, body: Payload) -> Answer {
        Box::pin(ask::ask(http, body))
    }

    fn jobs(&self, http: HttpRequest, body: Payload) -> Answer {
        Box::pin(jobs::jobs(http, body))
    }

    fn own_routes(&self) -> Vec<OwnRoute> {
        vec![
            ("/raft/cluster", Methods::SharedGet, |http, _| Box::pin(overview::cluster(http))),
            ("/raft/entities", Methods::Get, |http, _| Box::pin(keys::keys(http))),
            ("/raft/move", Methods::Post, |http, body| Box::pin(placing::move_shard(http, body))),
            ("/raft/backup/salvage", Methods::Get, |http, _| Box::pin(backup::backup(http, true))),
            ("/raft/restore", Methods::Post, |http, body| Box::pin(backup::restore(http, body))),
            ("/raft/messages", Methods::GetAndPost, |http, body| Box::pin(messages::messages(http, body))),
        ]
    }
}

/// `POST /raft/snapshot`: takes a snapshot of each group of this host, one after another.
async fn snapshot(http: HttpRequest) -> Result<HttpResponse> {
    let timeout = web::timeout(&http, TIMEOUT_MS_DEFAULT)?;
    let mut indexes = Vec::new();
    let members = chosen_member(&http)?.map_or_else(|| admin_of(&http).host().admins(), |member| vec![member]);
    for member in members.iter().filter(|member| members.len() == 1 || !member.status().voters.is_empty()) {
        indexes.push(member.with_timeout(timeout).snapshot().await.map_err(web::with_reason)?);
    }
    if indexes.is_empty() {
        return Err(timed_out("this host has no state yet, because it waits to be added".to_owned()));
    }
    let mut answer = SnapshotAnswer::default();
    answer.index = indexes[0];
    answer.groups = Some(indexes.len());
    Ok(HttpResponse::Ok().json(answer))
}
