//! What an operator sees when a service has a mistake in its code. The services run in further processes of this test program, and
//! variables of the environment choose their mistakes.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use actix::Message;
use actix_web::{Result, web};
use raft_actor::{RaftClient, RaftHandle};
use raft_actor_entities::prelude::*;
use raft_actor_server::Server;
use raft_test_clusters::{Client, ProcessCluster, Program, eventually, service_args};
use serde::{Deserialize, Serialize};
use tracing::span;

use crate::kv;
use crate::raftctl::{self, expect_failure_on, expect_success_on, json_output};

const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Till {
    sum: u64,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
struct Pay {
    cents: u64,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
struct Sum;

impl Update<Pay> for Till {
    fn update(&mut self, Pay { cents }: Pay, _: &mut ApplyContext<'_>) -> u64 {
        self.sum += match std::env::var("FEE").as_deref() {
            Ok("clock") if cents == 77 => SystemTime::now().duration_since(UNIX_EPOCH).unwrap().subsec_nanos().into(),
            fee => cents - fee.map_or(0, |fee| fee.parse().unwrap_or(0)),
        };
        self.sum
    }
}

impl Answer<Sum> for Till {
    fn answer(&self, _: Sum, _: &QueryContext) -> u64 {
        self.sum
    }
}

replicated_actor!(Till { commands { pay: Pay } queries { sum: Sum } });
entities!(Tills { till: Till });

/// Prints warnings and errors, because only `Server::main` sets up a log.
pub(crate) struct Log;

impl tracing::Subscriber for Log {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() <= tracing::Level::WARN
    }
    fn event(&self, event: &tracing::Event<'_>) {
        event.record(&mut |_: &tracing::field::Field, value: &dyn std::fmt::Debug| eprintln!("{value:?}"));
    }
    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

/// Runs the service, if this process is one.
fn serve(has_entities: bool) -> bool {
    let Some(args) = service_args() else { return false };
    tracing::subscriber::set_global_default(Log).expect("there is no other");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    if has_entities {
        let pay = async |tills: Entities<Tills>, cents: web::Json<u64>| -> Result<_> {
            Ok(web::Json(tills.with_timeout(PATIENCE).entity::<Till>("a").call(Pay { cents: *cents }).await?))
        };
        let sum =
            async |tills: Entities<Tills>| -> Result<_> { Ok(web::Json(tills.entity::<Till>("a").ask(Sum).await?)) };
        let server = Server::entities::<Tills>("till", EntityOptions::new(1));
        let server = server.routes(move |app| app.service(web::resource("/till").post(pay).get(sum)));
        let (config, options) = server.read_config(args, Vec::new()).expect("valid");
        runtime.block_on(server.run_config(config, options, None)).expect("it runs until it is stopped");
    } else {
        let pay = async |raft: RaftHandle<Till>, cents: web::Json<u64>| -> Result<_> {
            Ok(web::Json(raft.with_timeout(PATIENCE).call(Pay { cents: *cents }).await?))
        };
        let sum = async |raft: RaftHandle<Till>| -> Result<_> { Ok(web::Json(raft.ask(Sum).await?)) };
        let server = Server::new("till", |_| Ok(Till::default()));
        let server = server.routes(move |app| app.service(web::resource("/till").post(pay).get(sum)));
        let (config, options) = server.read_config(args, Vec::new()).expect("valid");
        runtime.block_on(server.run_config(config, options, None)).expect("it runs until it is stopped");
    }
    true
}

fn founders(test: &'static str, size: usize) -> ProcessCluster {
    ProcessCluster::new(Program::test(test), kv::STEADY_TIMEOUT_MS / 3).with_founders(size, "")
}

fn restart_with_fee(cluster: &mut ProcessCluster, at: usize, fee: &str) {
    cluster.nodes[at].variables.insert("FEE".to_owned(), fee.to_owned());
    cluster.nodes[at].restart();
}

fn pay(node: &Client, cents: u64) -> String {
    // A payment that times out during the founding may still be made, so it must not be repeated.
    sum(node);
    node.send("POST", "/till", cents.to_string().as_bytes()).expect("it answers").text
}

fn sum(node: &Client) -> String {
    node.served("GET", "/till", "", &[]).text
}

fn await_line(cluster: &ProcessCluster, at: usize, part: &str) -> String {
    eventually(part, || cluster.nodes[at].printed().lines().rfind(|line| line.contains(part)).map(str::to_owned))
}

fn keep_the_past(test: &'static str, group: u64) {
    let cluster = ProcessCluster::new(Program::test(test), kv::STEADY_TIMEOUT_MS / 3);
    let mut cluster = cluster.with_founders(1, "--allow-mixed-builds").started();
    let node = cluster.clients[0].clone();
    assert_eq!(pay(&node, 100), "100");
    cluster.terminate(0);
    restart_with_fee(&mut cluster, 0, "1");
    assert_eq!((sum(&node), pay(&node, 100)), ("100".into(), "199".into()));

    // This stop is not clean: the state of the stop is lost.
    cluster.terminate(0);
    std::fs::remove_file(cluster.data_dir(0).join(format!("snapshots/{group}/written-state-at-stop.tmp"))).unwrap();
    restart_with_fee(&mut cluster, 0, "5");
    let refusal = await_line(&cluster, 0, "accept_replay to ");
    let refused = eventually("it answers", || node.send("GET", "/health/ready", b"").ok());
    assert_eq!(refused.status, 503, "{}", refused.text);
    assert!(!refused.text.contains("no_leader"), "{}", refused.text);
    cluster.terminate(0);

    let build = refusal.split_once("accept_replay to ").and_then(|(_, rest)| rest.split(';').next());
    cluster.nodes[0].set("--accept-replay", build.expect("the message names the build")).restart();
    assert_eq!(sum(&node), "195");
}

#[test]
fn changed_rule_keeps_the_past_unless_the_operator_accepts_it() {
    if !serve(false) {
        keep_the_past("mistakes::changed_rule_keeps_the_past_unless_the_operator_accepts_it", 1);
    }
}

#[test]
fn changed_rule_of_an_entity_keeps_the_past() {
    if !serve(true) {
        keep_the_past("mistakes::changed_rule_of_an_entity_keeps_the_past", 2);
    }
}

fn repair_a_member(test: &'static str, group: &[&str]) {
    let mut cluster = founders(test, 3);
    ["9", "0", "0"].into_iter().enumerate().for_each(|(at, fee)| restart_with_fee(&mut cluster, at, fee));
    let two = cluster.clients[1].clone();
    sum(&two);
    expect_success_on(&two, &[&["transfer", "2", "--timeout", "1m"], group].concat());
    pay(&two, 100);
    await_line(&cluster, 0, "raftctl repair --from 2");
    let check = raftctl::run(&["--node", two.base(), "check"]);
    let told = [check.stdout, check.stderr].map(|bytes| String::from_utf8(bytes).expect("text")).concat();
    assert!(check.status.code() == Some(1) && told.contains("repair --from 2"), "{told}");
    assert!(told.contains("these options too: --node "), "a repair must not reach another cluster: {told}");
    assert_eq!(sum(&two), "100");

    assert!(expect_failure_on(&two, &[&["repair", "--from", "1"], group].concat()).contains("--force"));
    let repaired = json_output(&two, &[&["repair", "--from", "2"], group].concat()).remove(0);
    assert!(cluster.path(repaired["old_states"]["1"].as_str().expect("a path")).exists(), "{repaired}");
    assert!(cluster.clients.iter().all(|node| sum(node) == "100"));
    expect_success_on(&two, &["check"]);
}

#[test]
fn raftctl_repairs_a_member() {
    if !serve(false) {
        repair_a_member("mistakes::raftctl_repairs_a_member", &[]);
    }
}

#[test]
fn raftctl_repairs_a_member_of_a_shard() {
    if !serve(true) {
        repair_a_member("mistakes::raftctl_repairs_a_member_of_a_shard", &["--group", "2"]);
    }
}

fn name_the_command(test: &'static str) {
    let mut dev = ProcessCluster::new(Program::test(test), kv::STEADY_TIMEOUT_MS / 3).with_dev(3);
    restart_with_fee(&mut dev, 0, "clock");
    [5, 77, 6].into_iter().for_each(|cents| _ = pay(&dev.clients[0], cents));
    let line = await_line(&dev, 0, r#"{"pay":{"cents":77}}"#);
    assert!(line.contains("clock"), "{line}");
}

#[test]
fn dev_names_the_command_that_reads_a_clock() {
    if !serve(false) {
        name_the_command("mistakes::dev_names_the_command_that_reads_a_clock");
    }
}

#[test]
fn dev_names_the_call_of_an_entity_that_reads_a_clock() {
    if !serve(true) {
        name_the_command("mistakes::dev_names_the_call_of_an_entity_that_reads_a_clock");
    }
}
