//! Which panics reach a hook that the program has installed before `Server::main`.
//!
//! The service is a further process of this test program, as in `program_log.rs`.

use actix_web::web;
use raft_actor::prelude::*;
use raft_actor_server::Server;
use raft_test_clusters::{ProcessCluster, Program, eventually};

#[replicated]
#[derive(Default)]
struct Till {
    receipts: Outbox<u64>,
}

#[handlers]
impl Till {
    fn pay(&mut self) {
        panic!("a fault of the handler");
    }

    fn print(&mut self, ctx: &mut ApplyContext<'_>) {
        self.receipts.push(1, ctx).expect("the outbox has room");
    }

    fn sum(&self) -> u64 {
        panic!("a fault of the query");
    }
}

async fn pay(raft: RaftHandle<Till>) -> actix_web::Result<&'static str> {
    raft.pay().await?;
    Ok("paid")
}

async fn sum(raft: RaftHandle<Till>) -> actix_web::Result<String> {
    raft.print().await?;
    Ok(raft.sum().await?.to_string())
}

async fn send_receipt(delivery: Delivery<u64>) -> Result<(), Retry> {
    assert!(delivery.attempt > 1, "a fault of the worker");
    eprintln!("the receipt is sent");
    Ok(())
}

async fn fail() -> &'static str {
    std::panic::catch_unwind(|| panic!("a fault of the route\nand its key")).expect_err("it panics");
    "failed"
}

fn run_service(hook: &str) {
    if hook != "none" {
        std::panic::set_hook(Box::new(|panic| eprintln!("own hook: {}", panic.payload_as_str().unwrap_or_default())));
    }
    let server = Server::new("till", |_| Ok(Till::default()))
        .routes(|app| {
            app.route("/pay", web::post().to(pay))
                .route("/sum", web::post().to(sum))
                .route("/fail", web::post().to(fail))
        })
        .task(|node| node.raft().deliver_to(DeliveryOptions::default(), send_receipt));
    let server = if hook == "all" { server.pass_panics_to_hook() } else { server };
    server.main();
}

#[test]
fn node_passes_the_panics_that_it_survives_to_the_hook_only_on_request() {
    if let Ok(hook) = std::env::var("OWN_HOOK") {
        return run_service(&hook);
    }
    for (hook, of_survived, of_route) in [("none", 0, 0), ("others", 0, 1), ("all", 1, 1)] {
        let mut cluster = ProcessCluster::new(Program::plain(std::env::current_exe().expect("this program")), 0);
        let http = cluster.ports.http(0);
        let raft = cluster.ports.raft(0);
        let options = format!("ID=1 CLUSTER=test LISTEN={raft} HTTP={http} PEER=1={raft} INIT=true DATA_DIR=data");
        let options = options.split(' ').filter_map(|option| option.split_once('='));
        let variables = &mut cluster.add_command("node").variables;
        variables.extend(options.map(|(name, value)| (format!("TILL_{name}"), value.to_owned())));
        let others = [("OWN_HOOK", hook), ("RUST_LOG", ""), ("RUST_BACKTRACE", "1"), ("RUST_TEST_NOCAPTURE", "1")];
        variables.extend(others.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let cluster = cluster.started();
        let count = |text: &str| cluster.nodes[0].printed().matches(text).count();
        let expect = |text: &str, lines| eventually(text, || (count(text) == lines).then_some(()));

        for _ in 0..2 {
            assert_eq!(cluster.clients[0].served("POST", "/pay", "", &[]).status, 500);
        }
        assert_eq!(cluster.clients[0].served("POST", "/fail", "", &[]).text, "failed");
        assert_eq!(cluster.clients[0].served("POST", "/sum", "", &[]).status, 500);
        expect("the receipt is sent", 1);
        expect("\"a fault of the handler\", has this backtrace", 1);
        expect("own hook: a fault of the route", of_route);
        for part in ["handler", "query", "worker"] {
            expect(&format!("own hook: a fault of the {part}"), of_survived);
        }
        expect(r"a fault of the route\nand its key", 1);
        // The default hook does not repeat the message.
        expect("a fault of the route", 1 + of_route);
    }
}
