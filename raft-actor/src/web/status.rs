//! `GET /raft/status`.

use std::collections::BTreeMap;

use actix_web::{HttpRequest, HttpResponse};
use raft_actor_core::NodeId;
use serde::{Deserialize, Serialize};

use super::bad_request::BadRequest;
use super::{PageOptions, TIMEOUT_MS_DEFAULT, TargetNode, explained, timeout};
use crate::Status;
use crate::handle::{Conflict, JoiningNode};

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

/// The body of the response to `GET /raft/status`.
#[derive(Serialize)]
struct StatusResponse<'a> {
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
    let http = http.app_data::<PageOptions>().map(PageOptions::known_nodes);
    let versions = node.programs().into_iter().map(|(id, program)| (id, program.version)).collect();
    let (status, labels) = (&node.status(), node.labels());
    let (waiting_for, joining) = (node.waiting_for(), node.joining());
    let explain = |conflict: Conflict| ExplainedConflict { detail: conflict.to_string(), conflict };
    let (wrong_cluster, conflicts) = (node.is_in_wrong_cluster(), node.conflicts().into_iter().map(explain).collect());
    Ok(HttpResponse::Ok().json(StatusResponse {
        status,
        waiting_for,
        joining,
        wrong_cluster,
        conflicts,
        labels,
        versions,
        http,
    }))
}
