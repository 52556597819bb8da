//! Entities: a replicated actor for each account, room or device, addressed by its key. The entities are divided into shards, which
//! spread over the hosts by themselves. A message from one entity to another is applied exactly once, and in order.
//!
//! ```
//! use raft_actor_entities::prelude::*;
//!
//! #[replicated]
//! #[derive(Default)]
//! struct Page {
//!     visits: u64,
//! }
//!
//! #[handlers]
//! impl Page {
//!     fn visit(&mut self, ctx: &mut ApplyContext<'_>) -> u64 {
//!         if ctx.key() != "total" {
//!             ctx.send::<Page>("total", page::Visit);
//!         }
//!         self.visits += 1;
//!         self.visits
//!     }
//! }
//!
//! #[sharded]
//! struct Site {
//!     page: Page,
//! }
//!
//! #[actix::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let cluster = LocalEntityCluster::<Site>::start(3, EntityOptions::new(8)).await?;
//!     assert_eq!(cluster.node(1).page("/about").visit().await?, 1);
//!     assert_eq!(cluster.node(2).page("/about").visit().await?, 2);
//!     Ok(())
//! }
//! ```
//!
//! | to | see |
//! |---|---|
//! | make entities of replicated actors | [`#[sharded]`](sharded), and [`EntityContext`] for their handlers |
//! | call or [scan](Scan) them, on a host or from a remote client | [`Entities`] |
//! | reach the outside | [`Entities::work`] for jobs, [`ShardRef::changes`] for events, and [`EntityRef::once`] for retries |
//! | run a host | the crate `raft-actor-server`, or [`EntityHost`] |
//! | see the whole cluster, add and remove hosts, back up and restore, set messages aside | [`EntityAdmin`] |
//! | test them | [`HandlerEffects`], [`LocalEntityCluster`], and the module `sim` of the feature `sim` |
//!
//! [ENTITIES](raft_actor::manual::guide::entities) has the guarantees, and
//! [SHARDING](raft_actor::manual::internals::sharding) the design.
#![forbid(unsafe_code)]
#![warn(missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]

// The expansion of `entities!` names this crate.
#[cfg(test)]
extern crate self as raft_actor_entities;

// From the bottom to the top: protocol, shard and directory, routing, host, api, sim.
mod api;
mod directory;
mod host;
mod log;
mod protocol;
mod routing;
mod shard;
#[cfg(feature = "sim")]
pub mod sim;

pub use api::admin::{EntityAdmin, ShardActivity, ShardPlacement};
pub use api::backup::file::{BackupCheck, BackupSummary, SalvageReport};
pub use api::backup::stored::{StoredEntities, StoredEntity};
pub use api::backup::typed::{BackupEntities, read_backup};
pub use api::changes::{ChangeEvent, Changes, ShardRef};
pub use api::client::{Entities, EntityRef};
pub use api::context::{CommandOf, EntityContext, EntityQueryContext};
pub use api::effects::HandlerEffects;
pub use api::host::EntityHost;
pub use api::jobs::{Done, Job, JobMessage};
pub use api::local_cluster::LocalEntityCluster;
pub use api::mirror::update::{MirrorPosition, MirrorUpdate};
#[doc(hidden)]
pub use api::named_queries::EntityQueries;
pub use api::scan::{Scan, ScanCursor, ScanPage};
#[cfg(feature = "actix-web")]
pub use api::web::call_with_json;
pub use host::health::view::{ClusterView, DirectorySummary, HostProblem, HostView, ShardProblem, ShardView};
pub use protocol::error::NotReady;
pub use protocol::error::{AdminError, EntityError};
pub use protocol::ids::shard_of;
pub use protocol::jobs::JobId;
pub use protocol::jobs::{FailingJob, JobReport};
pub use protocol::json::command_to_json;
pub use protocol::messages::MessageFilter;
pub use protocol::messages::{MessageGroup, MessageReport, MessageState};
pub use protocol::options::EntityOptions;
pub use routing::mirror_progress::MirrorReport;
pub use shard::salvage::MessagesInDoubt;
pub use shard::types::{Entity, EntityTypes};

/// Lists the entity types of an application, and their jobs and events. The struct then stands for all of them, as in
/// [`Entities<Shop>`](Entities). The trait `ShopMethods` gives that a method for each entity type, as in `shop.cart("ada")`.
///
/// | field | lists |
/// |---|---|
/// | `cart: Cart` | a [replicated actor](raft_actor::attributes), each of which begins as its `Default` |
/// | `charge: fn(cents: u64) -> bool` | a job with its result. Handlers [start](EntityContext::start) it as `shop::Charge { cents }` |
/// | `#[job] charge: Charge` | a job that is an actix message of your own |
/// | `#[change] status: NewStatus` | an event that they [publish](EntityContext::publish) |
///
/// Logs, snapshots and backups store the names of the fields, so never remove one. To rename one, pin its old name, as in
/// `#[entity(name = "cart")] basket: Cart` or `#[job(name = "charge")]`. You may rename the types, reorder the fields, and add some.
///
/// In another module, import `ShopMethods` to get those methods.
///
/// `#[sharded(module = jobs)]` gives the module of the jobs another name than `shop`.
///
/// All types share their shards, so the program is supervised if one of them is.
///
pub use raft_actor_macros::sharded;

/// Everything that entities and their callers need, with the prelude of `raft-actor`.
pub mod prelude {
    #[doc(no_inline)]
    pub use ::raft_actor::prelude::*;

    #[doc(no_inline)]
    pub use crate::{
        Entities, EntityContext, EntityError, EntityOptions, EntityQueryContext as _, LocalEntityCluster, entities,
        sharded,
    };

    // The expansion of the attributes names this crate, on which the program need not depend.
    #[doc(hidden)]
    pub use ::raft_actor;
}

/// What the expansion of [`entities!`] uses.
#[doc(hidden)]
pub mod support {
    pub use raft_actor::StateMachine;
    pub use raft_actor::attributes::IsEntity;

    pub use bytes::Bytes;
    pub use serde;

    pub use crate::api::jobs::result_probe;
    pub use crate::protocol::refusal::{Obstacle, Refusal};
    pub use crate::shard::any_table::{AnyEntity, AnyTable};
    pub use crate::shard::keys::Keys;
    pub use crate::shard::table::Table;
    pub use crate::shard::turn::Turn;
    pub use crate::shard::types::{CanBeEntity, CanBeJob};
}
