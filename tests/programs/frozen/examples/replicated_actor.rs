//! An ordinary actix actor that has become a replicated one. The comments say what has changed.
//!
//! Run it with: cargo run -p raft-demos --bin replicated_actor

use std::collections::BTreeMap;

use actix::prelude::*;
use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};

// Was: impl Actor.
#[replicated]
#[derive(Default)]
struct Warehouse {
    items: BTreeMap<String, u32>,
}

// A message that other actors send stays as it is. It and its result now derive Serialize and Deserialize.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), TooFew>")]
struct Order {
    item: String,
    count: u32,
}

/// The refusal of an order, with the number of pieces that are in stock.
#[derive(Debug, Serialize, Deserialize)]
struct TooFew(u32);

#[handlers]
impl Warehouse {
    // Was: impl Handler<Order>.
    #[handler(message)]
    fn order(&mut self, order: Order) -> Result<(), TooFew> {
        let stock = self.items.get_mut(&order.item).ok_or(TooFew(0))?;
        *stock = stock.checked_sub(order.count).ok_or(TooFew(*stock))?;
        Ok(())
    }

    // Was: struct Restock, and impl Handler<Restock>.
    fn restock(&mut self, item: String, count: u32) -> u32 {
        let stock = self.items.entry(item).or_default();
        *stock = stock.saturating_add(count);
        *stock
    }

    // A method with `&self` only reads, so it does not go through the log.
    fn stock(&self, item: String) -> u32 {
        self.items.get(&item).copied().unwrap_or(0)
    }
}

#[actix::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Was: Warehouse::default().start().
    let mut cluster = LocalCluster::<Warehouse>::start(3).await?;
    let in_stock = cluster.node(1).restock("tea".into(), 5).await?;
    println!("in stock: {in_stock}");

    // Was: Recipient<Order>. `Call` and `Ask` add the errors of a cluster to the result.
    let orders: Recipient<Call<Order>> = cluster.node(1).addr().recipient();
    let outcome = orders.send(Call(Order { item: "tea".into(), count: 9 })).await??;
    println!("nine teas: {outcome:?}");
    let outcome = orders.send(Call(Order { item: "tea".into(), count: 2 })).await??;
    println!("two teas: {outcome:?}");

    cluster.stop(1).await;
    let in_stock = cluster.node(2).stock("tea".into()).await?;
    println!("without node 1, in stock: {in_stock}");
    Ok(())
}
