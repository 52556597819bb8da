//! `raftctl repair`.

use serde_json::json;

use super::node_client::NodeClient;
use super::tables::{format_cell, format_ids};
use super::{Failure, Printer, groups};

/// Gives every member the state of one, after `raftctl check` has found a difference. The others keep their old states in files
#[derive(Debug, Default, clap::Args)]
pub(super) struct RepairOptions {
    /// The node whose state all members get
    #[arg(long, value_name = "ID")]
    from: u64,
    /// Repair even against a majority, without a state check, or while a member does not answer
    #[arg(long)]
    force: bool,
}

pub(super) fn run(node: &NodeClient, out: Printer, options: &RepairOptions) -> Result<(), Failure> {
    let request = json!({ "from": options.from, "force": options.force });
    let answer =
        groups::member_of_chosen_group(node)?.post("/raft/repair", &request).map_err(|failure| match failure {
            Failure::Refused { error, detail } if error == "needs_force" => {
                Failure::Refused { error, detail: detail + " with --force" }
            }
            failure => failure,
        })?;
    if answer["from"] != options.from {
        let detail = format!("the answer is not that of a repair: {answer}. Check --node");
        return Err(Failure::Refused { error: "not_repaired".to_owned(), detail });
    }
    let text = || {
        let repaired = format_ids(&answer["repaired"]).unwrap_or_else(|| "none".to_owned());
        let mut lines = vec![format!(
            "all members have the state of node {} at entry {}; repaired: {repaired}",
            options.from, answer["index"]
        )];
        let files = answer["old_states"].as_object().into_iter().flatten();
        lines.extend(files.map(|(id, path)| format!("  the old state of node {id} is in {}", format_cell(path))));
        lines.extend((lines.len() > 1).then(|| "Remove these files when you no longer need them.".to_owned()));
        lines.join("\n")
    };
    out.print(text, [answer.clone()])
}
