//! `raft-bench state`: what a snapshot, a backup and a new member cost when the state is large.

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::Command;
use std::time::{Duration, Instant};

use clap::Parser;
use futures_util::future::{Either, select};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use raft_transport::RemoteClient;
use serde_json::{Map, Value, json};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::cluster::SLOW_TIMING;
use super::kv_protocol::{Command::Put, Kv};
use super::options::RaftBench;
use super::process_cluster::ProcessCluster;
use super::result_row::rounded;

/// The pause between two writes of the client whose longest wait is measured.
const PROBE_EVERY: Duration = Duration::from_millis(5);
/// The state is written in batches of about this size, several at a time.
const BATCH_BYTES: usize = 256 << 10;
const BATCHES_IN_FLIGHT: usize = 4;

/// Measures a snapshot, a backup and a new member of three `raft-kv` processes, each against a synced copy of the same
/// bytes. One client writes every 5 ms meanwhile. Needs room for twelve times the state.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-bench state", bin_name = "raft-bench state", version)]
#[command(after_help = "Example:\n  raft-bench state --keys 1000000,10000000 --payload 16")]
#[non_exhaustive]
pub struct StateBench {
    /// Number of keys; rows for each number
    #[arg(long, default_value = "25000,250000", value_delimiter = ',', value_name = "N,N,..", value_parser = clap::value_parser!(u32).range(2000..))]
    pub keys: Vec<u32>,
    /// Size of each value, in bytes
    #[arg(long, default_value_t = 4000, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(..=1_000_000))]
    pub payload: u32,
    /// Directory for the data. It is stored in a new subdirectory, which is removed at the end
    /// [default: the system's directory for temporary files]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Print one JSON object per line
    #[arg(long)]
    pub json: bool,
}

/// Runs the measurement, and prints its results.
///
/// # Errors
/// If a node cannot start, or if a request fails.
pub async fn run(options: StateBench) -> Result<(), Box<dyn Error>> {
    for keys in &options.keys {
        let row = measure(&options, *keys).await?;
        writeln!(io::stdout(), "{}", if options.json { row.to_string() } else { describe(&row) })?;
    }
    Ok(())
}

async fn measure(options: &StateBench, keys: u32) -> Result<Value, Box<dyn Error>> {
    let settings = RaftBench { data_dir: options.data_dir.clone(), ..RaftBench::parse_from(["raft-bench"]) };
    let mut cluster = ProcessCluster::start(&settings, SLOW_TIMING).await?;
    // The longest write is a result, so a slow one must not fail.
    let kv = cluster.client().await?.into_inner().with_timeout(Duration::from_secs(600));
    fill(&kv, keys, options.payload as usize).await?;
    cluster.wait_until_applied().await?;
    // Let automatic snapshots end, so that they are not part of what is measured.
    for id in 1..=3 {
        run_to_end(cluster.raftctl(id, &["snapshot"])).await?;
    }
    let leader = cluster.leader().await?;
    let meter = cluster.resource_meter();
    let resting_bytes = meter.node_resident_bytes().unwrap_or(0);
    let backup = cluster.directory().join("backup");
    let copy = cluster.directory().join("copy");

    let mut steps = Map::new();
    let probe = async || put(&kv).await;
    probe().await?;
    steps.insert("snapshot".into(), time(probe, run_to_end(cluster.raftctl(leader, &["snapshot"]))).await?);
    let save = cluster.raftctl(leader, &["backup", &backup.to_string_lossy()]);
    steps.insert("backup".into(), time(probe, run_to_end(save)).await?);
    let state_bytes = fs::metadata(&backup)?.len();
    let copied = async { spawn_blocking(move || copy_and_sync(&backup, &copy)).await? };
    steps.insert("copy".into(), time(probe, copied).await?);
    let add = cluster.start_new_node(leader).await?;
    let added = async {
        run_to_end(add).await?;
        cluster.wait_until_applied().await.map_err(io::Error::other)
    };
    steps.insert("new_member".into(), time(probe, added).await?);

    let peak_bytes = cluster.resource_meter().node_peak_rss_bytes().unwrap_or(0);
    Ok(json!({ "keys": keys, "payload": options.payload, "state_bytes": state_bytes, "steps": steps,
        "resting_rss_bytes": resting_bytes, "peak_rss_bytes": peak_bytes }))
}

async fn fill(kv: &RemoteClient<Kv>, keys: u32, payload: usize) -> io::Result<()> {
    let value = &"Z".repeat(payload);
    let batch = (BATCH_BYTES / (payload + 128)).max(1);
    let write_batch = |first: u32| async move {
        let puts = (first..keys).take(batch).map(|key| Put { key: format!("key-{key:09}"), value: value.clone() });
        kv.write_many(puts).await.into_iter().try_for_each(|outcome| outcome.map(drop).map_err(io::Error::other))
    };
    stream::iter((0..keys).step_by(batch)).map(write_batch).buffer_unordered(BATCHES_IN_FLIGHT).try_collect().await
}

async fn put(kv: &RemoteClient<Kv>) -> io::Result<()> {
    kv.write(Put { key: "probe".to_owned(), value: String::new() }).await.map(drop).map_err(io::Error::other)
}

/// Returns how long `work` takes, and the longest `write` meanwhile.
pub(super) async fn time(
    write: impl AsyncFn() -> io::Result<()>,
    work: impl Future<Output = io::Result<()>>,
) -> io::Result<Value> {
    let begun = Instant::now();
    let mut longest = Duration::ZERO;
    let mut work = pin!(async { work.await.map(|()| begun.elapsed()) });
    let took = loop {
        let probe = pin!(async {
            sleep(PROBE_EVERY).await;
            let sent = Instant::now();
            write().await.map(|()| sent.elapsed())
        });
        match select(work.as_mut(), probe).await {
            Either::Right((waited, _)) => longest = longest.max(waited?),
            Either::Left((took, probe)) => {
                longest = longest.max(probe.await?);
                break took?;
            }
        }
    };
    let longest_ms = rounded(longest.as_secs_f64() * 1e3, 10.0);
    Ok(json!({ "seconds": rounded(took.as_secs_f64(), 1000.0), "longest_write_ms": longest_ms }))
}

pub(super) async fn run_to_end(mut command: Command) -> io::Result<()> {
    let output = spawn_blocking(move || command.output()).await??;
    output.status.success().then_some(()).ok_or_else(|| io::Error::other(String::from_utf8_lossy(&output.stderr)))
}

/// Copies with reads and writes, because some file systems would otherwise only share the blocks.
fn copy_and_sync(from: &Path, to: &Path) -> io::Result<()> {
    let mut from = File::open(from)?;
    let mut to = File::create(to)?;
    let mut piece = vec![0; 1 << 20];
    loop {
        match from.read(&mut piece)? {
            0 => return to.sync_all(),
            count => to.write_all(&piece[..count])?,
        }
    }
}

fn describe(row: &Value) -> String {
    let number = |value: &Value| value.as_f64().unwrap_or(0.0);
    let megabytes = |field: &str| number(&row[field]) / 1e6;
    let mut text = format!(
        "{} keys, {:.0} MB; the largest node has {:.0} MB at rest, and had {:.0} MB at most",
        row["keys"],
        megabytes("state_bytes"),
        megabytes("resting_rss_bytes"),
        megabytes("peak_rss_bytes")
    );
    for step in ["copy", "snapshot", "backup", "new_member"] {
        let seconds = number(&row["steps"][step]["seconds"]);
        let longest = number(&row["steps"][step]["longest_write_ms"]);
        let copies = seconds / number(&row["steps"]["copy"]["seconds"]);
        text += &format!("\n  {step:<10} {seconds:7.2} s {copies:5.1} x copy, longest write {longest:6.1} ms");
    }
    text
}
