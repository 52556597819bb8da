//! Lets an operator call the query of an entity by its name.

use bytes::Bytes;
use raft_actor::internal::NamedQueries;

use super::client::Entities;
use crate::protocol::EntityError;
use crate::routing::reader::ShardReader;
use crate::shard::types::EntityTypes;

/// The queries of all entity types of a cluster. Only the server needs this.
#[doc(hidden)]
#[derive(Clone)]
pub struct EntityQueries {
    types: Vec<(&'static str, NamedQueries)>,
    reader: ShardReader,
}

impl EntityQueries {
    pub fn of<T: EntityTypes>(entities: &Entities<T>) -> Self {
        let types = T::default().tables().map(|table| (table.name(), table.named_queries())).collect();
        Self { types, reader: entities.reader() }
    }

    /// Returns the name and the queries of each type.
    pub fn types(&self) -> &[(&'static str, NamedQueries)] {
        &self.types
    }

    /// Answers an encoded query linearizably.
    pub async fn ask(
        &self,
        (entity_type, key): (&'static str, &str),
        query: Bytes,
        timeout: std::time::Duration,
    ) -> Result<Bytes, EntityError> {
        let mut reader = self.reader.clone();
        reader.timeout = timeout;
        let observed = reader.observe_entity(entity_type, key.into(), query, None, None).await?;
        Ok(Bytes::copy_from_slice(observed.answer()))
    }
}
