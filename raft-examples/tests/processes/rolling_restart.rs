//! A rolling restart: each node in turn is stopped and started again, and no client's write fails.

use raft_test_clusters::{Client, NoResponse, ProcessCluster, eventually};
use serde_json::json;

use crate::background_writers::Writers;
use crate::kv;

/// Sends a write to one node after another until one accepts it. A node that is stopping refuses the write, or its
/// socket is closed. The write then goes to the next node with the same number, so that it cannot be applied twice. Any
/// other outcome fails the test: no response in time, no leader, or an unknown outcome.
pub(crate) fn write_until_accepted(clients: &[Client], writer: usize, turn: usize, key: &str) {
    let name = format!("writer-{writer}");
    let sequence = (turn + 1).to_string();
    let numbers = [("Raft-Client-Id", name.as_str()), ("Raft-Sequence", sequence.as_str())];
    eventually("some node takes the write", || {
        for at in (0..clients.len()).map(|next| (writer + turn + next) % clients.len()) {
            match clients[at].send_with("PUT", &format!("/kv/{key}?timeout_ms=5000"), key.as_bytes(), &numbers) {
                Ok(answer) if answer.status == 200 => return Some(()),
                Ok(answer) => {
                    assert_eq!(answer.status, 503, "{answer:?}");
                    let was = answer.json();
                    assert_eq!(was["error"], json!("shutting_down"), "a write failed: {answer:?}");
                    assert!(!answer.maybe_applied(), "a node that stops takes nothing it cannot answer: {answer:?}");
                }
                Err(NoResponse::NotSent | NoResponse::Unknown) => {}
            }
        }
        None
    });
}

/// Stops a node and starts it again, with these arguments. Returns when the next one can be stopped.
pub(crate) fn restart(cluster: &mut ProcessCluster, load: &Writers, at: usize, args: Vec<String>) {
    cluster.terminate(at);
    load.await_progress();
    cluster.nodes[at].restart_with(args);
    eventually("the node follows again", || {
        let status = cluster.clients[at].status().ok()?;
        let leader = cluster.clients[usize::try_from(status["leader_id"].as_u64()? - 1).ok()?].status().ok()?;
        let matched = leader["peers"][(at + 1).to_string()]["match_index"].as_u64()?;
        (matched > 0 && matched + 200 >= leader["last_log_index"].as_u64()?).then_some(())
    });
    load.await_progress();
}

#[test]
fn rolling_restart_under_load_shows_no_failed_write() {
    let mut cluster = kv::start(3);
    let load = Writers::start(&cluster.clients, 4, write_until_accepted);
    load.await_progress();
    for round in 0..2 {
        for at in 0..3 {
            // The leader is restarted as well. In the second round, each node is made the leader before it is
            // restarted.
            let leader = cluster.await_leader();
            if round == 1 && leader != at {
                let wish = json!({ "to": at + 1 }).to_string();
                let answer = cluster.clients[(at + 1) % 3].send("POST", "/raft/transfer", wish.as_bytes());
                let answer = answer.expect("an answer");
                assert_eq!((answer.status, &answer.json()["leader_id"]), (200, &json!(at + 1)), "{answer:?}");
            }
            let args = cluster.args(at);
            restart(&mut cluster, &load, at, args);
        }
    }
    load.stop_and_verify(&cluster.clients);
}
