//! Measures what supervision costs a bank over HTTP: without panics, with one in a hundred calls, and for a large entity.

use std::env;

use serde_json::json;

use super::bank_processes::{BankCluster, LARGE_ACCOUNT, Request};
use super::{EntitiesBench, Outcome};
use crate::options::RaftBench;
use crate::report::Report;
use crate::result_row::{median, rounded};

const LARGE_NOTES: &[u8] = br#"{"notes":100000}"#;

pub(super) async fn measure(bench: &EntitiesBench, report: &Report) -> Outcome<()> {
    let program = env::current_exe()?;
    let options = RaftBench { groups: None, ..bench.common_options() };
    report.show_progress("starting a bank without supervision, and one with it");
    let plain = BankCluster::start((&program, None), bench.shards, bench, &options).await?;
    let supervised = BankCluster::start((&program, Some("--supervised")), bench.shards, bench, &options).await?;
    for bank in [&plain, &supervised] {
        bank.post(&format!("POST /accounts/{LARGE_ACCOUNT}/deposit"), LARGE_NOTES).await?;
    }
    let sides = [(&plain, false), (&supervised, false), (&supervised, true)];
    for (request, name) in [(Request::Deposit, "deposit"), (Request::Transfer, "transfer"), (Request::Large, "large")] {
        // For each side and run: the requests per second, the processor time of each, and the memory of the largest host.
        let mut runs = [(); 3].map(|()| Vec::new());
        for run in 0..bench.repeat as usize {
            report.show_progress(&format!("supervision, {name}, run {} of {}", run + 1, bench.repeat));
            for at in (0..3).map(|turn| (run + turn) % 3) {
                let (bank, panics) = sides[at];
                let [rate, _, _, cpu_us] = bank.measure(request, panics, &options).await?;
                runs[at].push([rate, cpu_us, bank.resident_bytes() as f64]);
            }
        }
        for (own, panics) in [(&runs[1], false), (&runs[2], true)] {
            let ratios = |at: usize| Vec::from_iter(own.iter().zip(&runs[0]).map(|(own, plain)| own[at] / plain[at]));
            let [ratio, cpu, memory] = [0, 1, 2].map(|at| rounded(median(ratios(at)), 100.0));
            let [min, max] =
                [f64::min, f64::max].map(|pick| rounded(ratios(0).into_iter().fold(f64::NAN, pick), 100.0));
            let rate = median(own.iter().map(|run| run[0]).collect()).round();
            let row = json!({
                "measured": "supervision", "request": name, "panics": panics, "ops_per_s": rate, "ratio": ratio, "min": min, "max": max,
                "cpu_ratio": cpu, "memory_ratio": memory,
            });
            let panics = if panics { "1 % panic" } else { "no panics" };
            let text = format!(
                "supervised, {name}, {panics}: {rate} requests/s, {ratio} ({min} .. {max}) times those without supervision; \
                 {cpu} times the processor time, {memory} times the memory"
            );
            report.print_either(&row, &text);
        }
    }
    Ok(())
}
