//! An outbox whose nodes and workers are killed. The nodes are further processes of this test program.
//! Also the example `orders`: its restarts, its pauses and its pages.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::net::TcpListener;
use std::ops::Range;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use actix::prelude::*;
use raft_actor::RaftHost;
use raft_actor::consensus::Settings;
use raft_actor::prelude::*;
use raft_test_clusters::{DEADLINE, Process, ProcessCluster, Program, eventually, eventually_async, service_args};
use raft_tests::length::scaled;
use raft_transport::{RemoteClient, Tcp};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::bank::{Http, Site, read_payment};
use crate::kv;

const TEST: &str = "jobs::no_job_is_lost_while_leaders_are_killed";

#[derive(Clone, Default, Serialize, Deserialize)]
struct Jobs {
    jobs: Outbox<u64>,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Result<u64, OutboxFull>")]
struct Submit(u64);

impl Update<Submit> for Jobs {
    fn update(&mut self, Submit(job): Submit, ctx: &mut ApplyContext<'_>) -> Result<u64, OutboxFull> {
        self.jobs.push(job, ctx)
    }
}

replicated_actor!(Jobs { commands { submit: Submit } outboxes { jobs: u64 } });

struct Worker;

impl Actor for Worker {
    type Context = Context<Self>;
}

impl Handler<Delivery<u64>> for Worker {
    type Result = Result<(), Retry>;

    fn handle(&mut self, job: Delivery<u64>, _: &mut Context<Self>) -> Self::Result {
        // The work takes long enough that kills interrupt it.
        thread::sleep(Duration::from_millis(20));
        println!("done {} {} in attempt {}", job.message, job.id, job.attempt);
        Ok(())
    }
}

/// The arguments are the node's id, and the addresses of all three nodes.
async fn run_node(args: &[std::ffi::OsString]) {
    let words: Vec<&str> = args[1..=4].iter().map(|word| word.to_str().expect("text")).collect();
    let id: usize = words[0].parse().expect("an id");
    let settings = Settings { election_timeout_ms_min: 300, heartbeat_ms: 50, ..Settings::default() };
    let host =
        RaftHost::builder().node(id as u64).cluster("jobs").data_dir(words[0]).settings(settings).snapshot_every(50);
    let host = host
        .transport(Tcp::bind(words[id]).expect("a free port"))
        .peers((1_u64..).zip(words[1..].iter().copied()))
        .found_if_empty();
    let raft = host.start(Jobs::default()).await.expect("starts");
    let options = DeliveryOptions::default().claim_for(Duration::from_secs(1));
    raft.deliver_with(Worker.start().recipient(), options).await.expect("the node runs until it is killed");
}

#[actix::test]
async fn no_job_is_lost_while_leaders_are_killed() {
    if let Some(args) = service_args() {
        return run_node(&args).await;
    }
    let mut cluster = ProcessCluster::new(Program::test(TEST), kv::ELECTION_TIMEOUT_MS);
    let addresses = [0, 1, 2].map(|at| cluster.ports.raft(at));
    (1..=3).for_each(|id| cluster.add_command(&format!("{id} {}", addresses.join(" "))).restart());
    let nodes = &mut cluster.nodes;
    let client = eventually_async("the client connects", async || {
        let client = RemoteClient::<Jobs>::connect("jobs", addresses.clone()).await;
        client.inspect_err(|error| assert!(nodes.iter_mut().all(Process::is_running), "{error}")).ok()
    })
    .await
    .with_timeout(DEADLINE);
    let mut submitted = BTreeMap::new();
    for job in 0..40 * (1 + scaled(8)) {
        submitted.insert(job, client.call(Submit(job)).await.expect("served").expect("room"));
        if let Some(leader) = client.connected_to().filter(|_| job % 40 == 30) {
            let node = &mut nodes[leader.get() as usize - 1];
            node.kill();
            node.restart();
        }
    }
    let all_done = client.ask_until(AskOutbox::<u64>::default(), |jobs| jobs.pending == 0);
    let status = tokio::time::timeout(DEADLINE, all_done).await.expect("all jobs end").expect("served");
    assert_eq!(status.pushed, submitted.len() as u64);
    let printed: String = nodes.iter().map(Process::printed).collect();
    let attempts: Vec<&str> = printed.lines().filter_map(|line| Some(line.split_once("done ")?.1)).collect();
    assert_eq!(attempts.iter().collect::<BTreeSet<_>>().len(), attempts.len(), "an attempt is made once");
    let done: BTreeSet<&str> = attempts.iter().filter_map(|line| line.split(" in ").next()).collect();
    let expected: Vec<String> = submitted.iter().map(|(job, id)| format!("{job} {id}")).collect();
    assert_eq!(done, expected.iter().map(String::as_str).collect());
}

/// Starts `orders` beside a provider that accepts each payment after a second. Also returns the amount of each call.
fn start_orders(hosts: usize) -> (Site, mpsc::Receiver<u64>) {
    let provider = TcpListener::bind("127.0.0.1:0").expect("a port");
    let (record, calls) = mpsc::sync_channel(1_000);
    let mut site = Site::of("orders", &[&format!("--payments=http://{}/pay", provider.local_addr().expect("bound"))]);
    thread::spawn(move || {
        for mut stream in provider.incoming().flatten() {
            let record = record.clone();
            thread::spawn(move || {
                record.send(read_payment(&stream)?.1["cents"].as_u64()?).ok()?;
                thread::sleep(Duration::from_secs(1));
                stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n").ok()
            });
        }
    });
    site.found(hosts);
    (site, calls)
}

/// The amount of each order is its id.
fn place(http: &Http, host: usize, orders: Range<u64>) {
    for order in orders {
        let placed = http.post_once(host, &format!("/orders/{order}"), "k", &json!({ "cents": order }).to_string());
        assert_eq!(placed.status, 200, "{placed:?}");
    }
}

fn check_paid_once(site: &Site, calls: &mpsc::Receiver<u64>, orders: Range<u64>) {
    eventually("all are paid", || (site.http.get(1, "/orders?state=pending").json() == json!([])).then_some(()));
    let mut calls = Vec::from_iter(calls.try_iter());
    calls.sort_unstable();
    assert_eq!(calls, Vec::from_iter(orders));
}

#[test]
fn rolling_restart_of_orders_repeats_no_payment_call() {
    let (mut site, calls) = start_orders(3);
    let http = site.http.clone();
    for (host, other, first) in [(1, 2, 0), (2, 3, 30), (3, 1, 60)] {
        place(&http, other, first..first + 15);
        thread::scope(|scope| {
            scope.spawn(|| place(&http, other, first + 15..first + 30));
            assert!(site.host(host).terminate().success());
        });
        site.start(host);
        http.get(host, "/health/ready?timeout_ms=25000");
    }
    check_paid_once(&site, &calls, 0..90);
}

#[test]
fn paused_payments_wait_through_a_restart_until_they_are_resumed() {
    let (mut site, calls) = start_orders(1);
    site.fail(1, "jobs pause refund", "no such type of job");
    let paused = site.succeed(1, "jobs pause charge");
    assert!(paused.starts_with("charge is paused until raftctl jobs resume charge --node http://"), "{paused}");
    place(&site.http, 1, 0..3);
    assert!(site.host(1).terminate().success());
    site.start(1);
    assert_eq!(site.http.get(1, "/orders?state=pending").json(), json!(["0", "1", "2"]));
    let listing = Vec::from_iter(site.succeed(1, "jobs").split_whitespace()).join(" ");
    assert!(listing.contains("OLDEST charge (paused) 3 "), "{listing}");
    assert_eq!(calls.try_iter().count(), 0);
    assert_eq!(site.json(1, "jobs resume charge"), [json!({ "resumed": "charge" })]);
    check_paid_once(&site, &calls, 0..3);
}

#[test]
fn copy_of_a_backup_pays_nothing_until_its_jobs_are_resumed() {
    let (mut site, calls) = start_orders(1);
    assert!(site.host(1).terminate().success());
    site.host(1).args.push("--pause-jobs".to_owned());
    site.start(1);
    place(&site.http, 1, 0..3);
    site.succeed(1, "backup monday");
    site.host(1).kill();

    let said =
        site.succeed(1, &format!("restore monday --data-dir copy --cluster laptop --address {}", site.address(1)));
    assert!(said.contains("To resume the jobs"), "{said}");
    let printed = crate::backup::printed_start(&said, site.ports());
    let args = &mut site.host(1).args;
    args.retain(|arg| arg.starts_with("--payments=") || arg.starts_with("--tokens="));
    args.splice(..0, printed);
    site.start(1);
    assert_eq!(site.http.get(1, "/orders?state=pending").json(), json!(["0", "1", "2"]));
    // A graceful stop waits for the jobs that have begun.
    assert!(site.host(1).terminate().success());
    assert_eq!(site.host(1).printed().matches(crate::backup::JOBS_ARE_PAUSED).count(), 2);
    assert_eq!(calls.try_iter().count(), 0);

    site.host(1).args.retain(|arg| arg != "--pause-jobs");
    site.start(1);
    check_paid_once(&site, &calls, 0..3);
}

#[test]
fn operator_sees_why_a_payment_fails_and_looks_its_order_up() {
    // Nothing listens on a port that the site has only reserved.
    let unused = raft_test_clusters::PortBlock::reserve();
    let mut site = Site::of("orders", &[&format!("--payments=http://{}/pay", unused.app(0))]);
    site.found(3);
    place(&site.http, 1, 5..6);
    for host in 1..=3 {
        eventually("the reason is shown", || site.succeed(host, "jobs").contains("onnection refused").then_some(()));
    }
    assert_eq!(site.json(2, "ask show --entity 5"), [site.http.get(1, "/orders/5").json()]);
    site.fail(2, "ask show", "The types are: order");
    site.fail(2, "ask list --type order --entity 5", "The queries are: show");
    let metrics = (1..=3).map(|host| site.http.get(host, "/raft/metrics").text);
    assert!(String::from_iter(metrics).contains(r#"actor="Order",handler="place",kind="command",le="+Inf"} 1"#));
}

#[test]
fn orders_are_listed_in_pages() {
    let (site, _calls) = start_orders(1);
    place(&site.http, 1, 0..7);
    let mut next = Some("/orders?limit=3".to_owned());
    let mut ids = BTreeSet::new();
    for length in [3, 3, 1] {
        let page = site.http.get(1, &next.expect("it goes on")).json();
        let orders = Vec::<String>::deserialize(&page["orders"]).expect("ids");
        assert_eq!(orders.len(), length, "{page}");
        ids.extend(orders);
        next = page["next"].as_str().map(|cursor| format!("/orders?limit=3&cursor={cursor}"));
    }
    assert_eq!((ids, next), ((0..7).map(|id| id.to_string()).collect(), None));
    for cursor in ["nonsense", "ff00000000-0", "0-1"] {
        assert_eq!(site.http.get(1, &format!("/orders?limit=3&cursor={cursor}")).status, 400, "{cursor}");
    }
}
