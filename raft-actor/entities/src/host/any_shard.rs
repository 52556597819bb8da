//! The door between the entity types and the tasks of a host, which are compiled once.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt, TryFutureExt};
use raft_actor::internal::HostExtension;
use raft_actor::{GroupError, GroupId, GroupOptions, LogIndex, RaftAdmin, RaftHandle, RaftHost, ReadError, WriteError};
use tokio::sync::Notify;

use crate::protocol::{Reply, ShardAnswer, ShardCommand, ShardQuery};
use crate::routing::Router;
use crate::shard::member::Signals;
use crate::shard::salvage::{SalvagedShard, last_cut};
use crate::shard::typed::Shard;
use crate::shard::types::EntityTypes;

/// The handle of a shard with any entity types.
pub(super) trait AnyShard {
    fn admin(&self) -> RaftAdmin;
    fn write(&self, command: ShardCommand, timeout: Duration) -> LocalBoxFuture<'static, Result<(), WriteError>>;
    fn acknowledge(&self, command: ShardCommand) -> LocalBoxFuture<'static, Result<(), WriteError>>;
    fn read_local(&self, query: ShardQuery) -> LocalBoxFuture<'static, Result<Reply<ShardAnswer>, ReadError>>;
}

impl<T: EntityTypes> AnyShard for RaftHandle<Shard<T>> {
    fn admin(&self) -> RaftAdmin {
        self.admin()
    }

    fn write(&self, command: ShardCommand, timeout: Duration) -> LocalBoxFuture<'static, Result<(), WriteError>> {
        self.with_timeout(timeout).write(command.into()).map_ok(drop).boxed_local()
    }

    fn acknowledge(&self, command: ShardCommand) -> LocalBoxFuture<'static, Result<(), WriteError>> {
        self.write(command.into()).map_ok(drop).boxed_local()
    }

    fn read_local(&self, query: ShardQuery) -> LocalBoxFuture<'static, Result<Reply<ShardAnswer>, ReadError>> {
        self.read_local(query).boxed_local()
    }
}

pub(super) struct MemberStart {
    pub(super) is_new: bool,
    pub(super) may_start_threads: bool,
    pub(super) signals: Arc<Signals>,
    pub(super) key_limits: raft_actor::internal::KeyLimits,
    pub(super) job_bytes_max: u64,
}

/// Resolves to a member's handle.
type Starting<'a> = LocalBoxFuture<'a, Result<Rc<dyn AnyShard>, GroupError>>;
/// [`start_shard`], for any entity types.
pub(super) type StartShard = fn(&RaftHost, GroupId, GroupOptions, MemberStart) -> Starting<'_>;

/// See [`SalvageShard`](super::replica::SalvageShard).
pub(super) fn salvage_shard<T: EntityTypes>(
    host: &RaftHost,
    group: GroupId,
    last: LogIndex,
    may_start_threads: bool,
) -> LocalBoxFuture<'_, Result<SalvagedShard, GroupError>> {
    let signals = Arc::<Signals>::default();
    let salvaged =
        HostExtension::salvage(host, group, move || Shard::<T>::new(Arc::clone(&signals), false), last, last_cut());
    salvaged.map_ok(move |state| Shard::into_salvaged(state, may_start_threads)).boxed_local()
}

/// Creates or opens this host's member of a shard.
pub(super) fn start_shard<T: EntityTypes>(
    host: &RaftHost,
    group: GroupId,
    options: GroupOptions,
    MemberStart { is_new, may_start_threads, signals, key_limits, job_bytes_max }: MemberStart,
) -> Starting<'_> {
    Box::pin(async move {
        let machine = Shard::<T>::new(signals, may_start_threads).with_limits(key_limits, job_bytes_max);
        let raft = if is_new {
            host.create_group(group, machine, options).await
        } else {
            host.open_group(group, machine, options).await
        };
        Ok(Rc::new(raft?) as Rc<dyn AnyShard>)
    })
}

/// This host's member of a shard, as its tasks see it.
pub(super) struct ShardMember {
    pub(super) shard: u32,
    pub(super) raft: RaftAdmin,
    pub(super) state: Rc<dyn AnyShard>,
    pub(super) router: Arc<Router>,
    /// Wakes the tasks that wait when the member is elected.
    pub(super) elected: Arc<Notify>,
    pub(super) signals: Arc<Signals>,
}
