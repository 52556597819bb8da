//! The actions and the output of `raft-elections`.

use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use serde_json::json;

use super::experiment::{ElectionRules, Experiment, Figure16Graph};
use super::failover_trial::{CAP, NetworkDelays, trial};
use super::options::Options;
use super::plots;
use super::summary::{Summary, ms};

/// Carries out the command line.
///
/// # Errors
/// If writing to `out` fails, or a graph cannot be drawn or written.
pub fn main(options: &Options, out: &mut dyn Write) -> io::Result<()> {
    let mut measured: Vec<(Experiment, Summary)> = Vec::new();
    if !options.json {
        writeln!(out, "timeouts       rules       median     mean      90 %      99 %       max  ms without a leader")?;
    }
    for variant in ElectionRules::ALL {
        for timeouts_ms in Figure16Graph::ALL.into_iter().flat_map(Figure16Graph::timeouts_ms) {
            let line = Experiment { timeouts_ms: *timeouts_ms, variant };
            // One range of timeouts appears in both graphs. Measure it only once.
            if measured.iter().any(|(known, _)| *known == line) {
                continue;
            }
            let summary = measure(&line, &options.network(), options.seed, options.trials);
            print_summary(options, &line, &summary, out)?;
            measured.push((line, summary));
        }
    }
    options.plot.as_deref().map_or(Ok(()), |directory| plot(&measured, directory))
}

/// Runs the trials for one line of the figure.
pub fn measure(line: &Experiment, network: &NetworkDelays, seed: u64, trials: u32) -> Summary {
    // Trials use consecutive seeds. Spread the seeds of the user first, so that neighbouring ones do not share trials.
    let first = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15);
    Summary::of((0..trials).map(|number| trial(line, network, first.wrapping_add(u64::from(number)))))
}

fn print_summary(options: &Options, line: &Experiment, summary: &Summary, out: &mut dyn Write) -> io::Result<()> {
    let median = summary.percentile(50);
    let mean = summary.mean();
    let max = summary.percentile(100);
    let p90 = summary.percentile(90);
    let p99 = summary.percentile(99);
    if options.json {
        let (min_ms, max_ms) = line.timeouts_ms;
        let row = json!({
            "timeout_ms_min": min_ms,
            "timeout_ms_max": max_ms,
            "rules": line.variant.name(),
            "broadcast_ms": options.broadcast_ms,
            "request_percent": options.request_percent,
            "seed": options.seed,
            "trials": summary.trials(),
            "elected": summary.elected(),
            "median_ms": median.map(ms),
            "mean_ms": mean.map(ms),
            "p90_ms": p90.map(ms),
            "p99_ms": p99.map(ms),
            "max_ms": max.map(ms),
        });
        return writeln!(out, "{row}");
    }
    let cell = |value: Option<Duration>| {
        value.map_or_else(|| format!("> {:.0}", ms(CAP)), |value| format!("{:.0}", ms(value)))
    };
    let cells = [median, mean, p90, p99, max].map(|value| format!("{:>9}", cell(value))).join(" ");
    writeln!(out, "{:<14} {:<9} {cells}", line.to_string(), line.variant.name())
}

/// Draws both graphs of the figure with the rules of the paper, and one that compares the rules for the widest range.
fn plot(measured: &[(Experiment, Summary)], directory: &Path) -> io::Result<()> {
    let graph = |graph: Figure16Graph| {
        let lines = graph
            .timeouts_ms()
            .iter()
            .map(|timeouts_ms| Experiment { timeouts_ms: *timeouts_ms, variant: ElectionRules::Paper });
        lines.map(|line| (line, line.to_string())).collect::<Vec<_>>()
    };
    let rules =
        ElectionRules::ALL.map(|variant| (Experiment { timeouts_ms: (150, 300), variant }, variant.name().to_owned()));
    fs::create_dir_all(directory)?;
    for (name, title, range_ms, lines) in [
        ("randomness", "Election timeouts, more or less random", 60.0..30_000.0, graph(Figure16Graph::Randomness)),
        ("timeouts", "Election timeouts, shorter or longer", 10.0..1_000.0, graph(Figure16Graph::Timeouts)),
        ("rules", "Election timeouts of 150-300 ms, by the rules of the election", 10.0..1_000.0, rules.to_vec()),
    ] {
        let of = |line: Experiment| measured.iter().find(|(known, _)| *known == line).map(|(_, summary)| summary);
        let lines: Vec<_> = lines.into_iter().filter_map(|(line, label)| Some((label, of(line)?))).collect();
        fs::write(directory.join(format!("elections-{name}.svg")), plots::draw(title, range_ms, &lines)?)?;
    }
    Ok(())
}
