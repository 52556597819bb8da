//! The production core of Raft in a simulated world, native and as WebAssembly.
//!
//! The lab runs one to nine servers. Each is the core that runs in production (`raft_actor_core::Raft`), with a simulated
//! disk, clock and state machine. The network, the clients and time are simulated, too. A [`Run`] determines everything
//! that happens, on every machine and in every browser.
//!
//! [`Lab::call`] takes a request and returns an answer, both as JSON. docs/internals/LAB.md describes them.
//!
//! ```
//! let mut lab = raft_lab::Lab::default();
//! lab.call(r#"{"do":"advance","to_us":600000}"#);
//! let view = lab.call(r#"{"do":"view"}"#);
//! assert!(view.contains(r#""role":"leader""#));
//! ```
//!
//! | to see | read |
//! |---|---|
//! | the requests | `json_api` |
//! | what users can do | `actions` |
//! | what a picture shows | `view_model`, `events` |
//! | the order of events | `simulation` |
//! | how a core is driven | `core_driver` and `server` |
//! | how a core runs without its additions to the paper | `paper_rules` |
//! | how time moves back | `timeline` |
//! | what must never happen | `checker` |
//! | the prepared scenes | `scenes` |
#![deny(unsafe_code)]
#![warn(missing_docs)]
// The lab must behave in the same way in browsers, where a `usize` has 32 bits, as on 64-bit machines.
#![deny(clippy::as_conversions, clippy::float_arithmetic)]

mod actions;
mod checker;
mod clients;
mod clock;
mod core_driver;
mod disk;
mod events;
mod json;
mod json_api;
mod kv_machine;
mod network;
mod paper_rules;
mod random;
mod run_config;
mod scenes;
mod server;
mod simulation;
mod small_map;
mod timeline;
mod view_model;
#[cfg(target_arch = "wasm32")]
mod wasm;

pub use actions::Action;
pub use json_api::Lab;
pub use kv_machine::Command;
pub use run_config::{Run, Settings, SettingsChange};
