use std::time::Duration;

use raft_actor::prelude::*;

// 1. The group uses version 1 as soon as all members run this build.
#[replicated(version = 1)]
#[derive(Default)]
struct Shop {
    orders: u64,
    // 2. Snapshots of the first build lack the new fields.
    #[serde(default)]
    closed: u64,
    #[serde(default)]
    #[since(1)] // 3. The leader fires the timers of this field only from version 1 on.
    ends: Timers<shop::Close>,
    #[serde(default)]
    refunds: Outbox<u64>,
}

#[handlers]
impl Shop {
    fn order(&mut self, ctx: &mut ApplyContext<'_>) -> u64 {
        self.orders += 1;
        // 4. An existing command changes the new fields only when all members do so.
        if ctx.version() >= 1 {
            self.ends.set(shop::Close { order: self.orders }, Duration::from_secs(3_600), ctx);
        }
        self.orders
    }

    fn close(&mut self, _order: u64) {
        self.closed += 1;
    }

    fn refund(&mut self, order: u64, ctx: &mut ApplyContext<'_>) -> bool {
        self.refunds.push(order, ctx).is_ok()
    }
}

#[actix::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = LocalCluster::<Shop>::start(3).await?;
    let raft = cluster.node(1);
    let order = raft.order().await?;
    // 5. Write the new command, and start the workers of the new outbox, only from version 1 on.
    raft.wait_for_version(1).await?;
    assert!(raft.refund(order).await?);
    Ok(())
}
