//! A durable, replicated service in an actix-web application. Each seat can be reserved once. Run it in three terminals,
//! each with its own number and HTTP port. The list of nodes is the same:
//!
//!     nodes="127.0.0.1:7201 127.0.0.1:7202 127.0.0.1:7203"
//!     cargo run -p raft-demos --bin web_service -F web -- 1 127.0.0.1:8201 $nodes
//!     cargo run -p raft-demos --bin web_service -F web -- 2 127.0.0.1:8202 $nodes
//!     cargo run -p raft-demos --bin web_service -F web -- 3 127.0.0.1:8203 $nodes
//!     # then, from a fourth terminal, through any of them:
//!     curl -X POST 127.0.0.1:8201/seats/12/ada       # reserved
//!     curl -X POST 127.0.0.1:8202/seats/12/grace     # 409: ada has it
//!     curl 127.0.0.1:8203/seats/12                   # ada
//!     cargo run -p raft-actor-ctl -- --node 127.0.0.1:8201 members
use std::collections::BTreeMap;

use actix_web::{App, HttpResponse, HttpServer, Result, web};
use raft_actor::prelude::*;
use raft_transport::Tcp;
use serde::{Deserialize, Serialize};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The seats and the names of their guests. Each node has a copy.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Seats(BTreeMap<u32, String>);

impl StateMachine for Seats {
    type Command = (u32, String);
    type Response = String;
    type Query = u32;
    type Answer = Option<String>;

    /// Gives the seat to this guest if it is free. Returns the guest who has it now.
    fn apply(&mut self, _: &mut ApplyContext<'_>, (seat, guest): (u32, String)) -> String {
        self.0.entry(seat).or_insert(guest).clone()
    }

    fn query(&self, seat: u32) -> Option<String> {
        self.0.get(&seat).cloned()
    }
}

async fn reserve(raft: RaftHandle<Seats>, path: web::Path<(u32, String)>) -> Result<HttpResponse> {
    let (seat, guest) = path.into_inner();
    let holder = raft.apply_once((seat, guest.clone())).await?; // 503 if no majority answers in time
    let taken = format!("{holder} has seat {seat}\n");
    Ok(if holder == guest { HttpResponse::Ok().body("reserved\n") } else { HttpResponse::Conflict().body(taken) })
}

async fn guest(raft: RaftHandle<Seats>, seat: web::Path<u32>) -> Result<String> {
    Ok(raft.read(*seat).await?.map_or_else(|| "free\n".to_owned(), |guest| guest + "\n"))
}

#[actix_web::main]
async fn main() -> std::result::Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [id, http, nodes @ ..] = &args[..] else { return Err("usage: web_service ID HTTP NODE-1 NODE-2 ...".into()) };
    let id: u64 = id.parse()?;
    let own = nodes.get(usize::try_from(id)?.wrapping_sub(1)).ok_or("ID counts the nodes, from 1")?;
    let raft = RaftHost::builder()
        .node(id)
        .cluster("seats")
        .data_dir(format!("seats-{id}")) // an answered write is on the disks of a majority
        .transport(Tcp::bind(own)?)
        .peers((1_u64..).zip(nodes.iter().cloned())) // founds only when all of them meet with empty directories
        .supervised() // a panic fails only its call, and a wrong state is not served; also turns on snapshots
        .start(Seats::default())
        .await?;
    let data = raft.clone();
    let routes = |config: &mut web::ServiceConfig| {
        config.configure(admin_routes::<Seats>); // for raftctl and Prometheus; keep these paths private
        config.route("/seats/{seat}", web::get().to(guest)).route("/seats/{seat}/{guest}", web::post().to(reserve));
    };
    let server = HttpServer::new(move || App::new().app_data(data.clone()).configure(routes)).bind(http)?;
    println!("node {id} serves http://{}", server.addrs()[0]);
    tokio::select! {
        result = server.run() => result?, // until Ctrl-C
        reason = raft.stopped() => return Err(format!("the node stopped: {reason}").into()),
    }
    raft.shutdown().await; // stops the node; a leader transfers its leadership first
    Ok(())
}
