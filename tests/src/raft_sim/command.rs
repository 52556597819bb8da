//! The actions and the output of `raft-sim`.

use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::Arc;

use indicatif::{ProgressBar, ProgressStyle};
use serde_json::json;

use super::event_recording::EventLogFile;
use super::options::Options;
use super::run_config::{Machine, RunConfig};
use super::seed_range::run_all;
use super::shrink::{ShrinkLimits, SmallestRun, shrink};
use super::single_run::{RunFailure, RunResult, attempt, attempt_recorded};
use super::statistics::{RunStatistics, failure_to_json, smallest_to_json};
use super::stopwatch::Stopwatch;
use crate::register::{DiskRegister, Register};

/// Carries out the command line. The results go to `out`, the progress bar to the terminal, if there is one.
///
/// # Errors
/// If writing to `out` fails.
pub fn main(options: &Options, out: &mut dyn Write) -> io::Result<ExitCode> {
    match options.on_disk {
        false => main_with::<Register>(options, out),
        true => main_with::<DiskRegister>(options, out),
    }
}

/// Carries out the command line like [`main`], with clusters of this state machine.
///
/// # Errors
/// If writing to `out` fails.
pub fn main_with<S: Machine>(options: &Options, out: &mut dyn Write) -> io::Result<ExitCode> {
    if let Some(unknown) = options.unknown_fault() {
        let planned = options.run(options.range().start).with_all_faults().planned().len();
        writeln!(out, "there is no fault {unknown}: {planned} are planned in this run, and they count from 0")?;
        return Ok(ExitCode::from(2));
    }
    let seeds = options.range();
    let jobs = options.jobs().min(usize::try_from(seeds.end - seeds.start).unwrap_or(usize::MAX));
    let since = Stopwatch::start();
    let bar = progress_bar(seeds.end - seeds.start).with_message("0 failed");
    let mut totals = RunStatistics::default();
    let mut written = Ok(());
    let recording =
        options.events.as_ref().map(|file| EventLogFile::create(file, &options.run(seeds.start).to_string()));
    let recording = recording.transpose()?.map(Arc::new);
    let make = |seed| attempt_recorded::<S>(&options.run(seed), options.trace, recording.clone());
    run_all(seeds.clone(), jobs, make, |attempt| {
        bar.inc(1);
        if written.is_ok() {
            written = bar.suspend(|| print_run(options, &attempt, out));
        }
        totals.add(attempt);
        bar.set_message(format!("{} failed", totals.failures.len()));
        let has_time = options.seconds_max.is_none_or(|max| since.real_time().as_secs() < max);
        written.is_ok() && has_time && !has_enough_failures(options, &totals)
    });
    bar.finish_and_clear();
    written?;
    recording.map_or(Ok(()), |recording| recording.finish())?;
    let effort = since.elapsed(jobs);
    if options.shrinks()
        && let Some((run, failed)) = totals.failures.values().next()
    {
        print_shrunk_run::<S>(options, run, failed, out)?;
    }
    if options.json {
        writeln!(out, "{}", totals.to_json(&effort))?;
    } else {
        totals.show(&effort, out)?;
        print_summary(options, &totals, out)?;
    }
    Ok(if totals.failures.is_empty() && totals.undecided == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn has_enough_failures(options: &Options, totals: &RunStatistics) -> bool {
    totals.failures.len() as u64 >= options.failures_max
}

/// Returns a progress bar, which is visible only if standard error is a terminal.
fn progress_bar(length: u64) -> ProgressBar {
    let bar = if length == 1 { ProgressBar::hidden() } else { ProgressBar::new(length) };
    bar.with_style(progress_style("{bar:30} {pos}/{len} seeds, {msg}, {elapsed} so far, {eta} to go"))
}

fn progress_style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the template is right")
}

/// Prints the result of a single run as soon as it is known.
fn print_run(options: &Options, attempt: &RunResult, out: &mut dyn Write) -> io::Result<()> {
    let Some(failed) = &attempt.failed else {
        if attempt.judged.undecided() > 0 && !options.json {
            writeln!(out, "seed {} has a history that could not be decided", attempt.run.seed)?;
            show_how_to_replay(&attempt.run, out)?;
        }
        return Ok(());
    };
    if options.json {
        return writeln!(out, "{}", json!({ "violation": failure_to_json(&attempt.run, failed) }));
    }
    writeln!(out, "seed {} fails: {failed}", attempt.run.seed)?;
    if !options.trace {
        show_last_events(failed, out)?;
    }
    show_how_to_replay(&attempt.run, out)
}

fn show_how_to_replay(run: &RunConfig, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "replay it with: {run} --trace")?;
    if run.entities || run.disks || run.mistakes {
        return writeln!(out);
    }
    writeln!(out, "watch it with:  {run} --events run.jsonl, and open that in raft-actor/page/raft.html\n")
}

fn show_last_events(failed: &RunFailure, out: &mut dyn Write) -> io::Result<()> {
    failed.last_events().iter().try_for_each(|line| writeln!(out, "  {line}"))
}

/// Looks for a smaller run that fails in the same way, and prints the smallest.
fn print_shrunk_run<S: Machine>(
    options: &Options,
    run: &RunConfig,
    failed: &RunFailure,
    out: &mut dyn Write,
) -> io::Result<()> {
    let bar = progress_bar(u64::MAX)
        .with_style(progress_style("{spinner} {pos} runs for a smaller one that fails, {elapsed} so far"));
    let budget = ShrinkLimits { runs: options.shrink_runs_max, jobs: options.jobs() };
    let found = shrink(run.clone(), Box::new(failed.clone()), budget, |run| {
        bar.inc(1);
        attempt::<S>(run, false).failed
    });
    bar.finish_and_clear();
    if options.json {
        return writeln!(out, "{}", json!({ "smallest": smallest_to_json(&found) }));
    }
    let seed = run.seed;
    let SmallestRun { run, failed, attempts } = &found;
    let planned = run.planned();
    writeln!(
        out,
        "the smallest run of {attempts} that fails like seed {seed}: {} servers, {} clients, {:.6} virtual seconds, {} \
         faults",
        run.nodes,
        run.clients,
        run.lasting.as_secs_f64(),
        planned.len(),
    )?;
    planned.iter().try_for_each(|fault| writeln!(out, "  {fault}"))?;
    writeln!(out, "{failed}")?;
    show_last_events(failed, out)?;
    show_how_to_replay(run, out)
}

fn print_summary(options: &Options, totals: &RunStatistics, out: &mut dyn Write) -> io::Result<()> {
    let missing: Vec<&str> = totals.faults.iter().filter(|(_, count)| **count == 0).map(|(kind, _)| *kind).collect();
    if !missing.is_empty() {
        writeln!(out, "never happened, so nothing is known of it: {}", missing.join(", "))?;
    }
    let wanted = options.range().end - options.range().start;
    if totals.seeds < wanted {
        let limit = if has_enough_failures(options, totals) { "--failures-max" } else { "--seconds-max" };
        writeln!(out, "{} seeds were not run any more ({limit})", wanted - totals.seeds)?;
    }
    if totals.undecided > 0 {
        let advice = "fewer requests on a key make it easier: fewer --clients, fewer --virtual-seconds";
        writeln!(
            out,
            "{} histories could not be decided: they may or may not be linearizable; {advice}",
            totals.undecided
        )?;
    }
    if totals.failures.is_empty() {
        return writeln!(out, "everything {}held", if totals.undecided == 0 { "" } else { "else " });
    }
    let seeds: Vec<String> = totals.failures.keys().map(ToString::to_string).collect();
    writeln!(out, "{} failed: {}", seeds.len(), seeds.join(", "))
}
