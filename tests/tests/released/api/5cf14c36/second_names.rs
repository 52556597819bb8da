//! Uses the names and the second paths that 5cf14c36 added.
#![allow(unused_imports, reason = "that they can be imported is all there is to see")]

mod of_raft_actor {
    use raft_actor::{Absence, BlockingRuntime, Bytes, Digest, Shortfall, check_on_disk};
}

mod of_raft_actor_group {
    use raft_actor::group::{
        AbsenceReason, DesiredMembership, ELECTION_PRIORITY_MAX, GroupId, InvalidMembership, LEASE_DRIFT_PERCENT_MAX,
        LeaseReadSettings, LeaseReadsChange, LogIndex, LogPosition, NodeId, QuorumShortfall, Role, Settings, Term,
    };
}

mod of_raft_actor_host {
    use raft_actor::host::ExtensionListener;
}

mod of_raft_actor_prelude {
    use raft_actor::prelude::{
        BecameFollower, BecameLeader, BlockingRuntime, DesiredMembership, Digest, GroupError, GroupId, GroupOptions,
        HostBuilder, LeaseReadSettings, LeaseReadsChange, Metrics, NodeId, OutboxStep, RaftAdmin, RaftHost, ReadError,
        WriteError, admin_routes, check_on_disk, host_routes,
    };
}

mod of_raft_actor_state_machine {
    use raft_actor::state_machine::check_on_disk;
}

mod of_raft_actor_transport {
    use raft_actor::transport::MetricSource;
}

mod of_raft_actor_web {
    use raft_actor::web::host_routes;
}

mod of_raft_actor_entities {
    use raft_actor_entities::{CommandOf, Entity, EntityContext, EntityTypes, entities, shard_of};
}

mod of_raft_actor_entities_prelude {
    use raft_actor_entities::prelude::{
        Entities, EntityContext, EntityError, EntityOptions, LocalEntityCluster, entities,
    };
}

mod of_raft_actor_entities_sim {
    use raft_actor_entities::sim::{CheckResult, EntityWorkload, Failure, Faults, Report, Violation};
}
