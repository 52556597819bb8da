//! `raftctl init`: founds a cluster of empty nodes that wait.

use raft_actor_server::http::bodies::{InitAnswer, InitRequest};
use raft_actor_server::internal::Peer;
use serde_json::json;

use super::command_line::CommandLine;
use super::entity_backup::MIRROR_WARNING;
use super::errors::{Failure, failure_in_lines};
use super::membership::change_membership;
use super::node_client::NodeClient;
use super::printer::Printer;
use super::{members, shards, tables};

/// Founds the cluster, and adds each node that the founder has met.
pub(super) fn run(node: &NodeClient, out: Printer, awaits_restore: bool, without: &[String]) -> Result<(), Failure> {
    let path = if awaits_restore { "/raft/init/for-restore" } else { "/raft/init" };
    let mut request = InitRequest::default();
    request.without = without.to_vec();
    let founded = if without.is_empty() { node.post_empty::<InitAnswer>(path) } else { node.post(path, &request) }?;
    let founder = founded.node_id.get();
    let has_shards = shards::exist(node)?;
    let mut hosts = Vec::new();
    let mut left_out = Vec::new();
    for other in &founded.joining {
        let id = other.node_id.get();
        let address = other.address.as_str();
        let peer = Peer { id, address: address.to_owned() };
        if has_shards && !address.is_empty() {
            hosts.push(peer);
        } else if let Err(failure) = change_membership(node, false, |status| members::add_request(status, &peer, false))
        {
            let address = if address.is_empty() { "HOST:PORT" } else { address };
            let add = node.address_command(CommandLine::raftctl("add").peers([(id, address)]));
            left_out.push(format!("Node {id} was not added: {failure}. To try again: {add}"));
        }
    }
    if has_shards && let Err(failure) = shards::add_first_hosts(node, out, founder, &hosts) {
        left_out.push(format!(
            "Its shards are not spread yet: {failure}. Go on with raftctl add for each host, not with init"
        ));
    }
    if !left_out.is_empty() {
        left_out.insert(0, format!("node {founder} has founded the cluster."));
        return Err(failure_in_lines(left_out));
    }
    let status = node.latest_status()?;
    let cluster = &status.cluster;
    let voters = &status.voters;
    let text = || {
        let voters = tables::format_ids(voters).unwrap_or_default();
        let shares = if has_shards { format!("\n{}", shards::present_shares(node)) } else { String::new() };
        let next = if awaits_restore {
            format!("\nIts entities serve after raftctl restore FILE.\n{MIRROR_WARNING}")
        } else {
            String::new()
        };
        format!(
            "node {founder} has founded cluster {cluster:?}; voters {voters}. Further nodes join with raftctl add{shares}{next}"
        )
    };
    out.print(text, [json!({ "node_id": founder, "cluster": cluster, "voters": voters })])
}
