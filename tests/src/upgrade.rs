//! Rolling upgrades of a `raft-kv` cluster under load, and back. `raft-upgrade` runs them.
//!
//! | to see | read |
//! |---|---|
//! | the order in which nodes are replaced, and the results | `program` |
//! | how a released build is made from Git | `builds` |
//! | the processes | `cluster` |
//! | the clients, and what must hold at the end | [`kv`](crate::kv) |

mod builds;
mod cluster;
mod options;
mod program;

pub use options::Options;
pub use program::{Error, main};
