//! Simulates whole clusters from seeds; see `raft-sim --help`.
#![forbid(unsafe_code)]

use std::io::{self, ErrorKind};
use std::process::ExitCode;

use clap::Parser;
use raft_tests::raft_sim::{self, Options};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let options = Options::parse();
    match raft_sim::main(&options, &mut io::stdout()) {
        Ok(code) => code,
        Err(error) => {
            // If the reader of the output has closed it, print nothing more.
            if error.kind() != ErrorKind::BrokenPipe {
                eprintln!("raft-sim: cannot write what was found: {error}");
            }
            ExitCode::FAILURE
        }
    }
}
