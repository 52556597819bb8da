//! Operates a cluster of `raft-kv` nodes; see `raftctl --help`.

use std::io::{Write, stderr};
use std::process::ExitCode;

use raft_examples::ctl::CommandLine;

fn main() -> ExitCode {
    let command_line = CommandLine::parse();
    #[cfg(not(feature = "tls"))]
    if command_line.options.needs_tls() {
        let _ = writeln!(stderr(), "raftctl: this program was built without TLS; install it with --features tls");
        return ExitCode::FAILURE;
    }
    match command_line.run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            // Ignore a failure to write, because the exit code still reports the error. `eprintln!` would panic.
            let _ = writeln!(stderr(), "raftctl: {failure}");
            ExitCode::from(failure.exit_code())
        }
    }
}
