//! Merges the three sources of options, and checks the result.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use clap::parser::ValueSource;
use clap::{ArgMatches, FromArgMatches};
use raft_actor::{HostBuilder, Placement};

use super::error::ConfigError;
use super::option_catalog::{self, OptionCatalog};
use super::origin::{Origin, Setting};
use super::value_origins::OptionOrigins;
use super::{environment, file};
use crate::application::Application;
use crate::options::{self, BuildOptions, Command, CommandLine, OptionsError};
use crate::snapshot_policy::SnapshotPolicy;

/// A valid configuration.
#[derive(Debug)]
pub struct ValidatedConfig {
    /// The subcommand to run, with all its options.
    pub command: Command,
    /// The options with their values, in the order of `--help`.
    pub settings: Vec<Setting>,
    /// Environment variables that begin with the program's name but match no option.
    pub unknown_variables: Vec<String>,
}

/// What the command line says beyond the released structs of options, which cannot get new fields.
#[derive(Debug, Clone)]
pub(crate) struct MoreOptions {
    snapshots: SnapshotPolicy,
    commands_version: Option<u32>,
    check_state_every: Option<Duration>,
    accept_replay: Option<String>,
    fail_handler: Option<String>,
    set_date_back: Option<SystemTime>,
    key_lifetime: Option<Duration>,
    key_bytes_max: Option<u64>,
    pauses_jobs: bool,
    pub(crate) builds: BuildOptions,
    /// How long running jobs may go on in a stop.
    pub(super) stop_grace: Duration,
    /// Whether `dev` deletes its data before it starts.
    pub(crate) is_fresh: bool,
    /// The number of threads of each node for shards.
    threads: usize,
    pub(crate) http: HttpOptions,
    /// The value of `--http`, which may have a host name.
    pub(crate) http_as_typed: Option<String>,
    pub(crate) app: Option<SocketAddr>,
    pub(crate) app_base: Option<u16>,
}

/// The settings of each node's HTTP servers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HttpOptions {
    /// The threads for the port of `--http`. Each calls the functions of `Server::routes`.
    pub(crate) route_threads: usize,
    /// The threads for the port of `--app`. They share one service.
    pub(crate) app_threads: usize,
    pub(crate) idle_timeout: Duration,
    /// How long the nodes and their servers may take to stop.
    pub(crate) stop_timeout: Duration,
}

/// HTTP and the handlers each get half of the cores. The log and the network have one thread each, so the default ends at 16.
pub(super) fn default_threads(cores: usize, nodes: usize) -> usize {
    (cores / 2 / nodes.max(1)).clamp(1, 16)
}

/// Returns the part of `--stop-timeout` that running jobs get. The rest is for the last reports, the shutdown of the members, and the
/// state of the stop.
///
/// With one build at a time, a snapshot follows the jobs. It may take half of the timeout before an alert fires, so jobs get less.
fn stop_grace(timeout: Duration, runs_one_build: bool) -> Duration {
    if runs_one_build { timeout / 3 } else { timeout - (timeout / 2).min(Duration::from_secs(4)) }
}

/// Returns the part of `--stop-timeout` in which a member has to store its state. The rest is for closing the log and the connections.
pub(super) fn member_stop_timeout(timeout: Duration) -> Duration {
    timeout - (timeout / 10).min(Duration::from_millis(500))
}

impl MoreOptions {
    pub(crate) fn apply_to(&self, host: HostBuilder, has_entities: bool) -> HostBuilder {
        let host =
            if has_entities { host.placement(Placement::own_threads().group_threads(self.threads)) } else { host };
        let host =
            self.commands_version.into_iter().fold(self.snapshots.apply_to(host), HostBuilder::commands_version_max);
        let host = self.accept_replay.as_deref().into_iter().fold(host, HostBuilder::accept_replay);
        let host = self.fail_handler.as_deref().into_iter().fold(host, HostBuilder::fail_handler);
        let host = self.set_date_back.into_iter().fold(host, HostBuilder::set_date_back);
        let host = self.key_lifetime.into_iter().fold(host, HostBuilder::key_lifetime);
        let host = self.key_bytes_max.into_iter().fold(host, HostBuilder::key_bytes_max);
        let host = if self.pauses_jobs { host.pause_jobs() } else { host };
        let host = self.builds.apply_to(host);
        let host = host.stop_grace(self.stop_grace).stop_timeout(member_stop_timeout(self.http.stop_timeout));
        self.check_state_every.into_iter().fold(host, HostBuilder::check_state_every)
    }
}

impl ValidatedConfig {
    /// Reads a configuration. `args` begin with the name of the program. Also returns the values of the command that runs.
    pub(crate) fn read(
        parser: &clap::Command,
        mut args: Vec<OsString>,
        variables: Vec<(OsString, OsString)>,
    ) -> Result<(Self, ArgMatches), ConfigError> {
        let lenient = option_catalog::without_required(parser.clone());
        let all = lenient.clone().try_get_matches_from(&args).map_err(|error| {
            // Report the error of the parser that still has its required options, because its messages and its help
            // show the complete usage.
            ConfigError::usage(parser.clone().try_get_matches_from(&args).err().unwrap_or(error), String::new())
        })?;
        let (command, typed) = all.subcommand().unwrap_or(("dev", &all));
        let known = OptionCatalog::new(lenient, command);

        let variables = environment::read(&known, variables)?;
        let mut origins = OptionOrigins::default();
        let path = match typed.get_one::<PathBuf>(option_catalog::CONFIG) {
            Some(path) => Some((path.clone(), Origin::CommandLine)),
            None => variables.path,
        };
        let file = path.map(|(path, origin)| file::read(&known, &path, &origin)).transpose()?.unwrap_or_default();
        for option in known.options() {
            let name = option.get_long().unwrap_or_default();
            if typed.value_source(option.get_id().as_str()) == Some(ValueSource::CommandLine) {
                origins.insert(name, Origin::CommandLine);
            } else if let Some(given) = variables.given.get(name).or_else(|| file.get(name)) {
                known.validate_value(given)?;
                args.extend(given.args.iter().cloned());
                origins.insert(name, given.origin.clone());
            }
        }
        Self::parse_merged(parser, &args, &known, &origins, variables.unknown)
    }

    /// Parses the command line after the values from the configuration file and the environment have been added to it.
    fn parse_merged(
        parser: &clap::Command,
        args: &[OsString],
        known: &OptionCatalog,
        origins: &OptionOrigins,
        unknown_variables: Vec<String>,
    ) -> Result<(Self, ArgMatches), ConfigError> {
        let explained = |error: clap::Error| {
            let origins = origins.describe_origins(&error.to_string());
            ConfigError::usage(error, origins)
        };
        let all = parser.clone().try_get_matches_from(args).map_err(explained)?;
        let matches = all.subcommand().map_or(&all, |(_, matches)| matches);
        let mut settings = origins.settings(known, matches);
        if matches!(matches.try_get_one(options::FRESH_ID), Ok(Some(&true))) {
            let values = vec![true.to_string()];
            settings.push(Setting { name: options::FRESH.to_owned(), values, origin: Origin::CommandLine });
        }
        let CommandLine { command, dev } = CommandLine::from_arg_matches(&all).map_err(explained)?;
        let command = command.unwrap_or(Command::Dev(dev));
        let has_tls_mode =
            settings.iter().any(|setting| setting.name == "tls-mode" && setting.origin != Origin::Default);
        let checked = match &command {
            Command::Dev(dev) => dev.check(),
            Command::Node(node) if has_tls_mode && node.tls.files() == Ok(None) => {
                Err(OptionsError::TlsModeWithoutFiles)
            }
            Command::Node(node) => node.check(),
        };
        checked.map_err(|error| {
            let origins = origins.describe_origins(&error.to_string());
            ConfigError::Options { error, origins }
        })?;
        Ok((Self { command, settings, unknown_variables }, matches.clone()))
    }

    pub(crate) fn more_options(&self, application: &Application) -> std::io::Result<MoreOptions> {
        self.more_options_on(std::thread::available_parallelism().map_or(1, usize::from), application)
    }

    pub(super) fn more_options_on(&self, cores: usize, application: &Application) -> std::io::Result<MoreOptions> {
        let settings = self.settings.iter().filter(|setting| !application.own_options.contains(&setting.name));
        let typed = |name: &str| Some(settings.clone().find(|setting| setting.name == name)?.values.first()?.trim());
        let nodes = if let Command::Dev(dev) = &self.command { usize::from(dev.nodes) } else { 1 };
        let asked = typed(options::HOST_THREADS).and_then(|count| count.parse().ok());
        let threads = asked.unwrap_or_else(|| default_threads(cores, nodes));
        let idle_timeout = typed(options::HTTP_IDLE_TIMEOUT).unwrap_or(options::HTTP_IDLE_TIMEOUT_DEFAULT);
        let time = |text| crate::input::parse_time(text).map_err(std::io::Error::other);
        let stop_timeout = time(typed(options::STOP_TIMEOUT).unwrap_or(options::STOP_TIMEOUT_DEFAULT))?;
        Ok(MoreOptions {
            builds: BuildOptions::read(typed).map_err(std::io::Error::other)?,
            stop_grace: stop_grace(stop_timeout, application.runs_one_build),
            key_lifetime: typed(options::KEY_TTL).map(time).transpose()?,
            key_bytes_max: typed(options::KEY_MEMORY_MIB).and_then(|mib| mib.parse().ok()).map(|mib: u64| mib << 20),
            pauses_jobs: typed(options::PAUSE_JOBS) == Some("true"),
            is_fresh: typed(options::FRESH) == Some("true"),
            threads,
            http: HttpOptions {
                // A program may create its shared data in the function of its routes, so that runs once by default.
                route_threads: if asked.is_some() || application.is_http_multi_threaded { threads } else { 1 },
                app_threads: threads,
                stop_timeout,
                idle_timeout: options::parse_idle_timeout(idle_timeout).map_err(std::io::Error::other)?,
            },
            snapshots: self.snapshot_policy(),
            commands_version: typed(options::COMMANDS_VERSION).and_then(|version| version.parse().ok()),
            check_state_every: typed(options::CHECK_STATE_EVERY)
                .and_then(|time| options::parse_check_interval(time).ok()?),
            accept_replay: typed(options::ACCEPT_REPLAY).map(str::to_owned),
            fail_handler: typed(options::FAIL_HANDLER).map(str::to_owned),
            set_date_back: typed(options::SET_DATE_BACK)
                .and_then(|seconds| Some(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds.parse().ok()?))),
            http_as_typed: typed("http").map(str::to_owned),
            app: typed(options::APP).map(options::parse_listen_address).transpose().map_err(std::io::Error::other)?,
            app_base: typed(options::APP_BASE).and_then(|port| port.parse().ok()),
        })
    }

    pub(super) fn snapshot_policy(&self) -> SnapshotPolicy {
        let is_default = |setting: &Setting| setting.name == "snapshot-every" && setting.origin == Origin::Default;
        if self.settings.iter().any(is_default) { SnapshotPolicy::BySize } else { SnapshotPolicy::AsOrdered }
    }

    /// Returns whether `--check` was given: the program prints the configuration and starts nothing.
    pub fn is_check(&self) -> bool {
        match &self.command {
            Command::Dev(dev) => dev.source.check,
            Command::Node(node) => node.source.check,
        }
    }
}
