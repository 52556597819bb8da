//! Compares the throughput between releases with that of a program that allows mixed builds.

use serde_json::json;

use super::cluster::start_cluster;
use super::{Outcome, StateKind, SwitchBench, spread};
use crate::load;
use crate::process_cluster::ProcessCluster;
use crate::report::Report;

#[derive(Clone, Copy, Default)]
struct Run {
    ops_per_s: f64,
    cpu_seconds_per_op: f64,
}

pub(super) async fn measure(bench: &SwitchBench, report: &Report) -> Outcome<()> {
    let program = std::env::current_exe()?;
    for &clients in &bench.clients {
        let mut pairs = Vec::new();
        for run in 0..bench.repeat {
            report.show_progress(&format!("throughput of {clients} clients, run {} of {}", run + 1, bench.repeat));
            // The two sides take turns to be first, so that a drift of the machine favours neither.
            let is_one_build_first = run % 2 == 0;
            let mut pair = [Run::default(); 2];
            for is_one_build in [is_one_build_first, !is_one_build_first] {
                let cluster = start_cluster(&program, StateKind::LargeValues, is_one_build, bench).await?;
                pair[usize::from(is_one_build)] = write_to(&cluster, clients, bench).await?;
            }
            pairs.push(pair);
        }
        let [without, with] = [0, 1].map(|side| spread(pairs.iter().map(|pair| pair[side].ops_per_s))[0].round());
        let [ratio, min, max] = spread(pairs.iter().map(|[without, with]| with.ops_per_s / without.ops_per_s));
        let [cpu, ..] =
            spread(pairs.iter().map(|[without, with]| with.cpu_seconds_per_op / without.cpu_seconds_per_op));
        let row = json!({
            "measured": "throughput", "clients": clients, "ops_per_s": with, "ops_per_s_without": without, "ratio": ratio, "min": min,
            "max": max, "cpu_ratio": cpu,
        });
        let text = format!(
            "{clients} clients: {with} writes/s with one build at a time, and {without} without; {ratio} ({min} .. {max}) times the \
             throughput, {cpu} times the processor time"
        );
        report.print_either(&row, &text);
    }
    Ok(())
}

async fn write_to(cluster: &ProcessCluster, clients: u16, bench: &SwitchBench) -> Outcome<Run> {
    let targets = [cluster.client().await?];
    let result = load::run(&targets, &bench.common_options(), clients.into(), &cluster.resource_meter()).await?;
    if result.errors > 0 {
        return Err(format!("{} writes have failed; measure on an idle machine", result.errors).into());
    }
    let writes = result.latencies_ns.len() as f64;
    Ok(Run { ops_per_s: writes / result.seconds, cpu_seconds_per_op: result.cpu_seconds / writes })
}
