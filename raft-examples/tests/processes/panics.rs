//! Services whose handlers panic or abort. They run in further processes of this test program, and a variable of the environment chooses
//! their build.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

use actix::Message;
use actix_web::web::{self, Json, Path};
use raft_actor::{RaftClient, RaftHandle};
use raft_actor_entities::prelude::*;
use raft_actor_entities::shard_of;
use raft_actor_server::Server;
use raft_test_clusters::{Client, NoResponse, Process, ProcessCluster, Program, eventually, service_args};
use raft_tests::length::scaled;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::fatal_entry::end_process;
use crate::kv;
use crate::raftctl::{expect_failure_on, expect_success_on, json_output, run_expecting_failure, run_expecting_success};

/// `panic`, `abort`, `overflow`, `hang` or `corrected`. The build `abort` of entities is not supervised.
const BUILD: &str = "PANICS_BUILD";
const ACCOUNTS: usize = 12;
const SHARDS: u32 = 4;
/// A credit with this number is sent to account 1, and not set as a timer.
const SENT: u8 = 9;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Account {
    balance: i64,
    later: Timers<Credit>,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Transfer {
    to: String,
    is_unlucky: bool,
}

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Credit {
    /// Orders the timers.
    number: u8,
    is_unlucky: bool,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct CreditLater(Vec<Credit>);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "i64")]
struct Balance;

fn fail_if(is_unlucky: bool) {
    let build = std::env::var(BUILD).ok().filter(|_| is_unlucky).unwrap_or_default();
    assert!(build != "panic", "a secret text");
    end_process(&build);
}

impl Update<Transfer> for Account {
    fn update(&mut self, Transfer { to, is_unlucky }: Transfer, ctx: &mut ApplyContext<'_>) {
        self.balance -= 1;
        fail_if(is_unlucky);
        ctx.send::<Self>(to, Credit::default());
    }
}

impl Update<Credit> for Account {
    fn update(&mut self, Credit { is_unlucky, .. }: Credit, _: &mut ApplyContext<'_>) {
        self.balance += 1;
        fail_if(is_unlucky);
    }
}

impl Update<CreditLater> for Account {
    fn update(&mut self, CreditLater(credits): CreditLater, ctx: &mut ApplyContext<'_>) {
        for credit in credits {
            if credit.number == SENT {
                ctx.send::<Self>("1", credit);
            } else {
                self.later.set(credit, Duration::ZERO, ctx);
            }
        }
    }
}

impl Answer<Balance> for Account {
    fn answer(&self, _: Balance, _: &QueryContext) -> i64 {
        self.balance
    }
}

replicated_actor!(Account {
    commands { transfer: Transfer, credit: Credit, credit_later: CreditLater } queries { balance: Balance } timers { later }
});
entities!(Bank { account: Account });

/// Runs the service, if this process is one.
fn serve(has_entities: bool) -> bool {
    let Some(args) = service_args() else { return false };
    tracing::subscriber::set_global_default(crate::mistakes::Log).expect("there is no other");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    if has_entities {
        let transfer = async |bank: Entities<Bank>, name: Path<String>, body: Json<Transfer>| -> actix_web::Result<_> {
            Ok(Json(bank.entity::<Account>(&*name).call(body.0).await?))
        };
        let balance = async |bank: Entities<Bank>, name: Path<String>| -> actix_web::Result<_> {
            Ok(Json(bank.entity::<Account>(&*name).ask(Balance).await?))
        };
        let later = async |bank: Entities<Bank>, name: Path<String>, body: Json<CreditLater>| -> actix_web::Result<_> {
            Ok(Json(bank.entity::<Account>(&*name).call(body.0).await?))
        };
        let aborts = std::env::var(BUILD).is_ok_and(|build| build == "abort");
        let options = if aborts { EntityOptions::new(SHARDS) } else { EntityOptions::new(SHARDS).supervised() };
        let server = Server::entities::<Bank>("bank", options);
        let server =
            server.routes(move |app| app.service(web::resource("/bank/{name}").post(transfer).get(balance).put(later)));
        let (config, options) = server.read_config(args, Vec::new()).expect("valid");
        runtime.block_on(server.run_config(config, options, None)).expect("it runs until it is stopped");
    } else {
        let later = async |raft: RaftHandle<Account>, body: Json<CreditLater>| -> actix_web::Result<_> {
            Ok(Json(raft.call(body.0).await?))
        };
        let balance = async |raft: RaftHandle<Account>| -> actix_web::Result<_> { Ok(Json(raft.ask(Balance).await?)) };
        let server = Server::new("account", |_| Ok(Account::default())).supervised();
        let server = server.routes(move |app| app.service(web::resource("/account").post(later).get(balance)));
        let (config, options) = server.read_config(args, Vec::new()).expect("valid");
        runtime.block_on(server.run_config(config, options, None)).expect("it runs until it is stopped");
    }
    true
}

fn start(test: &'static str, size: usize, build: &str) -> ProcessCluster {
    let cluster = ProcessCluster::new(Program::test(test), kv::STEADY_TIMEOUT_MS / 3);
    let mut cluster = cluster.with_founders(size, "--snapshot-every 1000");
    (0..size).for_each(|at| restart(&mut cluster, at, build));
    cluster
}

fn restart(cluster: &mut ProcessCluster, at: usize, build: &str) {
    cluster.nodes[at].variables.insert(BUILD.to_owned(), build.to_owned());
    cluster.nodes[at].restart();
}

fn balance(node: &Client, account: usize) -> i64 {
    node.served("GET", &format!("/bank/{account}"), "", &[]).json().as_i64().expect("a number")
}

/// What a caller learns of a transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Done,
    Panicked,
    Refused,
    Unknown,
}

fn transfer(node: &Client, from: usize, to: usize, is_unlucky: bool) -> Outcome {
    let body = json!({ "to": to.to_string(), "is_unlucky": is_unlucky }).to_string();
    match node.send("POST", &format!("/bank/{from}"), body.as_bytes()) {
        Ok(answer) if answer.status == 200 => Outcome::Done,
        Ok(answer) if answer.json()["error"] == "handler_panicked" => {
            let is_clear = answer.status == 500 && !answer.maybe_applied() && !answer.text.contains("secret");
            assert!(is_unlucky && is_clear, "{answer:?}");
            Outcome::Panicked
        }
        Ok(answer) if !answer.maybe_applied() => Outcome::Refused,
        Err(NoResponse::NotSent) => Outcome::Refused,
        Ok(_) | Err(NoResponse::Unknown) => Outcome::Unknown,
    }
}

/// Waits until all transfers have arrived, and checks the sum.
fn audit(node: &Client) -> Vec<i64> {
    let read_all = || Vec::from_iter((0..ACCOUNTS).map(|account| balance(node, account)));
    let balances = eventually("no message waits", || {
        let before = read_all();
        let messages = node.served("GET", "/raft/messages", "", &[]).json();
        let is_idle = messages["shards"].as_array()?.iter().all(|shard| shard["groups"] == json!([]));
        (is_idle && read_all() == before).then_some(before)
    });
    assert_eq!(balances.iter().sum::<i64>(), 0, "{balances:?}");
    balances
}

struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}

/// Kills each host and starts it with this build, while one transfer in a hundred is unlucky. Goes on until such a transfer has had the
/// outcome `wanted`. Returns the least and the most that each balance has gained.
fn restart_under_load(cluster: &mut ProcessCluster, build: &str, wanted: Outcome) -> Vec<(i64, i64)> {
    let clients = cluster.clients.clone();
    let is_stopped = AtomicBool::new(false);
    let [sent, done, as_wanted] = [(); 3].map(|()| AtomicU64::new(0));
    let customer = || {
        let mut transfers = Vec::new();
        while !is_stopped.load(SeqCst) {
            let [from, to, at] = [ACCOUNTS, ACCOUNTS, clients.len()].map(|end| rand::random_range(0..end));
            let is_unlucky = sent.fetch_add(1, SeqCst) % 100 == 0;
            let outcome = transfer(&clients[at], from, to, is_unlucky);
            done.fetch_add((outcome == Outcome::Done).into(), SeqCst);
            as_wanted.fetch_add((is_unlucky && outcome == wanted).into(), SeqCst);
            transfers.push((from, to, outcome));
            // Leave the processor to the hosts.
            thread::sleep(Duration::from_millis(10));
        }
        transfers
    };
    let transfers: Vec<_> = thread::scope(|scope| {
        let customers = [(); 4].map(|()| scope.spawn(customer));
        let stop = StopOnDrop(&is_stopped);
        for (at, client) in clients.iter().enumerate() {
            cluster.nodes[at].kill();
            restart(cluster, at, build);
            client.served("GET", "/health/ready", "", &[]);
            let goal = done.load(SeqCst) + 20 + scaled(200);
            eventually("transfers succeed", || (done.load(SeqCst) >= goal).then_some(()));
        }
        eventually("an unlucky transfer is answered", || (as_wanted.load(SeqCst) > 0).then_some(()));
        drop(stop);
        customers.into_iter().flat_map(|customer| customer.join().expect("no panic")).collect()
    });
    let mut gains = vec![(0, 0); ACCOUNTS];
    for (from, to, outcome) in transfers {
        let surely = outcome == Outcome::Done;
        let perhaps = matches!(outcome, Outcome::Done | Outcome::Unknown);
        gains[from] = (gains[from].0 - i64::from(perhaps), gains[from].1 - i64::from(surely));
        gains[to] = (gains[to].0 + i64::from(surely), gains[to].1 + i64::from(perhaps));
    }
    gains
}

#[test]
fn sum_of_the_bank_is_exact_before_and_after_the_correction() {
    if serve(true) {
        return;
    }
    crate::bank::wait_for_turn();
    let mut cluster = start("panics::sum_of_the_bank_is_exact_before_and_after_the_correction", 5, "panic");
    let node = cluster.clients[0].clone();
    let mut allowed = [(0, 0); ACCOUNTS];
    audit(&node);
    for (build, wanted) in [("panic", Outcome::Panicked), ("corrected", Outcome::Done)] {
        let gains = restart_under_load(&mut cluster, build, wanted);
        for ((allowed, gain), balance) in allowed.iter_mut().zip(gains).zip(audit(&node)) {
            *allowed = (allowed.0 + gain.0, allowed.1 + gain.1);
            assert!((allowed.0..=allowed.1).contains(&balance), "{build}: {balance} is not in {allowed:?}");
        }
    }
    assert!(json_output(&node, &["check", "--timeout", "2m"]).iter().all(|check| check["agree"] == true));
}

#[test]
fn raftctl_drops_a_timer_that_panics() {
    if serve(false) {
        return;
    }
    let node = start("panics::raftctl_drops_a_timer_that_panics", 1, "panic");
    let client = &node.clients[0];
    let credits = json!([1, 2, 3].map(|number| json!({ "number": number, "is_unlucky": number == 2 }))).to_string();
    assert_eq!(client.served("POST", "/account", &credits, &[]).status, 200);
    eventually("the status names the timer", || client.status().ok().filter(|its| its["failing_timer"].is_string()));
    assert!(expect_success_on(client, &["status"]).contains("raftctl drop-timer"));
    assert_eq!(client.served("GET", "/account", "", &[]).text, "1");
    assert!(expect_success_on(client, &["drop-timer", "--timeout", "1m"]).contains("Credit in the field later"));
    eventually("the later timer fires", || (client.served("GET", "/account", "", &[]).text == "2").then_some(()));
    assert!(expect_failure_on(client, &["drop-timer"]).contains("no timer fails"));
}

/// Restarts the only node until it names this handler, and then with the option that lets it fail.
fn let_handler_fail(cluster: &mut ProcessCluster, name: &str) {
    let node = &mut cluster.nodes[0];
    let id = eventually("a start names the handler", || {
        if !node.is_running() {
            node.kill();
            node.restart();
        }
        let printed = node.printed();
        let line = printed.lines().find(|line| line.contains(&format!("it rehearsed {name}")))?;
        Some(line.split_once("fail_handler ")?.1[..12].to_owned())
    });
    node.kill();
    node.set("--fail-handler", id).restart();
}

#[test]
fn timer_that_overflows_the_stack_is_dropped_without_a_new_build() {
    if serve(false) {
        return;
    }
    let mut cluster = start("panics::timer_that_overflows_the_stack_is_dropped_without_a_new_build", 1, "overflow");
    let client = cluster.clients[0].clone();
    client.served("GET", "/account", "", &[]);
    drop(client.send("POST", "/account", br#"[{"number":0,"is_unlucky":false},{"number":1,"is_unlucky":true}]"#));
    let_handler_fail(&mut cluster, "the timer");
    eventually("the status names the timer", || client.status().ok().filter(|its| its["failing_timer"].is_string()));
    expect_success_on(&client, &["drop-timer", "--timeout", "1m"]);
    cluster.terminate(0);
    let args = cluster.args(0);
    cluster.nodes[0].restart_with(args);
    assert_eq!(client.served("POST", "/account", r#"[{"number":2,"is_unlucky":false}]"#, &[]).status, 200);
    eventually("both healthy timers fire", || (client.served("GET", "/account", "", &[]).text == "2").then_some(()));
}

#[test]
fn message_that_overflows_the_stack_is_dropped_without_a_new_build() {
    if serve(true) {
        return;
    }
    let mut cluster = start("panics::message_that_overflows_the_stack_is_dropped_without_a_new_build", 1, "overflow");
    let client = cluster.clients[0].clone();
    audit(&client);
    drop(client.send(
        "PUT",
        "/bank/0",
        json!([false, true].map(|fails| json!({ "number": SENT, "is_unlucky": fails }))).to_string().as_bytes(),
    ));
    let_handler_fail(&mut cluster, "a message of the entity account \"1\"");
    eventually("the healthy message arrives", || (balance(&client, 1) == 1).then_some(()));
    eventually("it is set aside", || expect_success_on(&client, &["messages"]).contains("panicked").then_some(()));
    eventually("it is dropped", || {
        expect_success_on(&client, &["messages", "drop", "--to", "1"]);
        (!expect_success_on(&client, &["messages"]).contains("panicked")).then_some(())
    });
    cluster.terminate(0);
    let args = cluster.args(0);
    cluster.nodes[0].restart_with(args);
    assert_eq!([0, 1].map(|account| balance(&client, account)), [0, 1]);
    assert_eq!(transfer(&client, 0, 1, false), Outcome::Done);
    eventually("later messages arrive", || (balance(&client, 1) == 2).then_some(()));
}

#[test]
fn leader_whose_rehearsal_hangs_says_that_it_is_slow_and_hands_over() {
    if serve(false) {
        return;
    }
    let mut cluster = start("panics::leader_whose_rehearsal_hangs_says_that_it_is_slow_and_hands_over", 3, "hang");
    let hung = cluster.await_leader();
    for other in (0..3).filter(|other| *other != hung) {
        cluster.terminate(other);
        restart(&mut cluster, other, "corrected");
        cluster.clients[other].served("GET", "/health/ready", "", &[]);
    }
    let client = cluster.clients[hung].clone();
    expect_success_on(&client, &["transfer", &(hung + 1).to_string(), "--timeout", "1m"]);
    drop(client.send("POST", "/account", br#"[{"number":1,"is_unlucky":true}]"#));
    let other = &cluster.clients[(hung + 1) % 3];
    eventually("a corrected node fires the timer", || {
        other.send("GET", "/account", b"").ok().filter(|answer| answer.text == "1")
    });
}

#[test]
fn hosts_skip_a_call_that_aborts_and_other_shards_lose_nothing() {
    if serve(true) {
        return;
    }
    crate::bank::wait_for_turn();
    let mut cluster = start("panics::hosts_skip_a_call_that_aborts_and_other_shards_lose_nothing", 3, "abort");
    let node = cluster.clients[0].clone();
    for from in 1..ACCOUNTS {
        eventually("the bank serves", || (transfer(&node, from, 0, false) == Outcome::Done).then_some(()));
    }
    let before = audit(&node);
    let outcome = eventually("it is sent", || Some(transfer(&node, 0, 1, true)).filter(|it| *it != Outcome::Refused));
    assert_eq!(outcome, Outcome::Unknown);
    let at = eventually("a host aborts", || (0..3).find(|at| !cluster.nodes[*at].is_running()));
    cluster.nodes.iter_mut().for_each(Process::kill);

    let dirs = [0, 1, 2].map(|at| cluster.data_dir(at).display().to_string());
    let group = (shard_of("0", SHARDS) + 2).to_string();
    let refusal = run_expecting_failure(&["recover", "--fatal-entry", "--data-dir", &dirs[at]]);
    let command = refusal.lines().find_map(|line| line.strip_suffix(&format!(" --group {group}")));
    let (_, index) = command.and_then(|it| it.split_once("--without-proof ")).unwrap_or_else(|| panic!("{refusal}"));
    let files = [0, 1, 2].map(|at| {
        run_expecting_success(&["recover", "--data-dir", &dirs[at], "--evidence-for", index, "--yes"]);
        let copy = cluster.path(format!("evidence-{}", at + 1));
        std::fs::copy(cluster.data_dir(at).join(format!("evidence-{}", at + 1)), &copy).expect("a file");
        copy.display().to_string()
    });
    for dir in &dirs {
        let command = ["recover", "--fatal-entry", "--without-proof", index, "--group", &group, "--data-dir", dir];
        let rest = ["--yes", "--json", "--evidence", &files[0], &files[1], &files[2]];
        let done: Value = serde_json::from_str(&run_expecting_success(&[&command[..], &rest].concat())).expect("JSON");
        assert_eq!(done["dropped"][0].to_string(), index);
    }
    cluster.nodes.iter_mut().for_each(Process::restart);
    assert_eq!(audit(&node), before);
    eventually("the shard serves", || (transfer(&node, 0, 1, false) == Outcome::Done).then_some(()));
    assert!(json_output(&node, &["check", "--timeout", "2m"]).iter().all(|check| check["agree"] == true));
}
