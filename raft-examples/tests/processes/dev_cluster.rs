//! Tests of `raft-kv dev`, the first command of the README, and of `dev` with a database.

use actix_web::error::{ErrorConflict, ErrorServiceUnavailable};
use actix_web::{Result, web};
use raft_actor::prelude::*;
use raft_actor_server::Server;
use raft_actor_sqlite::{Function, Sqlite, Statement};
use raft_test_clusters::{Process, ProcessCluster, Program, eventually, service_args};

use crate::examples::example_path;
use crate::kv;
use crate::mistakes::Log;

#[test]
fn dev_serves_through_every_node_and_keeps_its_data() {
    let mut dev = kv::cluster().with_dev(3).started();
    let process = &mut dev.nodes[0];
    let nodes = &dev.clients;
    // The user sends this command once, as soon as the program has printed it.
    let first_try = format!("curl -X PUT {}/kv/x -d 3", dev.ports.http(0));
    eventually("it prints a command to try", || process.printed().contains(&first_try).then_some(()));
    let put = nodes[0].put("x", "3", 5000).expect("an answer");
    assert!(put.json()["index"].is_u64() && put.json()["previous"].is_null(), "{put:?}");
    assert_eq!(nodes[2].get("x", 5000).expect("an answer").text, "3");
    let printed = process.printed();
    assert!(printed.contains("starting raft-kv with 3 nodes") && printed.contains("leads"), "{printed}");

    assert!(process.terminate().success(), "{}", process.printed());
    process.restart();
    let value = eventually("it serves again", || nodes[1].get("x", 5000).ok().filter(|get| get.status == 200));
    assert_eq!(value.text, "3");
}

#[test]
fn dev_refuses_changed_node_count_on_same_data() {
    let mut dev = kv::start_dev(1);
    dev.terminate(0);
    let process = dev.nodes[0].set("--nodes", 3);
    process.restart();
    assert!(!process.exited().success());
    assert!(process.printed().contains("--nodes 1"), "{}", process.printed());
}

#[test]
fn program_refuses_the_directory_of_another_one_unless_it_was_renamed() {
    let mut dev = kv::start_dev(1);
    let process = &mut dev.nodes[0];
    let nodes = &dev.clients;
    assert_eq!(nodes[0].put("x", "3", 20_000).expect("an answer").status, 200);
    assert!(process.terminate().success());
    let mut other = Process::new(Program::server(example_path("bank")), process.args.clone(), &dev.dir, "bank");
    other.restart();
    assert_eq!(other.exited().code(), Some(2));
    assert!(other.printed().contains("holds the data of the program raft-kv"), "{}", other.printed());

    let record = dev.dir.join("data/1/program");
    std::fs::write(&record, "former-name").expect("a file");
    process.restart();
    assert_eq!(process.exited().code(), Some(2));
    assert!(process.printed().contains(&format!("delete the file {}", record.display())), "{}", process.printed());
    std::fs::remove_file(record).expect("a file");
    process.restart();
    eventually("it has its data", || nodes[0].get("x", 5000).ok().filter(|get| get.text == "3"));
}

#[test]
fn dev_keeps_the_version_of_commands_that_it_is_given() {
    let mut dev = kv::cluster().with_dev(1);
    dev.nodes[0].set("--commands-version", 1).restart();
    let version = || dev.clients[0].status().ok()?["commands_version"].as_u64().filter(|version| *version > 0);
    assert_eq!(eventually("a version is agreed", version), 1);
}

#[test]
fn dev_finds_its_nodes_again_on_other_ports() {
    let mut before = kv::start_dev(3);
    assert_eq!(before.clients[1].put("x", "3", 20_000).expect("an answer").status, 200);
    before.terminate(0);
    let mut after = kv::cluster().with_dev(3);
    after.nodes[0].set("--data-dir", before.path("data").display()).restart();
    after.await_leader();
    assert_eq!(after.clients[0].get("x", 20_000).expect("an answer").text, "3");
}

/// The variable `MIGRATION` stands for an edit. It has a new migration, and also makes the function add a fee.
fn migration() -> Option<String> {
    std::env::var("MIGRATION").ok()
}

const SELL: Function<i64, ()> = Function::new("sell", |db, cents| {
    let fee = migration().map_or(0, |_| 5);
    db.run(Statement::new("INSERT INTO sales (cents) VALUES (?)").bind(cents + fee))?;
    Ok(())
});

async fn sell(raft: RaftHandle<Sqlite>) -> Result<web::Json<()>> {
    raft.call(SELL.with(100)).await?.map(web::Json).map_err(ErrorConflict)
}

/// After the edit, this answers 503 until the migration is applied.
async fn total(raft: RaftHandle<Sqlite>) -> Result<web::Json<Option<i64>>> {
    let condition = migration().map_or("true", |_| "note IS NULL");
    let select = Statement::new(format!("SELECT coalesce(sum(cents), 0) FROM sales WHERE {condition}"));
    raft.read(select).await?.and_then(|rows| rows.parse_first()).map(web::Json).map_err(ErrorServiceUnavailable)
}

/// Runs the shop, if this process is one.
fn serve_shop() -> bool {
    let Some(args) = service_args() else { return false };
    tracing::subscriber::set_global_default(Log).expect("there is no other");
    let server = Server::new("shop", |node| {
        let database = Sqlite::open(node.state_dir()?, "CREATE TABLE sales (cents)")?;
        Ok(database.with_migrations(migration())?.with_function(SELL))
    });
    let server = server.routes(|app| app.service(web::resource("/sales").post(sell).get(total)));
    let (config, options) = server.read_config(args, Vec::new()).expect("valid");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(server.run_config(config, options, None)).expect("it runs until it is stopped");
    true
}

#[test]
fn database_keeps_its_results_through_edits_until_a_fresh_start() {
    if serve_shop() {
        return;
    }
    let program = Program::test("dev_cluster::database_keeps_its_results_through_edits_until_a_fresh_start");
    let mut dev = ProcessCluster::new(program, 1000).with_dev(3);
    let totals = |dev: &ProcessCluster| {
        Vec::from_iter(dev.clients.iter().map(|node| node.served("GET", "/sales", "", &[]).text))
    };
    let start_with = |dev: &mut ProcessCluster, migration: &str| {
        dev.nodes[0].variables.insert("MIGRATION".to_owned(), migration.to_owned());
        dev.nodes[0].restart();
    };
    dev.nodes[0].restart();
    assert_eq!(totals(&dev), ["0"; 3]);
    let sold = dev.clients[0].send("POST", "/sales", b"").expect("an answer");
    assert_eq!(sold.status, 200, "{}", sold.text);
    assert_eq!(totals(&dev), ["100"; 3]);
    dev.terminate(0);

    // Only node 3 keeps the result of the sale. The two others apply it with the fee, and would be a majority.
    for node in 1..=2 {
        std::fs::remove_dir_all(dev.path(format!("data/{node}/state"))).expect("a directory");
    }
    start_with(&mut dev, "ALTER TABLE sales ADD COLUMN note");
    assert_eq!(totals(&dev), ["100"; 3]);
    assert!(!dev.nodes[0].printed().contains("--fresh"), "{}", dev.nodes[0].printed());
    dev.terminate(0);

    start_with(&mut dev, "ALTER TABLE sales ADD COLUMN note TEXT");
    let process = &mut dev.nodes[0];
    assert!(!process.exited().success());
    assert!(process.printed().contains("migration 1 of this build is not the one"), "{}", process.printed());
    process.args.push("--fresh".to_owned());
    process.restart();
    assert_eq!(totals(&dev), ["0"; 3]);
}
