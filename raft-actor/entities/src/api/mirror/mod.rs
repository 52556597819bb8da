//! Keeps a copy of entities in another system. This file converts the types, and [`task`] has the rules.

mod task;
pub(crate) mod update;

use futures_util::TryFutureExt;
use futures_util::future::BoxFuture;

use super::admin::EntityAdmin;
use super::changes::ChangeEvent;
use super::client::Entities;
use super::scan::decode_state;
use crate::protocol::{EntityError, decode};
use crate::routing::mirror_progress::MirrorReport;
use crate::shard::types::{Entity, EntityTypes};
use task::{Mirror, Rows};
use update::{MirrorPosition, MirrorUpdate, Outcome};

impl<T: EntityTypes> Entities<T> {
    /// Keeps a copy of the entities `E` in a database or an index, from the events `C` that they publish. Run it on every host. It works
    /// [at the leaders](Self::at_leaders), and tries again after an error.
    ///
    /// `position` returns the stored position of a shard, or 0. `store` gets each update. At the position 0, and whenever events were missed,
    /// the update has all entities of the shard, which `to_event` converts. Events that they already reflect may follow, so an event should
    /// have new values and no differences.
    ///
    /// [`mirror_in_parts`](Self::mirror_in_parts) also bounds the updates, and always recognises the position of another cluster.
    ///
    /// This method stores no history, and passes a whole shard in one update, so prefer `mirror_in_parts`. To change to that
    /// method, add a column for the history, with the value 0. Each shard is then scanned again.
    ///
    /// # Errors
    /// When this host has stopped, and at once in a remote client.
    pub fn mirror<E, C, P, S>(
        &self,
        to_event: fn(E) -> C,
        position: impl Fn(u32) -> P + Send + Sync + 'static,
        store: impl Fn(MirrorUpdate<C>) -> S + Send + Sync + 'static,
    ) -> BoxFuture<'static, Result<(), EntityError>>
    where
        E: Entity<Types = T>,
        C: ChangeEvent<Types = T>,
        P: Future<Output = Outcome<u64>> + Send + 'static,
        S: Future<Output = Outcome> + Send + 'static,
    {
        let position = move |shard| position(shard).map_ok(|position| MirrorPosition::new(0, position));
        erase(None, to_event, position, store).run(self.reader())
    }

    /// Like [`mirror`](Self::mirror), but an update has at most `part_size` events, from 1 to 4 096, unless one handler has published more.
    ///
    /// Store a history beside each position. A scan comes in several updates, and only the last has a position above 0. An entity can be
    /// in two of them. Store the update's [`scan_id`](MirrorUpdate::scan_id) with each row, and delete the shard's other rows at
    /// [`ends_scan`](MirrorUpdate::ends_scan). So all live rows stay visible during a scan.
    ///
    /// `position` and `store` must not block, and need their own timeouts. After an error, the task resumes a second later. If scans keep
    /// failing, the pause doubles up to a minute.
    ///
    /// The mirror scans its shard again whenever it may have missed a change: after a purge, or when it is 32 MiB of events behind. To
    /// rebuild a copy, delete its stored positions and histories. Even an idle mirror reads them every ten election timeouts.
    ///
    /// If it finds a position of another cluster or from before a restore, it stores nothing until you have deleted that position. Its scan
    /// would delete the rows that this cluster lacks, which may be their last copy.
    ///
    /// Instead of using `scan_id` and `ends_scan`, a store may delete all rows of the shard at `replaces_all`. That hides live rows
    /// until the scan ends.
    ///
    /// To add a mirror to a running cluster, start its task in the build whose handlers begin to publish. The task needs no
    /// `wait_for_version`: it waits by itself, and its scan covers the writes during the upgrade.
    ///
    /// # Errors
    /// When this host has stopped, and at once in a remote client.
    ///
    /// # Example
    /// `store` must fail unless it finds the old history and position, because two tasks can overlap during a failover. Each of these numbers
    /// fits a `BIGINT`. This program prints the SQL that your functions would run:
    ///
    /// ```no_run
    /// use std::error::Error;
    ///
    /// use raft_actor_entities::prelude::*;
    /// use raft_actor_entities::{MirrorPosition, MirrorUpdate};
    /// use serde::{Deserialize, Serialize};
    ///
    /// #[replicated]
    /// #[derive(Default)]
    /// struct Order {
    ///     is_paid: bool,
    /// }
    ///
    /// #[derive(Serialize, Deserialize)]
    /// struct Changed(Option<Order>); // `None` after a deletion
    ///
    /// #[handlers]
    /// impl Order {
    ///     fn pay(&mut self, ctx: &mut ApplyContext<'_>) {
    ///         self.is_paid = true;
    ///         ctx.publish(Changed(Some(self.clone())));
    ///     }
    ///
    ///     fn forget(&mut self, ctx: &mut ApplyContext<'_>) {
    ///         ctx.delete();
    ///         ctx.publish(Changed(None));
    ///     }
    /// }
    ///
    /// #[sharded]
    /// struct Shop {
    ///     order: Order,
    ///     #[change]
    ///     changed: Changed,
    /// }
    ///
    /// // Every host runs this, for example in `Server::task`.
    /// async fn copy_orders(shop: Entities<Shop>) -> Result<(), EntityError> {
    ///     shop.mirror_in_parts(1_000, |order| Changed(Some(order)), stored_position, store).await
    /// }
    ///
    /// type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;
    ///
    /// async fn stored_position(shard: u32) -> Outcome<MirrorPosition> {
    ///     println!("SELECT history, position FROM shards WHERE shard = {shard}");
    ///     Ok(MirrorPosition::new(0, 0)) // if there is no such row
    /// }
    ///
    /// async fn store(update: MirrorUpdate<Changed>) -> Outcome {
    ///     let shard = update.shard;
    ///     let scan_id = update.scan_id;
    ///     let old = (update.old_history, update.old_position);
    ///     let new = (update.new_history, update.new_position);
    ///     println!("BEGIN, and set the history and position of {shard} to {new:?}; fail unless they were {old:?}");
    ///     for (id, Changed(order)) in update.events {
    ///         match order {
    ///             Some(order) => println!("REPLACE INTO orders the row {:?}", (id, shard, scan_id, order.is_paid)),
    ///             None => println!("DELETE FROM orders the row {id:?}"),
    ///         }
    ///     }
    ///     if update.ends_scan {
    ///         // The column is `scan_id BIGINT NOT NULL DEFAULT 0`.
    ///         println!("DELETE FROM orders WHERE shard = {shard} AND scan_id <> {scan_id}");
    ///     }
    ///     println!("COMMIT");
    ///     Ok(())
    /// }
    /// # fn main() {}
    /// ```
    pub fn mirror_in_parts<E, C, P, S>(
        &self,
        part_size: u32,
        to_event: fn(E) -> C,
        position: impl Fn(u32) -> P + Send + Sync + 'static,
        store: impl Fn(MirrorUpdate<C>) -> S + Send + Sync + 'static,
    ) -> BoxFuture<'static, Result<(), EntityError>>
    where
        E: Entity<Types = T>,
        C: ChangeEvent<Types = T>,
        P: Future<Output = Outcome<MirrorPosition>> + Send + 'static,
        S: Future<Output = Outcome> + Send + 'static,
    {
        erase(Some(part_size), to_event, position, store).run(self.reader())
    }
}

fn erase<E: Entity, C: ChangeEvent, P, S>(
    part_size: Option<u32>,
    to_event: fn(E) -> C,
    position: impl Fn(u32) -> P + Send + Sync + 'static,
    store: impl Fn(MirrorUpdate<C>) -> S + Send + Sync + 'static,
) -> Mirror
where
    P: Future<Output = Outcome<MirrorPosition>> + Send + 'static,
    S: Future<Output = Outcome> + Send + 'static,
{
    Mirror {
        entity_type: E::NAME,
        event: C::NAME,
        part_size,
        position: Box::new(move |shard| Box::pin(position(shard))),
        store: Box::new(move |update, rows| {
            let MirrorUpdate { shard, old_position, new_position, old_history, new_history, .. } = update;
            let MirrorUpdate { replaces_all, scan_id, ends_scan, .. } = update;
            let mut events = Vec::with_capacity(update.events.len());
            for (key, value) in update.events {
                events
                    .push((key, if rows == Rows::Events { decode(&value)? } else { to_event(decode_state(&value)?) }));
            }
            Ok(Box::pin(store(MirrorUpdate {
                shard,
                old_position,
                new_position,
                old_history,
                new_history,
                replaces_all,
                scan_id,
                ends_scan,
                events,
            })))
        }),
    }
}

impl EntityAdmin {
    /// Returns the mirrors of the shards that this host leads, for metrics. Never waits.
    pub fn mirrors(&self) -> Vec<MirrorReport> {
        self.router.mirrors.report(self.router.now())
    }
}
