//! Measures throughput, latency and failover of clusters; see `raft-bench --help`.
//!
//! The benchmark's dependencies take as long to build as everything else here, so they are behind a cargo feature. If
//! this program was built without that feature, it rebuilds itself with the feature and runs again with the same
//! arguments.

use std::process::ExitCode;

#[cfg(feature = "bench")]
fn main() -> ExitCode {
    #[cfg(not(feature = "tls"))]
    if std::env::args().any(|arg| arg == "--tls") {
        return rebuild();
    }
    measure::main()
}

#[cfg(not(feature = "bench"))]
fn main() -> ExitCode {
    rebuild()
}

#[cfg(not(all(feature = "bench", feature = "tls")))]
fn rebuild() -> ExitCode {
    raft_examples::rebuild::Rebuild {
        // Some of the measured nodes are processes of raft-kv. This program looks for that binary in its own directory.
        programs: &["raft-bench", "raft-kv"],
        features: "bench",
        profile: Some(if cfg!(debug_assertions) { "dev" } else { "full" }),
        purpose: "the packages for measuring",
    }
    .run()
}

#[cfg(feature = "bench")]
mod measure {
    use std::process::ExitCode;

    use clap::Parser;
    use raft_examples::bench::options::RaftBench;
    use raft_examples::bench::run;
    use raft_examples::bench::waiters_and_timers::{self, ActorsBench};
    use raft_examples::output::log_to_stderr;
    use tokio::task::LocalSet;

    /// `actors` is no variant of the other commands' enum, because programs match all variants of that.
    async fn run_command() -> Result<(), Box<dyn std::error::Error>> {
        if std::env::args_os().nth(1).is_some_and(|command| command == "actors") {
            return waiters_and_timers::run(ActorsBench::parse_from(std::env::args_os().skip(1))).await;
        }
        Ok(run(RaftBench::parse()).await?)
    }

    /// The clients run on this thread, and the nodes on threads of their own.
    #[tokio::main(flavor = "current_thread")]
    pub(super) async fn main() -> ExitCode {
        let log = log_to_stderr("warn");
        // Run in a LocalSet, because it makes wake-ups from other threads cheap: each only adds a task to a queue, and
        // only the first of many wakes this thread.
        match LocalSet::new().run_until(run_command()).await {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                log.lines().push_line(format_args!("raft-bench: {error}"));
                ExitCode::FAILURE
            }
        }
    }
}
