//! Entities on hosts with real logs, through the public API.
#![allow(clippy::disallowed_methods, reason = "these hosts run in real time")]

mod backups;
mod formats;
mod handlers;
mod messages;
mod moves;
mod office;
mod remote_clients;
mod upgrades;
