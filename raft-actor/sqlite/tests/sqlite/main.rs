//! Tests SQLite alone, and in clusters whose nodes have real directories.

#![allow(clippy::disallowed_methods, reason = "these tests run on real disks, with the real clock")]

mod cluster;
mod corners;
mod damage;
mod determinism;
mod edited_schema;
mod exchange;
mod failed_commits;
mod failed_functions;
mod first_state;
mod functions;
mod generated;
mod idempotency_keys;
mod migrations;
mod mixed_builds;
mod new_builds;
mod one_build;
mod parameters;
mod reads;
mod refusals;
mod released;
mod rows;
#[cfg(target_os = "linux")]
mod scripts;
mod small_disks;
mod touched_tables;
mod wrappers;
mod wrong_clocks;
