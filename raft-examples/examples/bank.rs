//! A bank with an entity for each account, in 16 shards. A transfer is a message between two accounts, which arrives exactly once.
//!
//! ```text
//! cargo run -p raft-demos --bin bank -F entities -- dev --data-dir bank-data
//! curl 127.0.0.1:8101/accounts/ada/deposit -d '{"amount":100}'
//! curl 127.0.0.1:8102/accounts/ada/transfer -d '{"to":"grace","amount":30}'
//! curl 127.0.0.1:8103/accounts/grace
//! ```

use actix::Message;
use actix_web::{HttpRequest as Http, HttpResponse, Result, web, web::Json, web::Path};
use raft_actor_entities::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::json;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Account {
    /// Wider than an amount, so that a transfer always fits: an overflow would take 2^64 deposits.
    balance: u128,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Account")]
struct Deposit {
    amount: u64,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Option<Account>")] // `None` if the balance is too low
struct Transfer {
    to: String,
    amount: u64,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Account")]
struct Show;

impl Update<Deposit> for Account {
    fn update(&mut self, Deposit { amount }: Deposit, _: &mut ApplyContext<'_>) -> Account {
        self.balance += u128::from(amount);
        self.clone()
    }
}

impl Update<Transfer> for Account {
    fn update(&mut self, Transfer { to, amount }: Transfer, ctx: &mut ApplyContext<'_>) -> Option<Account> {
        self.balance = self.balance.checked_sub(amount.into())?;
        ctx.send::<Account>(to, Deposit { amount });
        Some(self.clone())
    }
}

impl Answer<Show> for Account {
    fn answer(&self, _: Show, _: &QueryContext) -> Account {
        self.clone()
    }
}

replicated_actor!(Account { commands { deposit: Deposit, transfer: Transfer } queries { show: Show } });
entities!(Bank { account: Account });

async fn deposit(bank: Entities<Bank>, name: Path<String>, http: Http, body: Json<Deposit>) -> Result<Json<Account>> {
    Ok(Json(bank.entity::<Account>(&*name).once(http.headers().get("Idempotency-Key")).call(body.0).await?))
}

async fn transfer(bank: Entities<Bank>, name: Path<String>, http: Http, body: Json<Transfer>) -> Result<HttpResponse> {
    // No path could name such an account, so the money would be out of reach.
    if !(1..=1024).contains(&body.to.len()) {
        return Ok(HttpResponse::BadRequest().json(json!({ "error": "bad_name", "detail": "use 1 to 1024 bytes" })));
    }
    Ok(match bank.entity::<Account>(&*name).once(http.headers().get("Idempotency-Key")).call(body.0).await? {
        Some(account) => HttpResponse::Ok().json(account),
        None => HttpResponse::Conflict().json(json!({ "error": "balance_too_low", "detail": "nothing was sent" })),
    })
}

async fn show(bank: Entities<Bank>, name: Path<String>) -> Result<Json<Account>> {
    Ok(Json(bank.entity::<Account>(&*name).ask(Show).await?))
}

#[derive(clap::Args)]
struct Options {
    /// The number of shards of a new cluster
    #[arg(long, value_name = "N", default_value_t = 16)]
    shards: u32,
}

fn main() -> std::process::ExitCode {
    raft_actor_server::Server::entities_with_options::<Bank, Options>("bank", |args| EntityOptions::new(args.shards))
        .supervised()
        .example(|one, two| format!("curl {one}/accounts/ada/deposit -d '{{\"amount\":5}}'\ncurl {two}/accounts/ada"))
        .routes(|app| app.route("/accounts/{name}/deposit", web::post().to(deposit)))
        .routes(|app| app.route("/accounts/{name}/transfer", web::post().to(transfer)))
        .routes(|app| app.route("/accounts/{name}", web::get().to(show)))
        .multi_threaded_http()
        .retry_headers(|_method, _path| false)
        .main()
}
