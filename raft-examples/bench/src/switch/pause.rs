//! Measures the pause of a switch, and the time to add a member with the same state.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use futures_util::stream::{self, StreamExt, TryStreamExt};
use serde_json::json;

use super::cluster::{await_charge, start_cluster};
use super::nodes::{PARTS_PER_MB, PATIENCE};
use super::{Outcome, StateKind, SwitchBench, spread};
use crate::http_client::HttpClient;
use crate::large_state::{run_to_end, time};
use crate::process_cluster::ProcessCluster;
use crate::report::Report;
use crate::temporary_directory;

const PARTS_IN_FLIGHT: usize = 2;
const READINESS_INTERVAL: Duration = Duration::from_millis(50);

struct Run {
    pause_seconds: f64,
    /// `None` for entities, whose new host gets only some of the shards.
    new_member_seconds: Option<f64>,
}

pub(super) async fn measure(bench: &SwitchBench, report: &Report) -> Outcome<()> {
    let new = bench.program.clone().map_or_else(std::env::current_exe, std::path::absolute)?;
    let directory = temporary_directory(bench.data_dir.as_deref())?;
    let old = directory.path().join(new.file_name().unwrap_or_default());
    // A build is known by its executable, so one more byte makes another build.
    fs::copy(&new, &old).map_err(|error| format!("cannot copy {}: {error}", new.display()))?;
    File::options().append(true).open(&old)?.write_all(&[0])?;

    for &kind in bench.kinds() {
        for &state_mb in &bench.state_mb {
            let mut runs = Vec::new();
            for run in 1..=bench.repeat {
                report.show_progress(&format!("switch with {state_mb} MB of {kind}, run {run} of {}", bench.repeat));
                runs.push(release(start_cluster(&old, kind, true, bench).await?, &new, kind, state_mb).await?);
            }
            print_row(report, kind, state_mb, &runs);
        }
    }
    Ok(())
}

fn print_row(report: &Report, kind: StateKind, state_mb: u32, runs: &[Run]) {
    let [pause, min, max] = spread(runs.iter().map(|run| run.pause_seconds));
    let mut row = json!({
        "measured": "pause", "state": kind.to_string(), "state_mb": state_mb, "pause_seconds": pause, "min": min, "max": max,
    });
    let mut text = format!("{state_mb} MB of {kind}: writes pause for {pause} s ({min} .. {max})");
    if let Some(times) = runs.iter().map(|run| run.new_member_seconds).collect::<Option<Vec<_>>>() {
        let [new_member, ..] = spread(times.into_iter());
        row["new_member_seconds"] = json!(new_member);
        text += &format!(", and adding a member takes {new_member} s");
    }
    report.print_either(&row, &text);
}

/// Fills the cluster, rolls the new build out, and adds a member.
async fn release(mut cluster: ProcessCluster, new: &Path, kind: StateKind, state_mb: u32) -> Outcome<Run> {
    // The leader is replaced last, so that no failover adds to the pause.
    let leader = cluster.leader().await?;
    let [first, second] = [leader % 3 + 1, (leader + 1) % 3 + 1];
    fill(&HttpClient::new(cluster.http_address(leader)), state_mb).await?;
    cluster.wait_until_applied().await?;
    cluster.set_program(new.to_owned());
    // Let automatic snapshots end, so that they are not part of what is measured.
    for id in 1..=3 {
        run_to_end(cluster.raftctl(id, &["snapshot"])).await?;
    }

    replace(&mut cluster, first).await?;
    // The second of three nodes is ready only after the switch.
    let http = HttpClient::new(cluster.http_address(leader));
    let switch = time(async || probe(&http).await, replace(&mut cluster, second)).await?;
    let pause_seconds = switch["longest_write_ms"].as_f64().unwrap_or(f64::NAN) / 1e3;
    await_charge(&cluster, kind, second).await?;
    if kind == StateKind::Entities {
        return Ok(Run { pause_seconds, new_member_seconds: None });
    }
    replace(&mut cluster, leader).await?;
    cluster.wait_until_applied().await?;

    let add = cluster.start_new_node(cluster.leader().await?).await?;
    let added = async {
        run_to_end(add).await?;
        cluster.wait_until_applied().await.map_err(io::Error::other)
    };
    let http = HttpClient::new(cluster.http_address(second));
    let new_member = time(async || probe(&http).await, added).await?;
    Ok(Run { pause_seconds, new_member_seconds: new_member["seconds"].as_f64() })
}

async fn fill(http: &HttpClient, state_mb: u32) -> Result<(), String> {
    let add = async |part| http.request(&format!("POST /fill/{part}"), &[], &[200]).await;
    stream::iter(0..state_mb * PARTS_PER_MB).map(add).buffer_unordered(PARTS_IN_FLIGHT).try_collect().await
}

async fn probe(http: &HttpClient) -> io::Result<()> {
    http.request("POST /probe", &[], &[200]).await.map_err(io::Error::other)
}

/// Restarts a node with the cluster's present program, and waits until it is ready. This never blocks the thread, because the client
/// whose writes are timed runs on it.
async fn replace(cluster: &mut ProcessCluster, id: u64) -> io::Result<()> {
    cluster.kill(id);
    cluster.restart(id).map_err(io::Error::other)?;
    let http = HttpClient::new(cluster.http_address(id));
    let give_up = Instant::now() + PATIENCE;
    while let Err(error) = http.request("GET /health/ready", &[], &[200]).await {
        if Instant::now() > give_up {
            return Err(io::Error::other(format!("node {id} does not become ready with the new build: {error}")));
        }
        tokio::time::sleep(READINESS_INTERVAL).await;
    }
    Ok(())
}
