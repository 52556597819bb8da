//! The load and the checks for real `raft-kv` processes. `raft-upgrade` and the tests of `raft-examples` use them.

pub mod checks;
pub mod event_source;
pub mod load;
