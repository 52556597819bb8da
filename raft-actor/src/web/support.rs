//! Parts of the routes, for a server that answers some of them in its own way. `raft-actor-server` does so for entities.
//!
//! Such a server calls [`add_route`] for each [`AdminRoute`], and passes the requests that it leaves alone to [`AdminRoute::answer`].

use std::time::Duration;

use actix_web::{HttpMessage, HttpRequest, HttpResponse, Result, web};

pub use super::access::is_from_loopback;
pub use super::groups::describe_group;
pub use super::health::membership_fault;
pub use super::membership::MembershipChange;
pub use super::page::page_behind_proxy;
pub use super::request_checks::retry_header;
pub use super::route_table::{AdminRoute, Answer, Methods, add_route};
pub use super::snapshot::with_reason;
use super::status::{Freshness, FreshnessQuery};
pub use super::targets::Target;
use crate::RaftAdmin;
use crate::handle::NeedsWriteOnce;
pub use crate::handle::web::NO_STORE;

/// Makes the `RaftHandle` that a handler extracts from this request refuse all writes but [`write_once`](crate::RaftHandle::write_once)
/// and `write_sequenced`. That is for a request with a [`retry_header`], if it is unknown whether its route honours that.
pub fn require_write_once(http: &HttpRequest) {
    http.extensions_mut().insert(NeedsWriteOnce);
}

/// Returns the timeout of a request that has no other parameter.
pub fn timeout(http: &HttpRequest, default_ms: u64) -> Result<Duration> {
    Ok(super::request_timeout(http, default_ms)?)
}

/// Returns the timeout of a request, or `None` if it has `consistency=stale`.
pub fn timeout_unless_stale(http: &HttpRequest, default_ms: u64) -> Result<Option<Duration>> {
    let FreshnessQuery { consistency, timeout_ms } = FreshnessQuery::of(http)?;
    let timeout = super::timeout(timeout_ms.unwrap_or(default_ms))?;
    Ok((!matches!(consistency, Some(Freshness::Stale))).then_some(timeout))
}

/// Answers `POST /raft/transfer` for this group.
pub async fn transfer(http: HttpRequest, node: RaftAdmin, body: web::Payload) -> Result<HttpResponse> {
    super::transfer::transfer(http, Target::Group(node), body).await
}
