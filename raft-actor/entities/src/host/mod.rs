//! A host of shards, and the tasks on its thread.
//!
//! | task | runs | does |
//! |---|---|---|
//! | `members` | on each host | creates and destroys this host's members of shards, as the directory says |
//! | `mover` | beside each member | changes the shard's members and its leader, and raises its version, as the directory says |
//! | `courier` | beside each shard's leader | delivers the messages that the shard's entities have sent |
//! | `planning` | beside the directory's leader | watches the hosts, and writes the next plan |
//! | `requests` | on each host | gives reports to other hosts, relays their requests, and reads replicas for a salvage |
//! | [`probes`], [`own`], [`readiness`] | on each host | find ways around cut links, watch the members, and judge this host |

mod absences;
mod any_shard;
mod courier;
pub(crate) mod health;
mod members;
mod mover;
mod pacing;
mod planning;
mod replica;
mod requests;
pub(crate) mod restore;
mod shipment;

use std::sync::{Arc, Weak};

use futures_util::future::{BoxFuture, LocalBoxFuture, join};
use raft_actor::internal::HostExtension;
use raft_actor::{HostBuilder, RaftHost, StartError};
use tokio::sync::{mpsc, oneshot};

use crate::directory::view::DirectoryView;
use crate::directory::{Directory, DirectoryMachine};
use crate::protocol::EntityOptions;
use crate::routing::exchange::Exchange;
use crate::routing::{QUEUED_MAX, Router, probes};
use crate::shard::any_table::AnyTable;
use crate::shard::typed::Shard;
use crate::shard::types::EntityTypes;
use any_shard::{StartShard, salvage_shard, start_shard};
use health::{large_packets, own, readiness};
use members::{LocalMembers, OwnedTask};
use replica::{ReplicaExporter, SalvageShard};

/// Serves the calls of this host.
pub(crate) type Dispatch = Box<dyn FnOnce(&Router) -> LocalBoxFuture<'_, ()> + Send>;

/// All that a host needs of its entity types.
pub(crate) struct TypedParts {
    /// An empty table of each type.
    tables: Vec<Box<dyn AnyTable>>,
    needs_dates: bool,
    start_shard: StartShard,
    salvage_shard: SalvageShard,
    dispatch: Dispatch,
}

impl TypedParts {
    pub(crate) fn of<T: EntityTypes>(dispatch: Dispatch) -> Self {
        let tables = Shard::<T>::erase(T::default());
        let needs_dates = T::any_needs_date_and_random();
        Self { tables, needs_dates, start_shard: start_shard::<T>, salvage_shard: salvage_shard::<T>, dispatch }
    }

    pub(crate) fn type_names(&self) -> Arc<[&'static str]> {
        self.tables.iter().map(|table| table.name()).collect()
    }
}

pub(crate) fn start(
    builder: HostBuilder,
    options: EntityOptions,
    parts: TypedParts,
) -> BoxFuture<'static, Result<(RaftHost, Arc<Router>), StartError>> {
    Box::pin(async move {
        let versions: Vec<_> = parts.tables.iter().map(|table| (table.version(), table.name())).collect();
        let declared: Vec<_> = parts.tables.iter().map(|table| table.declaration()).collect();
        let mistake = declared.iter().find_map(|declared| declared.mistake.clone());
        mistake
            .map_or_else(|| options.check(), Err)
            .and_then(|()| check_versions(&versions))
            .map_err(|what| StartError::Settings { what })?;
        let version = versions.iter().map(|(version, _)| *version).max().unwrap_or(0);
        let is_declared = !options.is_simulated && declared.iter().any(|declared| declared.is_supervised);
        let builder = if options.is_supervised || is_declared { builder.supervised() } else { builder };
        let builder = if parts.needs_dates { HostExtension::with_dates_for_followers(builder) } else { builder };
        let (builder, opening) = HostExtension::with_directory(builder);
        let (host, directory) =
            builder.start_host_with(DirectoryMachine { directory: Directory::default(), version }).await?;
        let options = EntityOptions { version, ..options };
        let started =
            start_tasks(host.clone(), DirectoryView::new(directory), options, parts, Arc::downgrade(&opening)).await;
        if started.is_err() {
            host.shutdown().await;
        }
        started
    })
}

async fn start_tasks(
    host: RaftHost,
    directory: DirectoryView,
    options: EntityOptions,
    parts: TypedParts,
    version_holders: Weak<()>,
) -> Result<(RaftHost, Arc<Router>), StartError> {
    let links = Arc::default();
    let (requests, received) = mpsc::channel(requests::RECEIVED_MAX);
    let exchange = Arc::new(Exchange::new(Arc::clone(&links), requests));
    let extension = host.extend(Arc::clone(&exchange) as _).await.map_err(|_| StartError::Crashed)?;
    let (attempts, to_send) = mpsc::channel(QUEUED_MAX);
    let router = Arc::new(Router::new(host.node(), Arc::clone(&extension), directory, options, links, attempts));
    let started = (host.clone(), Arc::clone(&router));
    let (opened, has_opened) = oneshot::channel();
    extension.spawn(async move || {
        let [sends, dispatches, follows, saves, serves, probes, watches] = [(); 7].map(|()| Arc::clone(&router));
        let exporter = ReplicaExporter::new(host.clone(), parts.salvage_shard);
        let watched = host.clone();
        let mut members = LocalMembers::new(host.clone(), router, parts.start_shard, version_holders);
        let mut dispatcher = OwnedTask::spawn(async move { (parts.dispatch)(&dispatches).await });
        let _others = [
            OwnedTask::spawn(async move { exchange.run(sends.node, &sends.host, to_send).await }),
            // Both watch the directory's status. As two tasks, they would wake in a random order, and a seed would not repeat.
            OwnedTask::spawn(async move { join(follows.directory.follow(), planning::run(&follows)).await.0 }),
            OwnedTask::spawn(async move {
                warn_of_other_shard_count(&saves).await;
                save_directory(&saves).await;
            }),
            OwnedTask::spawn(async move { requests::serve(&serves, exporter, received).await }),
            OwnedTask::spawn(async move { join(probes::watch_all(&probes), large_packets::watch(&probes)).await.0 }),
            OwnedTask::spawn(async move {
                join(own::watch(&watched, &watches), readiness::keep_judging(&watched, &watches)).await.0
            }),
            OwnedTask::spawn(async move {
                let outcome = members.open_all().await;
                let has_opened = outcome.is_ok();
                // The caller may have given up.
                let _ = opened.send(outcome);
                if has_opened {
                    members.follow_directory().await;
                }
            }),
        ];
        tokio::select! {
            biased;
            _ = host.stopped() => {}
            _ = &mut dispatcher.0 => {}
        }
    });
    has_opened.await.unwrap_or(Err(StartError::Crashed)).map(|()| started)
}

/// A shard has one version for all types. A type that counted for itself would take its new version for agreed, and diverge.
fn check_versions(versions: &[(u32, &str)]) -> Result<(), String> {
    let versions = versions.iter().filter(|(version, _)| *version > 0);
    match (versions.clone().min(), versions.max()) {
        (Some((low, older)), Some((high, newer))) if low != high => Err(format!(
            "the entity type {older} has version {low}, and {newer} has {high}. All types share one version: let each that has one \
             return the same constant, and raise that for every change"
        )),
        _ => Ok(()),
    }
}

async fn warn_of_other_shard_count(router: &Router) {
    let wanted = router.options.shards;
    let shards = router.directory.wait_for(|directory| directory.shard_count() > 0).await.shard_count();
    if shards != wanted {
        crate::log::warn!(
            node = %router.node,
            "this program asks for {wanted} shards, but the cluster keeps the {shards} of its founding"
        );
    }
}

/// Takes a snapshot of the directory after each change. So a host that restarts finds the shards even if the directory has no leader.
/// And a build that is too old for the cluster does not start.
async fn save_directory(router: &Router) {
    let mut saved = (0, 0, 0);
    loop {
        let latest = router.directory.latest();
        let status = router.directory.raft.status();
        let now = (latest.revision, status.commands_version, status.revision);
        if now == saved || latest.revision == 0 {
            router.within(router.election_timeout(), router.directory.changed_since(&latest)).await;
            continue;
        }
        if router.directory.raft.snapshot().await.is_ok() {
            saved = now;
        }
        // The end of the founding cannot wait, because a host that has not saved it finds no shards.
        let is_newly_founded = router.directory.wait_for(|next| !latest.is_founded() && next.is_founded());
        router.within(router.election_timeout(), is_newly_founded).await;
    }
}
