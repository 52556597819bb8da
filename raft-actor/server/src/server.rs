//! The builder of a service.

use std::any::type_name_of_val;
use std::ffi::OsString;
use std::marker::PhantomData;
use std::process::ExitCode;
use std::sync::Arc;

use actix_web::web::{Data, ServiceConfig};
use futures_util::{FutureExt, TryFutureExt};
use raft_actor::{HostBuilder, StateMachine};
use tokio::net::TcpListener;

use crate::access::Role;
use crate::application::{self, Application, Roles, Routes};
use crate::commands;
use crate::config::{ConfigError, ValidatedConfig};
use crate::failure::{BoxError, Failure};
use crate::http::retry_headers::RetryHeaders;
use crate::log_command;
use crate::node_context::{NodeSetup, RunningNode};
use crate::one_group::{self, OneGroup};
use crate::options::{command_line, with_own_options};
use crate::output::LineSender;
use crate::program::{PortServer, Program};
use crate::service::{ApplicationPort, NodePlace, Service, StartFuture, TaskFuture};

type Launch<O> = dyn Fn(HostBuilder, NodePlace, Arc<O>) -> StartFuture + Send + Sync;
type Task<S, O> = dyn Fn(RunningNode<S, O>, &NodePlace) -> TaskFuture + Send + Sync;
type AdjustHost<O> = dyn Fn(HostBuilder, &O) -> HostBuilder + Send + Sync;

/// A program with the commands `dev`, `node` and `log` that runs the state machine `S`, or entities (`Server::entities`). `O` are the
/// application's own options. The [crate's page](crate) has an example.
///
/// # Speed
/// A write allocates memory in several threads, so a faster allocator saves processor time. The examples make
/// [mimalloc](https://docs.rs/mimalloc) their `#[global_allocator]`, as the [tutorial](raft_actor::manual::tutorial) does.
#[must_use = "call main or run"]
pub struct Server<S, O = ()> {
    program: Program,
    /// The crate that builds this server. Its messages are logged like those of the library.
    pub(crate) log_target: &'static str,
    service: &'static dyn Service,
    launch: Box<Launch<O>>,
    adjust_host: Vec<Box<AdjustHost<O>>>,
    routes: Vec<Box<Routes>>,
    is_http_multi_threaded: bool,
    roles: Option<Arc<Roles>>,
    has_private_routes: bool,
    retry_headers: RetryHeaders,
    checks_origins: bool,
    has_default_cors: bool,
    passes_preflights: bool,
    runs_one_build: bool,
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
    ///
    /// If one of them has the name of an option that tunes or repairs the node, the node's option gets a prefix, as in `--raft-key-ttl`.
    /// With the name of any other option of the node, such as `--data-dir` or `--tokens`, the program refuses to start.
    /// [SETTINGS](raft_actor::manual::reference::settings) lists the options that can get the prefix.
    ///
    /// Describe the options with clap's `#[derive(clap::Args)]`. A task gets them from [`RunningNode::options`], and the closure of
    /// [`host`](Self::host) can use them to change the settings of each node. This example adds the option `--waiting-customers`:
    ///
    /// ```rust
    /// use raft_actor::prelude::*;
    /// use raft_actor_server::{NodeSetup, Server};
    ///
    /// #[derive(clap::Args)]
    /// struct ShopOptions {
    ///     /// Maximum number of customers who wait for a change on one node
    ///     #[arg(long, default_value_t = 10_000)]
    ///     waiting_customers: u32,
    /// }
    ///
    /// fn server<S: StateMachine + Default>() -> Server<S, ShopOptions> {
    ///     Server::with_options("shop", |_: &NodeSetup<ShopOptions>| Ok(S::default()))
    ///         .host(|host, options| host.waiters_max(options.waiting_customers))
    /// }
    /// ```
    pub fn with_options(
        name: &'static str,
        open: impl Fn(&NodeSetup<O>) -> Result<S, BoxError> + Send + Sync + 'static,
    ) -> Self {
        let path = type_name_of_val(&open);
        let open = Arc::new(open);
        let launch = move |host, NodePlace { id, data_dir, .. }, options| {
            let open = Arc::clone(&open);
            let setup = NodeSetup { id: id.into(), data_dir, options };
            one_group::launch(host, id, move || open(&setup)).boxed()
        };
        Self::begin(name, path, OneGroup::of::<S>(), Box::new(launch))
    }
}

impl<S: 'static, O: clap::Args + Send + Sync + 'static> Server<S, O> {
    /// `path` is the name of any type of the application's crate.
    pub(crate) fn begin(
        name: &'static str,
        path: &'static str,
        service: &'static dyn Service,
        launch: Box<Launch<O>>,
    ) -> Self {
        let mut words = path.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        let log_target = words.find(|word| !word.is_empty()).unwrap_or(name);
        let (adjust_host, routes, roles, tasks) = Default::default();
        Self {
            program: Program::named(name),
            log_target,
            service,
            launch,
            adjust_host,
            routes,
            is_http_multi_threaded: false,
            roles,
            retry_headers: RetryHeaders::default(),
            has_private_routes: false,
            checks_origins: true,
            has_default_cors: true,
            passes_preflights: false,
            runs_one_build: true,
            tasks,
        }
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

    /// Adds routes of actix-web to the port of `--http`. Handlers take the node's `RaftHandle<S>` as an argument. They share their
    /// thread with the health checks, so they must not block. The function runs once for each node, in an actix System, unless
    /// [`multi_threaded_http`](Self::multi_threaded_http) or `--host-threads` asks for more threads.
    ///
    /// The paths `/`, `/raft/..` and `/health/..` are taken.
    /// `web::Json` takes a body of any content type, so that `curl -d` works, unless the program runs
    /// [without the check of origins](Self::without_origin_check).
    ///
    /// With `--tokens`, `GET` and `HEAD` need the role `read`, and all other methods `write`; see [`roles`](Self::roles).
    ///
    /// `web::Json` refuses a body of more than 2 MiB. For larger bodies, use `raft_actor::web::JsonReader`, which limits texts and
    /// lists while it parses.
    ///
    /// The writes of requests that arrive together share one fsync, because each HTTP thread wakes the node only after its other ready
    /// requests. So a write begins when its handler awaits something, or returns. The same holds for the routes of an embedded node.
    pub fn routes(mut self, routes: impl Fn(&mut ServiceConfig) -> &mut ServiceConfig + Send + Sync + 'static) -> Self {
        self.routes.push(Box::new(move |config| _ = routes(config)));
        self
    }

    /// Serves the [routes](Self::routes) on half of the machine's cores, and on at most 16. Default: one thread. The option
    /// `--host-threads` overrides both.
    ///
    /// Each function of `routes` then runs once for each thread. So create the data that all requests share outside of it.
    pub fn multi_threaded_http(mut self) -> Self {
        self.is_http_multi_threaded = true;
        self
    }

    /// Protects the application's routes on an address beyond loopback like those for operators, so that they need TLS and a
    /// credential with the [role](Self::roles) for the request. That is for a service whose routes are its data, such as `raft-kv`.
    /// By default, they are public unless the node has `--tokens`.
    pub fn private_routes(mut self) -> Self {
        self.has_private_routes = true;
        self
    }

    /// Sets the role that a request to the application's [routes](Self::routes) needs, by its method, such as `"GET"`, and its
    /// decoded path without a slash at the end. `None` lets it pass without a token.
    ///
    /// A path with `%2F`, `//` or `..` has several readings. The function then gets each of them, and the highest role counts. `HEAD`
    /// also needs the role of `GET`, and opening a WebSocket that of `POST`.
    ///
    /// The server does not know how a handler parses a segment of the path, so do not tie a role to a number: `Path<u64>` reads both
    /// `/users/1` and `/users/01` as 1.
    pub fn roles(mut self, roles: impl Fn(&str, &str) -> Option<Role> + Send + Sync + 'static) -> Self {
        self.roles = Some(Arc::new(roles));
        self
    }

    /// Says which of the application's routes honour the headers `Raft-Client-Id` and `Raft-Sequence`, usually by passing them to
    /// [`write_once`](raft_actor::RaftHandle::write_once). The function gets a method and a path, as that of [`roles`](Self::roles)
    /// does. All other routes answer a change that has these headers with 400, because they would apply a retry twice.
    ///
    /// Without this call, all routes refuse the headers.
    pub fn retry_headers(mut self, are_honoured: impl Fn(&str, &str) -> bool + Send + Sync + 'static) -> Self {
        self.retry_headers = RetryHeaders(Box::new(are_honoured));
        self
    }

    /// Keeps the pages of `--allow-origin` from reading the answers of the application's routes, unless a CORS middleware of the
    /// application allows that. By default, the node adds the CORS headers where no middleware has.
    ///
    /// For CORS rules of your own, [embed](Self::embed) the node, make this call, and wrap the whole `App` in actix-cors:
    /// `node.app().wrap(Cors::default()..)`. That middleware also covers the routes for operators, so let it allow the origins of all nodes,
    /// which the status page needs. The node still refuses changes from an origin that `--allow-origin` does not name, unless you call
    /// [`without_origin_check`](Self::without_origin_check).
    pub fn without_default_cors(mut self) -> Self {
        self.has_default_cors = false;
        self
    }

    /// Leaves it to the application which web pages may use its routes, as for a public API or a subdomain for each customer.
    ///
    /// On these routes, the node then accepts changes and WebSockets from every origin, and under every name in `Host`. It
    /// [adds no CORS headers](Self::without_default_cors), and a path whose `OPTIONS` needs no token gets its preflights like any request.
    /// `web::Json` requires the content type of JSON, as is the default of actix-web.
    ///
    /// So the application has to prevent cross-site request forgery, wherever a cookie, a client certificate or a private network admits
    /// a browser. Its routes still need the tokens of their [roles](Self::roles), and the routes for operators keep all their checks.
    ///
    /// | after this call | the application's routes | the routes for operators |
    /// |---|---|---|
    /// | changes and WebSockets from other origins | reach your code | are refused |
    /// | an unknown name in `Host` | reaches your code | is refused as before |
    /// | CORS headers | are those that you add. If the node refuses a token, its response follows `--allow-origin` | follow `--allow-origin` |
    /// | a preflight | reaches your code, if `OPTIONS` on that path needs no token | is answered by the node |
    /// | tokens | are needed as `roles` says | are needed as before |
    ///
    /// Put actix-cors on a scope, because around the whole `App` it would also let its origins read the cluster's status. If any method of
    /// the scope's paths needs the node's tokens, also call [`pass_preflights`](Self::pass_preflights).
    pub fn without_origin_check(mut self) -> Self {
        self.checks_origins = false;
        self.without_default_cors()
    }

    /// Lets actix-cors on a scope decide its preflights, also with `--tokens` or in an embedded node.
    ///
    /// A preflight carries no token. So with `--tokens`, and in an embedded node, the node normally answers it according to
    /// `--allow-origin`, and runs no handler. One exception applies if the node is not embedded and you do not make this call: a
    /// preflight from an origin that `--allow-origin` does not list reaches a route that needs no token, like any request.
    ///
    /// Prefer to [embed](Self::embed) the node, with `Cors` around the whole `App`, as [`without_default_cors`](Self::without_default_cors)
    /// describes. After this call, the middleware of every scope gets preflights, and has these limits:
    ///
    /// - It must answer within `Service::call`, and not in its future. actix-cors 0.7.2 does so, but does not promise it. Otherwise, or if
    ///   an `async` middleware (`from_fn`) comes first, the node answers by `--allow-origin`, which may allow more.
    /// - It must not expect a token or the node's handle.
    /// - It must not discard the body of a request that it passes on at once. The node takes that for an answer, and the handler runs.
    /// - A `Service` of your own counts as middleware, so it must do its work in its future, and not in `call`.
    pub fn pass_preflights(mut self) -> Self {
        self.passes_preflights = true;
        self
    }

    /// Adds a task that runs on each node, such as the [worker of an outbox](raft_actor::RaftClient::deliver_to). It begins when the
    /// node starts, which may be long before there is a leader. If it fails or panics, the program ends.
    ///
    /// But a member that [cannot apply the log](raft_actor::Status::cannot_apply) still has to vote. So a task that fails during that
    /// time begins again when the node serves. So does the task of a [standby](Self::one_build_at_a_time) that returns the error
    /// `UnknownToLeader`, because it has called a handler that the build in charge lacks.
    ///
    /// When the node restarts, the task is dropped and begins again with the new handle. When the program ends, the node stops
    /// first, and the task then has one second to finish.
    ///
    /// On a host of entities, a task that fails while a shard cannot apply its log begins again after a second, because other hosts may
    /// serve that shard. In a graceful shutdown, workers first finish their jobs.
    pub fn task<F, E>(mut self, task: impl Fn(RunningNode<S, O>) -> F + Send + Sync + 'static) -> Self
    where
        F: IntoFuture<Output = Result<(), E>, IntoFuture: Send + 'static>,
        E: Into<BoxError>,
    {
        self.tasks.push(Box::new(move |node, _| task(node).into_future().map_err(|error| error.into()).boxed()));
        self
    }

    /// Adds a [task](Self::task) that serves a port of its own, for example with tonic. The routes for operators stay at
    /// `--http`. The command `node` gets the option `--app HOST:PORT`, and `dev` gets `--app-base PORT`.
    ///
    /// The node cannot protect this port, and says so when it starts. The task encrypts its connections itself, and checks tokens
    /// with [`RunningNode::authorize`]. For axum, prefer `serve_http`, whose port the node protects.
    ///
    /// # Panics
    /// If the application already has a port. A plain task can open further ports.
    pub fn serve<F, E>(self, serve: impl Fn(TcpListener, RunningNode<S, O>) -> F + Send + Sync + 'static) -> Self
    where
        F: IntoFuture<Output = Result<(), E>, IntoFuture: Send + 'static>,
        E: Into<BoxError>,
    {
        self.with_port(PortServer::Program, move |node, port| {
            crate::http_socket::set_options(&socket2::SockRef::from(&port.listener));
            let port = port.listener.try_clone();
            let listener = port.and_then(|port| port.set_nonblocking(true).and_then(|()| TcpListener::from_std(port)));
            let serving = listener.map(|listener| serve(listener, node).into_future());
            async { serving?.await.map_err(|error| error.into()) }.boxed()
        })
    }

    /// Gives the application a port of its own, and adds the task that gets it.
    pub(crate) fn with_port(
        mut self,
        server: PortServer,
        task: impl Fn(RunningNode<S, O>, &ApplicationPort) -> TaskFuture + Send + Sync + 'static,
    ) -> Self {
        assert!(self.program.port.replace(server).is_none(), "a server has one port for its application");
        self.tasks.push(Box::new(move |node, place| task(node, place.port.as_ref().expect("its option is required"))));
        self
    }

    /// Makes the program [supervised](HostBuilder::supervised): a handler that panics fails its own call, and changes nothing.
    pub fn supervised(self) -> Self {
        self.host(|host, _| host.supervised())
    }

    /// Lets [only one build](HostBuilder::one_build_at_a_time) run the commands, as is the default for every program with its own
    /// handlers or functions. For an embedded node, call it before
    /// [`embed`](Self::embed). [DEPLOYING](raft_actor::manual::operate::deploying) shows a release.
    pub fn one_build_at_a_time(self) -> Self {
        self.host(|host, _| host.one_build_at_a_time())
    }

    /// Lets [members with different builds](HostBuilder::allow_mixed_builds) run commands, so that a release moves no state. **You must
    /// then give each changed rule a [version](raft_actor::StateMachine::version).** For an embedded node, call it before
    /// [`embed`](Self::embed).
    pub fn allow_mixed_builds(mut self) -> Self {
        self.runs_one_build = false;
        self.host(|host, _| host.allow_mixed_builds())
    }

    /// Lets the executables with this [name](HostBuilder::release_name) count as one build if they are for different architectures. Use
    /// the id of the commit, as in `.release_name(env!("GIT_COMMIT"))`, with a variable that your build sets.
    ///
    /// Two executables for one architecture are always two builds. If you forget to change the name in a release, only one architecture
    /// takes charge, and the nodes of the others stay standbys.
    pub fn release_name(self, name: &str) -> Self {
        let name = name.to_owned();
        self.host(move |host, _| host.release_name(&name))
    }

    /// Also [passes](HostBuilder::pass_panics_to_hook) the first panic of a supervised handler at each place to the panic hook that the
    /// program has installed before [`main`](Self::main). It then also gets the other panics that a node survives, such as those of
    /// queries and workers. A route's panic reaches it anyway.
    pub fn pass_panics_to_hook(self) -> Self {
        self.host(|host, _| host.pass_panics_to_hook())
    }

    /// Changes the settings of each node, after the options have been applied. Leave its id, directory and transport as they are.
    pub fn host(mut self, adjust: impl Fn(HostBuilder, &O) -> HostBuilder + Send + Sync + 'static) -> Self {
        self.adjust_host.push(Box::new(adjust));
        self
    }

    /// Like [`run`](Self::run), for a plain `fn main`. The tasks run on this thread, in an actix System.
    ///
    /// # The command `dev` after an edit
    /// `dev` runs three nodes in one process, and keeps their data in `raft-data` when you edit the program:
    ///
    /// | situation | what `dev` does |
    /// |---|---|
    /// | a rule has changed, and the last run ended with Ctrl-C | It keeps the results of past commands, so the change acts only on later commands |
    /// | a rule has changed, and the last run was killed | It applies the log by the new rule, with a warning. A node in production would [refuse that](raft_actor::manual::operate::recovery) |
    /// | the nodes have different states after the edit | It gives all of them the state of the node that has kept the most results. The others write their states into backup files |
    /// | a field with values was renamed, moved or removed | It names the field, and serves nothing. [Keep the field's stored name](raft_actor::manual::guide::compatibility), or run `dev` once with the `--accept-replay` value that it prints, which **deletes that field's values** and keeps the rest |
    /// | the new build cannot load the data | It says why, and leaves the files. Undo the edit, or run `dev --fresh`, which **deletes the data** |
    ///
    /// # The output of the command `log`
    /// - A command is shown as it is stored, with the fields that this build would skip, and also if this build cannot decode it.
    /// - The library's own entries, such as configurations, are left out.
    /// - A command of a shard holds a batch of calls, messages or timers. Each is shown as `{"type":"account","key":"ada","command":..}`.
    /// - Binary data is shown as `{"$utf8":"text"}` or `{"$hex":"00ff"}`. So is a 128-bit number. `Some(None)` is `{"$some":1}`, a float that
    ///   is not finite is `"NaN"`, `"inf"` or `"-inf"`, and a key of a map that is no text is its JSON as a text, such as `"[1,2]"`.
    ///
    /// Notes go to standard error, for example that a snapshot has replaced earlier entries. The exit code is 2 for a wrong directory or
    /// group, and 1 if entries had to be skipped.
    pub fn main(self) -> ExitCode {
        commands::block_on(Box::pin(self.run()))
    }

    /// Reads the options of the process, and runs its command until SIGTERM or Ctrl-C. It works in any tokio runtime with timers
    /// and I/O, such as that of `#[tokio::main]`. Prints errors, and returns the exit code: 2 for wrong options, 1 for other failures.
    ///
    /// It logs to standard error, unless the program has set a subscriber of `tracing`. `raftctl log-level` cannot change that one.
    /// Its own log also has the records of the crate `log`, unless the program has set a logger for them.
    ///
    /// So `web::scope("/orders").wrap(Logger::default())` gives you the access log of actix-web. Each line of the log names its spans, such
    /// as that of `apply`.
    ///
    /// The file `program` in the data directory holds the program's name, so that `raftctl` can use that name when it suggests a command.
    pub async fn run(self) -> ExitCode {
        let name = self.program.name;
        let log_target = self.log_target;
        let args: Vec<OsString> = std::env::args_os().collect();
        if let Some(code) = log_command::run_if_asked(name, self.service, &args) {
            return code;
        }
        match self.read_with(Some(log_command::parser(name)), args, std::env::vars_os().collect()) {
            Ok((config, options)) => commands::run_program(config, self.into_application(options), log_target).await,
            Err(error) => ExitCode::from(error.print_as(name)),
        }
    }

    /// Reads the options from `args`, which begin with the program's name, from these variables, and from the file that they name.
    /// It knows the commands `dev` and `node`. Only [`run`](Self::run) also has `log`.
    ///
    /// # Errors
    /// The error names the option, where its value comes from, and what is allowed.
    pub fn read_config(
        &self,
        args: Vec<OsString>,
        variables: Vec<(OsString, OsString)>,
    ) -> Result<(ValidatedConfig, O), ConfigError> {
        self.read_with(None, args, variables)
    }

    /// The help also lists the command `listed`.
    fn read_with(
        &self,
        listed: Option<clap::Command>,
        args: Vec<OsString>,
        variables: Vec<(OsString, OsString)>,
    ) -> Result<(ValidatedConfig, O), ConfigError> {
        let parser = command_line(self.program, &|option| self.service.adapt_option(option));
        let (parser, renamed) = with_own_options(parser, O::augment_args).map_err(ConfigError::name_clash)?;
        let (config, matches) = ValidatedConfig::read(&parser.subcommands(listed), renamed, args, variables)?;
        Ok((config, O::from_arg_matches(&matches).map_err(|error| ConfigError::usage(error, String::new()))?))
    }

    /// Checks what a start does, up to reading the log: the files that the options name, the data directory and the ports.
    /// Changes nothing. The node may be running meanwhile.
    ///
    /// # Errors
    /// The error of a start.
    pub fn check_config(self, config: &ValidatedConfig, options: O) -> Result<(), Failure> {
        commands::check(config, &self.into_application(options))
    }

    /// Like [`run`](Self::run), with options that the program has [read](Self::read_config). `log` is where it logs, usually
    /// the lines of [`log_to_stderr`](crate::output::log_to_stderr).
    ///
    /// # Errors
    /// The reason why a node cannot start or continue.
    pub async fn run_config(self, config: ValidatedConfig, options: O, log: Option<LineSender>) -> Result<(), Failure> {
        commands::run(config, self.into_application(options), log).await
    }

    pub(crate) fn into_application(self, options: O) -> Application {
        let Self { program, service, launch, adjust_host, mut routes, roles, retry_headers, tasks, .. } = self;
        let options = Arc::new(options);
        let of_host = Arc::clone(&options);
        let of_routes = Data::from(Arc::clone(&options));
        routes.insert(0, Box::new(move |config| _ = config.app_data(of_routes.clone())));
        let tasks = tasks.into_iter().map(|task| -> Box<application::Task> {
            let options = Arc::clone(&options);
            Box::new(move |node, place| {
                let handle = Arc::clone(&node.handle);
                let options = Arc::clone(&options);
                let access = place.access.clone();
                task(RunningNode { handle, options, access, state: PhantomData }, place)
            })
        });
        Application {
            program,
            service,
            adjust_host: Box::new(move |host| adjust_host.iter().fold(host, |host, adjust| adjust(host, &of_host))),
            tasks: tasks.collect(),
            launch: Box::new(move |host, place| launch(host, place, Arc::clone(&options))),
            routes,
            is_http_multi_threaded: self.is_http_multi_threaded,
            renamed_options: Vec::new(),
            roles,
            retry_headers,
            has_private_routes: self.has_private_routes,
            checks_origins: self.checks_origins,
            has_default_cors: self.has_default_cors,
            passes_preflights: self.passes_preflights,
            embedded_at: None,
            runs_one_build: self.runs_one_build,
            only_hands_over: false,
        }
    }
}
