//! The kit for tests with real `raft-kv` processes. `raft-upgrade` and the tests of `raft-examples` use it.

pub mod checks;
pub mod client;
pub mod event_source;
pub mod load;
pub mod process;
