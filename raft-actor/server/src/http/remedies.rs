//! Adds the server's options and commands to the library's answers with status 503.

use actix_web::body::{BoxBody, MessageBody};
use actix_web::dev::ServiceResponse;
use futures_util::FutureExt;
use raft_actor::handle::FaultCause;
use raft_actor::internal::{ErrorCode, Remedy};
use raft_actor::{RaftAdmin, StopReason};
use serde_json::Value;

use super::chaos::NodeSlots;
use crate::advice::options_for;

/// An application may wrap the library's errors in its own. So most remedies follow from the code in the body and the state of the node.
pub(super) fn add_to(answer: ServiceResponse) -> ServiceResponse {
    let Some(node) = answer.request().app_data::<NodeSlots>().and_then(|slots| slots.own.node()) else { return answer };
    let fresh_start = answer.request().app_data::<NodeSlots>().and_then(|slots| slots.own.fresh_start_advice.clone());
    let of_cause = answer.response().extensions().get::<Remedy>().copied();
    let advise = |text: &[u8]| {
        let mut body: Value = serde_json::from_slice(text).ok()?;
        let code = ErrorCode::from_name(body["error"].as_str()?);
        let is_leaderless = code == Some(ErrorCode::NoLeader);
        let detail = body["detail"].as_str()?;
        body["detail"] = Value::from(match of_cause.or_else(|| remedy_for(code?, &node)) {
            _ if fresh_start.is_some() && is_caused_by_state(code, &node) => {
                format!("{detail}. {}", fresh_start.as_ref()?)
            }
            None if is_leaderless && waits_to_be_added(&node) => format!(
                "this node belongs to no cluster yet. Add it through a member: raftctl --node URL add {}=HOST:PORT. Only if the \
                 cluster is new, found it: raftctl init, or --init for each node of --peer",
                node.status().node_id
            ),
            _ if is_leaderless && !node.waiting_for().is_empty() => return None,
            remedy if is_leaderless && node.is_in_wrong_cluster() => {
                let conflict = node.conflicts().into_iter().next()?;
                format!("there is no leader, and {conflict}{}", options_for(remedy))
            }
            None => return None,
            remedy => format!("{detail}{}", options_for(remedy)),
        });
        Some(BoxBody::new(body.to_string()))
    };
    answer.map_body(|_, body| match body.try_into_bytes() {
        Ok(text) => advise(&text).unwrap_or_else(|| BoxBody::new(text)),
        Err(stream) => stream,
    })
}

fn remedy_for(code: ErrorCode, node: &RaftAdmin) -> Option<Remedy> {
    match code {
        ErrorCode::WrongCluster | ErrorCode::NoLeader if node.is_in_wrong_cluster() => {
            node.conflicts().first()?.remedy()
        }
        // The answer has the advice of no other stop or halt, and an option without its advice would be unsafe to follow.
        ErrorCode::NodeStopped => match node.stopped().now_or_never()? {
            reason @ StopReason::SecondFounding { .. } => reason.remedy(),
            _ => None,
        },
        ErrorCode::UpgradePending => Some(Remedy::LiftVersionLimit),
        _ => None,
    }
}

/// Returns whether a request has failed because a member has halted or diverged.
fn is_caused_by_state(code: Option<ErrorCode>, node: &RaftAdmin) -> bool {
    let cause = node.status().cannot_apply.as_ref().map(|entry| entry.cause);
    let awaits_state = matches!(cause, Some(FaultCause::AwaitsRepair | FaultCause::AwaitsSnapshot));
    let is_running = node.stopped().now_or_never().is_none();
    matches!(code, Some(ErrorCode::CannotApply | ErrorCode::NodeStopped)) && is_running && !awaits_state
}

fn waits_to_be_added(node: &RaftAdmin) -> bool {
    node.status().voters.is_empty() && !node.status().was_removed && node.waiting_for().is_empty()
}
