//! Uses the names and the second paths that a7a3dc3d added.
#![allow(unused_imports, reason = "that they can be imported is all there is to see")]

mod of_raft_actor {
    use raft_actor::{AbsenceReason, DesiredMembership, LeaseReadSettings, LeaseReadsChange, QuorumShortfall};
}

mod of_raft_actor_core {
    use raft_actor_core::{NodeId, Raft};
}

mod of_raft_actor_client {
    use raft_actor::client::RaftClient;
}

mod of_raft_actor_clock {
    use raft_actor::clock::SimulatedWork;
}

mod of_raft_actor_consensus {
    use raft_actor::consensus::{
        IgnoreReason, LeaseReadsChange, LogSnapshotRelation, LostEntriesReport, MessageSummary, SameTermRun,
        SendSnapshotOrder, StartState,
    };
}

mod of_raft_actor_consensus_notation {
    use raft_actor::consensus::notation::TracedMemberState;
}

mod of_raft_actor_envelope {
    use raft_actor::envelope::SnapshotId;
}

mod of_raft_actor_handle {
    use raft_actor::handle::{CanStopError, UndecodableEntry};
}

mod of_raft_actor_log_storage {
    use raft_actor::log_storage::DiskSpace;
}

mod of_raft_actor_log_storage_contract {
    use raft_actor::log_storage::contract::ExpectedLog;
}

mod of_raft_actor_log_storage_sim_disk {
    use raft_actor::log_storage::sim_disk::{CrashOutcome, KeepUnsynced, NewlyDurableData};
}

mod of_raft_actor_prelude {
    use raft_actor::prelude::{
        Answer, ApplyContext, Ask, AskOutbox, Call, Compacted, Delivery, DeliveryOptions, Feed, FeedEvent, FeedPage,
        FollowError, LocalCluster, LogIndex, Outbox, OutboxFull, QueryContext, RaftClient, RaftHandle, Retry, Stamped,
        StateMachine, Timers, Update, View, replicated_actor,
    };
}

mod of_raft_actor_recovery {
    use raft_actor::recovery::{InspectedIdentity, InspectedSegment, InspectedSnapshot};
}

mod of_raft_actor_state_machine {
    use raft_actor::state_machine::{QueryContext, Stamped, StateOwner};
}

mod of_raft_actor_transport {
    use raft_actor::transport::{ClusterIncarnationId, FlowControlCredit};
}

mod of_raft_simulator {
    use raft_simulator::{
        DiskFaultCounts, EndedRequest, FaultTally, InterceptAction, KeepUnsynced, SimRng, StartedRequest,
    };
}

mod of_raft_simulator_checker {
    use raft_simulator::checker::{RareSituationCounts, StoredEntry};
}

mod of_raft_simulator_durable {
    use raft_simulator::durable::{DiskFormatError, DurableEntry, RecordContent, RecordLocation};
}

mod of_raft_simulator_linearizable {
    use raft_simulator::linearizable::LinearizabilityError;
}

mod of_raft_simulator_oracle {
    use raft_simulator::oracle::{AppliedCommand, ReportedOutcome, RequestKind};
}

mod of_raft_simulator_replay {
    use raft_simulator::replay::ReplayChecker;
}

mod of_raft_transport {
    use raft_transport::TcpCounterKind;
}

mod of_raft_transport_descriptors {
    use raft_transport::descriptors::DescriptorAvailability;
}

mod of_raft_transport_tcp {
    use raft_transport::tcp::TcpCounterKind;
}
