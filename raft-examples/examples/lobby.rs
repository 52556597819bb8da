//! A card room: an ordinary actix-web application with two replicated actors. You can edit either, and deploy it without a version.
//!
//!     cargo run -p raft-demos --bin lobby -F embedded -- --id 1 --cluster lobby --data-dir lobby-1 \
//!         --listen 127.0.0.1:7101 --http 127.0.0.1:8101 --peer 1=127.0.0.1:7101 --init    # --init only the first time
//!     curl 127.0.0.1:8101/tables -H 'Idempotency-Key: first' -d ada    # a repeat gets the same id
//!     curl 127.0.0.1:8101/tables/ID; curl 127.0.0.1:8101/quotas/ada

use std::time::{Duration, SystemTime};

use actix_web::error::{ErrorNotFound, ErrorTooManyRequests};
use actix_web::web::{Json, Path};
use actix_web::{HttpRequest, Result, get, post};
use clap::Parser;
use raft_actor::nested::ActorRef;
use raft_actor::prelude::*;
use raft_actor_server::{BoxError, NodeOptions, Server};
use serde::{Deserialize, Serialize};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const TABLES_PER_MINUTE: u32 = 3;

/// Counts the tables that each player has opened within a minute.
#[replicated]
#[derive(Default)]
struct Limiter {
    used: StateMap<String, u32>,
    windows: Timers<limiter::Reset>,
}

#[handlers]
impl Limiter {
    fn admit(&mut self, player: String, ctx: &mut ApplyContext<'_>) -> bool {
        let used = self.used.entry(player.clone()).or_default();
        if *used == 0 {
            self.windows.set(limiter::Reset { player }, Duration::from_secs(60), ctx);
        }
        *used += 1;
        *used <= TABLES_PER_MINUTE
    }

    fn reset(&mut self, player: String) {
        self.used.remove(&player);
    }

    fn left(&self, player: String) -> u32 {
        TABLES_PER_MINUTE.saturating_sub(self.used.get(&player).copied().unwrap_or(0))
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct Table {
    host: String,
    opened: SystemTime,
}

#[replicated(date_and_random)]
#[derive(Default)]
struct Lobby {
    tables: StateMap<String, Table>,
    #[actor]
    limiter: Limiter,
}

#[handlers]
impl Lobby {
    /// Returns the id of the new table, unless the host has opened too many. Both actors change, or neither does.
    fn open(&mut self, host: String, ctx: &mut ApplyContext<'_>) -> Option<String> {
        if !self.limiter.admit(host.clone(), ctx) {
            return None;
        }
        let id = format!("{:032x}", u128::from_be_bytes(ctx.random().bytes()));
        self.tables.insert(id.clone(), Table { host, opened: ctx.now() });
        Some(id)
    }

    fn table(&self, id: String) -> Option<Table> {
        self.tables.get(&id).cloned()
    }
}

#[post("/tables")]
async fn open_table(lobby: RaftHandle<Lobby>, request: HttpRequest, host: String) -> Result<Json<String>> {
    let idempotency_key = request.headers().get("Idempotency-Key");
    let id = lobby.once(idempotency_key).open(host).await?;
    id.map(Json).ok_or(ErrorTooManyRequests("wait a minute before you open another table"))
}

#[get("/tables/{id}")]
async fn show_table(lobby: RaftHandle<Lobby>, id: Path<String>) -> Result<Json<Table>> {
    let table = lobby.table(id.into_inner()).await?;
    table.map(Json).ok_or(ErrorNotFound("there is no such table"))
}

#[get("/quotas/{player}")]
async fn show_quota(limiter: ActorRef<lobby::ToLimiter>, player: Path<String>) -> Result<Json<u32>> {
    let tables_left = limiter.left(player.into_inner()).await?;
    Ok(Json(tables_left))
}

#[actix_web::main]
async fn main() -> Result<(), BoxError> {
    let lobby = Server::new("lobby", |_| Ok(Lobby::default()));
    let node = lobby.embed(NodeOptions::parse(), "/admin").await?;
    node.serve(|node| node.app().service(open_table).service(show_table).service(show_quota)).await?;
    Ok(())
}
