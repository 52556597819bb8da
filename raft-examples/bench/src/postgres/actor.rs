//! The actor of the README with a counter, as further processes of `raft-bench`.

use std::process::ExitCode;

use actix_web::web::Path;
use actix_web::{Result, get, post};
use raft_actor::prelude::*;
use raft_actor_server::Server;

/// Tells these nodes from the other nodes that `raft-bench` runs.
pub(super) const OPTION: &str = "--measures-seats";

#[derive(clap::Args)]
struct Options {
    /// Has no effect.
    #[arg(long)]
    measures_seats: bool,
}

#[replicated]
#[derive(Default)]
struct Seats {
    guests: StateMap<u32, String>,
    visits: u64,
}

#[handlers]
impl Seats {
    fn book(&mut self, seat: u32, guest: String) -> String {
        self.guests.entry(seat).or_insert(guest).clone()
    }

    fn visit(&mut self) -> u64 {
        self.visits += 1;
        self.visits
    }

    fn guest(&self, seat: u32) -> Option<String> {
        self.guests.get(&seat).cloned()
    }
}

#[post("/seats/{seat}")]
async fn book(seats: RaftHandle<Seats>, seat: Path<u32>, guest: String) -> Result<String> {
    Ok(seats.book(*seat, guest).await?)
}

#[get("/seats/{seat}")]
async fn show(seats: RaftHandle<Seats>, seat: Path<u32>) -> Result<Option<String>> {
    Ok(seats.guest(*seat).await?)
}

#[post("/visits")]
async fn visit(seats: RaftHandle<Seats>) -> Result<String> {
    Ok(seats.visit().await?.to_string())
}

pub(super) fn run_node() -> ExitCode {
    Server::<Seats, Options>::with_options("seats", |_| Ok(Seats::default()))
        .routes(|config| config.service(show).service(book).service(visit))
        .main()
}
