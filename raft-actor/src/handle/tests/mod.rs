//! Tests of the handle and the queue through which clients send requests. Most of them check that no caller waits for
//! ever.

mod events;
mod forward;
mod gateway;
mod queue;
mod raft_handle;
mod stress;
mod support;
mod waiting;
#[cfg(feature = "actix-web")]
mod web;
