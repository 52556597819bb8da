//! A bank with an entity for each account, in 16 shards. A transfer is a message between two accounts, which arrives exactly once.
//!
//! ```text
//! cargo run -p raft-demos --bin bank -F entities -- dev --data-dir bank-data
//! curl 127.0.0.1:8101/accounts/ada/deposit -d '{"amount":100}'
//! curl 127.0.0.1:8102/accounts/ada/transfer -d '{"to":"grace","amount":30}'
//! curl 127.0.0.1:8103/accounts/grace
//! ```

use std::process::ExitCode;

use actix_web::web::{self, Json, ServiceConfig};
use actix_web::{HttpRequest, HttpResponse, Result};
use raft_actor_entities::prelude::*;
use raft_actor_entities::{EntityRef, call_with_json};
use raft_actor_server::Server;
use serde_json::json;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Maximum length of an account's name. A path cannot name a longer one.
const NAME_BYTES_MAX: usize = 1024;

#[replicated]
#[derive(Default)]
struct Account {
    /// Wider than an amount, so that a transfer always fits. An overflow would take 2^64 deposits.
    balance: u128,
}

#[handlers]
impl Account {
    fn deposit(&mut self, amount: u64) -> Self {
        self.balance += u128::from(amount);
        self.clone()
    }

    /// Returns `None` if the balance is too low.
    fn transfer(&mut self, to: String, amount: u64, ctx: &mut ApplyContext<'_>) -> Option<Self> {
        self.balance = self.balance.checked_sub(amount.into())?;
        ctx.send::<Account>(to, account::Deposit { amount });
        Some(self.clone())
    }

    fn show(&self) -> Self {
        self.clone()
    }
}

#[sharded]
struct Bank {
    account: Account,
}

/// `EntityRef` takes the name of the account from the path.
async fn show_account(account: EntityRef<Account>) -> Result<Json<Account>, EntityError> {
    Ok(Json(account.show().await?))
}

async fn transfer_money(
    sender: EntityRef<Account>,
    request: HttpRequest,
    Json(transfer): Json<account::Transfer>,
) -> Result<HttpResponse> {
    // Money in an account that no path can name would be out of reach.
    if transfer.to.is_empty() || transfer.to.len() > NAME_BYTES_MAX {
        let refusal = json!({ "error": "bad_name", "detail": format!("use 1 to {NAME_BYTES_MAX} bytes") });
        return Ok(HttpResponse::BadRequest().json(refusal));
    }

    // A client that repeats the request with the same key sends the money only once.
    let idempotency_key = request.headers().get("Idempotency-Key");
    match sender.once(idempotency_key).call(transfer).await? {
        Some(account) => Ok(HttpResponse::Ok().json(account)),
        None => {
            let refusal = json!({ "error": "balance_too_low", "detail": "nothing was sent" });
            Ok(HttpResponse::Conflict().json(refusal))
        }
    }
}

fn routes(app: &mut ServiceConfig) -> &mut ServiceConfig {
    // A deposit needs no check, so its route passes the body straight to the handler.
    let deposit_money = call_with_json::<Account, account::Deposit>;

    app.route("/accounts/{name}/deposit", web::post().to(deposit_money))
        .route("/accounts/{name}/transfer", web::post().to(transfer_money))
        .route("/accounts/{name}", web::get().to(show_account))
}

/// Returns the requests that `--help` and `dev` suggest.
fn example_requests(first_node: &str, second_node: &str) -> String {
    let deposit = format!(r#"curl {first_node}/accounts/ada/deposit -d '{{"amount":5}}'"#);
    let show = format!("curl {second_node}/accounts/ada");
    format!("{deposit}\n{show}")
}

#[derive(clap::Args)]
struct Options {
    /// The number of shards of a new cluster
    #[arg(long, value_name = "N", default_value_t = 16)]
    shards: u32,
}

fn main() -> ExitCode {
    Server::entities_with_options::<Bank, Options>("bank", |options| EntityOptions::new(options.shards))
        .example(example_requests)
        .routes(routes)
        .multi_threaded_http()
        .main()
}
