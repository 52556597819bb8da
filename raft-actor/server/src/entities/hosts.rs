//! `POST /raft/membership`, which adds and removes whole hosts.

use std::collections::{BTreeMap, BTreeSet};

use actix_web::web::Payload;
use actix_web::{HttpRequest, HttpResponse, Result};
use futures_util::future::try_join_all;
use raft_actor::NodeId;
use raft_actor::internal::web;
use raft_actor::internal::web::MembershipChange;
use raft_actor::web::bodies::MembershipAnswer;
use raft_actor::web::explained;
use raft_actor_entities::{AdminError, EntityAdmin};
use tokio::time::{Instant, timeout_at};

use super::requests::{TIMEOUT_MS_DEFAULT, admin_of, http_error, is_for_one_shard, refuse_if, timed_out};
use crate::http::request_errors::InvalidRequest;

/// Adds the hosts in `peers`, and then drains and removes those that the request does not name. Answers when the shards have moved.
pub(super) async fn membership(http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    refuse_if(
        is_for_one_shard(&http)?,
        "the cluster chooses the members of each shard. Choose no group, and add or remove a whole host",
    )?;
    let timeout = web::timeout(&http, TIMEOUT_MS_DEFAULT)?;
    let admin = admin_of(&http).with_timeout(timeout);
    let deadline = Instant::now() + timeout;
    let MembershipChange { former, wanted, is_forced, .. } = MembershipChange::read(body, timeout).await?;
    let directory = admin.directory().with_timeout(timeout);
    directory.read_barrier().await.map_err(explained(&directory))?;
    let (voters, learners) = directory_members(&admin);
    if former.is_some_and(|former| former.voters != voters || former.learners != learners) {
        return Err(InvalidRequest::Outdated.into());
    }
    refuse_if(
        !wanted.learners.is_subset(&learners),
        "every host holds shards, and the cluster chooses which hosts vote in its directory. Add the host as a voter",
    )?;
    let present = &voters | &learners;
    let named = &wanted.voters | &wanted.learners;
    if let Some(host) = named.difference(&present).find(|host| !wanted.addresses.contains_key(host)) {
        return Err(InvalidRequest::NoAddress { host: host.get() }.into());
    }
    let removed = Vec::from_iter(&present - &named);
    refuse_if(
        is_forced && removed.is_empty(),
        "no shard is moved by force. That option only lets a removal leave too few hosts",
    )?;
    match timeout_at(deadline, change_hosts(&admin, &wanted.addresses, &removed, is_forced)).await {
        Ok(Err(AdminError::StillMoving { .. })) | Err(_) => {
            return Err(timed_out(describe_rest(&admin, &wanted.addresses, &removed)));
        }
        Ok(outcome) => outcome.map_err(|error| http_error(&admin, error))?,
    }
    let status = directory.status();
    let (voters, learners) = directory_members(&admin);
    Ok(HttpResponse::Ok().json(MembershipAnswer::new(status.commit_index, status.term, voters, learners)))
}

/// Returns the voters and the learners of the directory, after the change that is in progress.
fn directory_members(admin: &EntityAdmin) -> (BTreeSet<NodeId>, BTreeSet<NodeId>) {
    let status = admin.directory().status();
    let (voters, learners) = status.members_after_change();
    (voters.iter().copied().collect(), learners.iter().copied().collect())
}

/// No host is drained before the new ones hold shards. So a wrong address costs no shard a member.
async fn change_hosts(
    admin: &EntityAdmin,
    added: &BTreeMap<NodeId, String>,
    removed: &[NodeId],
    is_forced: bool,
) -> Result<(), AdminError> {
    for (host, address) in added {
        admin.add_host(*host, address).await?;
    }
    let own = admin.host().node();
    for host in added.keys().chain((added.is_empty() && removed.is_empty()).then_some(&own)) {
        admin.wait_for_share(*host).await?;
    }
    match if removed.is_empty() { Ok(()) } else { admin.check_removal(removed).await } {
        Err(AdminError::TooFewHosts { .. }) if is_forced => {}
        outcome => outcome?,
    }
    // This host goes last, because it learns nothing of the others once it is removed.
    try_join_all(removed.iter().filter(|host| **host != own).map(|host| admin.remove_host(*host))).await?;
    if removed.contains(&own) { admin.remove_host(own).await } else { Ok(()) }
}

/// Says what a change still waits for.
fn describe_rest(admin: &EntityAdmin, added: &BTreeMap<NodeId, String>, removed: &[NodeId]) -> String {
    let shards = admin.shards();
    let status = admin.directory().status();
    let is_unused = |host: &&NodeId| shards.iter().all(|shard| !shard.members.contains(host));
    let moving = shards.iter().filter(|shard| shard.moving_to.is_some()).count();
    let unused = status.addresses.keys().filter(|host| added.contains_key(host)).find(is_unused);
    let reason = match (moving, unused) {
        (0, Some(host)) => format!(
            "host {host} holds no shard. Check that it runs with --join, and that {} is its --listen address; or \
             remove it",
            status.addresses[host]
        ),
        (0, None) if removed.iter().any(|host| is_unused(&host) && status.voters.contains(host)) => {
            "a drained host keeps its vote in the directory until another host can take it. raftctl groups shows \
             which hosts are silent; start them, or add a host"
                .to_owned()
        }
        (0, None) => "no shard can move now. raftctl groups shows which hosts are silent or lack room".to_owned(),
        (moving, _) => format!("{moving} shards are moving, as raftctl groups shows"),
    };
    let way_back = if admin.draining().is_empty() { "" } else { ", or add the host again to call off its removal" };
    format!(
        "the change is not complete yet: {reason}. What has begun goes on; repeat the request to complete it{way_back}"
    )
}
