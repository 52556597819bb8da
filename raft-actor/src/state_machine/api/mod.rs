//! What users and extensions see: the trait [`StateMachine`](machine::StateMachine), and the types in its signatures.
//!
//! The trait and these types name each other, so they form one unit. They know nothing of the layers above.

pub(crate) mod apply_context;
pub(crate) mod backlog;
pub(crate) mod blocking_runtime;
pub(crate) mod date_and_random;
pub(crate) mod digest;
pub(crate) mod dropped_feeds;
pub(crate) mod duplicates;
pub(crate) mod hooks;
pub(crate) mod initial_state;
pub(crate) mod key_table;
pub(crate) mod machine;
pub(crate) mod needs;
pub(crate) mod nesting;
pub(crate) mod old_rules;
pub(crate) mod old_state;
pub(crate) mod on_disk;
pub(crate) mod panics;
pub(crate) mod query_context;
pub(crate) mod random;
pub(crate) mod reader;
pub(crate) mod rollback;
pub(crate) mod round_trip;
pub(crate) mod schema;
pub(crate) mod snapshot;
pub(crate) mod told;
pub(crate) mod topics;
pub(crate) mod variants;
pub(crate) mod view;
