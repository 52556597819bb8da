//! The seam between the server and the kinds of services that it runs.

use std::any::Any;
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix_web::dev::Extensions;
use actix_web::web::Payload;
use actix_web::{HttpRequest, Result};
use futures_util::future::{BoxFuture, LocalBoxFuture};
use raft_actor::internal::web::{AdminRoute, Answer};
use raft_actor::recovery::StoredCommand;
use raft_actor::{HostBuilder, Metrics, NodeId, RaftAdmin, RaftHost};
use tokio::sync::watch;

use crate::access_rules::AccessRules;
use crate::failure::{BoxError, Failure};

pub(crate) type TaskFuture = BoxFuture<'static, Result<(), BoxError>>;
pub(crate) type StartFuture = BoxFuture<'static, Result<StartedNode, Failure>>;
/// Starts a node with the application's types.
pub(crate) type Launch = dyn Fn(HostBuilder, NodePlace) -> StartFuture + Send + Sync;

pub(crate) type OwnRoute = (&'static str, raft_actor::internal::web::Methods, fn(HttpRequest, Payload) -> Answer);

/// A kind of service: one group, or entities. The rest of the server does not know which one it runs.
pub(crate) trait Service: Sync {
    /// Returns what the data directory and the backups record about this kind.
    fn has_entities(&self) -> bool;
    /// Adapts the default and the help of an option.
    fn adapt_option(&self, option: clap::Arg) -> clap::Arg;
    /// Returns a command of the log as one line of JSON.
    fn command_to_json(&self, command: &StoredCommand) -> String {
        command.to_json()
    }

    /// Returns the backup that a node has to restore before it serves. The node then founds a cluster.
    fn pending_restore(&self, place: &NodePlace) -> Option<PathBuf>;
    /// Starts a node, up to the moment from which it may serve.
    fn start(&self, host: HostBuilder, place: NodePlace, launch: &Launch) -> StartFuture;

    /// Returns the metrics of the groups, and whether they are those of the whole node.
    fn metrics(&self, http: HttpRequest) -> LocalBoxFuture<'static, Result<(Metrics, bool)>>;
    /// Returns the routes for operators that only this kind has.
    fn own_routes(&self) -> Vec<OwnRoute>;
    /// Answers a route of the library. A kind may replace the library's answer with its own.
    fn answer(&self, route: AdminRoute, http: HttpRequest, body: Payload) -> Answer;
    /// Answers `/raft/ask`.
    fn ask(&self, http: HttpRequest, body: Payload) -> Answer;
    /// Answers `/raft/jobs`.
    fn jobs(&self, http: HttpRequest, body: Payload) -> Answer;
}

/// What stays the same for all starts of a node within this process.
#[derive(Clone)]
pub(crate) struct NodePlace {
    pub(crate) id: u64,
    pub(crate) data_dir: PathBuf,
    pub(crate) access: Arc<AccessRules>,
    /// The application's own port. It stays open while the node restarts.
    pub(crate) port: Option<Arc<ApplicationPort>>,
    /// The value of `--replace-after`.
    pub(crate) replace_after: Option<Duration>,
    /// Set when `raftctl init` lets this node found its cluster.
    pub(crate) founding: Arc<Mutex<Option<Founding>>>,
}

/// The port of `--app`.
pub(crate) struct ApplicationPort {
    pub(crate) listener: TcpListener,
    /// Answers the requests, if the node serves this port. Each start of the node sets a new one.
    pub(crate) handler: watch::Sender<Option<Arc<PortHandler>>>,
}

pub(crate) type PortHandler = dyn Fn(HttpRequest, Payload) -> Answer + Send + Sync;

impl ApplicationPort {
    pub(crate) fn new(listener: TcpListener) -> Arc<Self> {
        Arc::new(Self { listener, handler: watch::Sender::new(None) })
    }
}

/// How the operator has asked for a cluster to begin.
pub(crate) struct Founding {
    /// Whether the cluster serves only after a restore.
    pub(crate) awaits_restore: bool,
    /// The nodes that wait, and are added next.
    pub(crate) joining: Vec<NodeId>,
}

/// One run of a node.
#[derive(Clone)]
pub(crate) struct StartedNode {
    /// The only group, or the directory of the shards.
    pub(crate) admin: RaftAdmin,
    /// The host, if it has further groups.
    pub(crate) host: Option<RaftHost>,
    /// The typed handle, for a [`RunningNode`](crate::RunningNode).
    pub(crate) handle: Arc<dyn Any + Send + Sync>,
    /// Adds the node's typed handle to the data of requests.
    pub(crate) add_handle: Arc<dyn Fn(&mut Extensions) + Send + Sync>,
}

impl StartedNode {
    /// Returns a node with one group.
    pub(crate) fn new<H: Any + Send + Sync>(admin: RaftAdmin, handle: H, add: fn(&H, &mut Extensions)) -> Self {
        let handle = Arc::new(handle);
        Self { admin, host: None, handle: handle.clone(), add_handle: Arc::new(move |data| add(&handle, data)) }
    }

    /// Stops all groups of the node in order.
    pub(crate) async fn shut_down(&self) {
        match &self.host {
            Some(host) => host.shutdown().await,
            None => self.admin.shutdown().await,
        }
    }
}
