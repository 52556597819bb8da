//! Entities: a replicated actor for each account, room or device, addressed by its key. The entities are divided into shards, which
//! spread over the hosts by themselves. A message from one entity to another is applied exactly once, and in order.
//!
//! ```
//! use actix::Message;
//! use raft_actor_entities::prelude::*;
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Clone, Default, Serialize, Deserialize)]
//! struct Page {
//!     visits: u64,
//! }
//!
//! #[derive(Message, Serialize, Deserialize)]
//! #[rtype(result = "u64")]
//! struct Visit;
//!
//! impl Update<Visit> for Page {
//!     fn update(&mut self, _: Visit, ctx: &mut ApplyContext<'_>) -> u64 {
//!         if ctx.key() != "total" {
//!             ctx.send::<Page>("total", Visit);
//!         }
//!         self.visits += 1;
//!         self.visits
//!     }
//! }
//!
//! replicated_actor!(Page { commands { visit: Visit } });
//! entities!(Site { page: Page });
//!
//! #[actix::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let cluster = LocalEntityCluster::<Site>::start(3, EntityOptions::new(8)).await?;
//!     assert_eq!(cluster.node(1).entity::<Page>("/about").call(Visit).await?, 1);
//!     assert_eq!(cluster.node(2).entity::<Page>("/about").call(Visit).await?, 2);
//!     Ok(())
//! }
//! ```
//!
//! | to | see |
//! |---|---|
//! | make entities of replicated actors | [`entities!`], and [`EntityContext`] for their handlers |
//! | call or [scan](Scan) them, on a host or from a remote client | [`Entities`] |
//! | reach the outside | [`Entities::work`] for jobs, [`ShardRef::changes`] for events, and [`EntityRef::once`] for retries |
//! | run a host | the crate `raft-actor-server`, or [`EntityHost`] |
//! | see the whole cluster, add and remove hosts, back up and restore, set messages aside | [`EntityAdmin`] |
//! | test them | [`LocalEntityCluster`], and the module `sim` of the feature `sim` |
//!
//! [ENTITIES](raft_actor::manual::guide::entities) has the guarantees, and
//! [SHARDING](raft_actor::manual::internals::sharding) the design.
#![forbid(unsafe_code)]
#![warn(missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]

// The expansion of `entities!` names this crate.
#[cfg(test)]
extern crate self as raft_actor_entities;

mod admin;
mod backup;
mod changes;
mod client;
mod context;
mod directory;
mod error;
mod health;
mod host;
mod hosts;
mod job_admin;
mod jobs;
mod local_cluster;
mod messages;
mod mirror;
mod options;
mod placing;
mod routing;
mod scan;
mod shard;
mod shard_part;
mod shard_reader;
#[cfg(feature = "sim")]
pub mod sim;
mod types;
#[cfg(feature = "actix-web")]
mod web;

pub use admin::{EntityAdmin, ShardActivity, ShardPlacement};
pub use backup::{BackupCheck, BackupSummary, SalvageReport};
pub use changes::{ChangeEvent, Changes, ShardRef};
pub use client::{Entities, EntityRef};
pub use context::{CommandOf, EntityContext, EntityQueryContext};
pub use error::{AdminError, EntityError};
pub use health::readiness::NotReady;
pub use health::view::{ClusterView, DirectorySummary, HostProblem, HostView, ShardProblem, ShardView};
pub use host::EntityHost;
pub use jobs::{Done, Job, JobId, JobMessage};
pub use local_cluster::LocalEntityCluster;
pub use mirror::progress::MirrorReport;
pub use mirror::{MirrorPosition, MirrorUpdate};
pub use options::EntityOptions;
pub use scan::{Scan, ScanCursor, ScanPage};
pub use shard::job_report::{FailingJob, JobReport};
pub use shard::json::command_to_json;
pub use shard::report::{MessageGroup, MessageReport, MessageState};
pub use shard::salvage::MessagesInDoubt;
pub use shard::set_aside::MessageFilter;
pub use types::{Entity, EntityTypes, shard_of};

/// Everything that entities and their callers need, with the prelude of `raft-actor`.
pub mod prelude {
    #[doc(no_inline)]
    pub use raft_actor::prelude::*;

    #[doc(no_inline)]
    pub use crate::{
        Entities, EntityContext, EntityError, EntityOptions, EntityQueryContext as _, LocalEntityCluster, entities,
    };
}

/// What the expansion of [`entities!`] uses.
#[doc(hidden)]
pub mod support {
    pub use raft_actor::StateMachine;

    pub use bytes::Bytes;

    pub use crate::jobs::result_probe;
    pub use crate::shard::keys::Keys;
    pub use crate::shard::protocol::Refusal;
    pub use crate::shard::table::{AnyEntity, AnyTable, Table};
    pub use crate::shard::turn::Turn;
}
