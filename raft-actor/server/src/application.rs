//! An application without its types, so that the compiler generates the server only once.

use std::sync::Arc;

use actix_web::web::ServiceConfig;
use raft_actor::HostBuilder;

use crate::access::Role;
use crate::data_dir::ProgramRecord;
use crate::http::retry_headers::RetryHeaders;
use crate::options::{BuildOptions, HostContext, default_threads};
use crate::program::Program;
use crate::service::{Launch, NodePlace, Service, StartedNode, TaskFuture};

pub(crate) type Routes = dyn Fn(&mut ServiceConfig) + Send + Sync;
pub(crate) type Task = dyn Fn(&StartedNode, &NodePlace) -> TaskFuture + Send + Sync;
pub(crate) type Roles = dyn Fn(&str, &str) -> Option<Role> + Send + Sync;

pub(crate) struct Application {
    pub(crate) program: Program,
    pub(crate) adjust_host: Box<dyn Fn(HostBuilder) -> HostBuilder + Send + Sync>,
    pub(crate) service: &'static dyn Service,
    pub(crate) launch: Box<Launch>,
    pub(crate) tasks: Vec<Box<Task>>,
    pub(crate) routes: Vec<Box<Routes>>,
    /// Whether the functions of `routes` may run once for each of several threads.
    pub(crate) is_http_multi_threaded: bool,
    /// The plain names of the node's options that have the prefix `raft-`, because the application uses those names.
    pub(crate) renamed_options: Vec<String>,
    pub(crate) roles: Option<Arc<Roles>>,
    /// Whether the application's routes need a credential beyond loopback, like those for operators.
    pub(crate) has_private_routes: bool,
    pub(crate) retry_headers: RetryHeaders,
    /// Whether the node checks `Origin` and `Host` on the application's routes. It always does on those for operators.
    pub(crate) checks_origins: bool,
    /// Whether the node lets allowed origins use the application's routes.
    pub(crate) has_default_cors: bool,
    /// Whether the middleware of scopes has asked for the preflights, which have no token.
    pub(crate) passes_preflights: bool,
    /// The path before the routes for operators, without a slash at its end, if the node is embedded.
    pub(crate) embedded_at: Option<String>,
    /// Whether the program leaves one build at a time on.
    pub(crate) runs_one_build: bool,
    /// Whether the node refuses all requests that are not for operators.
    pub(crate) only_hands_over: bool,
}

impl Application {
    /// Drops the application's routes and tasks under `--hand-over`, because they may be what has ended the last run.
    pub(crate) fn restricted_by(mut self, options: BuildOptions) -> Self {
        if options.only_hands_over {
            self.only_hands_over = true;
            self.tasks.clear();
            self.routes.clear();
        }
        self
    }

    /// Returns what the options of a node need to know, in a process with this many nodes.
    pub(crate) fn host_context(&self, nodes: u16) -> HostContext {
        HostContext {
            default_threads: default_threads(nodes),
            has_entities: self.service.has_entities(),
            runs_one_build: self.runs_one_build,
            is_http_multi_threaded: self.is_http_multi_threaded,
        }
    }

    /// Returns the path before the routes for operators, which may be empty.
    pub(crate) fn scope(&self) -> &str {
        self.embedded_at.as_deref().unwrap_or_default()
    }

    /// Returns what the data directory and the backups say about this program.
    pub(crate) fn record_text(&self) -> String {
        self.record().text(self.embedded_at.as_deref())
    }

    pub(crate) fn record(&self) -> ProgramRecord {
        let Program { name, port, .. } = self.program;
        ProgramRecord {
            name: Some(name.to_owned()),
            has_port: port.is_some(),
            has_entities: self.service.has_entities(),
        }
    }

    /// Adds the application's settings to those that the options have given.
    pub(crate) fn configure(&self, host: HostBuilder) -> HostBuilder {
        let host = self.program.version.into_iter().fold(host, HostBuilder::program_version);
        (self.adjust_host)(host.program_name(&self.record_text()))
    }
}
