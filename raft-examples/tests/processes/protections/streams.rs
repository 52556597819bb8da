//! What many streams of events cost their node and its operator.

use raft_test_clusters::{Client, PendingResponse, Process, eventually};
use raft_tests::length::scaled;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use serde_json::json;

use super::Site;
use super::both_servers::{board, metric};
use super::services::send;

const MIB: u64 = 1 << 20;

fn limit(node: &Process, resource: Resource, max: u64) {
    let pid = Pid::from_raw(i32::try_from(node.id()).expect("the number of a process"));
    prlimit(pid, resource, Rlimit { current: Some(max), maximum: Some(max) }).expect("a lower limit is always allowed");
}

/// Returns a figure of the process in bytes, such as `VmRSS`.
fn memory(node: &Process, name: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.id())).expect("Linux describes it");
    let kib = status.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().nth(1)?.parse::<u64>().ok());
    kib.expect("it has this figure") << 10
}

/// Pins notes of this size, each with a command of its own, and then the note `end`.
fn pin_large_notes(node: &Client, count: usize, bytes: usize) {
    for (number, note) in (0..count).map(|_| "x".repeat(bytes)).chain(["end".to_owned()]).enumerate() {
        node.served(
            "POST",
            "/notes/news",
            &json!([note]).to_string(),
            &[("Idempotency-Key", &format!("note-{number}"))],
        );
    }
}

fn resume_from_start(node: &Client) -> PendingResponse {
    PendingResponse::send(node, "GET /notes/news HTTP/1.1\r\nHost: localhost\r\nLast-Event-ID: 0\r\n\r\n")
}

/// `RAFT_TEST_PERCENT=1000` makes them 10 000.
#[test]
fn streams_that_return_at_once_stay_within_the_budget() {
    /// The share of streams, and as much again for what the allocator keeps.
    const BUDGET: u64 = 128 * MIB;
    /// What a connection may need, and what the HTTP server reserves for it without touching it.
    const CONNECTION_BYTES: u64 = 40 << 10;
    const RESERVED_BYTES: u64 = 64 << 10;

    raft_transport::descriptors::raise_limit().expect("the limit of open files");
    let count = scaled(1_000);
    let site = Site::new();
    let process = board(&site, "serve", "").serving();
    let node = site.client();
    pin_large_notes(&node, 10, 10_000);
    let allowed = BUDGET + count * CONNECTION_BYTES;
    limit(&process, Resource::Data, memory(&process, "VmData") + allowed + count * RESERVED_BYTES);
    let before = memory(&process, "VmRSS");

    let mut tabs = Vec::from_iter((0..count).map(|_| resume_from_start(&node)));
    for tab in &mut tabs {
        // A tab that has waited too long for its turn is told to try again.
        let mut text = tab.read_response("\r\n\r\n");
        while text.starts_with("HTTP/1.1 503") {
            *tab = resume_from_start(&node);
            text = tab.read_response("\r\n\r\n");
        }
        if !text.contains("\"end\"") {
            text += &tab.read_response("\"end\"");
        }
        assert_eq!(text.matches("data: ").count(), 11);
    }
    let grown = memory(&process, "VmHWM").saturating_sub(before);
    assert!(grown < allowed, "{count} streams have taken {} MiB", grown / MIB);
}

#[test]
fn public_leaves_descriptors_for_the_operator() {
    for has_public_port in [true, false] {
        let site = Site::new();
        let more = if has_public_port { format!("--app {}", site.cluster.ports.app(0)) } else { String::new() };
        let process = board(&site, "serve", &more).serving();
        pin_large_notes(&site.client(), 0, 0);
        limit(&process, Resource::Nofile, 256);
        let public = if has_public_port { site.cluster.ports.app_client(0) } else { site.client() };
        let open = |_| {
            let mut tab = PendingResponse::get(&public, "/notes/quiet");
            tab.read_response("\r\n\r\n").starts_with("HTTP/1.1 200").then_some(tab)
        };
        let tabs = Vec::from_iter((0..256).map_while(open));
        assert!((64..160).contains(&tabs.len()), "{} tabs are served", tabs.len());
        site.succeed("$CTL --node http://$NODE backup monday.backup");
        let newcomer = Client::new(site.client().base());
        assert!(send(&newcomer, "GET", "/health/ready", "", &[]).starts_with("200"));
    }
}

#[test]
fn stop_does_not_wait_for_stalled_streams() {
    let site = Site::new();
    let mut process = board(&site, "serve", "").serving();
    let node = site.client();
    pin_large_notes(&node, 40, 200_000);
    let _stalled = [(); 2].map(|()| resume_from_start(&node));
    eventually("they hold their pages", || (metric(&node, "raft_http_waiting_answer_bytes") > 0).then_some(()));
    assert!(process.terminate().success());
    assert!(!process.last_lines().contains("--stop-timeout"), "{}", process.last_lines());
}
