//! Uses the public items that 0a4a1d99 added to `raft_actor_entities`.

use std::fmt::{Debug, Display};
use std::str::FromStr;
use std::time::Duration;

use actix::Message;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use raft_actor::client::FollowError;
use raft_actor::collections::{HistoryId, RetryTime};
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor::recovery::StoredCommand;
use raft_actor_core::LogIndex;
use raft_actor_entities::sim::SimEntityCluster;
use raft_actor_entities::{
    AdminError, ChangeEvent, Changes, Entities, Entity, EntityAdmin, EntityError, EntityOptions, EntityRef,
    EntityTypes, HandlerEffects, Job, JobMessage, JobReport, MessageState, MirrorPosition, MirrorReport, MirrorUpdate,
    Scan, ScanCursor, ScanPage, ShardRef, command_to_json,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::{any, future, take};

fn changes_api<C>() {
    let _: HistoryId = any::<Changes<C>>().history;
}

fn entities_api<
    T: EntityTypes,
    E,
    C,
    P,
    S,
    A1: Fn(u32) -> P + Send + Sync + 'static,
    A2: Fn(MirrorUpdate<C>) -> S + Send + Sync + 'static,
>()
where
    E: Entity<Types = T>,
    C: ChangeEvent<Types = T>,
    P: Future<Output = Result<MirrorPosition, Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
    S: Future<Output = Result<(), Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
{
    let _: BoxFuture<'static, Result<(), EntityError>> = Entities::<T>::mirror_in_parts::<E, C, P, S>(
        any::<&Entities<T>>(),
        any::<u32>(),
        any::<fn(E) -> C>(),
        any::<A1>(),
        any::<A2>(),
    );
}

fn entity_admin_api() {
    future::<Result<(), AdminError>>(EntityAdmin::set_jobs_paused(any::<&EntityAdmin>(), any::<&str>(), any::<bool>()));
    let _: Vec<MirrorReport> = EntityAdmin::mirrors(any::<&EntityAdmin>());
}

fn entity_error_api() {
    if let EntityError::CannotApply { shard, .. } = any::<EntityError>() {
        take::<u32>(shard)
    }
    if let EntityError::CannotApply { maybe_applied, .. } = any::<EntityError>() {
        take::<bool>(maybe_applied)
    }
    let _ = matches!(any::<EntityError>(), EntityError::NotFound { .. });
    let _ = matches!(any::<EntityError>(), EntityError::NeedsUpgrade { .. });
    let _ = matches!(any::<EntityError>(), EntityError::BadCursor { .. });
    let _ = matches!(any::<EntityError>(), EntityError::Panicked { .. });
}

fn entity_options_api() {
    let _: EntityOptions = EntityOptions::supervised(any::<EntityOptions>());
}

fn entity_ref_api<E: Entity>() {
    let _: EntityRef<E> = EntityRef::<E>::if_exists(any::<EntityRef<E>>());
}

fn handler_effects_api<E: Entity + HandlesCommand<M>, M: Message, This: HandlerEffects>() {
    let _: Vec<(String, M)> = <This as HandlerEffects>::sent::<E, M>(any::<&This>());
}

fn handler_effects_started_api<M: JobMessage, This: HandlerEffects>() {
    let _: Vec<M> = <This as HandlerEffects>::started::<M>(any::<&This>());
}

fn handler_effects_published_api<C: ChangeEvent, This: HandlerEffects>() {
    let _: Vec<C> = <This as HandlerEffects>::published::<C>(any::<&This>());
}

fn handler_effects_is_deleted_api<This: HandlerEffects>() {
    let _: bool = <This as HandlerEffects>::is_deleted(any::<&This>());
}

fn job_api<M>() {
    let _: RetryTime = any::<Job<M>>().retry;
}

fn job_report_api() {
    let _: u64 = any::<JobReport>().age_seconds;
    let _: bool = any::<JobReport>().is_paused;
}

fn message_state_api() {
    let _: MessageState = MessageState::Panicked;
    let _: MessageState = MessageState::BehindPanicked;
    let _: MessageState = MessageState::TimerPanicked;
}

fn mirror_position_api() {
    let _: u64 = any::<MirrorPosition>().history;
    let _: u64 = any::<MirrorPosition>().position;
    let _: MirrorPosition = MirrorPosition::new(any::<u64>(), any::<u64>());
    implements!(MirrorPosition: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync);
}

fn mirror_report_api() {
    let _: &'static str = any::<MirrorReport>().event;
    let _: u32 = any::<MirrorReport>().shard;
    let _: Duration = any::<MirrorReport>().stalled_for;
    implements!(MirrorReport: Clone + Debug + Eq + PartialEq + Send + Sync);
}

fn mirror_update_api<C>() {
    let _: u64 = any::<MirrorUpdate<C>>().old_history;
    let _: u64 = any::<MirrorUpdate<C>>().new_history;
}

fn scan_api<E: Entity, Q: Message>()
where
    E: HandlesQuery<Q>,
{
    let _: BoxFuture<'static, Result<ScanPage<Q::Result>, EntityError>> =
        Scan::<E>::page::<Q>(any::<Scan<E>>(), any::<ScanCursor>(), any::<Q>());
}

fn scan_cursor_api() {
    implements!(ScanCursor: Clone + Copy + Debug + Default + DeserializeOwned + Display + Eq);
    implements!(ScanCursor: FromStr + PartialEq + Send + Serialize + Sync + TryFrom<String>);
    implements!(String: From<ScanCursor>);
}

fn scan_page_api<V>() {
    let _: Vec<(String, V)> = any::<ScanPage<V>>().items;
    let _: Option<ScanCursor> = any::<ScanPage<V>>().next;
}

fn scan_page_traits_api<V: Debug>() {
    implements!(ScanPage<V>: Debug);
}

fn scan_page_traits_more_api<V: Clone>() {
    implements!(ScanPage<V>: Clone);
}

fn scan_page_traits_more_more_api<V>()
where
    V: Serialize,
{
    implements!(ScanPage<V>: Serialize);
}

fn shard_ref_api<T: EntityTypes, C: ChangeEvent<Types = T>>() {
    let _: BoxStream<'static, Result<Changes<C>, FollowError<EntityError>>> =
        ShardRef::<T>::changes_from::<C>(any::<&ShardRef<T>>(), any::<HistoryId>(), any::<LogIndex>());
}

fn command_to_json_api() {
    let _: String = command_to_json(any::<&StoredCommand>());
}

fn sim_entity_cluster_api<T: EntityTypes>() {
    let _: SimEntityCluster<T> =
        SimEntityCluster::<T>::key_and_job_bytes_max(any::<SimEntityCluster<T>>(), any::<u64>(), any::<u64>());
    let _: SimEntityCluster<T> = SimEntityCluster::<T>::rolling_restarts(any::<SimEntityCluster<T>>());
}
