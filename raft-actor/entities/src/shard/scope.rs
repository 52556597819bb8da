//! What a running handler or query knows of its entity, and what a handler has asked for.

use std::any::TypeId;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use raft_actor::ApplyContext;

use crate::protocol::{Key, KeyHash};

const OUTSIDE: &str = "only an entity can call this method of its context. In a unit test, pass ApplyContext::for_test(..).for_entity(key)";

/// The entity whose handler runs, and what the handler has asked for. The shard carries that out afterwards.
#[derive(Default)]
pub(crate) struct HandlerScope {
    /// The entity types of the shard. A unit test has none.
    pub(crate) types: Option<TypeId>,
    pub(crate) key: Key,
    /// `send` only borrows the context, so that its arguments can borrow the key.
    pub(crate) sent: Mutex<Vec<(KeyHash, Bytes)>>,
    /// The kind, the number and the message of each job.
    pub(crate) started: Vec<(&'static str, u64, Bytes)>,
    pub(crate) published: Vec<(&'static str, Bytes)>,
    pub(crate) deletes: bool,
    pub(crate) shards: u32,
    pub(crate) last_job: u64,
}

impl HandlerScope {
    #[track_caller]
    pub(crate) fn check_types(&self, types: TypeId, name: &str) {
        assert!(self.types.is_none_or(|own| own == types), "{name} is listed in another entities!");
    }

    pub(crate) fn sent(&mut self) -> &mut Vec<(KeyHash, Bytes)> {
        self.sent.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn has_effects(&mut self) -> bool {
        self.deletes || !self.sent().is_empty() || !self.started.is_empty() || !self.published.is_empty()
    }

    pub(crate) fn borrowed_from<'a>(ctx: &'a ApplyContext<'_>) -> &'a Self {
        ctx.nesting.extension.as_ref().and_then(|scope| scope.downcast_ref()).expect(OUTSIDE)
    }

    pub(crate) fn of<'a>(ctx: &'a mut ApplyContext<'_>) -> &'a mut Self {
        ctx.nesting.extension.as_mut().and_then(|scope| scope.downcast_mut()).expect(OUTSIDE)
    }
}

tokio::task_local! {
    /// The key of the entity that answers. A `QueryContext` is `Copy` and borrows nothing, so it cannot hold a key.
    pub(crate) static ANSWERING: Key;
}
