//! The actions and the output of `raft-upgrade`.

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use serde_json::json;

use super::build_binaries::{Build, BuildError};
use super::cluster::{Cluster, ClusterError, NODES};
use super::options::{Options, Program};
use super::scraper::Scraper;
use super::watcher::{WatchRecord, Watcher};
use super::{many_groups, secret_move};
use crate::kv::checks;
use crate::kv::load::{IntervalStats, Load, LoadPlan};
use crate::mutants::workspace;

/// Number of writes that must be acknowledged between two steps.
const WRITES_BETWEEN: u64 = 100;
/// Number of writes after which the nodes must have purged their logs.
const WRITES_UNTIL_PURGE_MAX: u64 = 5_000;
/// The version of the commands of `raft-kv` that has brought watches.
const WATCHES_SINCE_VERSION: u64 = 1;
/// Maximum number of errors to print.
const ERRORS_MAX: usize = 10;

/// Why `raft-upgrade` ends without a result.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The trial of `raft-kv` replaces no disks.
    #[error("--replace-disks needs --program groups or --program bank")]
    DisksOfKv,
    /// A program cannot be built.
    #[error(transparent)]
    Build(#[from] BuildError),
    /// The cluster does not work any more.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The results cannot be written, or there is no temporary directory.
    #[error("cannot write: {0}")]
    Write(#[from] io::Error),
}

/// The record of one step of the upgrade, in which a node was restarted with another build.
struct UpgradeStep {
    node: usize,
    from: String,
    to: String,
    led: bool,
    /// How long the process took to stop.
    stopping: Duration,
    /// How long the node took from its start until it had caught up.
    returning: Duration,
    interval: IntervalStats,
}

/// Carries out the command line. The results go to `out`, the progress to standard error.
///
/// # Errors
/// If a build fails, the cluster stops working, or the results cannot be written.
pub fn main(options: &Options, out: &mut dyn Write) -> Result<ExitCode, Error> {
    if options.replace_disks && options.program == Program::Kv {
        return Err(Error::DisksOfKv);
    }
    let workspace = &workspace();
    let workshop = options.workshop.clone().unwrap_or_else(|| workspace.join("target/upgrade"));
    let from = Build::from_path_or_commit(workspace, &workshop, &options.from, options.program)?;
    let to = match &options.to {
        Some(source) => Build::from_path_or_commit(workspace, &workshop, source, options.program)?,
        None => Build::of_workspace(workspace, options.program)?,
    };
    let temporary = tempfile::Builder::new().prefix("raft-upgrade-").tempdir()?;
    let dir: PathBuf = options.data_dir.clone().unwrap_or_else(|| temporary.path().to_owned());
    let mut cluster = Cluster::new(&dir, &from, options)?;
    if options.secret {
        return secret_move::run(&mut cluster, (&from, &to), options, out);
    }
    let of_scraper = cluster.prepare_local_secret()?;
    for node in 0..NODES {
        cluster.start(node, &from)?;
    }
    if options.program != Program::Kv {
        return many_groups::run(&mut cluster, (&from, &to), options, out);
    }
    cluster.wait_for("a leader is elected", Cluster::leader)?;
    let nodes = cluster.processes.clients.clone();
    let load = Load::start(&nodes, load_plan(options));
    let scraper = Scraper::start(&nodes, &of_scraper);
    await_writes(&mut cluster, &load)?;
    let old_version = cluster.wait_for("the old build uses its commands", Cluster::settled_commands_version)?;
    let mut watcher = start_watcher(&mut cluster, old_version)?;
    let mut steps = Vec::new();
    cluster.commands_version_max = Some(old_version);
    for _ in 0..options.rounds {
        // The upgrade replaces the leader last. The downgrade replaces it first, as long as it runs the newer build.
        steps.extend(replace_all(&mut cluster, &load, (&from, &to), false, options, out)?);
        steps.extend(replace_all(&mut cluster, &load, (&to, &from), true, options, out)?);
    }
    cluster.commands_version_max = None;
    steps.extend(replace_all(&mut cluster, &load, (&from, &to), false, options, out)?);
    let new_version = cluster.wait_for("the new build uses its commands", Cluster::settled_commands_version)?;
    if watcher.is_none() {
        watcher = start_watcher(&mut cluster, new_version)?;
    }
    // The watch has to resume with the new version of commands, too.
    steps.extend(replace_all(&mut cluster, &load, (&to, &to), false, options, out)?);
    let record = load.stop(&nodes);
    let watched = watcher.map(|watcher| watcher.finish(&nodes));
    let mut wrong = checks::wrong_answers(&record);
    wrong.extend(scraper.finish());
    wrong.extend(watched.as_ref().and_then(|watched| watched.first_error(&record.operations)));
    cluster.wait_for("all nodes have applied everything", |_| checks::have_applied_all(&nodes).then_some(()))?;
    wrong.extend(checks::differing_values(&nodes, &record));
    wrong.extend(
        steps.iter().filter(|step| step.interval.longest_write.took > options.write_wait_max()).map(describe_slow_step),
    );
    print_summary(options, &steps, (&from, &to), watched.as_ref(), &wrong, out)?;
    Ok(if wrong.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

pub(super) fn load_plan(options: &Options) -> LoadPlan {
    let clients = options.clients.into();
    let pause = Duration::from_millis(1);
    LoadPlan { clients, keys: 8, reads_percent: 25, pause, timeout_ms: 5_000, retries: true, seed: 0 }
}

/// Begins a watch, if this version of commands has watches.
fn start_watcher(cluster: &mut Cluster, commands_version: u64) -> Result<Option<Watcher>, ClusterError> {
    if commands_version < WATCHES_SINCE_VERSION {
        return Ok(None);
    }
    let index = cluster.wait_for("the cluster serves watches", Cluster::listing_index)?;
    Ok(Some(Watcher::start(&cluster.processes.clients, index)))
}

/// Restarts all nodes with another build, one by one, and prints each step. The leader comes first or last.
fn replace_all(
    cluster: &mut Cluster,
    load: &Load,
    builds: (&Build, &Build),
    leader_first: bool,
    options: &Options,
    out: &mut dyn Write,
) -> Result<Vec<UpgradeStep>, Error> {
    let mut left: Vec<usize> = (0..NODES).collect();
    let mut steps = Vec::new();
    while !left.is_empty() {
        let (leader, _) = cluster.wait_for("there is a leader", Cluster::leader)?;
        let next = left.iter().position(|node| (*node == leader) == leader_first).unwrap_or(0);
        let node = left.remove(next);
        let step = upgrade_node(cluster, load, node, node == leader, builds, options)?;
        print_step(options, &step, out)?;
        steps.push(step);
    }
    Ok(steps)
}

/// Stops a node and starts it again with another build. Ends when it has caught up and clients have gone on writing.
fn upgrade_node(
    cluster: &mut Cluster,
    load: &Load,
    node: usize,
    led: bool,
    (before, after): (&Build, &Build),
    options: &Options,
) -> Result<UpgradeStep, ClusterError> {
    load.take_interval();
    let had = cluster.wait_for("the node answers", |cluster| cluster.last_log_index(node))?;
    let begun = Instant::now();
    cluster.stop(node, options.kill)?;
    let stopping = begun.elapsed();
    // On a slow machine, the clients need long for enough entries. So the time counts only from their last progress.
    while !cluster.has_purged(had) && load.writes() < WRITES_UNTIL_PURGE_MAX {
        await_writes(cluster, load)?;
    }
    cluster.wait_for("the others have purged what the node lacks", |cluster| cluster.has_purged(had).then_some(()))?;
    let begun = Instant::now();
    cluster.start(node, after)?;
    cluster.wait_for("the node has caught up", |cluster| cluster.has_caught_up(node).then_some(()))?;
    let returning = begun.elapsed();
    await_writes(cluster, load)?;
    let from = before.name.clone();
    let to = after.name.clone();
    Ok(UpgradeStep { node: node + 1, from, to, led, stopping, returning, interval: load.take_interval() })
}

pub(super) fn await_writes(cluster: &mut Cluster, load: &Load) -> Result<(), ClusterError> {
    let target = load.writes() + WRITES_BETWEEN;
    cluster.wait_for("writes are acknowledged", |_| (load.writes() >= target).then_some(()))
}

fn describe_slow_step(step: &UpgradeStep) -> String {
    let wait = &step.interval.longest_write;
    let UpgradeStep { node, to, .. } = step;
    format!("while node {node} changed to {to}, a write took {} ms: {}", wait.took.as_millis(), wait.attempts)
}

fn print_step(options: &Options, step: &UpgradeStep, out: &mut dyn Write) -> io::Result<()> {
    let UpgradeStep { node, from, to, led, stopping, returning, interval } = step;
    let write = &interval.longest_write;
    let read = &interval.longest_read;
    if options.json {
        let row = json!({
            "node": node, "from": from, "to": to, "led": led,
            "stopping_ms": ms(*stopping), "returning_ms": ms(*returning),
            "writes": interval.writes, "reads": interval.reads,
            "longest_write_ms": ms(write.took), "longest_read_ms": ms(read.took),
        });
        return writeln!(out, "{row}");
    }
    let role = if *led { "leader" } else { "follower" };
    writeln!(
        out,
        "node {node} ({role}) {from} -> {to}: stopped in {} ms, caught up in {} ms; {} writes, the longest took {} ms; {} \
         reads, the longest took {} ms",
        ms(*stopping),
        ms(*returning),
        interval.writes,
        ms(write.took),
        interval.reads,
        ms(read.took)
    )
}

fn print_summary(
    options: &Options,
    steps: &[UpgradeStep],
    (from, to): (&Build, &Build),
    watched: Option<&WatchRecord>,
    wrong: &[String],
    out: &mut dyn Write,
) -> io::Result<()> {
    let longest = steps.iter().map(|step| &step.interval.longest_write).max();
    let longest_ms = longest.map_or(0, |wait| ms(wait.took));
    let (writes, reads) = steps.iter().fold((0, 0), |(w, r), step| (w + step.interval.writes, r + step.interval.reads));
    let watch = watched.map(|watched| (watched.after, watched.changes.len(), watched.connections));
    if options.json {
        let watch = watch.map(
            |(after, changes, connections)| json!({ "after": after, "changes": changes, "connections": connections }),
        );
        let summary = json!({
            "from": from.name, "to": to.name, "steps": steps.len(), "writes": writes, "reads": reads,
            "longest_write_ms": longest_ms, "write_wait_ms_max": ms(options.write_wait_max()), "watch": watch,
            "violations": wrong,
        });
        return writeln!(out, "{summary}");
    }
    writeln!(
        out,
        "\n{writes} writes and {reads} reads while {} nodes were replaced. The longest write took {longest_ms} ms; two \
         election timeouts are {} ms",
        steps.len(),
        ms(options.write_wait_max())
    )?;
    match watch {
        Some((after, changes, connections)) => {
            writeln!(out, "A watch from index {after} got {changes} changes through {connections} connections")?;
        }
        None => writeln!(out, "No watch was open, because neither build has watches")?,
    }
    if wrong.is_empty() {
        return writeln!(out, "Nothing was lost or applied twice, and all answers are linearizable");
    }
    for error in wrong.iter().take(ERRORS_MAX) {
        writeln!(out, "\nwrong: {error}")?;
    }
    if wrong.len() > ERRORS_MAX {
        writeln!(out, "\nand {} more", wrong.len() - ERRORS_MAX)?;
    }
    Ok(())
}

fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
