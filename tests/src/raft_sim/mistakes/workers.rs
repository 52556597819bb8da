//! What all programs of these runs demand of their workers.

use std::any::Any;
use std::time::Duration;

use raft_actor::ReadError;
use raft_actor::client::{DeliveryOptions, RequestError};
use raft_actor_entities::EntityError;

pub(in crate::raft_sim) fn options() -> DeliveryOptions {
    DeliveryOptions::default().claim_for(Duration::from_secs(1))
}

/// Says how a worker has ended, unless its host has stopped. A `Server` ends with each of its tasks, so a worker that ends for any other
/// reason costs a process and its vote.
pub(in crate::raft_sim) fn early_end(outcome: Result<(), impl RequestError>) -> Option<String> {
    let Err(error) = outcome else { return Some("without an error".to_owned()) };
    let any: &dyn Any = &error;
    let has_node_stopped =
        matches!(any.downcast_ref(), Some(ReadError::ShuttingDown { .. } | ReadError::NodeStopped { .. }));
    let has_host_stopped = matches!(any.downcast_ref(), Some(EntityError::HostStopped { .. }));
    (!has_node_stopped && !has_host_stopped).then(|| format!("with the error: {error}"))
}
