//! Everything that a state machine, its callers and its host need: `use raft_actor::prelude::*`.
//!
//! [`Snapshot`](crate::Snapshot) is left out, because it would add the methods `load` and `save` to most types of a program.

#[doc(no_inline)]
pub use crate::{
    ApplyContext, BecameFollower, BecameLeader, BlockingRuntime, DesiredMembership, Digest, GroupError, GroupId,
    GroupOptions, HostBuilder, LocalCluster, LogIndex, Metrics, NodeId, QueryContext, RaftAdmin, RaftHandle, RaftHost,
    ReadError, Stamped, StateMachine, View, WriteError, check_on_disk,
    client::{DeliveryOptions, FollowError, RaftClient},
    collections::{
        AskOutbox, Compacted, Delivery, Feed, FeedEvent, FeedPage, Outbox, OutboxFull, OutboxStep, Retry, Timers,
    },
    handle::{Ask, Call},
    messages::{Answer, Update},
    replicated_actor,
};
