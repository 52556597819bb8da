//! Operates the cluster of any service; see `raftctl --help`.

fn main() -> std::process::ExitCode {
    raft_actor_ctl::main()
}
