//! The smallest service. `published_packages.rs` builds it, and counts the instructions that it generates.

use actix_web::web::{self, Json};
use raft_actor::prelude::*;
use raft_actor_server::Server;
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Counter(i64);

impl StateMachine for Counter {
    type Command = i64; // how much to add
    type Response = i64; // the new sum
    type Query = ();
    type Answer = i64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, amount: i64) -> i64 {
        self.0 = self.0.wrapping_add(amount); // an overflow must not panic
        self.0
    }

    fn query(&self, (): ()) -> i64 {
        self.0
    }
}

async fn add(raft: RaftHandle<Counter>, amount: web::Path<i64>) -> actix_web::Result<Json<i64>> {
    Ok(Json(raft.apply_once(*amount).await?)) // 503 if the cluster cannot serve the request now
}

async fn sum(raft: RaftHandle<Counter>) -> actix_web::Result<Json<i64>> {
    Ok(Json(raft.read(()).await?))
}

fn main() -> std::process::ExitCode {
    Server::new("counter", |_| Ok(Counter::default()))
        .supervised()
        .routes(|app| app.route("/add/{amount}", web::post().to(add)).route("/sum", web::get().to(sum)))
        .main()
}
