use actix_web::web::{Json, Path};
use actix_web::{HttpRequest, Result, post};
use clap::Parser;
use raft_actor::collections::StateMap;
use raft_actor::prelude::*;
use raft_actor_server::{BoxError, NodeOptions, Server};

#[replicated]
#[derive(Default)]
struct Seats {
    guests: StateMap<u32, String>,
}

#[handlers]
impl Seats {
    /// Gives the seat to this guest if it is free. Returns the guest who has it now.
    fn reserve(&mut self, seat: u32, guest: String) -> String {
        self.guests.entry(seat).or_insert(guest).clone()
    }
}

#[post("/seats/{seat}")]
async fn reserve(seats: RaftHandle<Seats>, request: HttpRequest, seat: Path<u32>, guest: String) -> Result<Json<String>> {
    let idempotency_key = request.headers().get("Idempotency-Key");
    let holder = seats.once(idempotency_key).reserve(*seat, guest).await?;
    Ok(Json(holder))
}

#[actix_web::main]
async fn main() -> Result<(), BoxError> {
    let seats = Server::new("seats", |_| Ok(Seats::default())).one_build_at_a_time();
    let node = seats.embed(NodeOptions::parse(), "/admin").await?;
    node.serve(|node| node.app().service(reserve)).await?;
    Ok(())
}
