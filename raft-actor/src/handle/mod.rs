//! The interface between clients and a node: [`RaftHandle`], the actor [`Gateway`], and [`RaftAdmin`], which does not
//! depend on the type of the state machine.
//!
//! A request goes into the client queue, which is separate from the node's inbox. Its caller waits in a slot that is
//! settled exactly once: by the state machine's answer, by the deadline, or because the part that was responsible for
//! the request ended. No caller waits for ever, because every value that holds callers fails them when it is dropped.
//!
//! Only this module and the state machine's actor know the type of the state machine. The node sees requests as bytes,
//! and callers as `WaitingCallers`.

mod admin;
mod backup;
mod build_status;
mod client;
mod client_queue;
mod conflict;
mod defaults_note;
mod descriptions;
mod direct_request;
pub(crate) mod disk_check;
mod drop_timer;
mod events;
mod gateway;
mod group_problem;
mod keyed;
mod majority;
mod membership;
mod metrics;
mod outboxes;
mod purge;
pub(crate) mod queue;
mod raft_handle;
mod repair;
mod responder;
mod session;
mod shared_status;
mod slowness;
pub(crate) mod state_check;
mod status;
mod status_report;
mod status_watch;
mod transfer;
#[cfg(feature = "actix-web")]
pub(crate) mod web;
#[cfg(feature = "actix-web")]
pub(crate) use web::NeedsWriteOnce;

#[cfg(test)]
mod tests;

pub use crate::callers::{
    Fault, FaultCause, MembershipError, QueueLimits, ReadError, StopReason, TakeSnapshotError, TransferError,
    WriteError,
};
pub use crate::latency::{Latencies, Latency};
pub use crate::metrics::Metrics;
pub use admin::RaftAdmin;
pub use build_status::BuildStatus;
pub use conflict::{Conflict, ConflictReason};
pub use drop_timer::DropTimerError;
pub use events::{BecameCandidate, BecameFollower, BecameLeader, NodeStopped, RaftEvent};
pub use gateway::{Ask, Call, Gateway, Read, Write};
pub use keyed::KeyedHandle;
pub use majority::CanStopError;
pub use outboxes::OutboxError;
pub use purge::{PurgeError, Purged};
pub use raft_handle::{PendingRead, PendingWrite, PendingWrites, RaftHandle};
pub use repair::{RepairError, RepairOptions, Repaired};
pub use session::{Session, SessionWrite};
pub use slowness::{SlowPart, Slowness};
pub use state_check::{FirstDifference, NotCompared, StateCheck, StateCheckError};
pub use status::{JoiningNode, MembershipStatus, PeerStatus, Status, UncountedMember, UncountedReason};
pub use status_report::StatusReport;
pub use status_watch::StatusWatch;
pub use transfer::Leadership;

#[cfg(feature = "actix-web")]
pub(crate) use admin::EventStreamFactory;
pub(crate) use admin::{HostShutdownHandle, NodeChannels};
pub(crate) use client_queue::{BATCH_WRITES_MAX, ClientBatch, ClientQueue, CollectedRequests, WriteBatch};
pub(crate) use conflict::ConflictSource;
pub(crate) use descriptions::HostDescription;
pub(crate) use direct_request::DirectRequest;
pub(crate) use events::Subscriptions;
pub(crate) use group_problem::GroupProblem;
pub(crate) use membership::{
    ChangeMembership, ChangePurpose, decode_request, encode as encode_wanted, from_wire as change_from_wire,
};
pub(crate) use purge::{MemberForPurge, MemberPurgeRequest, PurgeCaller};
pub(crate) use queue::RequestQueue;
pub(crate) use raft_handle::HandleParts;
pub(crate) use repair::RepairCall;
pub(crate) use responder::Responder;
pub(crate) use session::SessionState;
pub(crate) use shared_status::{StatusReader, StatusWriter, shared_status};
pub(crate) use status::advice_on_founders;
pub(crate) use transfer::{
    TransferLeadership, decode_request as decode_transfer, encode as encode_transfer, from_wire as transfer_from_wire,
};
