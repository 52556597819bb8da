//! A durable service with the low-level API, behind actix-web. Each seat can be reserved once. Run it in three terminals,
//! each with its own number and HTTP port. The list of nodes is the same, and --init is for the first start only:
//!
//!     nodes="127.0.0.1:7201 127.0.0.1:7202 127.0.0.1:7203"
//!     cargo run -p raft-demos --bin web_service -F web -- 1 127.0.0.1:8201 $nodes --init
//!     cargo run -p raft-demos --bin web_service -F web -- 2 127.0.0.1:8202 $nodes --init
//!     cargo run -p raft-demos --bin web_service -F web -- 3 127.0.0.1:8203 $nodes --init
//!     # then, from a fourth terminal, through any of them:
//!     curl -X POST 127.0.0.1:8201/seats/12/ada       # reserved
//!     curl -X POST 127.0.0.1:8202/seats/12/grace     # 409: ada has it
//!     curl 127.0.0.1:8203/seats/12                   # ada
//!     cargo run -p raft-actor-ctl -- --node 127.0.0.1:8201 members

use std::collections::BTreeMap;
use std::error::Error;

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

async fn reserve_seat(raft: RaftHandle<Seats>, path: web::Path<(u32, String)>) -> Result<HttpResponse> {
    let (seat, guest) = path.into_inner();
    let holder = raft.apply_once((seat, guest.clone())).await?; // 503 if no majority answers in time
    if holder == guest {
        Ok(HttpResponse::Ok().body("reserved\n"))
    } else {
        Ok(HttpResponse::Conflict().body(format!("{holder} has seat {seat}\n")))
    }
}

async fn show_seat(raft: RaftHandle<Seats>, seat: web::Path<u32>) -> Result<String> {
    match raft.read(*seat).await? {
        Some(guest) => Ok(format!("{guest}\n")),
        None => Ok("free\n".to_owned()),
    }
}

fn routes(app: &mut web::ServiceConfig) {
    // The routes for raftctl and Prometheus serve only this user on this machine. An `AdminAccess` admits others.
    app.configure(admin_routes::<Seats>);
    app.route("/seats/{seat}", web::get().to(show_seat));
    app.route("/seats/{seat}/{guest}", web::post().to(reserve_seat));
}

/// Starts the node with this id. `addresses` has the Raft address of each node, beginning with node 1.
async fn start_node(id: u64, addresses: &[String], init: bool) -> Result<RaftHandle<Seats>, Box<dyn Error>> {
    let peers: BTreeMap<u64, String> = (1..).zip(addresses.iter().cloned()).collect();
    let own_address = peers.get(&id).ok_or("ID counts the nodes, from 1")?;

    let host = RaftHost::builder()
        .node(id)
        .cluster("seats")
        .data_dir(format!("seats-{id}")) // an answered write is on the disks of a majority
        .transport(Tcp::bind(own_address)?)
        .peers(peers)
        .supervised(); // a panic fails only its call
    // A node refuses `found` once its cluster is founded. Without it, a node with an empty directory waits.
    let host = if init { host.found() } else { host };
    Ok(host.start(Seats::default()).await?)
}

#[actix_web::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args: Vec<String> = std::env::args().skip(1).collect();
    let init = args.pop_if(|last| last == "--init").is_some();
    let [id, http_address, raft_addresses @ ..] = &args[..] else {
        return Err("usage: web_service ID HTTP NODE-1 NODE-2 ... [--init]".into());
    };
    let id: u64 = id.parse()?;
    let raft = start_node(id, raft_addresses, init).await?;

    let shared = raft.clone();
    let server = HttpServer::new(move || App::new().app_data(shared.clone()).configure(routes)).bind(http_address)?;
    println!("node {id} serves http://{}", server.addrs()[0]);

    tokio::select! {
        result = server.run() => result?, // until Ctrl-C
        reason = raft.stopped() => return Err(format!("the node stopped: {reason}").into()),
    }
    raft.shutdown().await; // stops the node; a leader transfers its leadership first
    Ok(())
}
