//! The options that tune or repair a running node, which both commands have.

use std::time::{Duration, SystemTime};

use clap::{Args, value_parser};
use raft_actor::{HostBuilder, Placement};

use crate::input::parse_time_within;
use crate::snapshot_policy::SnapshotPolicy;

/// The end of the year 9999, in seconds since 1970. A larger number is probably in milliseconds.
const DATE_SECONDS_MAX: u64 = 253_402_300_799;

/// Longer than the pools of common clients and proxies keep a connection, which is up to ten minutes.
const HTTP_IDLE_TIMEOUT_DEFAULT: &str = "11m";

/// Less than the ten seconds after which Docker kills a container.
const STOP_TIMEOUT_DEFAULT: &str = "9s";

const THREADS_HELP: &str = "Threads for HTTP, and as many for the shards of entities [default: half of the cores, shared by the \
                            nodes of dev; one for --http, unless the program asks for more]";

/// The time between two state checks. Zero means never, and `None` soon after each change.
type CheckInterval = Option<Duration>;

/// The options that tune or repair a running node.
#[derive(Debug, Clone, Args)]
#[group(skip)]
pub(crate) struct HostOptions {
    /// Keep the cluster from using a later version of commands than this, so that an upgrade can be undone
    #[arg(id = "raft-commands-version", long = "commands-version", value_name = "VERSION")]
    commands_version: Option<u32>,
    /// How often the members compare their states; auto: soon after each change; off: only for raftctl check
    #[arg(id = "raft-check-state-every", long = "check-state-every", value_name = "TIME", default_value = "auto")]
    #[arg(value_parser = parse_check_interval)]
    check_state_every: CheckInterval,
    /// Go on although the replay of the log gives other results than this build got; the node's refusal names the build
    #[arg(id = "raft-accept-replay", long = "accept-replay", value_name = "BUILD")]
    accept_replay: Option<String>,
    /// Treat a handler that aborts or hangs as if it panicked; the start of a supervised leader names its id
    #[arg(id = "raft-fail-handler", long = "fail-handler", value_name = "ID,..", value_parser = parse_handler_ids)]
    fail_handler: Option<String>,
    /// Let the date of the handlers go back to this node's clock after a wrong one; give the output of date +%s, which counts for a day
    #[arg(id = "raft-set-date-back", long = "set-date-back", value_name = "SECONDS")]
    #[arg(value_parser = value_parser!(u64).range(..=DATE_SECONDS_MAX))]
    set_date_back_seconds: Option<u64>,
    #[arg(id = "raft-host-threads", long = "host-threads", value_name = "N", help = THREADS_HELP)]
    #[arg(value_parser = value_parser!(u16).range(1..=256))]
    threads: Option<u16>,
    /// How long an HTTP connection without a request stays open; keep it above that time of your proxy and your clients
    #[arg(id = "raft-http-idle-timeout", long = "http-idle-timeout", value_name = "TIME")]
    #[arg(default_value = HTTP_IDLE_TIMEOUT_DEFAULT, value_parser = |text: &str| parse_time_within(text, "1s", "1d"))]
    http_idle_timeout: Duration,
    /// How long a new idempotency key is remembered
    #[arg(id = "raft-key-ttl", long = "key-ttl", value_name = "TIME", default_value = "1d")]
    #[arg(value_parser = |text: &str| parse_time_within(text, "1s", "49d"))]
    pub(crate) key_ttl: Duration,
    /// The memory for the idempotency keys of the group, or of each shard
    #[arg(id = "raft-key-memory-mib", long = "key-memory-mib", value_name = "N", default_value = "256")]
    #[arg(value_parser = value_parser!(u32).range(1..))]
    key_memory_mib: u32,
    /// How long a stop may take; running jobs get all but 4 s of it, and at least half (a third with one build at a time)
    #[arg(id = "raft-stop-timeout", long = "stop-timeout", value_name = "TIME", default_value = STOP_TIMEOUT_DEFAULT)]
    #[arg(value_parser = |text: &str| parse_time_within(text, "1s", "1d"))]
    stop_timeout: Duration,
    /// Run no jobs on this node, neither of outboxes nor of entities
    #[arg(long = "pause-jobs")]
    pauses_jobs: bool,
    /// It depends on whether `--snapshot-every` is at its default.
    #[arg(skip = SnapshotPolicy::AsOrdered)]
    pub(crate) snapshots: SnapshotPolicy,
}

/// The facts about the program and the machine on which the effect of these options depends.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HostContext {
    /// The number of threads without `--host-threads`.
    pub(crate) default_threads: usize,
    pub(crate) has_entities: bool,
    pub(crate) runs_one_build: bool,
    pub(crate) is_http_multi_threaded: bool,
}

impl HostOptions {
    /// Returns the settings of a node's HTTP servers.
    pub(crate) fn http(&self, context: HostContext) -> HttpOptions {
        let threads = self.threads.map_or(context.default_threads, usize::from);
        HttpOptions {
            // A program may create its shared data in the function of its routes, so that runs once by default.
            route_threads: if self.threads.is_some() || context.is_http_multi_threaded { threads } else { 1 },
            app_threads: threads,
            idle_timeout: self.http_idle_timeout,
            stop_timeout: self.stop_timeout,
        }
    }

    /// Adds these options to the settings of a node.
    pub(crate) fn apply_to(&self, host: HostBuilder, context: HostContext) -> HostBuilder {
        let mut host = self
            .snapshots
            .apply_to(raft_actor::internal::name_replay_option(host, "--accept-replay"))
            .key_lifetime(self.key_ttl)
            .key_bytes_max(u64::from(self.key_memory_mib) << 20)
            .stop_grace(stop_grace(self.stop_timeout, context.runs_one_build))
            .stop_timeout(member_stop_timeout(self.stop_timeout));
        if context.has_entities {
            let threads = self.threads.map_or(context.default_threads, usize::from);
            host = host.placement(Placement::own_threads().group_threads(threads));
        }
        if let Some(version) = self.commands_version {
            host = host.commands_version_max(version);
        }
        if let Some(interval) = self.check_state_every {
            host = host.check_state_every(interval);
        }
        if let Some(build) = &self.accept_replay {
            host = host.accept_replay(build.trim());
        }
        if let Some(ids) = &self.fail_handler {
            host = host.fail_handler(ids);
        }
        if let Some(seconds) = self.set_date_back_seconds {
            host = host.set_date_back(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds));
        }
        if self.pauses_jobs { host.pause_jobs() } else { host }
    }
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

/// Returns the default of `--host-threads` for a process with this many nodes.
pub(crate) fn default_threads(nodes: u16) -> usize {
    threads_on(std::thread::available_parallelism().map_or(1, usize::from), nodes.into())
}

/// HTTP and the handlers each get half of the cores. The log and the network have one thread each, so the default ends at 16.
fn threads_on(cores: usize, nodes: usize) -> usize {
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
fn member_stop_timeout(timeout: Duration) -> Duration {
    timeout - (timeout / 10).min(Duration::from_millis(500))
}

fn parse_check_interval(text: &str) -> Result<CheckInterval, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        "auto" => Ok(None),
        "off" => Ok(Some(Duration::ZERO)),
        _ => parse_time_within(text, "1s", "365d").map(Some).map_err(|why| format!("{why}; or auto, or off")),
    }
}

fn parse_handler_ids(text: &str) -> Result<String, &'static str> {
    let is_id = |id: &str| id.len() == 12 && id.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    if text.split(',').all(is_id) {
        Ok(text.to_owned())
    } else {
        Err("an id has 12 hex digits; copy it from the node's log")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_threads_follow_the_cores() {
        let counts = [(1, 1), (2, 1), (8, 1), (8, 3), (128, 1)].map(|(cores, nodes)| threads_on(cores, nodes));
        assert_eq!(counts, [1, 1, 4, 1, 16]);
    }

    #[test]
    fn jobs_leave_half_of_a_stop_to_the_snapshot_of_one_build() {
        let grace = |seconds, runs_one_build| stop_grace(Duration::from_secs(seconds), runs_one_build).as_secs();
        assert_eq!([grace(9, false), grace(60, false), grace(60, true)], [5, 56, 20]);
        let of_member = |seconds| member_stop_timeout(Duration::from_secs(seconds)).as_millis();
        assert_eq!([1, 9].map(of_member), [900, 8500]);
    }
}
