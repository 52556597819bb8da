//! The example `bank` with a panic on request, and with supervision as an option. `raft-bench node` runs one of its hosts.

use std::process::ExitCode;

use actix::Message;
use actix_web::{Result, web, web::Json, web::Path};
use raft_actor_entities::prelude::*;
use raft_actor_server::Server;
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Account {
    balance: u128,
    /// Only makes an account large.
    notes: Vec<u64>,
}

#[derive(Default, Message, Serialize, Deserialize)]
#[rtype(result = "u128")]
#[serde(default)]
struct Deposit {
    amount: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    notes: Option<u32>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    panics: bool,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u128")]
struct Transfer {
    to: String,
    amount: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    panics: bool,
}

impl Update<Deposit> for Account {
    fn update(&mut self, Deposit { amount, notes, panics }: Deposit, _: &mut ApplyContext<'_>) -> u128 {
        self.balance += u128::from(amount);
        self.notes.extend(0..u64::from(notes.unwrap_or(0)));
        assert!(!panics, "the benchmark has asked for a panic");
        self.balance
    }
}

impl Update<Transfer> for Account {
    fn update(&mut self, Transfer { to, amount, panics }: Transfer, ctx: &mut ApplyContext<'_>) -> u128 {
        self.balance -= u128::from(amount);
        assert!(!panics, "the benchmark has asked for a panic");
        ctx.send::<Account>(to, Deposit { amount, ..Deposit::default() });
        self.balance
    }
}

replicated_actor!(Account { commands { deposit: Deposit, transfer: Transfer } });
entities!(Bank { account: Account });

async fn deposit(bank: Entities<Bank>, name: Path<String>, body: Json<Deposit>) -> Result<Json<u128>> {
    Ok(Json(bank.entity::<Account>(&*name).call(body.0).await?))
}

async fn transfer(bank: Entities<Bank>, name: Path<String>, body: Json<Transfer>) -> Result<Json<u128>> {
    Ok(Json(bank.entity::<Account>(&*name).call(body.0).await?))
}

#[derive(clap::Args)]
struct Options {
    #[arg(long)]
    shards: u32,
    #[arg(long)]
    supervised: bool,
}

/// Runs a host of the bank that measures supervision, with the arguments of this process.
pub fn run_bank_host() -> ExitCode {
    let options = |args: &Options| {
        let options = EntityOptions::new(args.shards);
        if args.supervised { options.supervised() } else { options }
    };
    Server::entities_with_options::<Bank, Options>("bank", options)
        .routes(|app| app.route("/accounts/{name}/deposit", web::post().to(deposit)))
        .routes(|app| app.route("/accounts/{name}/transfer", web::post().to(transfer)))
        .multi_threaded_http()
        .main()
}
