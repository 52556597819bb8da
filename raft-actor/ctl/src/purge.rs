//! `raftctl purge`.

use serde_json::{Value, json};

use super::node_client::NodeClient;
use super::tables::format_ids;
use super::{Failure, Printer};

pub(super) fn command() -> clap::Command {
    clap::Command::new("purge").about(
        "Erases deleted data from the files of all nodes, together with the history of feeds and the responses that are kept for \
         retries. The exit code is 1 unless every node has confirmed it",
    )
}

pub(super) fn run(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    let answer = node.post("/raft/purge", &Value::Null).inspect_err(|failure| {
        if let (Failure::Refused { error, detail }, true) = (failure, out.json) {
            // A closed pipe must not hide the failure.
            drop(out.print(String::new, [json!({ "purged": false, "error": error, "detail": detail })]));
        }
    })?;
    let hosts = format_ids(&answer["hosts"]).unwrap_or_default();
    out.print(|| format!("deleted data is erased on the nodes {hosts}. Earlier backups still have it"), [answer])
}
