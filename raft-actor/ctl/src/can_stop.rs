//! `raftctl can-stop`.

use raft_actor::web::bodies::CanStopAnswer;
use serde_json::json;

use super::errors::{Failure, cannot_check};
use super::node_client::NodeClient;
use super::printer::Printer;
use super::received::Received;

/// Asks whether node `id` can be stopped. With `--json`, a refusal is printed as an object, too.
pub(super) fn can_stop(node: &NodeClient, out: Printer, id: u64) -> Result<(), Failure> {
    let answer = ask(node, id).and_then(|answer| complete(node, id, answer));
    let answer = answer.inspect_err(|failure| out.print_refusal(failure, json!({ "id": id, "can_stop": false })))?;
    let detail = answer.detail.as_ref().map(|detail| format!(" ({detail})")).unwrap_or_default();
    out.print_line(|| format!("node {id} can be stopped: the others keep a majority{detail}"), [answer.json()])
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
        Some((_, answer @ (Ok(_) | Err(Failure::Refused { .. } | Failure::Unencrypted { .. })))) => return answer,
        Some((url, Err(_))) => format!("it does not answer at {url}"),
    };
    let detail = format!("cannot check the groups that only node {id} has, because {why}. Ask it with --node");
    Err(cannot_check(detail))
}
