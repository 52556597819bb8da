//! Which panics reach a hook that the program has installed before `Server::main`.
//!
//! The service is a further process of this test program, as in `program_log.rs`.

use actix_web::web;
use raft_actor::prelude::*;
use raft_actor_server::Server;
use raft_test_clusters::{ProcessCluster, Program, eventually};

#[replicated]
#[derive(Default)]
struct Till(u64);

#[handlers]
impl Till {
    fn pay(&mut self) {
        panic!("a fault of the handler");
    }
}

async fn pay(raft: RaftHandle<Till>) -> actix_web::Result<&'static str> {
    raft.pay().await?;
    Ok("paid")
}

async fn fail() -> &'static str {
    std::panic::catch_unwind(|| panic!("a fault of the route")).expect_err("it panics");
    "failed"
}

fn run_service(hook: &str) {
    if hook != "none" {
        std::panic::set_hook(Box::new(|panic| eprintln!("own hook: {}", panic.payload_as_str().unwrap_or_default())));
    }
    let server = Server::new("till", |_| Ok(Till::default()))
        .routes(|app| app.route("/pay", web::post().to(pay)).route("/fail", web::post().to(fail)));
    let server = if hook == "all" { server.pass_panics_to_hook() } else { server };
    server.main();
}

#[test]
fn node_passes_the_panic_of_a_handler_to_the_hook_only_on_request() {
    if let Ok(hook) = std::env::var("OWN_HOOK") {
        return run_service(&hook);
    }
    for (hook, of_handler, of_route) in [("none", 0, 0), ("others", 0, 1), ("all", 1, 1)] {
        let mut cluster = ProcessCluster::new(Program::plain(std::env::current_exe().expect("this program")), 0);
        let http = cluster.ports.http(0);
        let raft = cluster.ports.raft(0);
        let options = format!("ID=1 CLUSTER=test LISTEN={raft} HTTP={http} PEER=1={raft} DATA_DIR=data");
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
        expect("has this backtrace", 1);
        expect("own hook: a fault of the route", of_route);
        expect("own hook: a fault of the handler", of_handler);
        // The default hook does not repeat the message.
        expect("a fault of the route", 1 + of_route);
    }
}
