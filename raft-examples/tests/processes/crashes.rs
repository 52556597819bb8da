//! Kills nodes with `kill -9` under load.

use std::time::{Duration, Instant};

use raft_test_clusters::{Client, PendingResponse, Process, eventually};
use raft_tests::kv::load::{Load, LoadPlan};

use crate::kv;

/// How often the leader is killed. Set `RAFT_KV_LEADER_KILLS=100` for a soak test.
fn leader_kill_count() -> usize {
    std::env::var("RAFT_KV_LEADER_KILLS").map_or(4, |kills| kills.parse().expect("a number"))
}

/// First the leaders are killed, and then all nodes.
#[test]
fn kill_9_under_load_loses_no_acked_write() {
    let mut cluster = kv::start(3);
    // A write returns the value that it replaces, so a lost or repeated write shows even if it is overwritten later.
    let pause = Duration::from_millis(1);
    let plan = LoadPlan { clients: 4, keys: 16, reads_percent: 0, pause, timeout_ms: 1_500, retries: false, seed: 1 };
    let load = Load::start(&cluster.clients, plan);
    load.await_progress();

    for kill in 1..=leader_kill_count() {
        let leader = cluster.await_leader();
        cluster.nodes[leader].kill();
        let killed = Instant::now();
        cluster.write_until_accepted(&format!("after-kill-{kill}"), "x");
        println!("kill -9 of leader {}: a write was accepted again after {:?}", leader + 1, killed.elapsed());
        load.await_progress();
        cluster.nodes[leader].restart();
    }

    cluster.await_leader();
    cluster.nodes.iter_mut().for_each(Process::kill);
    let killed = Instant::now();
    cluster.nodes.iter_mut().for_each(Process::restart);
    cluster.write_until_accepted("after-kill-of-all", "x");
    println!("kill -9 of all: a write was accepted again after {:?}", killed.elapsed());
    load.await_progress();

    kv::stop_and_check(&mut cluster, load);
}

/// Repeats a linearizable read until it is answered.
fn read_until_answered(client: &Client, key: &str) -> Option<String> {
    eventually("a linearizable read is answered", || match client.get(key, 5000) {
        Ok(answer) if answer.status == 200 => Some(Some(answer.text)),
        Ok(answer) if answer.status == 404 => Some(None),
        Ok(answer) => {
            assert_eq!(answer.status, 503, "{answer:?}");
            None
        }
        Err(_) => None,
    })
}

#[test]
fn sigterm_exits_cleanly_and_keeps_data() {
    let mut cluster = kv::start(3);
    cluster.write_until_accepted("x", "3");
    (0..3).for_each(|at| cluster.terminate(at));
    cluster.nodes.iter_mut().for_each(Process::restart);
    for client in &cluster.clients {
        assert_eq!(read_until_answered(client, "x").as_deref(), Some("3"));
    }
}

#[test]
fn paused_leader_serves_no_stale_read() {
    let mut cluster = kv::start(3);
    for round in 1..=3 {
        cluster.write_until_accepted("x", &format!("before {round}"));
        let paused = cluster.await_leader();
        cluster.nodes[paused].pause();
        let others: Vec<Client> = (0..3).filter(|at| *at != paused).map(|at| cluster.clients[at].clone()).collect();
        eventually("the others accept a write", || {
            let put = |node: &Client| node.put("x", &format!("after {round}"), 1000).is_ok_and(|put| put.status == 200);
            others.iter().any(put).then_some(())
        });
        // These requests are sent after the write was answered, so they must not return the old value. They wait in the
        // sockets of the paused node. When it resumes, it finds them before it can hear of the new leader.
        let asked: Vec<PendingResponse> =
            (0..4).map(|_| PendingResponse::get(&cluster.clients[paused], "/kv/x?timeout_ms=5000")).collect();
        cluster.nodes[paused].resume();
        for asked in asked {
            let answer = asked.answer();
            let (head, body) = answer.split_once("\r\n\r\n").expect("an HTTP answer");
            assert!(head.contains(" 200 ") || head.contains(" 503 "), "{answer}");
            if head.contains(" 200 ") {
                assert_eq!(body, format!("after {round}"), "a linearizable read saw the past");
            }
        }
    }
}

#[test]
fn killed_founding_can_be_resumed() {
    for round in 0..6 {
        let mut cluster = kv::cluster().with_founders(3, "").started();
        // Kill the nodes at another moment in each round, from before the first file exists until after the first
        // election. This does not wait for an event.
        std::thread::sleep(Duration::from_millis(round * round * 20));
        let one_only = round % 2 == 1;
        for node in cluster.nodes.iter_mut().skip(usize::from(one_only) * 2) {
            node.kill();
            node.restart();
        }
        cluster.write_until_accepted("x", "3");
        cluster.await_leader();
    }
}
