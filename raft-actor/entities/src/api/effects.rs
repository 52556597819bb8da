//! Shows a unit test what the handlers of an entity have done.

use std::sync::PoisonError;

use actix::Message;
use bytes::Bytes;
use raft_actor::ApplyContext;
use raft_actor::messages::HandlesCommand;
use raft_actor::state_machine::decode_command;
use serde::de::DeserializeOwned;

use super::changes::ChangeEvent;
use super::context::EntityContext;
use super::jobs::JobMessage;
use crate::shard::scope::HandlerScope;
use crate::shard::types::Entity;

/// What handlers have done with the [context of a unit test](EntityContext::for_entity), in their order. Timers, outboxes and feeds are
/// fields of the state, and each has a method `iter`. [ENTITIES](raft_actor::manual::guide::entities) has such a test.
///
/// The values are decoded from what a shard would store. The methods panic for any other context than that of an entity.
///
/// To test a query, give its context a key with [`in_entity`](crate::EntityQueryContext::in_entity).
pub trait HandlerEffects: EntityContext {
    /// Returns the messages `M` to entities of type `E`, each after the key of its receiver.
    fn sent<E: Entity + HandlesCommand<M>, M: Message>(&self) -> Vec<(String, M)>;

    /// Returns the jobs `M`.
    fn started<M: JobMessage>(&self) -> Vec<M>;

    /// Returns the events `C`.
    fn published<C: ChangeEvent>(&self) -> Vec<C>;

    /// Returns whether a handler has deleted the entity.
    fn is_deleted(&self) -> bool;
}

fn decode<T: DeserializeOwned + Send>(stored: &Bytes) -> T {
    decode_command(stored).expect("the handlers use the types of one application")
}

impl HandlerEffects for ApplyContext<'_> {
    fn sent<E: Entity + HandlesCommand<M>, M: Message>(&self) -> Vec<(String, M)> {
        let sent = HandlerScope::borrowed_from(self).sent.lock().unwrap_or_else(PoisonError::into_inner);
        let all = sent.iter().map(|(_, message)| decode(message));
        all.filter_map(|(key, command)| Some((key, E::unwrap_command(E::unwrap_sent(command)?)?))).collect()
    }

    fn started<M: JobMessage>(&self) -> Vec<M> {
        let all = HandlerScope::borrowed_from(self).started.iter();
        all.filter(|(name, ..)| *name == M::NAME).map(|(.., job)| decode(job)).collect()
    }

    fn published<C: ChangeEvent>(&self) -> Vec<C> {
        let all = HandlerScope::borrowed_from(self).published.iter();
        all.filter(|(name, _)| *name == C::NAME).map(|(_, event)| decode(event)).collect()
    }

    fn is_deleted(&self) -> bool {
        HandlerScope::borrowed_from(self).deletes
    }
}
