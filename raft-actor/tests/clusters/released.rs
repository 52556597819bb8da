//! The data directory of a plain group at revision 5 keeps opening.
//!
//! `WRITE_HISTORY=1` has written `released/history`: one order in a snapshot, and one in the log after it. Never write it again.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::Command;

use actix::Message;
use raft_actor::WriteError;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use serde::{Deserialize, Serialize};

use crate::support::{LONG_TIMEOUT, single_host};

const HISTORY: u64 = 8_390_337_576_817_431;
/// The id and the origin of the message of each order.
const MESSAGES: [(u64, u64); 2] = [(32_005, 3_422_642_516_976_264), (32_006, 3_422_642_516_976_264)];

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Shop {
    orders: Outbox<Order>,
}

/// Returns the id of its message, and the history of the group.
#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "(u64, u64)")]
struct Order(u32);

impl Update<Order> for Shop {
    fn update(&mut self, order: Order, ctx: &mut ApplyContext<'_>) -> (u64, u64) {
        (self.orders.push(order, ctx).expect("there are few orders"), ctx.history().get())
    }
}

replicated_actor!(Shop { commands { order: Order } outboxes { orders: Order } });

async fn open(data: &Path) -> Outcome<RaftHandle<Shop>> {
    let host = single_host(&LocalNetwork::default()).data_dir(data).log_segment_bytes(64 << 10).log_tail(0);
    Ok(host.allow_mixed_builds().start(Shop::default()).await?.with_timeout(LONG_TIMEOUT))
}

async fn write(to: &Path) -> Outcome {
    fs::create_dir(to)?;
    let shop = open(&to.join("data")).await?;
    shop.once(Some("a")).call(Order(0)).await?;
    shop.snapshot().await?;
    shop.once(Some("b")).call(Order(1)).await?;
    shop.shutdown().await;
    Ok(())
}

#[actix_rt::test]
async fn stored_history_keys_and_pending_messages_open() -> Outcome {
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/history");
    let copy = tempfile::tempdir()?;
    if std::env::var_os("WRITE_HISTORY").is_some() {
        write(&fixture).await?;
    }
    assert!(Command::new("cp").arg("-R").arg(fixture.join("data")).arg(copy.path()).status()?.success());
    let shop = open(&copy.path().join("data")).await?;
    for (key, number, (id, _)) in [("a", 0, MESSAGES[0]), ("b", 1, MESSAGES[1])] {
        assert_eq!(shop.once(Some(key)).call(Order(number)).await?, (id, HISTORY), "the first response");
        assert!(matches!(shop.once(Some(key)).call(Order(9)).await, Err(WriteError::KeyReused { .. })));
    }
    assert_eq!((shop.ask(AskOutbox::<Order>::default()).await?.pending, shop.status().revision), (2, 5));

    let (sender, mut deliveries) = tokio::sync::mpsc::unbounded_channel();
    actix::spawn(shop.deliver_to(DeliveryOptions::default(), move |order: Delivery<Order>| {
        std::future::ready(sender.send((order.message.0, (order.id, order.origin))).map_err(|_| Retry))
    }));
    assert_eq!([deliveries.recv().await, deliveries.recv().await], [Some((0, MESSAGES[0])), Some((1, MESSAGES[1]))]);
    assert_eq!(shop.call(Order(2)).await?.1, HISTORY);
    shop.shutdown().await;
    Ok(())
}
