//! A bank with an entity for each account, in 16 shards. A transfer is a message between two accounts, which arrives exactly once.
//!
//! ```text
//! cargo run -p raft-demos --bin bank -F entities -- dev --data-dir bank-data
//! curl 127.0.0.1:8101/accounts/ada/deposit -d '{"amount":100}'
//! curl 127.0.0.1:8102/accounts/ada/transfer -d '{"to":"grace","amount":30}'
//! curl 127.0.0.1:8103/accounts/grace
//! ```

use actix_web::{HttpRequest, HttpResponse, Result, web, web::Json};
use raft_actor_entities::{EntityRef, call_with_json, prelude::*};
use serde_json::json;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[replicated]
#[derive(Default)]
struct Account {
    balance: u128, // wider than an amount, so that a transfer always fits: an overflow would take 2^64 deposits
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

async fn transfer(from: EntityRef<Account>, http: HttpRequest, body: Json<account::Transfer>) -> Result<HttpResponse> {
    // No path could name such an account, so the money would be out of reach.
    if !(1..=1024).contains(&body.to.len()) {
        return Ok(HttpResponse::BadRequest().json(json!({ "error": "bad_name", "detail": "use 1 to 1024 bytes" })));
    }
    Ok(match from.once(http.headers().get("Idempotency-Key")).call(body.0).await? {
        Some(account) => HttpResponse::Ok().json(account),
        None => HttpResponse::Conflict().json(json!({ "error": "balance_too_low", "detail": "nothing was sent" })),
    })
}

#[derive(clap::Args)]
struct Options {
    /// The number of shards of a new cluster
    #[arg(long, value_name = "N", default_value_t = 16)]
    shards: u32,
}

fn main() -> std::process::ExitCode {
    let show = async |account: EntityRef<Account>| account.show().await.map(Json);
    raft_actor_server::Server::entities_with_options::<Bank, Options>("bank", |args| EntityOptions::new(args.shards))
        .example(|one, two| format!("curl {one}/accounts/ada/deposit -d '{{\"amount\":5}}'\ncurl {two}/accounts/ada"))
        .routes(|app| {
            app.route("/accounts/{name}/deposit", web::post().to(call_with_json::<Account, account::Deposit>))
        })
        .routes(|app| app.route("/accounts/{name}/transfer", web::post().to(transfer)))
        .routes(move |app| app.route("/accounts/{name}", web::get().to(show)))
        .multi_threaded_http()
        .retry_headers(|_method, _path| false)
        .main()
}
