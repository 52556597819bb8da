//! A shop with an entity for each order. An order pays itself by a job, which a worker brings to the payment service.
//!
//! ```text
//! cargo run -p raft-demos --bin orders -F payments -- dev --payments http://127.0.0.1:9000/pay
//! curl 127.0.0.1:8101/orders/7 -d '{"cents":1999}'
//! curl 127.0.0.1:8102/orders/7
//! curl '127.0.0.1:8103/orders?state=paid'
//! ```

use std::collections::BTreeSet;
use std::future::ready;
use std::time::Duration;

use actix::Message;
use actix_web::web::{self, Json, Path, Query};
use actix_web::{HttpRequest, Result};
use futures_util::TryStreamExt;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{Done, Job, ScanCursor};
use raft_actor_server::Server;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Pending,
    Paid,
    Declined,
}

/// It has no state until it is placed.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Order {
    state: Option<State>,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Order")]
struct Place {
    cents: u64,
}

/// The job. Its result says whether the payment was accepted.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "bool")]
struct Charge {
    cents: u64,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Order")]
struct Show;

impl Update<Place> for Order {
    fn update(&mut self, Place { cents }: Place, ctx: &mut ApplyContext<'_>) -> Order {
        if self.state.is_none() {
            self.state = Some(State::Pending);
            ctx.start(Charge { cents });
        }
        self.clone()
    }
}

impl Update<Done<Charge>> for Order {
    fn update(&mut self, done: Done<Charge>, _: &mut ApplyContext<'_>) {
        self.state = Some(if done.result { State::Paid } else { State::Declined });
    }
}

impl Answer<Show> for Order {
    fn answer(&self, _: Show, _: &QueryContext) -> Order {
        self.clone()
    }
}

replicated_actor!(Order { commands { place: Place, charged: Done<Charge> } queries { show: Show } });
entities!(Shop { order: Order } jobs { charge: Charge });

/// The job's id is the same in each attempt, so the service charges once.
async fn charge(url: String, job: Job<Charge>) -> Result<bool, Retry> {
    let body = json!({ "order": job.key, "cents": job.message.cents }).to_string();
    let request = ureq::post(url).header("Idempotency-Key", job.id.to_string()).content_type("application/json");
    let request = request.config().timeout_global(Some(Duration::from_secs(8))).max_redirects(0).build();
    match tokio::task::spawn_blocking(move || request.send(body)).await {
        Ok(Ok(response)) if response.status() == 200 => Ok(true),
        Ok(Err(ureq::Error::StatusCode(402))) => Ok(false),
        other => {
            tracing::warn!(order = ?job.key, job.attempt, ?other, "a payment has failed, and will be tried again");
            Err(Retry)
        }
    }
}

async fn place(shop: Entities<Shop>, id: Path<String>, http: HttpRequest, place: Json<Place>) -> Result<Json<Order>> {
    Ok(Json(shop.entity::<Order>(&*id).once(http.headers().get("Idempotency-Key")).call(place.0).await?))
}

async fn show(shop: Entities<Shop>, id: Path<String>) -> Result<Option<Json<Order>>> {
    Ok(Some(Json(shop.entity::<Order>(&*id).ask(Show).await?)).filter(|order| order.state.is_some()))
}

#[derive(Deserialize)]
struct Listing {
    state: Option<State>,
    limit: Option<u32>,
    cursor: Option<ScanCursor>,
}

/// Lists all orders, or one page with the cursor of the next. A page reads `limit` orders, and leaves out those of other states.
async fn list(shop: Entities<Shop>, Query(Listing { state, limit, cursor }): Query<Listing>) -> Result<Json<Value>> {
    let wanted = |(id, order): (String, Order)| (state.is_none() || state == order.state).then_some(id);
    if limit.is_none() && cursor.is_none() {
        let ids = shop.scan::<Order>().ask(Show).try_filter_map(|order| ready(Ok(wanted(order))));
        return Ok(Json(json!(ids.try_collect::<BTreeSet<_>>().await?)));
    }
    let page = shop.scan::<Order>().page_size(limit.unwrap_or(100)).page(cursor.unwrap_or_default(), Show).await?;
    Ok(Json(json!({ "orders": Vec::from_iter(page.items.into_iter().filter_map(wanted)), "next": page.next })))
}

#[derive(clap::Args)]
struct Options {
    /// The payment service, which gets a POST for each order
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:9000/pay")]
    payments: String,
}

fn main() -> std::process::ExitCode {
    Server::entities_with_options::<Shop, Options>("orders", |_| EntityOptions::new(16))
        .supervised()
        .routes(|app| app.route("/orders", web::get().to(list)))
        .routes(|app| app.route("/orders/{id}", web::post().to(place)).route("/orders/{id}", web::get().to(show)))
        .multi_threaded_http()
        .retry_headers(|_method, _path| false)
        .task(|node| {
            let url = node.options().payments.clone();
            node.entities().work(DeliveryOptions::default().concurrency(8), move |job| charge(url.clone(), job))
        })
        .main()
}
