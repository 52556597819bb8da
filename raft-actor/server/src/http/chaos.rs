//! `/raft/chaos`: people stop nodes, let them hang or cut them off on the page at `/`, to see what the others do.

use std::sync::Arc;

use actix_web::dev::ServiceRequest;
use actix_web::http::header::{ACCESS_CONTROL_ALLOW_ORIGIN, CONTENT_TYPE};
use actix_web::{HttpRequest, HttpResponse, web};
use futures_util::future::{FutureExt, LocalBoxFuture, pending, select};
use raft_actor::internal::ErrorCode;
use serde::Deserialize;
use serde_json::json;

use super::bodies::ChaosAnswer;
use super::current_node::CurrentNode;
use super::paths::operator_path;
use super::request_errors::InvalidRequest;
use super::{body, host_names};
use crate::node_slot::{ChaosAction, NodeSlot};

/// Paths that are served even while the node is stopped.
const SERVED_WITHOUT_NODE: [&str; 3] = ["/", "/raft/chaos", "/raft/log-level"];

/// The nodes that people can stop, pause or cut off through this server: all nodes of this process.
#[derive(Clone)]
pub(crate) struct NodeSlots {
    pub(crate) own: Arc<NodeSlot>,
    pub(crate) all: Vec<Arc<NodeSlot>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ChaosRequest {
    act: ChaosAction,
    /// The node to act on. Without an id, it is the node that serves the request.
    node: Option<u64>,
}

/// `GET /raft/chaos`: whether people may stop, pause and cut off nodes here, and the condition of each node.
pub(super) async fn get_conditions(http: HttpRequest) -> HttpResponse {
    let slots = http.app_data::<NodeSlots>().filter(|slots| slots.own.allows_chaos());
    let nodes: Vec<_> = slots.into_iter().flat_map(|slots| &slots.all).map(|slot| slot.condition()).collect();
    HttpResponse::Ok().json(ChaosAnswer { allowed: !nodes.is_empty(), nodes })
}

/// `POST /raft/chaos` `{"act":"stop","node":2}`: 200 with the condition of the node when it is done.
pub(super) async fn post_action(http: HttpRequest, body: web::Payload) -> actix_web::Result<HttpResponse> {
    let slots =
        http.app_data::<NodeSlots>().filter(|slots| slots.own.allows_chaos()).ok_or(InvalidRequest::ChaosNotAllowed)?;
    refuse_cross_site_request(&http)?;
    let bad = |detail: String| InvalidRequest::BadAct { detail };
    let ChaosRequest { act, node } = body::read_json(body, body::SHORT_BYTES_MAX, bad).await?;
    let id = node.unwrap_or(slots.own.id());
    let slot = slots.all.iter().find(|slot| slot.id() == id).cloned();
    let slot = slot.ok_or_else(|| bad(format!("node {id} does not run in this process; ask the node itself")))?;
    // Use a separate task, so that the action is completed even if the browser closes the connection.
    let done = actix_web::rt::spawn(async move { slot.apply_action(act).await.map(|()| slot.condition()) });
    match done.await.map_err(actix_web::error::ErrorInternalServerError)? {
        Ok(condition) => Ok(HttpResponse::Ok().json(condition)),
        Err(failure) => Ok(node_stopped(&failure.to_string())),
    }
}

/// Refuses unknown host names, also on a node that accepts them elsewhere, and everything but JSON. A browser does not send
/// that to another origin without asking that server for permission first.
fn refuse_cross_site_request(http: &HttpRequest) -> Result<(), InvalidRequest> {
    host_names::check(http)?;
    let kind = http.headers().get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
    if kind.is_some_and(|kind| kind.to_lowercase().starts_with("application/json")) {
        Ok(())
    } else {
        Err(InvalidRequest::BadAct { detail: "the header Content-Type: application/json is missing".into() })
    }
}

/// Adds the handle of the running node to a request. If the node is stopped, returns an answer that says so.
pub(super) fn add_current_node(request: &mut ServiceRequest) -> Option<HttpResponse> {
    if let Some(data) = request.app_data::<CurrentNode>()?.data() {
        request.add_data_container(data);
        return None;
    }
    if operator_path(request.request()).is_some_and(|path| SERVED_WITHOUT_NODE.contains(&path)) {
        return None;
    }
    let mut answer = node_stopped("this node was stopped on its page; start it there again");
    if let Some(origin) = super::access::allowed_origin(request) {
        answer.headers_mut().insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    }
    Some(answer)
}

/// `end` is ready when the answer to a request has to end. For a stream of events, returns a future that is also ready when
/// people stop the node. The node then shuts down behind a cut link, and its events would tell of a handover and of a lost
/// majority. A killed process tells nothing more.
pub(super) fn or_killed(
    end: Option<LocalBoxFuture<'static, ()>>,
    request: &HttpRequest,
) -> Option<LocalBoxFuture<'static, ()>> {
    let is_stream = operator_path(request) == Some("/raft/events");
    let slots = is_stream.then(|| request.app_data::<NodeSlots>()).flatten();
    let Some(slots) = slots.filter(|slots| slots.own.allows_chaos()) else { return end };
    let mut node = slots.own.watch_node();
    let killed = async move { node.changed().await.unwrap_or_default() }.boxed_local();
    Some(select(killed, end.unwrap_or_else(|| pending().boxed_local())).map(drop).boxed_local())
}

fn node_stopped(detail: &str) -> HttpResponse {
    HttpResponse::ServiceUnavailable()
        .json(json!({ "error": ErrorCode::NodeStopped, "maybe_applied": false, "leader_id": null, "detail": detail }))
}
