//! `POST /raft/membership` and `GET /raft/can-stop`.

use std::collections::BTreeSet;
use std::time::Duration;

use actix_web::{HttpRequest, HttpResponse, web};
use futures_util::future::join_all;
use raft_actor_core::{DesiredMembership, NodeId};
use serde::Deserialize;

use super::bad_request::BadRequest;
use super::bodies::{CanStopAnswer, MembershipAnswer, MembershipRequest};
use super::not_ready::naming_group;
use super::{TIMEOUT_MS_DEFAULT, Target, explained, read_json, request_timeout, timeout};
use crate::handle::{CanStopError, GroupProblem};

/// Maximum size of the body. This is enough for a thousand members.
const BODY_BYTES_MAX: usize = 64 * 1024;

/// The valid body of `POST /raft/membership`.
#[derive(Debug)]
#[non_exhaustive]
pub struct MembershipChange {
    /// The members that the caller has seen.
    pub former: Option<DesiredMembership>,
    /// The members afterwards.
    pub wanted: DesiredMembership,
    /// Whether the change may cost the majority.
    pub is_forced: bool,
}

impl MembershipChange {
    /// Reads and checks a body.
    pub async fn read(body: web::Payload, timeout: Duration) -> actix_web::Result<Self> {
        let bad = |detail: String| BadRequest::Membership { detail };
        let mut wanted: MembershipRequest = read_json(body, BODY_BYTES_MAX, timeout, bad).await?;
        let former =
            wanted.instead_of.take().map(|was| DesiredMembership::of_voters(was.voters).learners(was.learners));
        Ok(Self { former, is_forced: wanted.force, wanted: validate(wanted).map_err(bad)? })
    }
}

/// `POST /raft/membership`: 200 once the cluster has these members. Any node accepts the request.
pub(super) async fn membership(
    http: HttpRequest,
    target: Target,
    body: web::Payload,
) -> actix_web::Result<HttpResponse> {
    let node = target.chosen_group()?;
    let timeout = request_timeout(&http, TIMEOUT_MS_DEFAULT)?;
    let MembershipChange { former, wanted, is_forced } = MembershipChange::read(body, timeout).await?;
    let voters = wanted.voters.clone();
    let learners = wanted.learners.clone();
    let in_time = node.with_timeout(timeout);
    let at = match former {
        former if is_forced => in_time.force_membership(former, wanted).await,
        Some(former) => in_time.replace_membership(former, wanted).await,
        None => in_time.change_membership(wanted).await,
    };
    let at = at.map_err(explained(&node))?;
    Ok(HttpResponse::Ok().json(MembershipAnswer::new(at.index, at.term, voters, learners)))
}

/// `GET /raft/can-stop?id=2`: 200 if the cluster keeps a majority without that node. Any node accepts the request.
pub(super) async fn can_stop(http: HttpRequest, target: Target) -> actix_web::Result<HttpResponse> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct MembershipQuery {
        id: u64,
        timeout_ms: Option<u64>,
    }
    let parameters: MembershipQuery = BadRequest::parse_query(&http, "id=NUMBER, timeout_ms=MILLISECONDS")?;
    let id = NodeId::from(parameters.id);
    let timeout = timeout(parameters.timeout_ms.unwrap_or(TIMEOUT_MS_DEFAULT))?;
    let host = match target {
        Target::Group(node) => {
            node.with_timeout(timeout).can_stop(id).await.map_err(explained(&node))?;
            let detail = node
                .status()
                .builds
                .as_ref()
                .and_then(|builds| builds.unprotected.as_ref())
                .map(|why| format!("warning: {why}"));
            return Ok(HttpResponse::Ok().json(CanStopAnswer { detail, ..CanStopAnswer::yes(id, None) }));
        }
        Target::Host(host) => host,
    };
    let mut groups = host.admins();
    let mut shared = Vec::new();
    groups.retain(|node| {
        node.problem() != Some(GroupProblem::NotMember)
            && (id != host.node() || node.problem() != Some(GroupProblem::Stopped))
    });
    for (node, outcome) in
        groups.iter().zip(join_all(groups.iter().map(|node| node.with_timeout(timeout).can_stop(id))).await)
    {
        match outcome {
            Ok(()) => shared.push(node),
            Err(CanStopError::NotMember { .. }) => {}
            Err(error) => return Ok(naming_group(node, explained(node)(error).error_response())),
        }
    }
    let mut answer = CanStopAnswer::yes(id, Some(shared.len()));
    if id != host.node() {
        let node = shared.first().ok_or(CanStopError::NotMember { node: id })?;
        answer.http = Some(node.programs().remove(&id).and_then(|program| program.http_url));
        answer.detail =
            format!("in the groups that it shares with node {}; if it has others, ask node {id} itself", host.node())
                .into();
    }
    Ok(HttpResponse::Ok().json(answer))
}

/// Finds mistakes that do not depend on the present membership or leader.
fn validate(MembershipRequest { voters, learners, peers, .. }: MembershipRequest) -> Result<DesiredMembership, String> {
    let mut members = BTreeSet::new();
    for id in voters.iter().chain(&learners) {
        if id.get() == 0 {
            return Err("0 is not a node number; numbers begin at 1".into());
        }
        if !members.insert(*id) {
            return Err(format!("node {id} is named twice; each is a voter or a learner, once"));
        }
    }
    if voters.is_empty() {
        return Err("a cluster needs at least one voter".into());
    }
    let mut membership = DesiredMembership::of_voters(voters).learners(learners);
    for (id, address) in peers {
        let id = match id.trim().parse::<u64>() {
            Ok(number) if number >= 1 => NodeId::from(number),
            Ok(_) | Err(_) => return Err(format!("{id:?} is not a node number; numbers begin at 1")),
        };
        if !members.contains(&id) {
            return Err(format!("node {id} has an address in \"peers\", but is neither a voter nor a learner"));
        }
        membership = membership.address(id, address.trim());
    }
    Ok(membership)
}
