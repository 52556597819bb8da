//! An ordinary actix actor that has become a replicated one. The comments say what has changed.
//!
//! Run it with: cargo run -p raft-demos --bin replicated_actor

use std::collections::BTreeMap;

use actix::prelude::*;
use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};

// The state, the messages and their results derive Serialize and Deserialize.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Warehouse(BTreeMap<String, u32>);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
struct Restock(String, u32);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), TooFew>")]
struct Order(String, u32);

#[derive(Debug, Serialize, Deserialize)]
struct TooFew(u32);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
struct Stock(String);

// Was: impl Handler<Restock>.
impl Update<Restock> for Warehouse {
    fn update(&mut self, Restock(item, count): Restock, _: &mut ApplyContext<'_>) -> u32 {
        let stock = self.0.entry(item).or_default();
        *stock = stock.saturating_add(count);
        *stock
    }
}

impl Update<Order> for Warehouse {
    fn update(&mut self, Order(item, count): Order, _: &mut ApplyContext<'_>) -> Result<(), TooFew> {
        let stock = self.0.get_mut(&item).ok_or(TooFew(0))?;
        *stock = stock.checked_sub(count).ok_or(TooFew(*stock))?;
        Ok(())
    }
}

// Was: impl Handler<Stock>. A message that only reads does not go through the log.
impl Answer<Stock> for Warehouse {
    fn answer(&self, Stock(item): Stock, _: &QueryContext) -> u32 {
        self.0.get(&item).copied().unwrap_or(0)
    }
}

// Was: impl Actor.
replicated_actor!(Warehouse { commands { restock: Restock, order: Order } queries { stock: Stock } });

#[actix::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Was: Warehouse::default().start().
    let mut cluster = LocalCluster::<Warehouse>::start(3).await?;
    let warehouse = cluster.node(1).addr();
    // Was: send(Restock(..)). `Call` and `Ask` add the errors of a cluster to the result.
    println!("in stock: {}", warehouse.send(Call(Restock("tea".into(), 5))).await??);
    let orders: Recipient<Call<Order>> = warehouse.clone().recipient();
    println!("nine teas: {:?}", orders.send(Call(Order("tea".into(), 9))).await??);
    println!("two teas: {:?}", orders.send(Call(Order("tea".into(), 2))).await??);
    cluster.stop(1).await;
    println!("without node 1, in stock: {}", cluster.node(2).addr().send(Ask(Stock("tea".into()))).await??);
    Ok(())
}
