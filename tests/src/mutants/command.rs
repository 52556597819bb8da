//! The actions of `raft-mutants`.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use serde_json::json;

use super::mutation_list::{ListError, Mutation, StaleMutation, disabled_self_checks, mutations};
use super::options::Options;
use super::report::{HEAD, MutationResult};
use super::seed_search::{Outcome, SearchLimits, explore_scope};
use super::switches::add_behind_switches;
use super::workspace;
use super::workspace_copy::{WorkspaceCopy, WorkspaceCopyError};

/// Number of seeds that must pass without a mutation. Otherwise a failure would say nothing about a mutation.
const BASELINE_SEEDS: u64 = 32;
/// Time limit for a run of `raft-sim`. Even thousands of seeds take less time, so only an endless loop exceeds it.
const WAIT_MAX: Duration = Duration::from_secs(3_600);

/// Why `raft-mutants` ends without results.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A list of mutations cannot be read.
    #[error(transparent)]
    List(#[from] ListError),
    /// A change that is combined with every mutation does not apply any more.
    #[error(transparent)]
    Misfit(#[from] StaleMutation),
    /// The copy of the workspace cannot be created or built.
    #[error(transparent)]
    Workshop(#[from] WorkspaceCopyError),
    /// The results cannot be written.
    #[error("cannot write what was found: {0}")]
    Write(#[from] io::Error),
    /// No mutation has this text in its name.
    #[error("no mutation has {0} in its name; --list names them all")]
    Unknown(String),
    /// A check of the simulation fails even without a mutation.
    #[error("the check {by} fails without any mutation (seed {seed}): {what}")]
    Baseline {
        /// The name of the invariant that was violated.
        by: String,
        /// The seed of the run that failed.
        seed: u64,
        /// The description of the violation.
        what: String,
    },
    /// `raft-sim` gives no result for the unchanged code.
    #[error("there is no result without any mutation: {0}")]
    NoBaseline(String),
}

/// Carries out the command line. The results go to `out`, the progress to standard error.
///
/// # Errors
/// If the mutations cannot be tested, or the results cannot be written.
pub fn main(options: &Options, out: &mut dyn Write) -> Result<ExitCode, Error> {
    let wanted = selected_mutations(options)?;
    if options.list {
        for mutation in &wanted {
            writeln!(out, "{}\n    {}", mutation.name, mutation.breaks)?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    let beside = if options.second_opinion { Vec::new() } else { disabled_self_checks(&workspace())? };
    let mut copy = WorkspaceCopy::open(&workspace(), options.workshop.clone())?;
    if options.check {
        let broken = compile_errors(&wanted.iter().collect::<Vec<_>>(), &beside, &mut copy)?;
        broken.iter().try_for_each(|complaint| writeln!(out, "{complaint}"))?;
        writeln!(out, "{} of {} mutations compile", wanted.len() - broken.len(), wanted.len())?;
        return Ok(if broken.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE });
    }
    let limits = search_limits(options);
    let mut texts = BTreeMap::new();
    beside.iter().try_for_each(|each| each.apply(|file| copy.original(file), &mut texts))?;
    let switched = add_behind_switches(&wanted, |file| copy.original(file), &mut texts)?;
    let name = if options.verify { "raft-verify" } else { "raft-sim" };
    eprintln!("building {name} with {} mutations behind switches", switched.len());
    copy.change(&texts)?;
    let program = copy.build_program(name)?;
    if !options.skip_baseline && !options.verify {
        check_baseline(&program, &limits)?;
    }
    if !options.json {
        writeln!(out, "{HEAD}")?;
    }
    let begun = Instant::now();
    let mut rows = Vec::new();
    // The mutations without a switch come last, because their builds replace the program.
    let (first, last): (Vec<_>, Vec<_>) = wanted.iter().partition(|mutation| switched.contains(mutation.name.as_str()));
    for mutation in first.into_iter().chain(last) {
        let begun = Instant::now();
        let is_built = switched.contains(mutation.name.as_str());
        let outcome = match if is_built { Ok(()) } else { build_alone(mutation, &beside, &mut copy, name) } {
            Err(reason) => Outcome::Failed { reason },
            Ok(()) => match mutation.scope.as_ref().filter(|_| options.verify) {
                Some(scope) => explore_scope(&program, scope, &mutation.name),
                None => limits.run_with_switch(&program, &mutation.flags, &mutation.name),
            },
        };
        let row = MutationResult { mutation: mutation.clone(), outcome, took: begun.elapsed() };
        if options.json {
            writeln!(out, "{}", row.to_json())?;
        } else {
            writeln!(out, "{row}")?;
            eprintln!("    {}", row.detail());
        }
        out.flush()?;
        rows.push(row);
    }
    print_summary(options, &rows, begun.elapsed(), out)?;
    Ok(if rows.iter().all(MutationResult::is_caught) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn selected_mutations(options: &Options) -> Result<Vec<Mutation>, Error> {
    let mut all = mutations(&workspace())?;
    for name in &options.only {
        if !all.iter().any(|mutation| mutation.name.contains(name)) {
            return Err(Error::Unknown(name.clone()));
        }
    }
    all.retain(|mutation| options.only.is_empty() || options.only.iter().any(|name| mutation.name.contains(name)));
    all.retain(|mutation| !options.verify || mutation.scope.is_some());
    Ok(all)
}

/// Returns a complaint for each mutation that does not compile. Mutations of different lines are checked together, and
/// a batch that fails is checked again in halves.
fn compile_errors(all: &[&Mutation], beside: &[Mutation], copy: &mut WorkspaceCopy) -> Result<Vec<String>, Error> {
    let mut texts = BTreeMap::new();
    let mut batch = Vec::new();
    let mut later = Vec::new();
    let mut broken = Vec::new();
    for mutation in beside {
        mutation.apply(|file| copy.original(file), &mut texts)?;
    }
    for mutation in all.iter().copied() {
        let mut with_it = texts.clone();
        match mutation.apply(|file| copy.original(file), &mut with_it) {
            Ok(()) => {
                texts = with_it;
                batch.push(mutation);
            }
            Err(misfit) if batch.is_empty() => broken.push(format!("{}: {misfit}", mutation.name)),
            Err(_) => later.push(mutation),
        }
    }
    copy.change(&texts)?;
    let halves = match (copy.check(), &batch[..]) {
        (Ok(()), _) => Vec::new(),
        (Err(WorkspaceCopyError::DoesNotCompile(_)), [_, _, ..]) => batch.chunks(batch.len().div_ceil(2)).collect(),
        (Err(error @ WorkspaceCopyError::DoesNotCompile(_)), [only]) => {
            broken.push(format!("{}: {error}", only.name));
            Vec::new()
        }
        (Err(error), _) => return Err(error.into()),
    };
    for rest in halves.into_iter().chain([&later[..]]).filter(|rest| !rest.is_empty()) {
        broken.extend(compile_errors(rest, beside, copy)?);
    }
    Ok(broken)
}

fn search_limits(options: &Options) -> SearchLimits {
    let mut flags = vec!["--virtual-seconds".to_owned(), options.virtual_seconds.to_string()];
    if let Some(faults) = &options.faults {
        flags.extend(["--faults".to_owned(), faults.clone()]);
    }
    SearchLimits { seeds_max: options.seeds_max, flags, patience: WAIT_MAX }
}

fn check_baseline(program: &Path, limits: &SearchLimits) -> Result<(), Error> {
    eprintln!("running {BASELINE_SEEDS} seeds without a mutation");
    let limits = SearchLimits { seeds_max: BASELINE_SEEDS, ..limits.clone() };
    match limits.run(program, &[]) {
        Outcome::Survived { .. } => Ok(()),
        Outcome::Caught { by, what, seeds } => Err(Error::Baseline { by, what, seed: seeds - 1 }),
        Outcome::Failed { reason } => Err(Error::NoBaseline(reason)),
    }
}

/// Builds a program with only this mutation.
fn build_alone(mutation: &Mutation, beside: &[Mutation], copy: &mut WorkspaceCopy, name: &str) -> Result<(), String> {
    let mut texts = BTreeMap::new();
    for each in beside.iter().chain([mutation]) {
        each.apply(|file| copy.original(file), &mut texts)
            .map_err(|misfit| format!("it does not apply any more: {misfit}"))?;
    }
    copy.change(&texts).map_err(|error| error.to_string())?;
    copy.build_program(name).map(drop).map_err(|error| error.to_string())
}

fn print_summary(options: &Options, rows: &[MutationResult], took: Duration, out: &mut dyn Write) -> io::Result<()> {
    let named = |is: fn(&Outcome) -> bool| -> Vec<&str> {
        let rows = rows.iter().filter(|row| is(&row.outcome));
        rows.map(|row| row.mutation.name.as_str()).collect()
    };
    let caught = named(|outcome| matches!(outcome, Outcome::Caught { .. }));
    let survived = named(|outcome| matches!(outcome, Outcome::Survived { .. }));
    let failed = named(|outcome| matches!(outcome, Outcome::Failed { .. }));
    if options.json {
        let summary = json!({
            "mutations": rows.len(), "caught": caught.len(), "survived": survived, "failed": failed,
            "seconds": took.as_secs_f64(),
        });
        return writeln!(out, "{summary}");
    }
    writeln!(out, "\n{} of {} mutations caught in {} s", caught.len(), rows.len(), took.as_secs())?;
    if !survived.is_empty() {
        writeln!(out, "survived, so the checks or the simulated events have a gap: {}", survived.join(", "))?;
    }
    if !failed.is_empty() {
        writeln!(out, "to be corrected in tests/mutations: {}", failed.join(", "))?;
    }
    Ok(())
}
