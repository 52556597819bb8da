//! What a program logs without `RUST_LOG`.
//!
//! `Server::main` reads the command line of its process, so the service is a further process of this test program with the single
//! argument `dev` or `node`. The test harness takes that for a filter, which selects the only test. Options come from variables.

use actix_web::middleware::Logger;
use actix_web::web;
use raft_actor::prelude::*;
use raft_actor_server::Server;
use raft_test_clusters::{ProcessCluster, Program, eventually};
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Till;

impl StateMachine for Till {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, cents: u64) {
        tracing::info!("booked {cents}");
        tracing::info_span!("receipt", cents).in_scope(|| log::info!("printed"));
    }

    fn query(&self, (): ()) {}
}

async fn pay(raft: RaftHandle<Till>) -> actix_web::Result<&'static str> {
    tracing::info!("a customer pays");
    tracing::debug!("a hidden detail");
    log::debug!("a detail from the crate log");
    raft.apply_once(5).await?;
    Ok("paid")
}

fn run_service() {
    Server::new("till", |_| Ok(Till))
        .routes(|app| {
            tracing::info!("the routes are built");
            app.service(web::resource("/pay").wrap(Logger::new("%r answers %s")).post(pay))
        })
        .main();
}

#[test]
fn dev_and_node_log_the_lines_of_the_program() {
    if std::env::var_os("TILL_DATA_DIR").is_some() {
        return run_service();
    }
    for command in ["dev", "node"] {
        let mut cluster = ProcessCluster::new(Program::plain(std::env::current_exe().expect("this program")), 0);
        let [http_base, raft_base, _] = cluster.ports.bases();
        let http = cluster.ports.http(0);
        let raft = cluster.ports.raft(0);
        let options = match command {
            "dev" => format!("NODES=1 HTTP_BASE={http_base} RAFT_BASE={raft_base} DATA_DIR=data"),
            _ => format!("ID=1 CLUSTER=test LISTEN={raft} HTTP={http} PEER=1={raft} INIT=true DATA_DIR=data"),
        };
        let options = options.split(' ').filter_map(|option| option.split_once('='));
        let variables = &mut cluster.add_command(command).variables;
        variables.extend(options.map(|(name, value)| (format!("TILL_{name}"), value.to_owned())));
        variables.insert("RUST_LOG".to_owned(), String::new());
        let cluster = cluster.started();
        let service = &cluster.nodes[0];
        let client = &cluster.clients[0];
        let expect = |line: &str| eventually(line, || service.printed().contains(line).then_some(()));

        assert_eq!(client.served("POST", "/pay", "", &[]).text, "paid");
        expect(" INFO actix_web::middleware::logger: POST /pay HTTP/1.1 answers 200");
        expect(" INFO program_log: a customer pays");
        expect(" replay=false}: program_log: booked 5");
        expect(" replay=false}:receipt{cents=5}: program_log: printed");
        expect("apply{node=1 group=1 index=");
        assert!(!service.printed().contains(" detail"), "{command}");
        assert_eq!(service.printed().matches("the routes are built").count(), 1, "{command}");

        assert_eq!(client.served("POST", "/raft/log-level", "program_log=debug", &[]).status, 200);
        client.served("POST", "/pay", "", &[]);
        expect("DEBUG program_log: a detail from the crate log");
    }
}
