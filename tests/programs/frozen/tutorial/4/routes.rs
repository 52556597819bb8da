// src/routes.rs
use std::time::{Duration, SystemTime};

use actix_web::web::{Form, Html, Json, Path, ServiceConfig};
use actix_web::{HttpRequest, HttpResponse, Result, get, post};
use raft_actor::nested::ActorRef;
use raft_actor::prelude::*;
use raft_actor_server::http::EventStream;

use crate::auction::{Auction, AuctionMethods, Bid, Outcome, auction};
use crate::wallets::WalletsMethods;

pub fn configure(app: &mut ServiceConfig) {
    app.service(place_bid).service(show_best).service(close_at).service(watch).service(live);
    app.service(deposit).service(show_balance);
}

#[post("/wallets/{owner}/{amount}")]
async fn deposit(wallets: ActorRef<auction::ToWallets>, request: HttpRequest, path: Path<(String, u64)>) -> Result<Json<u64>> {
    let (owner, amount) = path.into_inner();
    let key = request.headers().get("Idempotency-Key");
    Ok(Json(wallets.once(key).deposit(owner, amount).await?))
}

#[get("/wallets/{owner}")]
async fn show_balance(wallets: ActorRef<auction::ToWallets>, owner: Path<String>) -> Result<Json<u64>> {
    Ok(Json(wallets.balance(owner.into_inner()).await?))
}

#[post("/items/{item}/close-at/{seconds_since_1970}")]
async fn close_at(raft: RaftHandle<Auction>, path: Path<(String, u32)>) -> Result<&'static str> {
    let (item, seconds) = path.into_inner();
    raft.close_at(item, SystemTime::UNIX_EPOCH + Duration::from_secs(seconds.into())).await?;
    Ok("closing")
}

#[get("/items/{item}/bids")]
async fn watch(raft: RaftHandle<Auction>, events: EventStream, item: Path<String>) -> HttpResponse {
    events.follow(&raft, move |after| auction::Bids { item: item.clone(), after }).await
}

#[get("/items/{item}/live")]
async fn live() -> Html {
    Html::new(r#"<pre></pre><script>const bids = new EventSource("bids");
    bids.onerror = () => bids.readyState == bids.CLOSED && document.body.append("Please reload this page.");
    bids.onmessage = (message) => {
        const [item, bid] = JSON.parse(message.data);
        document.querySelector("pre").append(`${bid.bidder} bids ${bid.amount} for the ${item}\n`);
    };</script>"#)
}

#[post("/items/{item}")]
async fn place_bid(raft: RaftHandle<Auction>, request: HttpRequest, item: Path<String>, bid: Form<Bid>) -> Result<Json<Outcome>> {
    let key = request.headers().get("Idempotency-Key");
    Ok(Json(raft.once(key).bid(item.into_inner(), bid.into_inner()).await?))
}

#[get("/items/{item}")]
async fn show_best(raft: RaftHandle<Auction>, item: Path<String>) -> Result<Json<Option<Bid>>> {
    Ok(Json(raft.best(item.into_inner()).await?))
}
