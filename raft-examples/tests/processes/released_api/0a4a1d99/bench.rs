//! Uses the public items that 0a4a1d99 added to `raft_actor_bench`.

use std::process::ExitCode;

use raft_actor_bench::entities::run_bank_host;
use raft_actor_bench::waiters_and_timers::ActorsBench;

use super::super::any;

fn run_bank_host_api() {
    let _: ExitCode = run_bank_host();
}

fn actors_bench_api() {
    let _: bool = any::<ActorsBench>().ordered;
}
