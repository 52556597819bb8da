//! A shop with an entity for each order. An order pays itself by a job, which a worker brings to the payment service.
//!
//! ```text
//! cargo run -p raft-demos --bin orders -F payments -- dev --payments http://127.0.0.1:9000/pay
//! curl 127.0.0.1:8101/orders/7 -d '{"cents":1999}'
//! curl 127.0.0.1:8102/orders/7
//! curl '127.0.0.1:8103/orders?state=paid'
//! ```

use std::time::Duration;

use actix_web::web::{self, Json, Query};
use futures_util::TryStreamExt;
use raft_actor_entities::{Done, EntityRef, Job, ScanCursor, call_with_json, prelude::*};
use serde_json::{Value, json};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Clone, Copy, PartialEq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Pending,
    Paid,
    Declined,
}

#[replicated]
#[derive(Default)]
struct Order {
    state: Option<State>, // `None` until it is placed
}

#[handlers]
impl Order {
    fn place(&mut self, cents: u64, ctx: &mut ApplyContext<'_>) -> Self {
        if self.state.is_none() {
            self.state = Some(State::Pending);
            ctx.start(shop::Charge { cents });
        }
        self.clone()
    }

    fn charged(&mut self, done: Done<shop::Charge>) {
        self.state = Some(if done.result { State::Paid } else { State::Declined });
    }

    fn show(&self) -> Self {
        self.clone()
    }
}

#[sharded]
struct Shop {
    order: Order,
    charge: fn(cents: u64) -> bool, // a job, whose result says whether the payment was accepted
}

/// The job's id is the same in each attempt, so the service charges once.
async fn charge(url: String, job: Job<shop::Charge>) -> Result<bool, Retry> {
    let body = json!({ "order": job.key, "cents": job.message.cents }).to_string();
    let request = ureq::post(url).header("Idempotency-Key", job.id.to_string()).content_type("application/json");
    let config = request.config().timeout_global(Some(Duration::from_secs(8))).max_redirects(0);
    let request = config.http_status_as_error(false).build();
    let outcome = web::block(move || request.send(body)).await;
    let retry_after = match &outcome {
        Ok(Ok(response)) if response.status() == 200 => return Ok(true),
        Ok(Ok(response)) if response.status() == 402 => return Ok(false),
        Ok(Ok(response)) => response.headers().get("Retry-After").and_then(|value| value.to_str().ok()?.parse().ok()),
        Ok(Err(_)) | Err(_) => None,
    };
    tracing::warn!(order = ?job.key, job.attempt, ?outcome, "a payment has failed, and will be tried again");
    Err(retry_after.map_or(Retry, |seconds: u64| job.retry.all_after(Duration::from_secs(seconds.clamp(1, 3600)))))
}

#[derive(serde::Deserialize)]
struct Listing {
    state: Option<State>,
    limit: Option<u32>,
    cursor: Option<ScanCursor>,
}

/// Lists all orders, or one page with the cursor of the next. A page reads `limit` orders, and leaves out those of other states.
async fn list(shop: Entities<Shop>, Query(query): Query<Listing>) -> Result<Json<Value>, EntityError> {
    let orders = shop.scan::<Order>();
    let Listing { state, limit, cursor } = query;
    let wanted = |(id, order): (String, Order)| (state.is_none() || state == order.state).then_some(id);
    if limit.is_none() && cursor.is_none() {
        let ids = orders.ask(order::Show).try_filter_map(|order| async move { Ok(wanted(order)) });
        return Ok(Json(json!(ids.try_collect::<std::collections::BTreeSet<_>>().await?)));
    }
    let page = orders.page_size(limit.unwrap_or(100)).page(cursor.unwrap_or_default(), order::Show).await?;
    Ok(Json(json!({ "orders": Vec::from_iter(page.items.into_iter().filter_map(wanted)), "next": page.next })))
}

#[derive(clap::Args)]
struct Options {
    /// The payment service, which gets a POST for each order
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:9000/pay")]
    payments: String,
}

fn main() -> std::process::ExitCode {
    let show = async |order: EntityRef<Order>| order.show().await.map(|order| order.state.map(|_| Json(order)));
    let pace = || DeliveryOptions::default().concurrency(8);
    raft_actor_server::Server::entities_with_options::<Shop, Options>("orders", |_| EntityOptions::new(16))
        .routes(|app| app.route("/orders/{id}", web::post().to(call_with_json::<Order, order::Place>)))
        .routes(move |app| app.route("/orders/{id}", web::get().to(show)).route("/orders", web::get().to(list)))
        .multi_threaded_http()
        .retry_headers(|_method, _path| false)
        .task(move |node| node.entities().clone().work(pace(), move |job| charge(node.options().payments.clone(), job)))
        .main()
}
