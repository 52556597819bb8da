//! A shop with an entity for each order. An order pays itself by a job, which a worker brings to the payment service.
//!
//! ```text
//! cargo run -p raft-demos --bin orders -F payments -- dev --payments http://127.0.0.1:9000/pay
//! curl 127.0.0.1:8101/orders/7 -d '{"cents":1999}'
//! curl 127.0.0.1:8102/orders/7
//! curl '127.0.0.1:8103/orders?state=paid'
//! ```

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

use actix_web::web::{self, Json, Query, ServiceConfig};
use futures_util::TryStreamExt;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{Done, EntityRef, Job, ScanCursor, call_with_json};
use raft_actor_server::Server;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use ureq::http::HeaderMap;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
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

/// The worker. It returns whether the payment service has accepted the payment.
async fn charge(url: String, job: Job<shop::Charge>) -> Result<bool, Retry> {
    let body = json!({ "order": job.key, "cents": job.message.cents }).to_string();
    let request = ureq::post(url)
        // The job's id is the same in each attempt, so the service charges once.
        .header("Idempotency-Key", job.id.to_string())
        .content_type("application/json")
        .config()
        .timeout_global(Some(Duration::from_secs(8)))
        .max_redirects(0)
        .http_status_as_error(false)
        .build();
    let outcome = web::block(move || request.send(body)).await;

    let (reason, pause) = match &outcome {
        Ok(Ok(response)) if response.status() == 200 => return Ok(true),
        Ok(Ok(response)) if response.status() == 402 => return Ok(false),
        Ok(Ok(response)) => (response.status().to_string(), requested_pause(response.headers())),
        Ok(Err(error)) => (error.to_string(), None),
        Err(error) => (error.to_string(), None),
    };
    tracing::warn!(order = ?job.key, job.attempt, reason, "a payment has failed, and will be tried again");
    let failure = job.retry.because(reason);
    Err(pause.map_or(failure, |pause| job.retry.all_after(pause)))
}

/// Returns how long the payment service wants no more requests, from one second up to one hour.
fn requested_pause(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("Retry-After")?.to_str().ok()?;
    let seconds: u64 = text.parse().ok()?;
    Some(Duration::from_secs(seconds.clamp(1, 3600)))
}

/// Answers 404 for an order that was never placed.
async fn show_order(order: EntityRef<Order>) -> Result<Option<Json<Order>>, EntityError> {
    let order = order.show().await?;
    let is_placed = order.state.is_some();
    Ok(is_placed.then_some(Json(order)))
}

#[derive(Deserialize)]
struct Listing {
    state: Option<State>,
    limit: Option<u32>,
    cursor: Option<ScanCursor>,
}

/// Lists all orders, or one page with the cursor of the next. A page reads `limit` orders, and leaves out those of other states.
async fn list_orders(shop: Entities<Shop>, Query(listing): Query<Listing>) -> Result<Json<Value>, EntityError> {
    let Listing { state, limit, cursor } = listing;
    let is_wanted = |order: &Order| state.is_none() || state == order.state;
    let scan = shop.scan::<Order>();

    let wants_all = limit.is_none() && cursor.is_none();
    if wants_all {
        let mut ids = BTreeSet::new();
        let mut orders = std::pin::pin!(scan.ask(order::Show));
        while let Some((id, order)) = orders.try_next().await? {
            if is_wanted(&order) {
                ids.insert(id);
            }
        }
        return Ok(Json(json!(ids)));
    }

    let page = scan.page_size(limit.unwrap_or(100)).page(cursor.unwrap_or_default(), order::Show).await?;
    let wanted = page.items.into_iter().filter(|(_, order)| is_wanted(order));
    let ids: Vec<String> = wanted.map(|(id, _)| id).collect();
    Ok(Json(json!({ "orders": ids, "next": page.next })))
}

fn routes(app: &mut ServiceConfig) -> &mut ServiceConfig {
    let place_order = call_with_json::<Order, order::Place>;

    app.route("/orders/{id}", web::post().to(place_order))
        .route("/orders/{id}", web::get().to(show_order))
        .route("/orders", web::get().to(list_orders))
}

#[derive(clap::Args)]
struct Options {
    /// The payment service, which gets a POST for each order
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:9000/pay")]
    payments: String,
}

fn main() -> ExitCode {
    // For HTTPS, ureq gets the algorithms that the nodes use. With its default features, it would bring its own.
    #[allow(deprecated, reason = "only for its lack of post-quantum algorithms")]
    let algorithms = raft_transport::tls::rustls::crypto::ring::default_provider();
    algorithms.install_default().expect("no other algorithms are installed");

    Server::entities_with_options::<Shop, Options>("orders", |_| EntityOptions::new(16))
        .routes(routes)
        .multi_threaded_http()
        .task(|node| {
            let shop = node.entities().clone();
            let url = node.options().payments.clone();
            let pace = DeliveryOptions::default().concurrency(8);
            shop.work(pace, move |job| charge(url.clone(), job))
        })
        .main()
}
