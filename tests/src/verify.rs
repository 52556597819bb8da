//! The command line and the output of `raft-verify`, which runs the scopes of `raft_explorer`.

use std::io::{self, Write};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Parser;
use clap::builder::PossibleValuesParser;
use indicatif::{HumanBytes, HumanCount, ProgressBar};
use raft_explorer::{Counterexample, Progress, Report, Scope, ScopeSize, SearchOptions, scopes};
use serde_json::{Value, json};

/// Visits every state that three production cores can reach within the bounds of a scope: every order of messages,
/// losses, repetitions, timeouts, syncs and crashes. Each step has to fit the specification.
///
/// The exit code is 0 if all scopes are complete and none is violated, and 1 otherwise.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-verify", version)]
pub struct Options {
    /// Runs only this scope; may be repeated [default: all small and medium ones]
    #[arg(long, value_name = "NAME", hide_possible_values = true)]
    #[arg(value_parser = PossibleValuesParser::new(scopes().iter().map(|scope| scope.name)))]
    pub scope: Vec<String>,
    /// Lists the scopes without running them
    #[arg(long)]
    pub list: bool,
    /// Prints one JSON object for each scope
    #[arg(long)]
    pub json: bool,
    /// A scope ends incomplete when the process uses more memory than this
    #[arg(long, value_name = "MB", default_value_t = 4_000)]
    pub memory_mb: usize,
    /// Number of threads [default: one for each core]
    #[arg(long, value_name = "N")]
    pub threads: Option<NonZeroUsize>,
    /// Saves the first counterexample as a recording, which the page plays
    #[arg(long, value_name = "FILE")]
    pub events: Option<PathBuf>,
}

/// Carries out the command line. The results go to `out`, the progress to standard error if that is a terminal.
///
/// # Errors
/// If the results or the recording cannot be written.
pub fn main(options: &Options, out: &mut dyn Write) -> io::Result<ExitCode> {
    let is_wanted = |scope: &&Scope| match options.scope.is_empty() {
        true => options.list || scope.size < ScopeSize::Long,
        false => options.scope.iter().any(|name| name == scope.name),
    };
    let mut do_all_hold = true;
    let mut events = options.events.as_deref();
    for scope in scopes().iter().filter(is_wanted) {
        if options.list {
            let name = scope.name;
            let size = format!("{:?}", scope.size).to_lowercase();
            let about = scope.about;
            match options.json {
                true => writeln!(out, "{}", json!({ "scope": name, "size": size, "about": about }))?,
                false => writeln!(out, "{name:26}{size:8}{about}")?,
            }
            continue;
        }
        let begun = Instant::now();
        let report = explore(scope, options);
        match options.json {
            true => writeln!(out, "{}", to_json(scope, &report, begun.elapsed()))?,
            false => print_report(scope, &report, begun.elapsed(), out)?,
        }
        if let Some(found) = report.counterexample.as_ref().filter(|found| !found.recording.is_empty()) {
            events.take().map_or(Ok(()), |path| save_recording(path, scope, found))?;
        }
        do_all_hold &= is_complete(scope, &report);
    }
    if let Some(path) = events.filter(|_| !options.list) {
        eprintln!("{} was not written, because no scope with cores has a counterexample", path.display());
    }
    Ok(if do_all_hold { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn explore(scope: &Scope, options: &Options) -> Report {
    let line = ProgressBar::new_spinner();
    let on_progress = |Progress { states, depth, memory_bytes }| {
        let states = HumanCount(states);
        let memory = HumanBytes(memory_bytes as u64);
        line.set_message(format!(
            "{}: {states} states, depth {depth}, {memory}, {} s",
            scope.name,
            line.elapsed().as_secs()
        ));
    };
    let threads = options.threads.or(std::thread::available_parallelism().ok()).map_or(1, NonZeroUsize::get);
    let memory_bytes_max = options.memory_mb.saturating_mul(1_000_000);
    let history_bytes_max = (memory_bytes_max / 2).min(2_000_000_000);
    let report =
        scope.explore(SearchOptions { threads, memory_bytes_max, history_bytes_max, on_progress: &on_progress });
    line.finish_and_clear();
    report
}

fn is_complete(scope: &Scope, report: &Report) -> bool {
    report.is_exhausted && scope.missing_witnesses(report).is_empty()
}

fn to_json(scope: &Scope, report: &Report, took: Duration) -> Value {
    let violation =
        report.counterexample.as_ref().map(|Counterexample { violation, steps, is_confirmed, story, .. }| {
            json!({
                "invariant": violation.invariant, "what": violation.what, "steps": steps, "replayed": is_confirmed,
                "story": story,
            })
        });
    json!({
        "scope": scope.name, "states": report.states, "complete": is_complete(scope, report),
        "seconds": took.as_secs_f64(), "violation": violation, "depth": report.depth,
        "memory_bytes": report.memory_bytes, "missing_witnesses": scope.missing_witnesses(report),
    })
}

fn print_report(scope: &Scope, report: &Report, took: Duration, out: &mut dyn Write) -> io::Result<()> {
    let missing = scope.missing_witnesses(report);
    let verdict = match &report.counterexample {
        Some(found) => format!("VIOLATED after {} steps", found.steps),
        None if !report.is_exhausted => "INCOMPLETE: out of memory; raise --memory-mb".to_owned(),
        None if !missing.is_empty() => format!("INCOMPLETE: the bounds are too narrow for: {}", missing.join("; ")),
        None => "complete".to_owned(),
    };
    let states = HumanCount(report.states).to_string();
    let seconds = took.as_secs_f64();
    writeln!(out, "{:26}{states:>12} states {seconds:6.1} s  {verdict}", scope.name)?;
    let Some(found) = &report.counterexample else { return Ok(()) };
    writeln!(out, "\n# {}\n{}\n", found.violation, found.story.join("\n"))?;
    if !found.is_confirmed {
        writeln!(out, "# New cores did not repeat this failure, so the comparison of states leaves out too much.\n")?;
    }
    Ok(())
}

fn save_recording(path: &Path, scope: &Scope, found: &Counterexample) -> io::Result<()> {
    let by = format!("raft-verify --scope {}: {}", scope.name, found.violation);
    let head = json!({ "event": "recording", "version": 1, "by": by, "common_clock": true });
    let lines: String = std::iter::once(&head).chain(&found.recording).map(|line| format!("{line}\n")).collect();
    std::fs::write(path, lines).map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}
