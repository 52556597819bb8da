//! Entities on hosts with real logs, through the public API.
#![allow(clippy::disallowed_methods, reason = "these hosts run in real time")]

mod backups;
mod bad_links;
mod builds;
mod changed_fields;
mod corrections;
mod date_and_random;
mod date_timers;
mod formats;
mod handlers;
mod incidents;
mod keys_and_cursors;
mod keys_and_jobs;
mod large_values;
mod like_an_actor;
mod messages;
mod mirrors;
mod mistakes;
mod moves;
mod office;
mod outside;
mod own_digests;
mod panic_costs;
mod panics;
mod query_time;
mod releases;
mod remote_clients;
mod results;
mod storms;
mod two_builds;
mod unwritten_fields;
mod upgrades;
mod workers;
