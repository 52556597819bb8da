//! What a running handler or query knows of its entity, and what a handler has asked for.

use std::any::{Any, TypeId};
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use raft_actor::ApplyContext;
use raft_actor::internal::{Requests, RequestsMark};

use crate::protocol::{Key, KeyHash};

const OUTSIDE: &str = "only an entity can call this method of its context. In a unit test, pass ApplyContext::for_test(..).for_entity(key)";

/// The entity whose handler runs, and what the handler has asked for. The shard carries that out afterwards.
#[derive(Debug, Default)]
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
        ctx.nesting.extension.as_deref().and_then(|scope| <dyn Any>::downcast_ref(scope)).expect(OUTSIDE)
    }

    pub(crate) fn of<'a>(ctx: &'a mut ApplyContext<'_>) -> &'a mut Self {
        ctx.nesting.extension.as_deref_mut().and_then(|scope| <dyn Any>::downcast_mut(scope)).expect(OUTSIDE)
    }
}

impl Requests for HandlerScope {
    fn mark(&mut self) -> RequestsMark {
        let sent = self.sent().len() as u64;
        [sent, self.started.len() as u64, self.published.len() as u64, self.deletes.into(), self.last_job]
    }

    fn rewind(&mut self, [sent, started, published, deletes, last_job]: RequestsMark) {
        self.sent().truncate(sent as usize);
        self.started.truncate(started as usize);
        self.published.truncate(published as usize);
        self.deletes = deletes == 1;
        self.last_job = last_job;
    }
}

tokio::task_local! {
    /// The key of the entity that answers. A `QueryContext` is `Copy` and borrows nothing, so it cannot hold a key.
    pub(crate) static ANSWERING: Key;
}
