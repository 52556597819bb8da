use std::time::Duration;

use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::middleware::{Next, from_fn};
use actix_web::{Result, body::BoxBody, error::ErrorTooManyRequests, web};
use clap::Parser;
use raft_actor::collections::StateMap;
use raft_actor::prelude::*;
use raft_actor_server::{BoxError, NodeOptions, Server};

#[replicated]
#[derive(Default)]
struct Limiter {
    used: StateMap<String, u32>,
    windows: Timers<limiter::Reset>,
}

#[handlers]
impl Limiter {
    fn admit(&mut self, client: String, ctx: &mut ApplyContext<'_>) -> bool {
        let used = self.used.entry(client.clone()).or_default();
        if *used == 0 {
            self.windows.set(limiter::Reset { client }, Duration::from_secs(60), ctx);
        }
        *used += 1;
        *used <= 10
    }

    fn reset(&mut self, client: String) {
        self.used.remove(&client);
    }
}

async fn limit(limiter: RaftHandle<Limiter>, request: ServiceRequest, next: Next<BoxBody>) -> Result<ServiceResponse> {
    let client = request.peer_addr().map(|address| address.ip().to_string()).unwrap_or_default();
    if !limiter.admit(client).await? {
        return Ok(request.error_response(ErrorTooManyRequests("slow down")));
    }
    next.call(request).await
}

fn routes(app: &mut web::ServiceConfig) {
    app.service(web::scope("").wrap(from_fn(limit)).route("/hello", web::get().to(async || "hello")));
}

#[actix_web::main]
async fn main() -> Result<(), BoxError> {
    let server = Server::new("hello", |_| Ok(Limiter::default())).one_build_at_a_time();
    let node = server.embed(NodeOptions::parse(), "/admin").await?;
    Ok(node.serve(|node| node.app().configure(routes)).await?)
}

#[actix_web::test]
async fn the_eleventh_request_is_refused() -> Result<(), BoxError> {
    use actix_web::{App, test};

    let cluster = LocalCluster::<Limiter>::start(1).await?;
    let app = test::init_service(App::new().app_data(cluster.node(1).clone()).configure(routes)).await;
    for request in 1..=11 {
        let answer = test::call_service(&app, test::TestRequest::get().uri("/hello").to_request()).await;
        assert_eq!(answer.status(), if request <= 10 { 200 } else { 429 });
    }
    cluster.shutdown().await;
    Ok(())
}
