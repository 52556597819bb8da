//! Uses every public item that raft-examples and `raft_transport::tls` had in commit f00ddb2, and in a folder for each
//! later release what it added, also to the server and SQLite. Programs that compiled with these commits must still
//! compile.
//!
//! If a line no longer compiles, correct the API, not this list. `tests/tests/released/api` has the other crates.
#![allow(dead_code, deprecated, clippy::all, reason = "it is compiled, and that is all")]

/// Requires that the type implements these traits.
macro_rules! implements {
    ($type:ty: $($traits:tt)+) => {{
        fn is<T: $($traits)+>() {}
        is::<$type>();
    }};
}

mod a7a3dc3d;
#[path = "0a4a1d99/mod.rs"]
mod added_in_0a4a1d99;
#[path = "5cf14c36/mod.rs"]
mod added_in_5cf14c36;
mod b9f0d041;
mod bench;
mod ctl;
mod d442502c;
mod kv;
mod others;
mod tls;

/// Items that are exported under a second path.
#[allow(unused_imports, reason = "that they can be imported is all there is to see")]
mod second_names {
    use raft_examples::ctl::options::RaftCtl;
    use raft_transport::tls::rustls;
}

type Machine = raft_examples::kv::state_machine::Kv;

/// Stands for a value of any type. It is never called.
fn any<T>() -> T {
    unreachable!("these functions are not called")
}

/// Takes a value of exactly this type.
fn take<T>(_: T) {}

fn future<T>(_: impl Future<Output = T> + Send) {}

fn local_future<T>(_: impl Future<Output = T>) {}

fn iterator<T>(_: impl Iterator<Item = T>) {}
