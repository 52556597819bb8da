//! `GET /raft/status`.

use std::collections::BTreeMap;

use actix_web::{HttpRequest, HttpResponse};
use raft_actor_core::NodeId;
use serde::{Deserialize, Serialize};

use super::bad_request::BadRequest;
use super::{PageOptions, TIMEOUT_MS_DEFAULT, TargetNode, explained, timeout};
use crate::handle::{Conflict, JoiningNode};
use crate::{RaftAdmin, Status};

/// The query parameters of `GET /raft/status` and of `GET /raft/backup`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FreshnessQuery {
    pub(super) consistency: Option<Freshness>,
    pub(super) timeout_ms: Option<u64>,
}

impl FreshnessQuery {
    pub(super) fn of(http: &HttpRequest) -> Result<Self, BadRequest> {
        BadRequest::parse_query(http, "consistency=stale|linearizable and timeout_ms=MILLISECONDS")
    }
}

/// How up to date the answer has to be.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Freshness {
    /// What the node knows at present, without waiting.
    Stale,
    /// The answer reflects at least everything that was committed when the request arrived. So the membership in a status
    /// can be the basis of a membership change.
    Linearizable,
}

/// The body of the response to `GET /raft/status`, and the status in a stream of events.
#[derive(Serialize)]
pub(super) struct StatusResponse<'a> {
    #[serde(flatten)]
    status: &'a Status,
    /// The first members that this node has not met yet. A new cluster begins only after the node has met all of them.
    waiting_for: Vec<NodeId>,
    /// The nodes that wait to be added.
    joining: Vec<JoiningNode>,
    /// Whether this node is not in the cluster that it is meant for.
    wrong_cluster: bool,
    /// The nodes of other clusters that this node has met lately.
    conflicts: Vec<ExplainedConflict>,
    /// The labels of the members.
    labels: BTreeMap<NodeId, BTreeMap<String, String>>,
    /// The versions of the members' programs.
    versions: BTreeMap<NodeId, String>,
    /// The HTTP addresses of the nodes, as far as the application knows them.
    http: Option<BTreeMap<NodeId, String>>,
    /// The HTTP addresses of removed nodes, as far as the application remembers them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    removed_http: BTreeMap<NodeId, String>,
}

impl<'a> StatusResponse<'a> {
    /// Adds to a status of a node what its host and its application know.
    pub(super) fn of(node: &RaftAdmin, status: &'a Status, page: Option<&PageOptions>) -> Self {
        let explain = |conflict: Conflict| ExplainedConflict { detail: conflict.to_string(), conflict };
        Self {
            status,
            waiting_for: node.waiting_for(),
            joining: node.joining(),
            wrong_cluster: node.is_in_wrong_cluster(),
            conflicts: node.conflicts().into_iter().map(explain).collect(),
            labels: node.labels(),
            versions: node.programs().into_iter().map(|(id, program)| (id, program.version)).collect(),
            http: page.map(PageOptions::known_nodes),
            removed_http: page.map(PageOptions::removed_nodes).unwrap_or_default(),
        }
    }
}

/// A conflict, and its sentence for people.
#[derive(Serialize)]
struct ExplainedConflict {
    detail: String,
    #[serde(flatten)]
    conflict: Conflict,
}

/// `GET /raft/status`: the status of this node. It only waits, and can only fail, with `consistency=linearizable`.
pub(super) async fn status(http: HttpRequest, TargetNode(node): TargetNode) -> actix_web::Result<HttpResponse> {
    let parameters = FreshnessQuery::of(&http)?;
    match parameters.consistency {
        None | Some(Freshness::Stale) => {}
        Some(Freshness::Linearizable) => {
            let timeout = timeout(parameters.timeout_ms.unwrap_or(TIMEOUT_MS_DEFAULT))?;
            node.with_timeout(timeout).read_barrier().await.map_err(explained(&node))?;
        }
    }
    Ok(HttpResponse::Ok().json(StatusResponse::of(&node, &node.status(), http.app_data())))
}
