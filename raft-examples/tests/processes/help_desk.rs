//! The example `help_desk`, and what its operator can see.

use raft_test_clusters::{Client, ProcessCluster, Program, Response};
use serde_json::{Value, json};

use crate::examples::example_path;
use crate::kv;
use crate::raftctl::{expect_failure_on, expect_success_on, json_output};

fn start(size: usize) -> ProcessCluster {
    let program = Program::server(example_path("help_desk"));
    ProcessCluster::new(program, kv::ELECTION_TIMEOUT_MS).with_founders(size, "").elected()
}

/// The key is made of the request, so no two requests of a test may be equal.
fn send(node: &Client, method: &str, path: &str, body: &Value) -> Response {
    let key = Vec::from_iter(format!("{path}{body}").chars().filter(char::is_ascii_alphanumeric));
    let headers = [("Content-Type", "application/json"), ("Idempotency-Key", &String::from_iter(key))];
    node.served(method, path, &body.to_string(), &headers)
}

fn ids(node: &Client, tenant: u64, query: &str) -> Vec<u64> {
    let page = node.served("GET", &format!("/tenants/{tenant}/tickets?{query}"), "", &[]).json();
    page.as_array().expect("a list").iter().map(|row| row[0].as_u64().expect("an id")).collect()
}

fn hire_ada(node: &Client) {
    assert_eq!(send(node, "POST", "/tenants/1/agents", &json!({"name": "Ada", "mail": "ada@example.com"})).json(), 1);
}

#[test]
fn indexes_follow_each_change_and_a_restart() {
    let mut cluster = start(3);
    let node = cluster.clients[0].clone();
    hire_ada(&node);
    let twin = json!({"name": "Twin", "mail": "ADA@example.com"});
    let refused = send(&node, "POST", "/tenants/2/agents", &twin);
    assert!(refused.status == 409 && refused.text.contains("by_mail"), "{refused:?}");
    for id in 2..=61 {
        let title = format!("{} number {id}", if id % 10 == 0 { "Printer:" } else { "Screen" });
        assert_eq!(send(&node, "POST", "/tenants/1/tickets", &json!({"title": title})).json(), id);
    }
    assert_eq!(send(&node, "POST", "/tenants/2/tickets", &json!({"title": "printer"})).json(), 62);
    let close = |id, agent| {
        send(&node, "PATCH", &format!("/tenants/1/tickets/{id}"), &json!({"status": "closed", "agent": agent})).status
    };
    assert_eq!([close(2, 1), close(3, 99)], [200, 404]);

    cluster.terminate(1);
    cluster.nodes[1].restart();
    raft_test_clusters::eventually("the node listens", || cluster.clients[1].status().ok());
    let other = &cluster.clients[1];
    assert_eq!([ids(other, 1, "status=closed"), ids(other, 1, "agent=1")], [[2], [2]]);
    assert_eq!(ids(other, 1, "word=PRINTER"), [60, 50, 40, 30, 20, 10]);
    assert_eq!(ids(other, 1, ""), Vec::from_iter((12..=61).rev()));
    assert_eq!(ids(other, 1, "before=12"), Vec::from_iter((3..=11).rev()));

    assert_eq!(send(other, "DELETE", "/tenants/1", &Value::Null).json(), 60);
    assert_eq!([ids(&node, 1, "word=printer"), ids(&node, 2, "word=printer")], [vec![], vec![62]]);
    assert_eq!(send(&node, "POST", "/tenants/3/agents", &twin).status, 200);
}

#[test]
fn operator_sees_a_record_the_handlers_and_the_sizes() {
    let cluster = start(1);
    let node = &cluster.clients[0];
    hire_ada(node);
    let found = expect_success_on(node, &["ask", "agent", r#"{"mail":"Ada@example.com"}"#]);
    let found: Value = serde_json::from_str(&found).expect("JSON");
    assert_eq!(found, json!([[1, 1], {"name": "Ada", "mail": "ada@example.com"}]));
    assert_eq!(expect_success_on(node, &["ask", "agent", r#"{"mail":""}"#]), "null\n");
    let command = expect_failure_on(node, &["ask", "delete_tenant", r#"{"tenant":1}"#]);
    assert!(command.contains("The queries are: page {tenant, filter, before}, agent {mail}"), "{command}");
    let misspelt = expect_failure_on(node, &["ask", "agent", r#"{"email":""}"#]);
    assert!(misspelt.contains("agent {mail}: missing field `mail`"), "{misspelt}");

    let sizes = json_output(node, &["export", "--sizes"]);
    let agents = sizes.iter().find(|row| row["field"] == "agents").expect("it has this field");
    assert_eq!((&agents["entries"], &agents["bytes"]), (&json!(1), &json!(42)), "{sizes:?}");

    expect_success_on(node, &["snapshot"]);
    let metrics = node.served("GET", "/raft/metrics", "", &[]);
    assert!(metrics.text.contains(r#"actor="Desk",handler="hire",kind="command",le="+Inf"} 1"#), "{}", metrics.text);
    assert!(metrics.metric("raft_snapshot_bytes") > Some(42));
    assert_eq!(metrics.metric("raft_process_resident_bytes") > Some(1 << 20), cfg!(target_os = "linux"));
}
