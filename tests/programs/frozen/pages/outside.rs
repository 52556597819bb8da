use std::collections::BTreeSet;

use actix_web::HttpRequest;
use actix_web::web::{self, Json, Path};
use futures_util::TryStreamExt;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{Done, Job, JobId};
use raft_actor_server::Server;

#[replicated]
#[derive(Default)]
struct Order {
    is_placed: bool,
    is_paid: bool,
}

#[handlers]
impl Order {
    fn place(&mut self, cents: u64, ctx: &mut ApplyContext<'_>) {
        if !self.is_placed {
            self.is_placed = true;
            ctx.start(shop::Charge { cents });
        }
    }

    fn charged(&mut self, done: Done<shop::Charge>) {
        self.is_paid = done.result;
    }
}

#[sharded]
struct Shop {
    order: Order,
    charge: fn(cents: u64) -> bool, // a job, and what its worker returns
}

async fn place(shop: Entities<Shop>, id: Path<String>, http: HttpRequest, cents: Json<u64>) -> Result<(), EntityError> {
    shop.order(&*id).once(http.headers().get("Idempotency-Key")).place(cents.0).await
}

async fn unpaid(shop: Entities<Shop>) -> Result<Json<BTreeSet<String>>, EntityError> {
    let ids = shop.scan::<Order>().states().try_filter_map(async |(id, order)| Ok((!order.is_paid).then_some(id)));
    Ok(Json(ids.try_collect().await?))
}

fn main() -> std::process::ExitCode {
    Server::entities::<Shop>("shop", EntityOptions::new(16))
        .routes(|app| app.route("/orders/{id}", web::post().to(place)).route("/unpaid", web::get().to(unpaid)))
        .task(|node| node.entities().work(DeliveryOptions::default(), |job: Job<shop::Charge>| pay(job.id, job.message.cents)))
        .main()
}

// Your call to the payment provider goes here.
async fn pay(idempotency_key: JobId, cents: u64) -> Result<bool, Retry> {
    println!("charge {cents} under the key {idempotency_key}");
    Ok(true)
}
