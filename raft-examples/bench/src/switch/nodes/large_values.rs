//! A `BTreeMap` with values of 4 000 bytes.

use std::process::ExitCode;

use actix_web::Result;
use actix_web::web::{Path, post};
use raft_actor::{RaftClient, RaftHandle};
use raft_actor_server::Server;

use super::{Options, PATIENCE};
use crate::kv_protocol::{Command::Put, Kv};

const VALUE_BYTES: usize = 4_000;
const VALUES_PER_PART: u32 = 25;

async fn fill(kv: RaftHandle<Kv>, part: Path<u32>) -> Result<&'static str> {
    let put = |number| Put { key: format!("key-{part}-{number}"), value: "Z".repeat(VALUE_BYTES) };
    for outcome in kv.with_timeout(PATIENCE).write_many((0..VALUES_PER_PART).map(put)).await {
        outcome?;
    }
    Ok("")
}

async fn probe(kv: RaftHandle<Kv>) -> Result<&'static str> {
    kv.with_timeout(PATIENCE).apply_once(Put { key: "probe".to_owned(), value: String::new() }).await?;
    Ok("")
}

pub(super) fn serve() -> ExitCode {
    Server::<Kv, Options>::with_options("store", |_| Ok(Kv::default()))
        .routes(|app| app.route("/fill/{part}", post().to(fill)).route("/probe", post().to(probe)))
        .main()
}
