//! `raftctl can-stop`.

use raft_actor::web::bodies::CanStopAnswer;
use serde_json::json;

use super::errors::{Failure, cannot_check};
use super::node_client::NodeClient;
use super::old_nodes::can_stop as by_status;
use super::printer::Printer;
use super::received::Received;

/// Asks whether node `id` can be stopped. With `--json`, a refusal is printed as an object, too.
pub(super) fn can_stop(node: &NodeClient, out: Printer, id: u64) -> Result<(), Failure> {
    let permission = match ask(node, id) {
        Err(failure) if by_status::is_unknown_question(node, &failure) => by_status::can_stop(node, id)
            .map(|detail| (Some(detail.to_owned()), json!({ "id": id, "can_stop": true, "detail": detail }))),
        answer => {
            answer.and_then(|answer| complete(node, id, answer)).map(|answer| (answer.detail.clone(), answer.json()))
        }
    };
    let (detail, object) =
        permission.inspect_err(|failure| out.print_refusal(failure, json!({ "id": id, "can_stop": false })))?;
    let detail = detail.map(|detail| format!(" ({detail})")).unwrap_or_default();
    out.print(|| format!("node {id} can be stopped: the others keep a majority{detail}"), [object])
}

fn ask(node: &NodeClient, id: u64) -> Result<Received<CanStopAnswer>, Failure> {
    let answer = node.get::<CanStopAnswer>(&format!("/raft/can-stop?id={id}&{}", node.leader_timeout_ms()))?;
    node.confirmed(answer, |answer| answer.can_stop && answer.id.get() == id)
}

/// A host with groups knows only those that it shares with node `id`. So that one has to answer, too.
fn complete(node: &NodeClient, id: u64, shared: Received<CanStopAnswer>) -> Result<Received<CanStopAnswer>, Failure> {
    let Some(url) = &shared.http else { return Ok(shared) };
    let why = match url.as_ref().map(|url| (url, node.at(url, node.time_left()).and_then(|own| ask(&own, id)))) {
        None => "its HTTP address is unknown".to_owned(),
        Some((url, Ok(own))) if own.http.is_some() => format!("another node answers at {url}"),
        Some((_, answer @ (Ok(_) | Err(Failure::Refused { .. })))) => return answer,
        Some((url, Err(_))) => format!("it does not answer at {url}"),
    };
    let detail = format!("cannot check the groups that only node {id} has, because {why}. Ask it with --node");
    Err(cannot_check(detail))
}
