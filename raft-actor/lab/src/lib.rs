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
//! | the requests | `lab` |
//! | what users can do | `actions` |
//! | what a picture shows | `view`, `events` |
//! | the order of events | `world` |
//! | how a core is driven | `steps` and `server` |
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
mod disk;
mod events;
mod json;
mod lab;
mod machine;
mod network;
mod random;
mod run;
mod scenes;
mod server;
mod small_map;
mod steps;
mod timeline;
mod view;
#[cfg(target_arch = "wasm32")]
mod wasm;
mod world;

pub use actions::Action;
pub use lab::Lab;
pub use machine::Command;
pub use run::{Run, Settings, SettingsChange};
