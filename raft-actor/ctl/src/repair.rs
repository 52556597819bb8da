//! `raftctl repair`.

use raft_actor::handle::Repaired;
use raft_actor::web::bodies::RepairRequest;

use super::errors::Failure;
use super::groups;
use super::node_client::NodeClient;
use super::printer::Printer;
use super::tables::format_ids;
use super::user_text::printable;

/// Gives every member the state of one, after `raftctl check` has found a difference. The others keep their old states in files
#[derive(Debug, clap::Args)]
pub(super) struct RepairOptions {
    /// The node whose state all members get
    #[arg(long, value_name = "ID")]
    from: u64,
    /// Repair even from a state that does not serve, without a state check, or while a member does not answer
    #[arg(long)]
    force: bool,
}

pub(super) fn run(node: &NodeClient, out: Printer, options: &RepairOptions) -> Result<(), Failure> {
    let request = RepairRequest::new(options.from.into(), options.force);
    let answer = groups::member_of_chosen_group(node)?.post("/raft/repair", &request)?;
    let answer = node.confirmed(answer, |answer: &Repaired| answer.from == request.from)?;
    let text = || {
        let repaired = format_ids(&answer.repaired).unwrap_or_else(|| "none".to_owned());
        let mut lines = vec![format!(
            "all members have the state of node {} at entry {}; repaired: {repaired}",
            options.from, answer.index
        )];
        lines.extend(
            answer
                .old_states
                .iter()
                .map(|(id, path)| format!("  the old state of node {id} is in {}", printable(path))),
        );
        lines.extend((lines.len() > 1).then(|| "Remove these files when you no longer need them.".to_owned()));
        lines.join("\n")
    };
    out.print(text, [answer.json()])
}
