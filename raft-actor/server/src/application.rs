//! An application without its types, so that the compiler generates the server only once.

use std::any::Any;
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use actix_web::dev::Extensions;
use actix_web::web::ServiceConfig;
use futures_util::future::BoxFuture;
use raft_actor::{HostBuilder, RaftAdmin, RaftHost};

use crate::access::{ReloadableAccessList, Role};
use crate::failure::Failure;
use crate::program_record::ProgramRecord;
use crate::server::BoxError;

pub(crate) type Routes = dyn Fn(&mut ServiceConfig) + Send + Sync;
pub(crate) type Roles = dyn Fn(&str, &str) -> Option<Role> + Send + Sync;
pub(crate) type TaskFuture = BoxFuture<'static, Result<(), BoxError>>;
pub(crate) type StartFuture = BoxFuture<'static, Result<StartedNode, Failure>>;
type Start = dyn Fn(HostBuilder, NodePlace) -> StartFuture + Send + Sync;

/// How a program presents itself.
#[derive(Clone, Copy)]
pub(crate) struct Program {
    pub(crate) name: &'static str,
    pub(crate) version: Option<&'static str>,
    pub(crate) about: &'static str,
    /// Returns requests to try, for the addresses of two nodes.
    pub(crate) example: fn(&str, &str) -> String,
    /// Whether the application serves a port of its own.
    pub(crate) has_port: bool,
    pub(crate) has_entities: bool,
}

impl Program {
    pub(crate) fn named(name: &'static str) -> Self {
        Self {
            name,
            version: None,
            about: "A replicated, durable service",
            example: |_, _| String::new(),
            has_port: false,
            has_entities: false,
        }
    }

    pub(crate) fn record(&self) -> ProgramRecord {
        ProgramRecord { name: Some(self.name.to_owned()), has_port: self.has_port, has_entities: self.has_entities }
    }
}

pub(crate) struct Application {
    pub(crate) program: Program,
    pub(crate) adjust_host: Box<dyn Fn(HostBuilder) -> HostBuilder + Send + Sync>,
    /// Opens the state machine, and starts a node with it.
    pub(crate) start: Box<Start>,
    /// Adds the routes for operators, and those of the application.
    pub(crate) routes: Box<Routes>,
    pub(crate) roles: Option<Arc<Roles>>,
}

impl Application {
    /// Adds the application's settings to those that the options have given.
    pub(crate) fn configure(&self, host: HostBuilder) -> HostBuilder {
        let host = self.program.version.into_iter().fold(host, HostBuilder::program_version);
        (self.adjust_host)(host.program_name(&self.program.record().text()))
    }
}

/// What stays the same for all starts of a node within this process.
#[derive(Clone)]
pub(crate) struct NodePlace {
    pub(crate) id: u64,
    pub(crate) data_dir: PathBuf,
    pub(crate) access: Option<Arc<ReloadableAccessList>>,
    /// The application's own port. It stays open while the node restarts.
    pub(crate) port: Option<Arc<TcpListener>>,
    /// The value of `--replace-after`.
    pub(crate) replace_after: Option<Duration>,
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
    /// Begins the application's tasks. Ends with the first error, or when all have ended.
    pub(crate) run_tasks: Arc<dyn Fn() -> TaskFuture + Send + Sync>,
}

impl StartedNode {
    /// Returns a node with one group and no tasks.
    pub(crate) fn new<H: Any + Send + Sync>(admin: RaftAdmin, handle: H, add: fn(&H, &mut Extensions)) -> Self {
        let handle = Arc::new(handle);
        Self {
            admin,
            host: None,
            handle: handle.clone(),
            add_handle: Arc::new(move |data| add(&handle, data)),
            run_tasks: Arc::new(|| Box::pin(async { Ok(()) })),
        }
    }

    /// Stops all groups of the node in order.
    pub(crate) async fn shut_down(&self) {
        match &self.host {
            Some(host) => host.shutdown().await,
            None => self.admin.shutdown().await,
        }
    }
}
