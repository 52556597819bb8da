//! Explains why a new cluster or a new node does not serve requests yet, and what is slow.

use actix_web::body::MessageBody;
use actix_web::error::InternalError;
use actix_web::http::StatusCode;
use actix_web::{HttpResponse, ResponseError};
use serde_json::{Map, Value};

use crate::RaftAdmin;
use crate::callers::ErrorCode;
use crate::handle::advice_on_founders;

/// Converts errors of a node to HTTP responses, for `map_err` in a handler. If a new cluster has not begun yet, the
/// `detail` of the response says so and names the missing members. If the node waits to be added to a cluster, it says
/// that. If a disk, a link or a state machine is slow, it names that.
/// Without this, it would only say that there is no leader, although a majority may run.
///
/// ```
/// use actix_web::{HttpResponse, web};
/// use raft_actor::web::explained;
/// use raft_actor::{RaftClient, RaftHandle};
/// # use raft_actor::internal::test_counter::Counter;
///
/// async fn add(raft: RaftHandle<Counter>, amount: web::Path<u64>) -> actix_web::Result<HttpResponse> {
///     let value = raft.apply_once(*amount).await.map_err(explained(&raft.admin()))?;
///     Ok(HttpResponse::Ok().json(value))
/// }
/// # fn main() {}
/// ```
pub fn explained<E>(node: &RaftAdmin) -> impl Fn(E) -> actix_web::Error
where
    E: ResponseError + 'static,
{
    move |error| {
        let status = error.status_code();
        if status != StatusCode::SERVICE_UNAVAILABLE {
            return error.into();
        }
        let (mut head, body) = error.error_response().into_parts();
        let body = body.try_into_bytes().unwrap_or_default();
        let Ok(Value::Object(mut body)) = serde_json::from_slice(&body) else { return error.into() };
        // A node that cannot apply the log has said why.
        let reason =
            node.status().cannot_apply.is_none().then(|| not_ready_reason(node).or_else(|| slow_reason(node, &body)));
        let Some(reason) = reason.flatten() else { return error.into() };
        body.insert("detail".to_owned(), reason.into());
        let mut answer = HttpResponse::build(status).json(body);
        // The extensions hold the error's remedy.
        answer.extensions_mut().extend(std::mem::take(&mut *head.extensions_mut()));
        InternalError::from_response(error, answer).into()
    }
}

/// Adds to an error which of a host's groups it is about.
pub(super) fn naming_group(node: &RaftAdmin, response: HttpResponse) -> HttpResponse {
    let status = response.status();
    let body = response.into_body().try_into_bytes().unwrap_or_default();
    let mut body: Value = serde_json::from_slice(&body).unwrap_or_default();
    body["detail"] = format!("group {}: {}", node.group(), body["detail"].as_str().unwrap_or_default()).into();
    body["group"] = node.group().get().into();
    HttpResponse::build(status).json(body)
}

/// Returns what is slow, if that may have caused the error with this body.
fn slow_reason(node: &RaftAdmin, body: &Map<String, Value>) -> Option<String> {
    let status = node.status();
    let what = match ErrorCode::from_name(body.get("error")?.as_str()?)? {
        ErrorCode::Timeout => body.get("detail")?.as_str()?,
        ErrorCode::NoLeader if !status.was_removed => "no leader was ready in time",
        _ => return None,
    };
    let parts: Vec<String> = status.slow.iter().map(ToString::to_string).collect();
    (!parts.is_empty())
        .then(|| format!("{what}: {}. Allow a longer timeout; see docs/operate/SLOW.md", parts.join(", ")))
}

/// Returns which node refuses this one and what to do, if this one is in the wrong cluster.
pub(super) fn wrong_cluster(node: &RaftAdmin) -> Option<String> {
    node.is_in_wrong_cluster().then(|| node.conflicts().first().map(ToString::to_string)).flatten()
}

/// Returns why a new cluster or a new node does not serve requests yet. `None` if the cluster has begun and the node
/// belongs to it, as far as this node knows.
pub(super) fn not_ready_reason(node: &RaftAdmin) -> Option<String> {
    let missing: Vec<String> = node.waiting_for().iter().map(ToString::to_string).collect();
    if !missing.is_empty() && node.waiting_for() == node.status().awaited_founders {
        return advice_on_founders(&node.waiting_for());
    }
    if !missing.is_empty() {
        return Some(format!(
            "this cluster has not begun yet: at the first start all its first members have to run at the same time, \
             and this node has not met node {}. Start what is missing, and tell it to found the cluster, too; if it runs, its log says why the two do not meet. \
             If it is gone for good, see \"Bootstrap from a static list\" in OPERATING.md",
            missing.join(", ")
        ));
    }
    let status = node.status();
    if let Some(builds) = &status.builds
        && !builds.is_standby
        && builds.not_ready.is_some()
    {
        return builds.not_ready.clone();
    }
    // A standby is unready for the leader's reason exactly if no voter serves.
    // That reason may quote a decoder or a panic, so it stays in the status.
    if let Some(builds) = &status.builds
        && builds.waits_for.is_some()
        && builds.not_ready == builds.waits_for
    {
        return Some("no leader has answered, and the rollout waits; raftctl status says why".to_owned());
    }
    if status.leader_id.is_none()
        && let Some(reason) = wrong_cluster(node)
    {
        return Some(format!("there is no leader, and {reason}"));
    }
    (status.voters.is_empty() && status.learners.is_empty()).then(|| {
        let id = status.node_id;
        let group = node.node.group.map(|group| format!(" --group {group}")).unwrap_or_default();
        // An application that embeds its node founds the cluster by itself.
        let is_program = node.node.program_name.is_some();
        let found = if is_program { "raftctl init" } else { "start its first members once with HostBuilder::found" };
        format!(
            "this node belongs to no cluster yet. Add it through a member: \
             raftctl --node URL{group} add {id}=HOST:PORT. Only if the cluster is new, found it: {found}"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remedy::Remedy;
    use crate::test_counter::Counter;
    use crate::transport::LocalNetwork;
    use crate::{MembershipError, RaftHost};

    #[actix_rt::test]
    async fn explained_error_keeps_its_remedy() {
        let host = RaftHost::builder().node(1).transport(LocalNetwork::default().transport(1));
        let raft = host.in_memory().join().start(Counter::default()).await.expect("it starts");
        let answer =
            explained(&raft.admin())(MembershipError::NotCaughtUp { waiting_for: Vec::new() }).error_response();
        assert_eq!(answer.extensions().get(), Some(&Remedy::Join));
        let body = answer.into_body().try_into_bytes().expect("a whole body");
        assert!(String::from_utf8_lossy(&body).contains("belongs to no cluster yet"), "{body:?}");
    }
}
