fn main() {
use raft_actor::prelude::*;
use raft_actor_server::Server;
use raft_actor_sqlite::{Function, Sqlite, Statement, Transaction};

const SCHEMA: &str = "CREATE TABLE stock (item PRIMARY KEY, count); CREATE TABLE orders (id INTEGER PRIMARY KEY, item, count)";

#[derive(serde::Serialize, serde::Deserialize)]
struct Order {
    item: String,
    count: u32,
}

const CHECKOUT: Function<Order, i64, String> = Function::new("checkout", checkout);

fn checkout(db: &mut Transaction, Order { item, count }: Order) -> Result<i64, String> {
    let stock: Option<u32> = db.run(Statement::new("SELECT count FROM stock WHERE item = ?").bind(&item))?.parse_first()?;
    let left = stock.and_then(|stock| stock.checked_sub(count)).ok_or("sold out")?;
    db.run(Statement::new("UPDATE stock SET count = ? WHERE item = ?").bind(left).bind(&item))?;
    let insert = Statement::new("INSERT INTO orders (item, count) VALUES (?, ?) RETURNING id").bind(item).bind(count);
    Ok(db.run(insert)?.parse_first()?.ok_or("no order was written")?)
}

async fn buy(raft: &RaftHandle<Sqlite>, key: Option<&str>, order: Order) -> Result<i64, Box<dyn std::error::Error>> {
    Ok(raft.once(key).call(CHECKOUT.with(order)).await??)
}

let server = Server::new("shop", |node| Ok(Sqlite::open(node.state_dir()?, SCHEMA)?.with_function(CHECKOUT))).supervised();
}
