use actix_web::{Result, get, post, web::Path};
use clap::Parser;
use raft_actor::collections::StateMap;
use raft_actor::prelude::*;
use raft_actor_server::{BoxError, NodeOptions, Server};

#[replicated]
#[derive(Default)]
struct Seats {
    guests: StateMap<u32, String>, // like a BTreeMap, but cheap to clone
}

#[handlers]
impl Seats {
    fn book(&mut self, seat: u32, guest: String) -> String {
        self.guests.entry(seat).or_insert(guest).clone() // returns the guest who has the seat
    }

    fn guest(&self, seat: u32) -> Option<String> {
        self.guests.get(&seat).cloned()
    }
}

#[post("/seats/{seat}")]
async fn book(seats: RaftHandle<Seats>, seat: Path<u32>, guest: String) -> Result<String> {
    Ok(seats.book(*seat, guest).await?) // returns when a majority of the nodes has it on disk
}

#[get("/seats/{seat}")]
async fn show(seats: RaftHandle<Seats>, seat: Path<u32>) -> Result<Option<String>> {
    Ok(seats.guest(*seat).await?) // sees every acknowledged booking, at any node
}

#[actix_web::main]
async fn main() -> Result<(), BoxError> {
    let server = Server::new("seats", |_| Ok(Seats::default())).one_build_at_a_time(); // makes later edits safe to deploy
    let node = server.embed(NodeOptions::parse(), "/admin").await?; // the routes for operators are below /admin
    Ok(node.serve(|node| node.app().service(book).service(show)).await?)
}
