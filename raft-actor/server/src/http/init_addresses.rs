//! Checks, before `POST /raft/init` founds a cluster, that every address of `--join` and `--peer` answers as an empty node.
//!
//! A silent node may be a member of the cluster, which would then exist twice. Even if it is new, the cluster would begin with fewer
//! disks than the operator has listed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use raft_actor::{NodeId, RaftAdmin};
use raft_transport::tcp::NodeAddress;
use tokio::time::{Instant, sleep};

use crate::node_slot::NodeSlot;

/// How long a node that answers has to say that it waits.
const INTRODUCES_WITHIN: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The nodes that have answered at the listed addresses.
pub(super) struct ListedNodes {
    /// The nodes that have to be empty, each with its address.
    required: BTreeMap<NodeId, String>,
    /// The nodes at the addresses that the operator has left out.
    left_out: BTreeSet<NodeId>,
    /// For each other address that does not answer, the reason.
    silent: Vec<String>,
}

fn is_same_address(one: &str, other: &str) -> bool {
    one.parse::<NodeAddress>().is_ok_and(|one| other.parse() == Ok(one))
}

/// Refuses an exception that is none of the node's addresses, because it is probably mistyped.
pub(super) fn check_exceptions(slot: &NodeSlot, without: &[String]) -> Result<(), String> {
    let listed = &slot.listed_addresses;
    match without.iter().find(|address| !listed.iter().any(|other| is_same_address(address, other))) {
        Some(unknown) => Err(format!(
            "nothing was changed, because {unknown:?} of --without is not among the addresses of other nodes in --join and --peer: \
             {listed:?}"
        )),
        None => Ok(()),
    }
}

impl ListedNodes {
    /// Asks all addresses at the same time.
    pub(super) async fn ask(slot: &NodeSlot, without: &[String]) -> Result<Self, String> {
        let check = slot.address_check().ok_or("this node was stopped")?;
        let answers = join_all(slot.listed_addresses.iter().map(|address| check.nodes_at(address))).await;
        let mut listed = Self { required: BTreeMap::new(), left_out: BTreeSet::new(), silent: Vec::new() };
        for (address, answer) in slot.listed_addresses.iter().zip(answers) {
            let is_left_out = without.iter().any(|other| is_same_address(address, other));
            match answer {
                Ok(nodes) if is_left_out => listed.left_out.extend(nodes),
                Ok(nodes) => listed.required.extend(nodes.into_iter().map(|node| (node, address.clone()))),
                Err(_) if is_left_out => {}
                Err(reason) => listed.silent.push(reason),
            }
        }
        Ok(listed)
    }

    /// Waits until each required node has told `own` that it waits to be added. Gives up as soon as `obstacle` has an error.
    pub(super) async fn await_empty(
        &self,
        own: &RaftAdmin,
        obstacle: fn(&RaftAdmin) -> Result<(), String>,
    ) -> Result<(), String> {
        let deadline = Instant::now() + INTRODUCES_WITHIN;
        loop {
            obstacle(own)?;
            if !self.silent.is_empty() {
                return Err(refusal(&self.silent));
            }
            let waiting = BTreeSet::from_iter(own.joining().into_iter().map(|other| other.node_id));
            let unknown = self.required.iter().filter(|(node, _)| !waiting.contains(node));
            let describe =
                |(node, address)| format!("{address}: node {node} runs, but has not told this node that it is empty");
            let unknown = Vec::from_iter(unknown.map(describe));
            if unknown.is_empty() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(refusal(&unknown));
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Returns whether the new cluster is to begin without this node, although it waits.
    pub(super) fn is_left_out(&self, node: NodeId) -> bool {
        self.left_out.contains(&node) && !self.required.contains_key(&node)
    }
}

fn refusal(reasons: &[String]) -> String {
    format!(
        "nothing was changed, because not every address of --join and --peer answers as an empty node: {}. Start these nodes, \
         let them and this one reach each other, and run this again. If one of them has data, the cluster exists: add this node with \
         raftctl add. Only if a node has never been a member, leave it out with raftctl init --without HOST:PORT",
        reasons.join("; ")
    )
}
