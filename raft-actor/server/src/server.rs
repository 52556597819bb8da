//! The builder of a service.

use std::any::{type_name, type_name_of_val};
use std::ffi::OsString;
use std::io::{self, Write, stderr, stdout};
use std::marker::PhantomData;
use std::process::ExitCode;
use std::sync::Arc;

use actix_web::web::{Data, ServiceConfig};
use futures_util::future::try_join_all;
use futures_util::{FutureExt, TryFutureExt};
use raft_actor::{HostBuilder, StateMachine};
use raft_actor_entities::{Entities, EntityOptions, EntityTypes};
use tokio::net::TcpListener;

use crate::access::Role;
use crate::application::{Application, NodePlace, Program, Roles, Routes, StartFuture, StartedNode, TaskFuture};
use crate::config::{ConfigError, ValidatedConfig};
use crate::entities;
use crate::failure::Failure;
use crate::node_context::{NodeSetup, RunningNode};
use crate::options::{Command, command_line};
use crate::output::{LineSender, log_to_stderr};

/// Any error of the application.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

type Open<S, O> = dyn Fn(&NodeSetup<O>) -> Result<S, BoxError> + Send + Sync;
type Start<O> = dyn Fn(HostBuilder, NodePlace, Arc<O>) -> StartFuture + Send + Sync;
type Task<S, O> = dyn Fn(RunningNode<S, O>, &NodePlace) -> TaskFuture + Send + Sync;
type AdjustHost<O> = dyn Fn(HostBuilder, &O) -> HostBuilder + Send + Sync;

/// A program with the commands `dev` and `node` that runs the state machine `S`, or [entities](Server::entities). `O` are the
/// application's own options. The [crate's page](crate) has an example.
#[must_use = "call main or run"]
pub struct Server<S, O = ()> {
    program: Program,
    /// The crate that builds this server. Its messages are logged like those of the library.
    log_target: &'static str,
    start: Box<Start<O>>,
    operator_routes: fn(&mut ServiceConfig),
    adjust_host: Vec<Box<AdjustHost<O>>>,
    routes: Vec<Box<Routes>>,
    roles: Option<Arc<Roles>>,
    tasks: Vec<Box<Task<S, O>>>,
}

impl<S: StateMachine> Server<S> {
    /// Begins a program. Its `name` appears in help, advice and variables: `shop` reads `SHOP_DATA_DIR`.
    ///
    /// `open` returns the state machine before its first command, or opens its database in [`NodeSetup::state_dir`]. It may block. It
    /// is called for each start of each node: `dev` has several nodes, and `raftctl init` restarts one.
    pub fn new(name: &'static str, open: impl Fn(&NodeSetup) -> Result<S, BoxError> + Send + Sync + 'static) -> Self {
        Self::with_options(name, open)
    }
}

impl<S: StateMachine, O: clap::Args + Send + Sync + 'static> Server<S, O> {
    /// Like [`new`](Server::new), for an application with options of its own. They can come from the command line, the
    /// configuration file and variables, like all others. Routes get them as `web::Data<O>`. They must not change what `apply`
    /// does, because they may differ between members.
    pub fn with_options(
        name: &'static str,
        open: impl Fn(&NodeSetup<O>) -> Result<S, BoxError> + Send + Sync + 'static,
    ) -> Self {
        let (path, open) = (type_name_of_val(&open), Arc::new(open));
        let start = move |host, place, options| start_node(host, place, open.clone(), options).boxed();
        Self::begin(Program::named(name), path, Box::new(start), crate::http::operator_routes::<S>)
    }
}

impl Server<()> {
    /// Begins a program that runs the entities `T` of the crate `raft-actor-entities`. Routes take [`Entities<T>`] as an argument, and
    /// tasks call [`RunningNode::entities`]. `raftctl` then acts on the whole cluster, as `docs/operate/SHARDS.md` describes.
    ///
    /// The option `--replace-after` overrides [`EntityOptions::rebuild_after`].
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
        let start = move |host, place, options: Arc<O>| entities::start::<T>(host, place, shards(&options)).boxed();
        let program = Program { has_entities: true, ..Program::named(name) };
        Server::begin(program, type_name::<T>(), Box::new(start), crate::http::shards::operator_routes)
    }
}

impl<S: 'static, O: clap::Args + Send + Sync + 'static> Server<S, O> {
    /// `path` is the name of any type of the application's crate.
    fn begin(
        program: Program,
        path: &'static str,
        start: Box<Start<O>>,
        operator_routes: fn(&mut ServiceConfig),
    ) -> Self {
        let mut words = path.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        let log_target = words.find(|word| !word.is_empty()).unwrap_or(program.name);
        let (adjust_host, routes, roles, tasks) = Default::default();
        Self { program, log_target, start, operator_routes, adjust_host, routes, roles, tasks }
    }

    /// Sets the version that `--version` and `raftctl members` show, usually `env!("CARGO_PKG_VERSION")`. Default: that of the
    /// library.
    pub fn version(mut self, version: &'static str) -> Self {
        self.program.version = Some(version);
        self
    }

    /// Sets the first line of `--help`.
    pub fn about(mut self, about: &'static str) -> Self {
        self.program.about = about;
        self
    }

    /// Sets the requests that `--help` and `dev` suggest, one on each line. The function gets `HOST:PORT` of two nodes.
    pub fn example(mut self, example: fn(&str, &str) -> String) -> Self {
        self.program.example = example;
        self
    }

    /// Adds routes of actix-web to the port of `--http`. Handlers take the node's `RaftHandle<S>` as an argument. They share one
    /// thread with the health checks, so they must not block. The paths `/`, `/raft/..` and `/health/..` are taken.
    /// `web::Json` takes a body of any content type, so that `curl -d` works.
    ///
    /// With `--tokens`, `GET` and `HEAD` need the role `read`, and all other methods `write`; see [`roles`](Self::roles).
    pub fn routes(mut self, routes: impl Fn(&mut ServiceConfig) -> &mut ServiceConfig + Send + Sync + 'static) -> Self {
        self.routes.push(Box::new(move |config| _ = routes(config)));
        self
    }

    /// Sets the role that a request to the application's [routes](Self::routes) needs, by its method, such as `"GET"`, and its
    /// decoded path without a slash at the end. `None` lets it pass without a token.
    pub fn roles(mut self, roles: impl Fn(&str, &str) -> Option<Role> + Send + Sync + 'static) -> Self {
        self.roles = Some(Arc::new(roles));
        self
    }

    /// Adds a task that runs on each node, such as the [worker of an outbox](raft_actor::RaftClient::deliver_to). It begins when the
    /// node starts, which may be long before there is a leader. If it fails or panics, the program ends.
    ///
    /// When the node restarts, the task is dropped and begins again with the new handle. When the program ends, the node stops
    /// first, and the task then has one second to finish.
    pub fn task<F, E>(mut self, task: impl Fn(RunningNode<S, O>) -> F + Send + Sync + 'static) -> Self
    where
        F: IntoFuture<Output = Result<(), E>, IntoFuture: Send + 'static>,
        E: Into<BoxError>,
    {
        self.tasks.push(Box::new(move |node, _| task(node).into_future().map_err(|error| error.into()).boxed()));
        self
    }

    /// Adds a [task](Self::task) that serves a port of its own, for example with axum or tonic. The routes for operators stay at
    /// `--http`. The command `node` gets the option `--app HOST:PORT`, and `dev` gets `--app-base PORT`.
    ///
    /// The task encrypts its connections itself, and checks tokens with [`RunningNode::authorize`].
    ///
    /// # Panics
    /// If it is called twice. A plain task can open further ports.
    pub fn serve<F, E>(mut self, serve: impl Fn(TcpListener, RunningNode<S, O>) -> F + Send + Sync + 'static) -> Self
    where
        F: IntoFuture<Output = Result<(), E>, IntoFuture: Send + 'static>,
        E: Into<BoxError>,
    {
        assert!(!std::mem::replace(&mut self.program.has_port, true), "a server has one port for its application");
        self.tasks.push(Box::new(move |node, place| {
            let port = place.port.as_ref().expect("its option is required").try_clone();
            let listener = port.and_then(|port| port.set_nonblocking(true).and_then(|()| TcpListener::from_std(port)));
            let serving = listener.map(|listener| serve(listener, node).into_future());
            async { serving?.await.map_err(|error| error.into()) }.boxed()
        }));
        self
    }

    /// Changes the settings of each node, after the options have been applied. Leave its id, directory and transport as they are.
    pub fn host(mut self, adjust: impl Fn(HostBuilder, &O) -> HostBuilder + Send + Sync + 'static) -> Self {
        self.adjust_host.push(Box::new(adjust));
        self
    }

    /// Like [`run`](Self::run), for a plain `fn main`. The tasks run on this thread, in an actix System.
    pub fn main(self) -> ExitCode {
        actix_rt::System::new().block_on(self.run())
    }

    /// Reads the options of the process, and runs its command until SIGTERM or Ctrl-C. It works in any tokio runtime with timers
    /// and I/O, such as that of `#[tokio::main]`. Prints errors, and returns the exit code: 2 for wrong options, 1 for other failures.
    ///
    /// It logs to standard error, unless the program has set a subscriber of `tracing`. `raftctl log-level` cannot change that one.
    pub async fn run(self) -> ExitCode {
        let (name, log_target) = (self.program.name, self.log_target);
        match self.read_config(std::env::args_os().collect(), std::env::vars_os().collect()) {
            Ok((config, options)) => run_program(config, self.into_application(options), log_target).await,
            Err(error) => ExitCode::from(error.print_as(name)),
        }
    }

    #[doc(hidden)]
    pub fn read_config(
        &self,
        args: Vec<OsString>,
        variables: Vec<(OsString, OsString)>,
    ) -> Result<(ValidatedConfig, O), ConfigError> {
        let (config, matches) = ValidatedConfig::read(&command_line(self.program, O::augment_args), args, variables)?;
        Ok((config, O::from_arg_matches(&matches).map_err(|error| ConfigError::usage(error, String::new()))?))
    }

    #[doc(hidden)]
    pub fn check_config(self, config: &ValidatedConfig, options: O) -> Result<(), Failure> {
        config.check_files(&self.into_application(options))
    }

    #[doc(hidden)]
    pub async fn run_config(self, config: ValidatedConfig, options: O, log: Option<LineSender>) -> Result<(), Failure> {
        config.run(self.into_application(options), log).await
    }

    fn into_application(self, options: O) -> Application {
        let Self { program, start, operator_routes, adjust_host, routes, roles, tasks, log_target: _ } = self;
        let (options, tasks) = (Arc::new(options), Arc::<[_]>::from(tasks));
        let (of_host, of_routes) = (Arc::clone(&options), Data::from(Arc::clone(&options)));
        Application {
            program,
            adjust_host: Box::new(move |host| adjust_host.iter().fold(host, |host, adjust| adjust(host, &of_host))),
            start: Box::new(move |host, place| {
                let (tasks, options) = (Arc::clone(&tasks), Arc::clone(&options));
                start(host, place.clone(), Arc::clone(&options))
                    .map_ok(|node| with_tasks(node, place, tasks, options))
                    .boxed()
            }),
            routes: Box::new(move |config| {
                config.app_data(of_routes.clone()).app_data(crate::http::json_config());
                crate::http::add_operator_scope(config, operator_routes);
                routes.iter().for_each(|add| add(config));
            }),
            roles,
        }
    }
}

async fn start_node<S: StateMachine, O: Send + Sync + 'static>(
    host: HostBuilder,
    place: NodePlace,
    open: Arc<Open<S, O>>,
    options: Arc<O>,
) -> Result<StartedNode, Failure> {
    let (id, setup) = (place.id, NodeSetup { id: place.id.into(), data_dir: place.data_dir, options });
    let machine = tokio::task::spawn_blocking(move || open(&setup)).await.map_err(io::Error::other)?;
    let machine = machine.map_err(|source| Failure::Machine { id, source })?;
    let raft = host.start(machine).await.map_err(|source| Failure::Start { id, source })?;
    Ok(StartedNode::new(raft.admin(), raft, |raft, data| drop(data.insert(raft.clone()))))
}

fn with_tasks<S: 'static, O: Send + Sync + 'static>(
    started: StartedNode,
    place: NodePlace,
    tasks: Arc<[Box<Task<S, O>>]>,
    options: Arc<O>,
) -> StartedNode {
    let node =
        RunningNode { handle: Arc::clone(&started.handle), options, access: place.access.clone(), state: PhantomData };
    let run_tasks = move || try_join_all(tasks.iter().map(|task| task(node.clone(), &place))).map_ok(drop).boxed();
    StartedNode { run_tasks: Arc::new(run_tasks), ..started }
}

async fn run_program(config: ValidatedConfig, application: Application, log_target: &str) -> ExitCode {
    let name = application.program.name;
    if config.is_check() {
        let _warnings = log_to_stderr("warn");
        // Ignore a failure to write: the reader has exited, as with `| head -1`.
        let (_, code) = match config.check_files(&application) {
            Ok(()) => (writeln!(stdout(), "{}", config.overview()), ExitCode::SUCCESS),
            Err(failure) => (writeln!(stderr(), "{name}: {failure}"), ExitCode::from(failure.exit_code())),
        };
        return code;
    }
    // `dev` prints the important events itself, so the library logs only warnings. `node` also logs its role, which members it
    // waits for, and what administrators do.
    let log = log_to_stderr(&match config.command {
        Command::Node(_) => format!("warn,raft_actor=info,{log_target}=info,raft_transport::tls=info"),
        Command::Dev(_) => "warn".to_owned(),
    });
    match config.run(application, Some(log.lines())).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            log.lines().push_line(format_args!("{name}: {failure}"));
            ExitCode::from(failure.exit_code())
        }
    }
}
