//! Uses the public items that commit a7a3dc3d added. Those of raft-examples and of the feature `tls` are in
//! `raft-examples/tests/processes/released_api`.

use super::{Machine, any, future, iterator, local_future, take};

mod actor;
mod consensus;
mod replicated_actors;
mod second_names;
mod simulator;
mod spec;
mod transport;
