//! The lowest layer: what logs store, what hosts and clients send each other, and the errors and options that all layers share.

pub(crate) mod batch;
pub(crate) mod encoding;
pub(crate) mod error;
pub(crate) mod host;
pub(crate) mod ids;
pub(crate) mod jobs;
pub(crate) mod json;
pub(crate) mod messages;
pub(crate) mod options;
pub(crate) mod refusal;
pub(crate) mod shard;
pub(crate) mod timeline;

pub(crate) use self::{
    encoding::*, error::*, host::*, ids::*, jobs::*, messages::*, options::*, refusal::*, shard::*, timeline::*,
};
