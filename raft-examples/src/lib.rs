//! Runnable programs that use `raft-actor`, only through its public API.
//!
//! The binary `raft-kv` is a replicated, durable key-value service, and `raftctl` operates
//! its clusters. `accounts` (feature `redb`) is a state machine that keeps its state in a database. The smaller programs
//! are in `examples/`. The binary `raft-bench` (feature `bench`) runs the measurements of the package `raft-actor-bench`.
#![forbid(unsafe_code)]
#![warn(missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "redb")]
pub mod accounts;

/// Compiles the program of the README as a doc-test.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
pub struct Readme;

#[cfg(doctest)]
#[doc = include_str!("../../raft-examples/README.md")]
struct ExamplesReadmeDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/ACTORS.md")]
struct ActorsGuideDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/CLIENTS.md")]
struct ClientsGuideDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/SERVICES.md")]
struct ServicesGuideDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/DATABASES.md")]
struct DatabasesGuideDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/EMBEDDING.md")]
struct EmbeddingGuideDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/ENTITIES.md")]
struct EntitiesGuideDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/OUTSIDE.md")]
struct OutsideGuideDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/GROUPS.md")]
struct GroupsGuideDoctests;
