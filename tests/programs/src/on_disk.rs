//! The example `on_disk`, with the state machine that it imports from the library of the examples.

extern crate self as raft_examples;

#[rustfmt::skip]
#[path = "../frozen/examples/accounts.rs"]
mod accounts;
#[rustfmt::skip]
#[path = "../frozen/examples/on_disk.rs"]
mod on_disk;
