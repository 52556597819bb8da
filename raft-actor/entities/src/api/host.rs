//! The handle of a running host.

use std::sync::Arc;

use raft_actor::{HostBuilder, StartError};
use tokio::sync::mpsc;

use super::admin::{EntityAdmin, KnownNames};
use super::client::Entities;
use crate::host::{Dispatch, TypedParts, start};
use crate::protocol::EntityOptions;
use crate::routing::{QUEUED_MAX, calls};
use crate::shard::typed::Shard;
use crate::shard::types::EntityTypes;

/// One host of a cluster of entities, for an application that embeds it. The crate `raft-actor-server` makes a whole program of it.
///
/// Clones are cheap. The host runs while this value or its [`Entities`] exist.
#[derive(Debug, Clone)]
pub struct EntityHost<T: EntityTypes> {
    entities: Entities<T>,
    admin: EntityAdmin,
}

impl<T: EntityTypes> EntityHost<T> {
    /// Starts a host. It founds or joins its cluster as the builder says, and takes its zone from the label `zone`. Returns when the
    /// shards on its disk run. Create no groups of your own on it.
    ///
    /// Each shard takes snapshots as the builder says, by default [after 100 000 entries](raft_actor::Snapshot#when-a-member-takes-a-snapshot).
    /// An entry holds up to 255 calls, so `.snapshot_every(10_000).snapshot_expansion(4)` suits most applications.
    ///
    /// # Errors
    /// The errors of [`HostBuilder::start`], also for invalid options and for a shard that cannot be opened. If a shard's files
    /// are damaged, the host starts, and rebuilds it.
    pub async fn start(builder: HostBuilder, options: EntityOptions) -> Result<Self, StartError> {
        let (calls, queue) = mpsc::channel(QUEUED_MAX);
        let dispatch: Dispatch = Box::new(|router| Box::pin(calls::dispatch(router, queue)));
        let parts = TypedParts::of::<T>(dispatch);
        let names = KnownNames { types: parts.type_names(), check_message: Shard::<T>::check_message };
        let (host, router) = start(builder, EntityOptions { jobs: T::JOBS, ..options }, parts).await?;
        let admin = EntityAdmin::new(host, router, names);
        Ok(Self { entities: Entities::on_host(Arc::clone(&admin.router), calls), admin })
    }

    /// Returns the entities of the whole cluster.
    pub fn entities(&self) -> &Entities<T> {
        &self.entities
    }

    /// Returns the operator's handle.
    pub fn admin(&self) -> &EntityAdmin {
        &self.admin
    }

    /// Stops the host in order. Its leaders hand over first, and its jobs get their [grace period](HostBuilder::stop_grace).
    /// The host also stops if you drop the future.
    pub fn shutdown(&self) -> impl Future<Output = ()> + Send + use<T> {
        self.admin.host().shutdown()
    }
}
