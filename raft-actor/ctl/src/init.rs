//! `raftctl init`: founds a cluster of nodes that wait with `--join`.

use raft_actor_server::options::Peer;
use serde_json::{Value, json};

use super::entity_backup::MIRROR_WARNING;
use super::node_client::NodeClient;
use super::{Failure, Printer, members, shards, tables};

/// Returns the subcommand.
pub(super) fn command() -> clap::Command {
    let closed = clap::Arg::new("for-restore").long("for-restore").action(clap::ArgAction::SetTrue);
    let help = "Entities serve only after raftctl restore, so that no early client can keep the backup out";
    clap::Command::new("init").display_order(0).arg(closed.help(help)).about(
        "Founds a new cluster on the node given by --node, and adds the other nodes that wait with --join. Run it once, \
         by hand: never from a script that starts a node",
    )
}

/// Founds the cluster, and adds each node that the founder has met.
pub(super) fn run(node: &NodeClient, out: Printer, awaits_restore: bool) -> Result<(), Failure> {
    let founded = node.post(if awaits_restore { "/raft/init/for-restore" } else { "/raft/init" }, &Value::Null)?;
    let founder = &founded["node_id"];
    let (has_shards, mut hosts, mut left_out) = (shards::exist(node)?, Vec::new(), Vec::new());
    for other in founded["joining"].as_array().into_iter().flatten() {
        let Some((id, address)) = other["node_id"].as_u64().zip(other["address"].as_str()) else { continue };
        let peer = Peer { id, address: address.to_owned() };
        if has_shards && !address.is_empty() {
            hosts.push(peer);
        } else if let Err(failure) =
            super::change_membership(node, false, |status| members::add_request(status, &peer, false))
        {
            let address = if address.is_empty() { "HOST:PORT" } else { address };
            left_out.push(format!("Node {id} was not added: {failure}. To try again: raftctl add {id}={address}"));
        }
    }
    if has_shards && let Err(failure) = shards::add_first_hosts(node, out, founder, &hosts) {
        left_out.push(format!(
            "Its shards are not spread yet: {failure}. Go on with raftctl add for each host, not with init"
        ));
    }
    if !left_out.is_empty() {
        let detail = format!("node {founder} has founded the cluster.\n{}", left_out.join("\n"));
        return Err(Failure::Refused { error: "not_added".to_owned(), detail });
    }
    let status = node.latest_status()?;
    let (cluster, voters) = (&status["cluster"], &status["voters"]);
    let text = || {
        let voters = tables::format_ids(voters).unwrap_or_default();
        let shares = if has_shards { format!("\n{}", shards::present_shares(node)) } else { String::new() };
        let next = if awaits_restore {
            format!("\nIts entities serve after raftctl restore FILE.\n{MIRROR_WARNING}")
        } else {
            String::new()
        };
        format!(
            "node {founder} has founded cluster {cluster}; voters {voters}. Further nodes join with raftctl add{shares}{next}"
        )
    };
    out.print(text, [json!({ "node_id": founder, "cluster": cluster, "voters": voters })])
}
