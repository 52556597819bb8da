//! The highest layer: the handles and traits of applications and operators.

pub(crate) mod admin;
pub(crate) mod backup;
pub(crate) mod changes;
pub(crate) mod client;
pub(crate) mod context;
pub(crate) mod effects;
pub(crate) mod host;
mod job_results;
pub(crate) mod jobs;
pub(crate) mod local_cluster;
pub(crate) mod mirror;
pub(crate) mod named_queries;
pub(crate) mod scan;
mod shard_part;
#[cfg(feature = "actix-web")]
pub(crate) mod web;
