//! Lets the operator see the messages between entities, and set them aside.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use raft_actor::internal::is_unknown_variant;

use super::{EntityAdmin, KnownNames};
use crate::protocol::{
    AdminError, MessageFilter, MessageReport, Order, ShardAnswer, ShardCommand, ShardQuery, ShardResponse, UNEXPECTED,
    decode_reply, encode, shard_of,
};
use crate::shard::old_rules::OldRule;

impl KnownNames {
    /// Returns why no message can match a filter.
    fn check(&self, filter: &MessageFilter) -> Result<(), String> {
        let mut why = format!("there is no such entity type; the types are {}", self.types.join(", "));
        for name in self.types.iter().filter(|name| filter.entity_type.as_deref().is_none_or(|wanted| wanted == **name))
        {
            let Some(kind) = &filter.kind else { return Ok(()) };
            let beginning = encode((String::new(), BTreeMap::from([((*name).to_owned(), kind.clone())])));
            if !(self.check_message)(&beginning).is_err_and(|error| is_unknown_variant(&error)) {
                return Ok(());
            }
            why = format!("no such entity has the command {kind:?}; raftctl messages shows the kinds that wait");
        }
        Err(why)
    }
}

impl EntityAdmin {
    /// Returns which messages wait in the queues of a shard, and which it has set aside.
    ///
    /// # Errors
    /// If the shard has no leader within the timeout.
    pub async fn messages(&self, shard: u32) -> Result<MessageReport, AdminError> {
        self.check_revision(shard).await?;
        let answer = self.router.read(shard, ShardQuery::Messages, self.timeout).await??;
        if let ShardAnswer::Messages(report) = answer { Ok(report) } else { Err(UNEXPECTED.into()) }
    }

    /// Lets the receiving shards set these messages aside, so that their queues drain. That holds for the waiting messages and for all later
    /// ones, until you [deliver](Self::deliver_set_aside) them. Other messages overtake them, and calls are not affected.
    ///
    /// These messages (dead letters) are replicated, and are part of backups. A shard keeps 64 MiB of them, or 16 times the limit of a
    /// queue if that is more. Further ones wait in their queues.
    ///
    /// # Errors
    /// If a shard has no leader within the timeout, or the filter has an unknown name. In the first case, the other shards have obeyed.
    pub async fn set_aside(&self, filter: MessageFilter) -> Result<(), AdminError> {
        self.types.check(&filter).map_err(|what| AdminError::UnknownName { what })?;
        self.order(Order::Hold, filter).await.map(drop)
    }

    /// Releases these of the messages that are set aside, and returns their number. They are applied in their order. It also ends each
    /// [`set_aside`](Self::set_aside) whose filter is this one or narrower.
    ///
    /// # Errors
    /// If a shard has no leader within the timeout. The other shards have obeyed then.
    pub async fn deliver_set_aside(&self, filter: MessageFilter) -> Result<u64, AdminError> {
        self.order(Order::Release, filter).await
    }

    /// Deletes these of the messages that are set aside, for good, and returns their number. Later ones are still set aside, and released
    /// ones are still applied.
    ///
    /// # Errors
    /// If a shard has no leader within the timeout. The other shards have obeyed then.
    pub async fn drop_set_aside(&self, filter: MessageFilter) -> Result<u64, AdminError> {
        self.order(Order::Drop, filter).await
    }

    async fn check_revision(&self, shard: u32) -> Result<(), AdminError> {
        let (_, summary) = self.router.summary(shard, self.timeout).await?;
        if OldRule::NoSetAside.holds_at(summary.revision) { Err(AdminError::OldRevision {}) } else { Ok(()) }
    }

    async fn order(&self, order: Order, filter: MessageFilter) -> Result<u64, AdminError> {
        let shards = self.router.shard_count(self.timeout).await?;
        let only = filter.key.as_deref().map(|key| shard_of(key, shards));
        let command = &encode(ShardCommand::Order(order, filter));
        let counts = only.map_or(0..shards, |shard| shard..shard + 1).map(|shard| async move {
            self.check_revision(shard).await?;
            // A second copy of an order must not undo a later one, or drop later messages.
            let response =
                self.router.write_in(&mut self.router.new_session(), shard, command.clone(), self.timeout).await?;
            let ShardResponse::<()>::Count(count) = decode_reply(&response)?? else { return Err(UNEXPECTED.into()) };
            Ok::<_, AdminError>(count)
        });
        join_all(counts).await.into_iter().sum()
    }
}
