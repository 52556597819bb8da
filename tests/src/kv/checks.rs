//! The final checks of a load: the answers to all clients are linearizable, and all nodes have the same data.

use std::collections::BTreeSet;

use raft_simulator::history::Key;
use raft_simulator::linearizable;
use raft_test_clusters::Client;

use super::load::{LoadRecord, key_name};
use crate::log_order;

/// Returns everything that is wrong with the answers to the clients. They must be linearizable for each key, and all
/// writes must have one common order, which is that of the log.
pub fn wrong_answers(record: &LoadRecord) -> Vec<String> {
    let mut wrong = record.errors.clone();
    wrong.extend(linearizable::check(&record.operations).err().map(|refused| refused.to_string()));
    wrong.extend(log_order::check(&record.operations).err());
    wrong
}

/// Returns whether all nodes have logs of the same length, and have applied them completely.
pub fn have_applied_all(nodes: &[Client]) -> bool {
    let Ok(statuses) = nodes.iter().map(Client::status).collect::<Result<Vec<_>, _>>() else { return false };
    let indexes =
        statuses.iter().flat_map(|status| ["last_applied", "last_log_index"].map(|field| status[field].as_u64()));
    indexes.collect::<BTreeSet<_>>().len() == 1
}

/// Returns the keys whose values differ between the nodes. All nodes must have applied everything.
pub fn differing_values(nodes: &[Client], record: &LoadRecord) -> Vec<String> {
    let keys: BTreeSet<Key> = record.operations.iter().map(|operation| operation.key).collect();
    let differing = keys.into_iter().map(key_name).filter_map(|key| {
        let value = |node: &Client| {
            node.get_stale(&key).map(|answer| (answer.status == 200).then_some(answer.text).ok_or(answer.status))
        };
        let found: Vec<_> = nodes.iter().map(value).collect();
        let is_same = found.iter().all(|value| value.is_ok() && *value == found[0]);
        (!is_same).then(|| format!("the nodes have different values of {key}: {found:?}"))
    });
    differing.collect()
}

#[cfg(test)]
mod tests {
    use raft_simulator::history::{Action, Answer, History, Outcome};

    use super::*;
    use crate::log_order::tests::put;

    fn violations(history: &History) -> String {
        wrong_answers(&LoadRecord { operations: history.operations().to_vec(), errors: Vec::new() }).concat()
    }

    #[test]
    fn stale_read_is_noticed() {
        let mut history = History::default();
        put(&mut history, 1, (10, 20), 7);
        let get = history.called(2, 1, Action::Get, 21);
        history.returned(get, 30, Outcome::Done(Answer::Found(None)));
        assert!(violations(&history).contains("is not linearizable"));
    }

    #[test]
    fn concurrent_writes_may_have_any_order() {
        let mut history = History::default();
        put(&mut history, 1, (10, 20), 7);
        put(&mut history, 2, (15, 30), 5);
        assert_eq!(violations(&history), "");
    }
}
