//! Uses the public items that commit f00ddb2 added. Those of raft-examples and of the feature `tls` are in
//! `raft-examples/tests/processes/released_api`.

use super::{Machine, any, future, iterator, take};

mod actor_1;
mod actor_2;
mod consensus;
mod simulator;
mod transport;

/// Items that are exported under a second path.
#[allow(unused_imports, reason = "that they can be imported is all there is to see")]
mod second_names {
    use raft_actor::host::DiskCheckError;
    use raft_actor::log_storage::Room;
    use raft_actor::state_machine::View;
    use raft_simulator::Happened;
    use raft_simulator::Keep;
    use raft_simulator::checker::Situations;
    use raft_simulator::checker::Violation;
    use raft_transport::sim;
}
