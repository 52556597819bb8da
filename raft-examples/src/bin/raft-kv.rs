//! A replicated, durable key-value service; see `raft-kv --help`.

use std::io::{Write, stderr, stdout};
use std::process::ExitCode;

use raft_examples::kv::config::ValidatedConfig;
use raft_examples::kv::options::Command;
use raft_examples::output::log_to_stderr;

/// With the system's allocator, a write takes a tenth more processor time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[actix_rt::main]
async fn main() -> ExitCode {
    let start = match ValidatedConfig::from_args_and_env() {
        Ok(start) => start,
        Err(error) => return ExitCode::from(error.print()),
    };
    if start.is_check() {
        let _warnings = log_to_stderr("warn");
        // Ignore a failure to write: the reader has exited, as in `raft-kv --check | head -1`.
        let (_, code) = match start.check_files() {
            Ok(()) => (writeln!(stdout(), "{}", start.overview()), ExitCode::SUCCESS),
            Err(failure) => (writeln!(stderr(), "raft-kv: {failure}"), ExitCode::from(failure.exit_code())),
        };
        return code;
    }
    // `raft-kv dev` prints the important events itself, so it logs only warnings. `raft-kv node` also logs its role,
    // which members it waits for, and what administrators do.
    let default_filter = match start.command {
        Command::Node(_) => "warn,raft_actor=info,raft_examples=info,raft_transport::tls=info",
        Command::Dev(_) => "warn",
    };
    let log = log_to_stderr(default_filter);
    match start.run(Some(log.lines())).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            log.lines().push_line(format_args!("raft-kv: {failure}"));
            ExitCode::from(failure.exit_code())
        }
    }
}
