//! `GET /raft/status`.

use std::collections::BTreeMap;
use std::sync::Arc;

use actix_web::{HttpRequest, HttpResponse};
use raft_actor_core::NodeId;
use serde::{Deserialize, Serialize};

use super::bad_request::BadRequest;
use super::{PageOptions, TIMEOUT_MS_DEFAULT, Target, explained, timeout};
use crate::clock::millis;
use crate::handle::StatusReport;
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
pub(super) struct StatusResponse {
    #[serde(flatten)]
    report: StatusReport,
    /// The HTTP addresses of the nodes, as far as the application knows them.
    http: Option<BTreeMap<NodeId, String>>,
    /// The HTTP addresses of removed nodes, as far as the application remembers them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    removed_http: BTreeMap<NodeId, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    whole_host: Option<WholeHost>,
}

/// What a script that restarts a host of several groups has to know about their builds.
#[derive(Serialize)]
struct WholeHost {
    /// The sum for all groups, because they share the disk and the stop timeout.
    save_at_stop_ms: u64,
    stop_timeout_ms: u64,
    /// In any group.
    has_failed_trial: bool,
    /// In any group that asks for one.
    lacks_build_in_charge: bool,
    /// In every group that has a build in charge.
    is_standby: bool,
}

impl WholeHost {
    fn of(groups: &[RaftAdmin]) -> Option<Self> {
        if groups.len() < 2 {
            return None;
        }
        let statuses = Vec::from_iter(groups.iter().map(RaftAdmin::status));
        let builds = Vec::from_iter(statuses.iter().filter_map(|status| status.builds.as_ref()));
        let first = builds.first()?;
        Some(Self {
            save_at_stop_ms: millis(builds.iter().map(|its| its.snapshot_time).sum()),
            stop_timeout_ms: millis(first.stop_timeout),
            has_failed_trial: builds.iter().any(|its| its.has_failed_trial),
            lacks_build_in_charge: builds.iter().any(|its| its.in_charge.is_none()),
            is_standby: builds.iter().all(|its| its.is_standby),
        })
    }
}

impl StatusResponse {
    /// Adds to a status of a node what its host and its application know.
    pub(super) fn of(node: &RaftAdmin, status: &Arc<Status>, page: Option<&PageOptions>) -> Self {
        Self {
            report: node.report_of(Arc::clone(status)),
            http: page.map(PageOptions::known_nodes),
            removed_http: page.map(PageOptions::removed_nodes).unwrap_or_default(),
            whole_host: None,
        }
    }
}

/// `GET /raft/status`: the status of this node. It only waits, and can only fail, with `consistency=linearizable`.
pub(super) async fn status(http: HttpRequest, target: Target) -> actix_web::Result<HttpResponse> {
    let node = target.first_group()?;
    let parameters = FreshnessQuery::of(&http)?;
    match parameters.consistency {
        None | Some(Freshness::Stale) => {}
        Some(Freshness::Linearizable) => {
            let timeout = timeout(parameters.timeout_ms.unwrap_or(TIMEOUT_MS_DEFAULT))?;
            node.with_timeout(timeout).read_barrier().await.map_err(explained(&node))?;
        }
    }
    let response = StatusResponse::of(&node, &node.status(), http.app_data());
    Ok(HttpResponse::Ok().json(StatusResponse { whole_host: WholeHost::of(&target.groups()), ..response }))
}
