//! Everything that a state machine, its callers and its host need: `use raft_actor::prelude::*`.
//!
//! [`Snapshot`](crate::Snapshot) is left out, because it would add the methods `load` and `save` to most types of a program.

#[cfg(feature = "actix-web")]
#[doc(no_inline)]
pub use crate::web::{AdminAccess, admin_routes, host_routes};
#[doc(no_inline)]
pub use crate::{
    ApplyContext, HostBuilder, LocalCluster, RaftAdmin, RaftClient, RaftHandle, RaftHost, ReadError, StateMachine,
    WriteError,
    attributes::{handlers, indexes, replicated},
    client::{DeliveryOptions, FollowError},
    collections::{
        AskOutbox, Compacted, Delivery, Feed, FeedEvent, FeedPage, Outbox, OutboxFull, OutboxStep, PushError, Retry,
        StateMap, Table, TableError, Timers,
    },
    date_and_random::{DateAndRandom, DateTimers},
    group::{DesiredMembership, GroupId, LeaseReadSettings, LeaseReadsChange, LogIndex, NodeId},
    handle::{Ask, BecameFollower, BecameLeader, Call, Metrics},
    host::{GroupError, GroupOptions},
    messages::{Answer, Update},
    replicated_actor,
    state_machine::{BlockingRuntime, Digest, QueryContext, Stamped, View, check_on_disk},
};
