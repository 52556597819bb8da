//! Everything that a replicated actor and its callers need: `use raft_actor::prelude::*`.

pub use raft_actor_core::LogIndex;

pub use crate::client::{DeliveryOptions, FollowError, RaftClient};
pub use crate::collections::{
    AskOutbox, Compacted, Delivery, Feed, FeedEvent, FeedPage, Outbox, OutboxFull, OutboxStep, Retry, Timers,
};
pub use crate::handle::{Ask, Call, RaftHandle};
pub use crate::local_cluster::LocalCluster;
pub use crate::messages::{Answer, Update};
pub use crate::replicated_actor;
pub use crate::state_machine::{ApplyContext, QueryContext, Stamped, StateMachine, View};
