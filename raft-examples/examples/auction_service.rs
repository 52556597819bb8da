//! Auctions as a complete service, with options, TLS, tokens, metrics, a page, and all that `raftctl` needs.
//!
//! ```text
//! cargo run -p raft-demos --bin auction_service -F server -- dev --data-dir auction-data
//! curl 127.0.0.1:8101/auctions/vase/bids -d 5
//! curl 127.0.0.1:8103/auctions/vase
//! ```

use std::time::Duration;

use actix_web::web::{self, Json, Path};
use actix_web::{HttpRequest, Result, error::ErrorBadRequest};
use raft_actor::prelude::*;
use raft_actor_server::Server;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// An auction ends when it has had no better bid for this long.
const OPEN_FOR: Duration = Duration::from_secs(3600);

#[replicated]
#[derive(Default)]
struct Auctions {
    best: StateMap<String, u64>,
    ends: Timers<auctions::Close>,
    sold: Outbox<auctions::Bid>,
}

// The data of this service has its messages as tuples. A new actor needs no such attributes.
#[handlers]
impl Auctions {
    #[handler(tuple)]
    fn bid(&mut self, item: String, amount: u64, ctx: &mut ApplyContext<'_>) -> bool {
        let is_best = self.best.get(&item).is_none_or(|best| amount > *best);
        if is_best {
            self.best.insert(item.clone(), amount);
            self.ends.set(auctions::Close(item), OPEN_FOR, ctx);
        }
        is_best
    }

    #[handler(tuple)]
    fn close(&mut self, item: String, ctx: &mut ApplyContext<'_>) {
        match self.sold.push(auctions::Bid(item.clone(), self.best[&item]), ctx) {
            Ok(_id) => drop(self.best.remove(&item)),
            Err(_full) => self.ends.set(auctions::Close(item), Duration::from_secs(1), ctx),
        }
    }

    #[handler(tuple)]
    fn best(&self, item: String) -> Option<u64> {
        self.best.get(&item).copied()
    }
}

async fn bid(raft: RaftHandle<Auctions>, item: Path<String>, http: HttpRequest, body: String) -> Result<Json<bool>> {
    let amount = body.trim().parse().map_err(|_| ErrorBadRequest("the body has to be a whole number, such as 5"))?;
    Ok(Json(raft.once(http.headers().get("Idempotency-Key")).bid(item.into_inner(), amount).await?))
}

async fn best(raft: RaftHandle<Auctions>, item: Path<String>) -> Result<Option<Json<u64>>> {
    Ok(raft.best(item.into_inner()).await?.map(Json))
}

async fn send_invoice(sale: Delivery<auctions::Bid>) -> Result<(), Retry> {
    tracing::info!("invoice {}: {:?}", sale.id, sale.message);
    Ok(())
}

fn main() -> std::process::ExitCode {
    Server::new("auction_service", |_| Ok(Auctions::default()))
        .routes(|app| app.route("/auctions/{item}/bids", web::post().to(bid)))
        .routes(|app| app.route("/auctions/{item}", web::get().to(best)))
        .multi_threaded_http()
        .task(|node| node.raft().deliver_to(DeliveryOptions::default(), send_invoice))
        .main()
}
