//! The command line of `raft-mutants`.

use std::path::PathBuf;

use clap::Parser;

/// Breaks this project's code on purpose, one rule at a time, and counts the seeds until `raft-sim` fails. The
/// mutations in `tests/mutations` are built into a copy of the workspace, each behind a switch.
///
/// The exit code is 0 if all mutations were caught, and 1 if one survived, does not compile or does not apply any more.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-mutants", version, after_help = EXAMPLE)]
pub struct Options {
    /// Only mutations with this text in their names; may be repeated
    #[arg(long, value_name = "NAME")]
    pub only: Vec<String>,
    /// Lists the mutations and the rules that they break, without running them
    #[arg(long)]
    pub list: bool,
    /// Only checks that the mutations compile
    #[arg(long)]
    pub check: bool,
    /// Runs raft-verify instead of raft-sim, for the mutations that name a scope
    #[arg(long)]
    pub verify: bool,
    /// A mutation survives if this many seeds find nothing
    #[arg(long, value_name = "N", default_value_t = 2_000, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub seeds_max: u64,
    /// How long faults occur in each run, in virtual time
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    pub virtual_seconds: u64,
    /// The kinds of faults [default: determined by the seed]
    #[arg(long, value_name = "KIND,..")]
    pub faults: Option<String>,
    /// Lets members check themselves after every step, and stop after a violation, as in production. By default they do
    /// not, so that the simulation has to find the violation
    #[arg(long)]
    pub second_opinion: bool,
    /// The directory for the copy and its builds, which remain for the next time [default: a temporary directory]
    #[arg(long, value_name = "DIR")]
    pub workshop: Option<PathBuf>,
    /// Does not check first whether the unchanged code passes
    #[arg(long)]
    pub skip_baseline: bool,
    /// Prints one JSON object per line: one for each mutation, then a summary
    #[arg(long)]
    pub json: bool,
}

const EXAMPLE: &str = "\
Examples:
  raft-mutants
  raft-mutants --only no_op --only commits --workshop target/mutants
  raft-mutants --list";
