//! Visits every state of the production core within bounds. `raft-verify --help` says how.

use std::process::ExitCode;

use clap::Parser;
use raft_tests::verify::{self, Options};

/// A search spends its time in large tables, which this allocator puts into huge pages.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    verify::main(&Options::parse(), &mut std::io::stdout()).unwrap_or_else(|error| {
        eprintln!("raft-verify: {error}");
        ExitCode::from(2)
    })
}
