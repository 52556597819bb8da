//! The final checks of an upgrade test: the answers to all clients are linearizable, and all nodes have the same data.

use std::collections::BTreeSet;

use raft_simulator::history::{Key, Operation};
use raft_simulator::linearizable;

use super::client::Client;
use super::load::{Record, path};
use crate::log_order;

/// Returns everything that is wrong with the answers to the clients.
pub(super) fn of_answers(record: &Record) -> Vec<String> {
    let mut wrong = record.errors.clone();
    wrong.extend(linearizable::check(&record.operations).err().map(|refused| refused.to_string()));
    wrong.extend(log_order::check(&record.operations).err());
    wrong
}

/// Returns the keys whose values differ between the nodes. All nodes must have applied everything.
pub(super) fn of_data(nodes: &[Client], operations: &[Operation]) -> Vec<String> {
    let keys: BTreeSet<Key> = operations.iter().map(|operation| operation.key).collect();
    let of_node = |node: &Client, key| {
        let path = format!("{}?consistency=stale", path(key));
        node.send("GET", &path, "", &[]).map(|answer| match answer.status {
            200 => answer.text,
            status => status.to_string(),
        })
    };
    let differing = keys.into_iter().filter_map(|key| {
        let found: Vec<_> = nodes.iter().map(|node| of_node(node, key)).collect();
        let is_same = found.iter().all(|value| value.is_ok() && *value == found[0]);
        (!is_same).then(|| format!("the nodes have different values of {}: {found:?}", path(key)))
    });
    differing.collect()
}
