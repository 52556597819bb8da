//! A replicated, durable key-value service; see `raft-kv --help`.

/// With the system's allocator, a write takes a tenth more processor time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    raft_kv::main()
}
