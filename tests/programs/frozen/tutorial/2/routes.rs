// src/routes.rs
use actix_web::web::{Form, Json, Path, ServiceConfig};
use actix_web::{HttpRequest, Result, get, post};
use raft_actor::prelude::*;

use crate::auction::{Auction, AuctionMethods, Bid, Outcome};

pub fn configure(app: &mut ServiceConfig) {
    app.service(place_bid).service(show_best);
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
