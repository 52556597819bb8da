//! `raftctl`, the metrics, the health checks and the page, on hosts with more groups than a scrape shows.

use std::net::TcpListener;

use actix_web::{App, HttpServer};
use raft_actor::internal::founded_by_majority;
use raft_actor::transport::LocalNetwork;
use raft_actor::web::{AdminAccess, PageOptions, host_routes, page};
use raft_actor::{ApplyContext, Digest, GroupOptions, RaftClient, RaftHandle, RaftHost, StateMachine};
use raft_test_clusters::{Client, eventually};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::raftctl::{expect_failure_on, expect_success_on, json_output, run};
use crate::tab::Tab;
use crate::watches::send;

const GROUPS: u64 = 50;

/// Has the id of its host, and makes a mistake on the host that a command names: it changes its state, or panics.
#[derive(Clone, Serialize, Deserialize)]
struct Faulty(u64, bool);

impl StateMachine for Faulty {
    type Command = (u64, bool);
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, (host, panics): (u64, bool)) {
        self.1 |= host == self.0;
        assert!(!(self.1 && panics), "a planted panic");
    }

    fn query(&self, (): ()) {}

    fn digest(&self) -> Option<Digest> {
        Some(Digest::of(self.1))
    }
}

/// Starts three hosts with all groups. Returns their clients, and their members by host and group.
async fn start() -> (Vec<Client>, Vec<RaftHandle<Faulty>>) {
    let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port"));
    let urls = listeners.each_ref().map(|listener| format!("http://{}", listener.local_addr().expect("an address")));
    let options = (1..).zip(&urls).fold(PageOptions::default(), |options, (id, url)| options.node(id, url));
    let network = LocalNetwork::default();
    let mut members = Vec::new();
    for ((id, listener), url) in (1..).zip(listeners).zip(&urls) {
        let host = RaftHost::builder().node(id).in_memory().transport(network.transport(id)).http_url(url);
        let host = host
            .peers((1..=3).map(|peer| (peer, format!("local:{peer}"))))
            .found_if_empty()
            .start_host()
            .await
            .expect("starts");
        for group in 1..=GROUPS {
            members.push(
                host.create_group(
                    group,
                    Faulty(id, false),
                    founded_by_majority(GroupOptions::default(), (1..=3).map(|peer| (peer, format!("local:{peer}")))),
                )
                .await
                .expect("starts"),
            );
        }
        let options = options.clone();
        let app = move || {
            App::new()
                .app_data(host.clone())
                .app_data(options.clone())
                .app_data(AdminAccess::insecure())
                .configure(host_routes)
                .route("/", page())
        };
        tokio::spawn(HttpServer::new(app).workers(1).disable_signals().listen(listener).expect("a port").run());
    }
    (urls.iter().map(|url| Client::new(url)).collect(), members)
}

#[test]
fn backup_of_one_group_deletes_no_backup_of_another() {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let (hosts, _members) = runtime.block_on(start());
    eventually("all groups serve", || (send(&hosts[0], "GET", "/health/ready", "").status == 200).then_some(()));
    let dir = tempfile::tempdir().expect("a temporary directory");
    for group in ["7", "8", "7"] {
        expect_success_on(&hosts[0], &["--group", group, "backup", &dir.path().to_string_lossy(), "--keep", "1"]);
    }
    assert!(expect_success_on(&hosts[0], &["--group", "8", "export"]).ends_with(",false]\n"));
    let files = std::fs::read_dir(&dir).expect("a directory").flatten();
    let mut names: Vec<_> = files.map(|file| file.file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    let series: Vec<_> = names.iter().filter_map(|name| Some(name.rsplit_once('-')?.0)).collect();
    assert_eq!(series, ["raft.group-7", "raft.group-8"]);
}

#[test]
fn tools_speak_for_the_whole_host() {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let (hosts, members) = runtime.block_on(start());
    let first = &hosts[0];
    let get = |at: usize, path: &str| send(&hosts[at], "GET", path, "");
    eventually("all groups serve", || (0..3).all(|at| get(at, "/health/ready").status == 200).then_some(()));
    assert_eq!(json_output(first, &["can-stop", "2"]), [json!({ "id": 2, "can_stop": true, "groups": GROUPS })]);
    assert_eq!(json_output(first, &["check"]).len(), json_output(first, &["groups"]).len());
    assert!(expect_failure_on(first, &["transfer", "1"]).contains("--group N"));
    assert!(expect_failure_on(first, &["status", "--group", "99"]).contains("no such group"));
    assert!(expect_failure_on(first, &["init"]).contains("HostBuilder::found"));
    expect_success_on(first, &["--group", "50", "transfer", "1"]);
    assert_eq!(json_output(first, &["groups"])[49]["leader_id"], 1);
    assert_eq!(get(0, "/raft/metrics").text.matches("\nraft_term{").count(), 32);
    assert!(get(0, "/raft/metrics?group=49").text.contains(r#"raft_voters{cluster="raft",node="1",group="49"} 3"#));

    runtime.block_on(members[48].apply_once((2, false))).expect("served");
    let check = run(&["--node", first.base(), "check"]);
    assert_eq!(check.status.code(), Some(1));
    assert!(
        String::from_utf8_lossy(&check.stderr).contains("group 49: the state has diverged on the nodes [2]."),
        "{check:?}"
    );
    assert!(
        get(0, "/raft/metrics").text.contains(r#"raft_state_diverged{cluster="raft",node="1",group="49",peer="2"} 1"#)
    );

    runtime.block_on(members[49].apply_once((3, true))).expect("served");
    eventually("host 3 names its stopped group", || (get(2, "/health/ready").json()["group"] == 50).then_some(()));
    assert_eq!(get(2, "/health/live").status, 200);
    assert!(expect_failure_on(first, &["can-stop", "2"]).contains("group 50: do not stop node 2"));
    eventually("it may restart", || run(&["--node", first.base(), "can-stop", "3"]).status.success().then_some(()));

    let Some(mut tab) = Tab::navigate(&format!("{}/?group=7", first.base()), 1280, 800) else { return };
    tab.wait_for("document.querySelector('#source').textContent.includes('group 7')");
    tab.wait_for("['State diverged', 'Groups unavailable'].every((name) => document.querySelector('#health').dataset.alerts?.includes(name))");
}
