use actix_web::web;
use clap::Parser;
use raft_actor::prelude::*;
use raft_actor_server::{BoxError, NodeOptions, Server};

#[replicated]
#[derive(Default)]
struct Visits {
    count: u64,
}

#[handlers]
impl Visits {
    fn visit(&mut self) -> u64 {
        self.count += 1;
        self.count
    }
}

async fn visit(visits: RaftHandle<Visits>) -> actix_web::Result<web::Json<u64>> {
    Ok(web::Json(visits.visit().await?))
}

#[actix_web::main]
async fn main() -> Result<(), BoxError> {
    let server = Server::new("visits", |_| Ok(Visits::default())).one_build_at_a_time();
    let node = server.embed(NodeOptions::parse(), "/admin").await?;
    Ok(node.serve(|node| node.app().route("/visits", web::post().to(visit))).await?)
}
