//! Three nodes of SQLite with a Rust function, in one process. `raft-released` stores their data, and later builds open it. So the
//! tables, the function and its calls must never change.
//!
//! The arguments are a directory, and steps. A number orders that many items, with itself as the idempotency key. The word `snapshot`
//! takes one on node 2. The program then prints the responses and the rows of each node, and stops the nodes when its input ends.

use std::error::Error;
use std::io;
use std::path::Path;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use raft_actor::prelude::*;
use raft_actor_sqlite::{Function, Sqlite, Statement, Transaction};
use raft_transport::LocalNetwork;
use serde_json::json;

const NODES: [u64; 3] = [1, 2, 3];
const SCHEMA: &str =
    "CREATE TABLE orders (id INTEGER PRIMARY KEY, count, date DEFAULT CURRENT_TIMESTAMP, code DEFAULT (random()))";
const STOCK: u32 = 100;
const ORDER_MAX: u32 = 50;
const ORDER: Function<u32, u32, String> = Function::new("order", order);

/// Returns how many items are left. The checks follow the insertion, so that a refusal has something to roll back.
fn order(db: &mut Transaction<'_>, count: u32) -> Result<u32, String> {
    db.run(Statement::new("INSERT INTO orders (count) VALUES (?)").bind(count))?;
    let sold: u32 = db.run(Statement::new("SELECT sum(count) FROM orders"))?.parse_first()?.ok_or("no sum")?;
    if count > ORDER_MAX {
        return Err("too many".to_owned());
    }
    Ok(STOCK - sold)
}

async fn start(id: u64, directory: &Path, network: &LocalNetwork) -> Result<RaftHandle<Sqlite>, Box<dyn Error>> {
    let database = Sqlite::open(directory.join(format!("state-{id}")), SCHEMA)?.with_function(ORDER);
    let builder = RaftHost::builder()
        .node(id)
        .cluster("released")
        .data_dir(directory.join(format!("data-{id}")))
        .log_segment_bytes(16 << 10)
        .transport(network.transport(id))
        .peers(NODES.map(|peer| (peer, format!("local:{peer}"))))
        .found_if_empty();
    Ok(builder.start(database).await?.with_timeout(Duration::from_secs(60)))
}

#[actix_rt::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let directory = arguments.next().ok_or("name a directory")?;
    let network = LocalNetwork::default();
    let nodes = try_join_all(NODES.map(|id| start(id, Path::new(&directory), &network))).await?;

    let mut responses = Vec::new();
    for step in arguments {
        if step == "snapshot" {
            nodes[1].snapshot().await?;
        } else {
            responses.push(nodes[1].once(Some(&step)).call(ORDER.with(step.parse()?)).await?);
        }
    }
    let mut rows: Vec<Vec<(i64, u32, String, i64)>> = Vec::new();
    for node in &nodes {
        rows.push(node.read(Statement::new("SELECT * FROM orders ORDER BY id")).await??.parse()?);
    }
    println!("{}", json!({ "responses": responses, "rows": rows }));

    tokio::task::spawn_blocking(|| io::read_to_string(io::stdin())).await??;
    join_all(nodes.iter().map(RaftHandle::shutdown)).await;
    Ok(())
}
