//! `POST /raft/init`: founds a cluster on an empty node that waits.
//!
//! A node cannot tell a first start from a lost disk, so a command line that founds does so again on an empty volume. Here
//! the operator founds, once, and the command line never does. The checks below catch an operator's mistake where the
//! node can see it.

use std::time::Duration;

use actix_web::{HttpRequest, HttpResponse, web};
use raft_actor::RaftAdmin;
use raft_actor::handle::ConflictReason;
use raft_actor::web::JsonReader;

use super::bodies::{InitAnswer, InitRequest};
use super::body::read_body;
use super::chaos::NodeSlots;
use super::init_addresses::{ListedNodes, check_exceptions};
use super::request_errors::InvalidRequest;
use crate::node_slot::NodeSlot;
use crate::service::Founding;

/// How long the node listens for members first. They try to connect to a missing node once a second.
const LISTENS_FOR: Duration = Duration::from_secs(2);
/// Maximum number of further seconds that it listens, one for each waiting node with a lower id.
const TURNS_MAX: usize = 8;
/// How long the founder has to elect itself.
const ELECTED_WITHIN: Duration = Duration::from_secs(30);
/// Maximum size of the request's body.
const BODY_BYTES_MAX: usize = 16 << 10;

/// Answers 200 when the node leads its new cluster, with the nodes that wait to be added.
pub(super) async fn init(
    http: HttpRequest,
    body: web::Payload,
    awaits_restore: bool,
) -> actix_web::Result<HttpResponse> {
    let slot = http.app_data::<NodeSlots>().map(|slots| slots.own.clone());
    let slot = slot.ok_or_else(|| InvalidRequest::NoSuchRoute { path: http.path().to_owned() })?;
    let bad = |detail| InvalidRequest::BadJson { detail };
    let body = read_body(body, BODY_BYTES_MAX, bad).await?;
    let request: InitRequest = if body.is_empty() {
        InitRequest::default()
    } else {
        JsonReader::default().parse(body.as_bytes()).map_err(|error| bad(error.to_string()))?
    };
    // Use a separate task, so that the node starts again even if the client closes the connection.
    let founded = actix_web::rt::spawn(async move { found_cluster(&slot, &request.without, awaits_restore).await });
    let founded = founded.await.map_err(actix_web::error::ErrorInternalServerError)?;
    Ok(HttpResponse::Ok().json(founded.map_err(|detail| InvalidRequest::CannotFound { detail })?))
}

async fn found_cluster(slot: &NodeSlot, without: &[String], awaits_restore: bool) -> Result<InitAnswer, String> {
    let running = || slot.node().ok_or_else(|| "this node was stopped".to_owned());
    let waiting = running()?;
    founding_obstacle(&waiting)?;
    slot.check_address().map_err(|advice| format!("{advice}, and run this again"))?;
    check_exceptions(slot, without)?;
    tokio::time::sleep(LISTENS_FOR).await;
    // If several nodes are asked at once, the lowest id goes first, and the others meet it as a member.
    let before = waiting.joining().into_iter().filter(|other| other.node_id.get() < slot.id());
    for _ in before.take(TURNS_MAX) {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let listed = ListedNodes::ask(slot, without).await?;
    listed.await_empty(&waiting, founding_obstacle).await?;
    // The restart forgets them, and they take some seconds to connect again.
    let mut others = waiting.joining();
    others.retain(|other| !listed.is_left_out(other.node_id));
    crate::log::info!("this node restarts as the founder of a new cluster");
    let joining = others.iter().filter(|other| !other.address.is_empty()).map(|other| other.node_id).collect();
    slot.found_cluster_if(founding_obstacle, Founding { awaits_restore, joining }).await?;

    let founder = running()?;
    let elected = founder.with_timeout(ELECTED_WITHIN).read_barrier().await;
    let is_rival = |reason, refuses| refuses && reason == ConflictReason::OtherHistory;
    if let Some(rival) = founder.conflicts().iter().find(|other| is_rival(other.reason, other.refuses_this_node)) {
        return Err(format!("this node has founded a cluster, but another one exists as well: {rival}"));
    }
    elected.map_err(|error| format!("this node does not lead a new cluster: {error}. Its log says why"))?;
    others.extend(founder.joining().into_iter().filter(|other| !listed.is_left_out(other.node_id)));
    others.sort_by_key(|other| (other.node_id, other.address.is_empty()));
    others.dedup_by_key(|other| other.node_id);
    crate::log::info!("this node has founded a new cluster");
    Ok(InitAnswer { node_id: slot.id().into(), joining: others })
}

/// Returns why a node must not found a cluster, if it knows of one.
fn founding_obstacle(node: &RaftAdmin) -> Result<(), String> {
    let status = node.status();
    let id = status.node_id;
    if !status.voters.is_empty() || status.last_log_index.get() > 0 || status.damaged {
        return Err(format!(
            "node {id} belongs to a cluster already, so nothing was changed. A cluster is founded once; raftctl members \
             shows it, and raftctl add adds a node"
        ));
    }
    if let Some(member) = node.members_met().first() {
        return Err(format!(
            "the cluster exists already: node {id} has met node {member}, which knows it. Nothing was changed. Add this node \
             through a member: raftctl --node URL add {id}=HOST:PORT. If a majority of the disks is lost, see raftctl \
             recover, or raftctl backup --salvage for entities. If that cluster is gone for good, restart this node and the other empty ones first"
        ));
    }
    match node.conflicts().iter().find(|conflict| conflict.refuses_this_node) {
        Some(conflict) => Err(format!("nothing was changed, because {conflict}")),
        None => Ok(()),
    }
}
