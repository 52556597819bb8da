//! Tests of the handle and the queue through which clients send requests. Most of them check that no caller waits for
//! ever.

mod actor_gateway;
mod forwarded_requests;
mod queue;
mod raft_handle;
mod stress;
mod subscriptions;
mod support;
mod waiting_callers;
#[cfg(feature = "actix-web")]
mod web;
