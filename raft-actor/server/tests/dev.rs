//! What `dev` does after an edit of the program, and what it adds to answers. The services run in further processes of this test
//! program. Variables stand for the edits, and a higher version of commands makes the library see a new build.

use std::fs;
use std::sync::atomic::{AtomicU32, Ordering};

use actix_web::{Result, web};
use raft_actor::prelude::*;
use raft_actor_entities::prelude::*;
use raft_actor_server::Server;
use raft_test_clusters::{PendingResponse, ProcessCluster, Program, eventually, service_args};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const ELECTION_TIMEOUT_MS: u64 = 1000;
const FRESH_START: &str = "run dev with --fresh";

/// A build with the variable `COUNTS_RUNS` reads this in a handler, which so is not deterministic.
static RUNS: AtomicU32 = AtomicU32::new(0);

fn variable(name: &str) -> u32 {
    std::env::var(name).map_or(0, |text| text.parse().expect("a number"))
}

/// An amount that a build with the variable `UNREADABLE` cannot decode.
#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "u32")]
struct Cents(u32);

impl TryFrom<u32> for Cents {
    type Error = &'static str;

    fn try_from(cents: u32) -> Result<Self, Self::Error> {
        if variable("UNREADABLE") == 0 { Ok(Self(cents)) } else { Err("an amount has another form now") }
    }
}

/// A number whose field has another name in a build with the variable `RENAMED`.
#[derive(Clone, Default)]
struct Payments(u32);

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Counted {
    count: u32,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Numbered {
    number: u32,
}

impl Serialize for Payments {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match variable("RENAMED") {
            0 => Counted { count: self.0 }.serialize(serializer),
            _ => Numbered { number: self.0 }.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Payments {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match variable("RENAMED") {
            0 => Counted::deserialize(deserializer).map(|stored| Self(stored.count)),
            _ => Numbered::deserialize(deserializer).map(|stored| Self(stored.number)),
        }
    }
}

#[replicated(version = variable("BUILD"))]
#[derive(Default)]
struct Till {
    sum: u32,
    payments: Payments,
}

#[handlers]
impl Till {
    fn pay(&mut self, cents: Cents) {
        self.sum += cents.0 - variable("FEE");
        self.payments.0 += if variable("COUNTS_RUNS") == 1 { RUNS.fetch_add(1, Ordering::Relaxed) } else { 1 };
    }

    fn sum(&self) -> u32 {
        self.sum
    }
}

#[sharded]
struct Shop {
    till: Till,
}

/// The variable `EXECUTABLE` adds the line for one build at a time, and stands for the hash of the executable. `MIXED` allows mixed builds.
fn with_one_build_if_asked<S: 'static>(server: Server<S>) -> Server<S> {
    match variable("EXECUTABLE") {
        0 if variable("MIXED") == 1 => server.allow_mixed_builds(),
        0 => server,
        number => server.one_build_at_a_time().host(move |host, ()| host.executable(u64::from(number) * 0x1_0000_0001)),
    }
}

/// Runs the service, if this process is one.
fn serve() -> bool {
    let Some(args) = service_args() else { return false };
    let log = raft_actor_server::output::log_to_stderr("warn");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let variables = Vec::from_iter(std::env::vars_os());
    let outcome = if variable("ENTITIES") == 1 {
        let pay = async |shop: Entities<Shop>| -> Result<_> { Ok(web::Json(shop.till("a").pay(Cents(100)).await?)) };
        let sum = async |shop: Entities<Shop>| -> Result<_> { Ok(web::Json(shop.till("a").sum().await?)) };
        let server = with_one_build_if_asked(Server::entities::<Shop>("till", EntityOptions::new(1)));
        let server = server.routes(move |app| app.service(web::resource("/till").post(pay).get(sum)));
        let (config, ()) = server.read_config(args, variables).expect("valid");
        runtime.block_on(server.run_config(config, (), Some(log.lines())))
    } else {
        let pay = async |raft: RaftHandle<Till>| -> Result<_> { Ok(web::Json(raft.pay(Cents(100)).await?)) };
        let sum = async |raft: RaftHandle<Till>| -> Result<_> { Ok(web::Json(raft.sum().await?)) };
        let server = with_one_build_if_asked(Server::new("till", |_| Ok(Till::default())));
        let server = server.routes(move |app| app.service(web::resource("/till").post(pay).get(sum)));
        let (config, ()) = server.read_config(args, variables).expect("valid");
        runtime.block_on(server.run_config(config, (), Some(log.lines())))
    };
    outcome.expect("it runs until it is stopped");
    true
}

struct Dev(ProcessCluster);

impl Dev {
    /// Starts three nodes, and pays 100.
    fn with_payment(test: &'static str, variables: &[(&str, u32)]) -> Self {
        let mut dev = Self(ProcessCluster::new(Program::test(test), ELECTION_TIMEOUT_MS).with_dev(3));
        dev.start(variables);
        assert_eq!(dev.sums(), ["0"; 3]);
        let paid = dev.0.clients[0].send("POST", "/till", b"").expect("an answer");
        assert_eq!(paid.status, 200, "{}", paid.text);
        assert_eq!(dev.sums(), ["100"; 3]);
        dev
    }

    fn start(&mut self, variables: &[(&str, u32)]) {
        let process = &mut self.0.nodes[0];
        process.variables.extend(variables.iter().map(|(name, value)| ((*name).to_owned(), value.to_string())));
        process.restart();
    }

    fn sums(&self) -> Vec<String> {
        self.0.clients.iter().map(|node| node.served("GET", "/till", "", &[]).text).collect()
    }

    fn printed(&self) -> String {
        self.0.nodes[0].printed()
    }

    fn await_line(&self, text: &str) {
        eventually(text, || self.printed().contains(text).then_some(()));
    }
}

#[test]
fn changed_rule_keeps_the_results_of_a_clean_stop() {
    if serve() {
        return;
    }
    let mut dev = Dev::with_payment("changed_rule_keeps_the_results_of_a_clean_stop", &[]);
    dev.0.terminate(0);
    dev.start(&[("BUILD", 1), ("FEE", 1)]);
    assert_eq!(dev.sums(), ["100"; 3]);
    assert!(!dev.printed().contains(FRESH_START), "{}", dev.printed());
}

#[test]
fn changed_replay_is_accepted_with_a_warning() {
    if serve() {
        return;
    }
    let mut dev = Dev::with_payment("changed_replay_is_accepted_with_a_warning", &[("MIXED", 1)]);
    dev.0.terminate(0);
    // This leaves what a crash after a state check leaves: the recorded states, but no state of a stop.
    for node in 1..=3 {
        fs::remove_file(dev.0.path(format!("data/{node}/snapshots/1/written-state-at-stop.tmp"))).expect("a file");
    }
    dev.start(&[("BUILD", 1), ("FEE", 1)]);
    assert_eq!(dev.sums(), ["99"; 3]);
    dev.await_line("the results of past commands have changed");
    assert!(!dev.printed().contains(FRESH_START), "{}", dev.printed());
}

/// Only node 3 has stored the result of the payment, so the two others get 99, and would outvote it.
fn take_the_stored_result(test: &'static str, variables: &[(&str, u32)], group: &str) {
    let mut dev = Dev::with_payment(test, variables);
    assert_eq!(dev.0.clients[2].served("POST", &format!("/raft/check{group}"), "", &[]).status, 200);
    assert_eq!(dev.0.clients[2].served("POST", &format!("/raft/snapshot{group}"), "", &[]).status, 200);
    dev.0.nodes[0].kill();
    dev.start(&[("BUILD", 1), ("FEE", 1)]);
    assert_eq!(dev.sums(), ["100"; 3]);
    dev.await_line("now all have that of node 3");
    let check = dev.0.clients[0].served("POST", &format!("/raft/check{group}"), "", &[]);
    assert_eq!(check.json()["agree"], true, "{}", check.text);
}

#[test]
fn nodes_take_the_state_with_the_most_stored_results() {
    if !serve() {
        take_the_stored_result("nodes_take_the_state_with_the_most_stored_results", &[], "");
    }
}

#[test]
fn shard_takes_the_state_with_the_most_stored_results() {
    if !serve() {
        take_the_stored_result("shard_takes_the_state_with_the_most_stored_results", &[("ENTITIES", 1)], "?group=2");
    }
}

#[test]
fn renamed_field_is_given_up_only_on_request_and_the_other_data_stays() {
    if serve() {
        return;
    }
    let mut dev = Dev::with_payment("renamed_field_is_given_up_only_on_request_and_the_other_data_stays", &[]);
    for node in &dev.0.clients {
        assert_eq!(node.served("POST", "/raft/snapshot", "", &[]).status, 200);
    }
    dev.0.terminate(0);
    dev.start(&[("BUILD", 1), ("RENAMED", 1)]);
    let is_advice = |line: &&str| line.contains("--accept-replay") && line.contains(FRESH_START);
    let advice = eventually("dev names both options", || dev.printed().lines().find(is_advice).map(str::to_owned));
    assert!(advice.contains("field `count`"), "{advice}");
    assert_eq!(dev.0.clients[0].send("GET", "/till", b"").expect("an answer").status, 503);

    dev.0.terminate(0);
    let (_, name) = advice.split_once("accept_replay to ").expect("it has the name");
    dev.0.nodes[0].set("--accept-replay", &name[..8]);
    dev.start(&[]);
    assert_eq!(dev.sums(), ["100"; 3]);
}

#[test]
fn unreadable_data_stays_until_a_fresh_start_is_typed() {
    if serve() {
        return;
    }
    let mut dev = Dev::with_payment("unreadable_data_stays_until_a_fresh_start_is_typed", &[]);
    dev.0.nodes[0].kill();
    dev.start(&[("BUILD", 1), ("UNREADABLE", 1), ("TILL_FRESH", 1)]);
    dev.await_line(FRESH_START);
    let refusal = dev.0.clients[0].send("GET", "/till", b"").expect("an answer");
    assert!(refusal.status == 503 && refusal.text.contains(FRESH_START), "{}", refusal.text);

    dev.0.terminate(0);
    dev.start(&[("UNREADABLE", 0)]);
    assert_eq!(dev.sums(), ["100"; 3]);

    dev.0.terminate(0);
    let own_files = ["data/notes.txt", "data/1/notes.txt"].map(|name| dev.0.path(name));
    own_files.iter().for_each(|path| fs::write(path, "mine").expect("a file"));
    dev.0.nodes[0].set("--nodes", 1).args.push("--fresh".to_owned());
    dev.0.clients.truncate(1);
    dev.start(&[]);
    assert_eq!(dev.sums(), ["0"]);
    assert!(own_files.iter().all(|path| path.exists()));
    assert!(!dev.0.path("data/2").exists() && !dev.0.path("data/3").exists());
}

impl Dev {
    /// Waits until node 1 knows that the build with this `EXECUTABLE` is in charge.
    fn await_charge(&self, executable: u32) {
        let in_charge =
            || self.0.clients[0].served("GET", "/raft/status", "", &[]).json()["builds"]["in_charge"].clone();
        eventually("the switch", || (in_charge() == format!("{executable:08x}")).then_some(()));
    }
}

#[test]
fn one_build_serves_after_each_edit_that_keeps_the_state() {
    if serve() {
        return;
    }
    let mut dev = Dev::with_payment("one_build_serves_after_each_edit_that_keeps_the_state", &[("EXECUTABLE", 1)]);
    dev.await_charge(1);
    dev.0.terminate(0);
    dev.start(&[("EXECUTABLE", 2), ("FEE", 1)]);
    assert_eq!(dev.0.clients[0].served("POST", "/till", "", &[]).status, 200);
    assert_eq!(dev.sums(), ["199"; 3]);

    dev.0.nodes[0].kill();
    dev.start(&[("EXECUTABLE", 3), ("FEE", 2)]);
    let sums = dev.sums();
    // A snapshot may have kept the result of the second payment. Otherwise the new build replays it.
    assert!(sums == ["198"; 3] || sums == ["199"; 3], "{sums:?}");
    assert!(!dev.printed().contains(FRESH_START), "{}", dev.printed());

    dev.0.terminate(0);
    dev.start(&[("EXECUTABLE", 4), ("RENAMED", 1)]);
    dev.await_line(FRESH_START);
    assert!(dev.printed().contains("count`") && dev.printed().contains("--accept-replay"), "{}", dev.printed());
}

#[test]
fn quiet_nodes_keep_their_results_through_a_kill_and_an_edit() {
    if serve() {
        return;
    }
    let mut dev = Dev::with_payment("quiet_nodes_keep_their_results_through_a_kill_and_an_edit", &[("EXECUTABLE", 1)]);
    dev.await_charge(1);
    let index = |name: &str| dev.0.clients[0].served("GET", "/raft/status", "", &[]).json()[name].as_u64();
    assert_eq!(dev.0.clients[0].served("POST", "/raft/snapshot", "", &[]).status, 200);
    let before = index("snapshot_index");
    assert_eq!(dev.0.clients[0].served("POST", "/till", "", &[]).status, 200);
    eventually("the node takes a snapshot", || (index("snapshot_index") > before).then_some(()));

    dev.0.nodes[0].kill();
    dev.start(&[("EXECUTABLE", 2), ("FEE", 1)]);
    assert_eq!(dev.sums(), ["200"; 3]);
}

#[test]
fn node_that_hands_over_serves_only_its_operators() {
    if serve() {
        return;
    }
    let program = Program::test("node_that_hands_over_serves_only_its_operators");
    let cluster = ProcessCluster::new(program, ELECTION_TIMEOUT_MS).with_founders(1, "--hand-over").elected();
    let refusal = cluster.clients[0].send("GET", "/till", b"").expect("an answer");
    assert_eq!((refusal.status, refusal.json()["error"].as_str()), (503, Some("standby")), "{}", refusal.text);
    assert_eq!(cluster.clients[0].send("GET", "/health/live", b"").expect("an answer").status, 200);
}

#[test]
fn entities_keep_their_results_under_another_executable() {
    if serve() {
        return;
    }
    let variables = [("ENTITIES", 1), ("EXECUTABLE", 1)];
    let mut dev = Dev::with_payment("entities_keep_their_results_under_another_executable", &variables);
    dev.0.terminate(0);
    dev.start(&[("EXECUTABLE", 2), ("FEE", 1)]);
    assert_eq!(dev.sums(), ["100"; 3]);
}

#[test]
fn fresh_start_spares_running_nodes_and_other_clusters() {
    const TEST: &str = "fresh_start_spares_running_nodes_and_other_clusters";
    if serve() {
        return;
    }
    let mut dev = Dev::with_payment(TEST, &[]);
    let mut other = ProcessCluster::new(Program::test(TEST), ELECTION_TIMEOUT_MS).with_dev(3);
    let fresh = other.nodes[0].set("--data-dir", dev.0.path("data").display());
    fresh.args.push("--fresh".to_owned());
    fresh.restart();
    assert!(!fresh.exited().success() && fresh.printed().contains("Locked"), "{}", fresh.printed());
    dev.0.terminate(0);

    let mut production = ProcessCluster::new(Program::test(TEST), ELECTION_TIMEOUT_MS).with_founders(1, "").elected();
    production.terminate(0);
    fs::rename(production.data_dir(0), dev.0.path("data/4")).expect("both are temporary directories");
    fresh.restart();
    assert!(!fresh.exited().success() && fresh.printed().contains("Foreign"), "{}", fresh.printed());
    fs::rename(dev.0.path("data/4"), production.data_dir(0)).expect("it is still there");
    assert!(production.data_dir(0).join("wal").exists());
    dev.start(&[]);
    assert_eq!(dev.sums(), ["100"; 3]);
}

#[test]
fn every_answer_of_the_application_varies_by_origin_if_one_is_allowed() {
    const TEST: &str = "every_answer_of_the_application_varies_by_origin_if_one_is_allowed";
    if serve() {
        return;
    }
    let mut dev = Dev(ProcessCluster::new(Program::test(TEST), ELECTION_TIMEOUT_MS).with_dev(1));
    let count_vary = |dev: &Dev, target: &str, header: &str| {
        let request = format!("{target} HTTP/1.1\r\nHost: localhost\r\n{header}Connection: close\r\n\r\n");
        PendingResponse::send(&dev.0.clients[0], &request).answer().matches("vary: Origin").count()
    };
    dev.start(&[]);
    dev.sums();
    assert_eq!(count_vary(&dev, "GET /till", ""), 0);

    dev.0.terminate(0);
    dev.0.nodes[0].set("--allow-origin", "http://shop.test");
    dev.start(&[]);
    dev.sums();
    for header in ["", "Origin: http://shop.test\r\n", "Origin: http://other.test\r\n"] {
        for target in ["GET /till", "GET /missing", "PUT /till"] {
            assert_eq!(count_vary(&dev, target, header), 1, "{target} {header}");
        }
        let preflight = format!("{header}Access-Control-Request-Method: PUT\r\n");
        assert_eq!(count_vary(&dev, "OPTIONS /till", &preflight), 1, "{header}");
    }
}

#[test]
fn handler_that_is_not_deterministic_is_named() {
    if serve() {
        return;
    }
    for entities in [0, 1] {
        let program = Program::test("handler_that_is_not_deterministic_is_named");
        let mut dev = Dev(ProcessCluster::new(program, ELECTION_TIMEOUT_MS).with_dev(3));
        dev.start(&[("COUNTS_RUNS", 1), ("ENTITIES", entities)]);
        assert_eq!(dev.sums(), ["0"; 3]);
        assert_eq!(dev.0.clients[0].send("POST", "/till", b"").expect("an answer").status, 200);
        let names_handler = |line: &str| line.contains("after the command") && line.contains(r#""pay""#);
        let is_advised = |line: &str| names_handler(line) && line.contains(FRESH_START);
        eventually("dev names the handler", || dev.printed().lines().any(is_advised).then_some(()));
    }
}
