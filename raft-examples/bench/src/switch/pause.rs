//! Measures the pause of a switch, and the time to add a member with the same state.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::json;

use super::node::{await_charge, start_cluster};
use super::{Outcome, SwitchBench, spread};
use crate::http_client::HttpClient;
use crate::large_state::{fill, run_to_end, time};
use crate::process_cluster::ProcessCluster;
use crate::report::Report;
use crate::temporary_directory;

const VALUE_BYTES: u32 = 4_000;
/// How long a write or a step of the rollout may take. Their times are the results, so a slow one must not fail.
const PATIENCE: Duration = Duration::from_secs(600);
const READINESS_INTERVAL: Duration = Duration::from_millis(50);

struct Run {
    pause_seconds: f64,
    new_member_seconds: f64,
}

pub(super) async fn measure(bench: &SwitchBench, report: &Report) -> Outcome<()> {
    let new = std::env::current_exe()?;
    let directory = temporary_directory(bench.data_dir.as_deref())?;
    let old = directory.path().join(new.file_name().unwrap_or_default());
    // A build is known by its executable, so one more byte makes another build.
    fs::copy(&new, &old)?;
    File::options().append(true).open(&old)?.write_all(&[0])?;

    for &state_mb in &bench.state_mb {
        let mut runs = Vec::new();
        for run in 1..=bench.repeat {
            report.show_progress(&format!("switch with {state_mb} MB, run {run} of {}", bench.repeat));
            runs.push(release(start_cluster(&old, true, bench).await?, &new, state_mb).await?);
        }
        let [pause, min, max] = spread(runs.iter().map(|run| run.pause_seconds));
        let [new_member, ..] = spread(runs.iter().map(|run| run.new_member_seconds));
        let [ratio, ..] = spread(runs.iter().map(|run| run.pause_seconds / run.new_member_seconds));
        let row = json!({
            "measured": "pause", "state_mb": state_mb, "pause_seconds": pause, "min": min, "max": max,
            "new_member_seconds": new_member, "ratio": ratio,
        });
        let text = format!(
            "{state_mb} MB: writes pause for {pause} s ({min} .. {max}), which is {ratio} times the {new_member} s to add a member"
        );
        report.print_either(&row, &text);
    }
    Ok(())
}

/// Fills the cluster, rolls the new build out, and adds a member.
async fn release(mut cluster: ProcessCluster, new: &Path, state_mb: u32) -> Outcome<Run> {
    let kv = cluster.client().await?.into_inner().with_timeout(PATIENCE);
    fill(&kv, state_mb * (1_000_000 / VALUE_BYTES), VALUE_BYTES as usize).await?;
    cluster.wait_until_applied().await?;

    // The leader is replaced last, so that no failover adds to the pause.
    let leader = cluster.leader().await?;
    let [first, second] = [leader % 3 + 1, (leader + 1) % 3 + 1];
    cluster.set_program(new.to_owned());
    replace(&mut cluster, first).await?;
    // The second of three nodes is ready only after the switch.
    let switch = time(&kv, replace(&mut cluster, second)).await?;
    await_charge(&cluster, second).await?;
    replace(&mut cluster, leader).await?;
    cluster.wait_until_applied().await?;

    let add = cluster.start_new_node(cluster.leader().await?).await?;
    let added = async {
        run_to_end(add).await?;
        cluster.wait_until_applied().await.map_err(io::Error::other)
    };
    let new_member = time(&kv, added).await?;
    Ok(Run {
        pause_seconds: switch["longest_write_ms"].as_f64().unwrap_or(f64::NAN) / 1e3,
        new_member_seconds: new_member["seconds"].as_f64().unwrap_or(f64::NAN),
    })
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
