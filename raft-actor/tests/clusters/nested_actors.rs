//! A route takes the client of a nested actor as an argument.

use actix_web::{App, HttpRequest, Result, test, web};
use raft_actor::nested::ActorRef;
use raft_actor::prelude::*;

#[replicated]
#[derive(Default)]
struct Counter(u64);

#[handlers]
impl Counter {
    fn add(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

#[replicated]
#[derive(Default)]
struct Site {
    #[actor]
    visits: Counter,
}

#[handlers]
impl Site {}

async fn visit(visits: ActorRef<site::ToVisits>, http: HttpRequest) -> Result<String> {
    Ok(visits.once(http.headers().get("Idempotency-Key")).add().await?.to_string())
}

#[actix_rt::test]
async fn route_extracts_a_nested_actor_from_the_handle_of_its_root() {
    let cluster = LocalCluster::<Site>::start(1).await.expect("it starts");
    let raft = cluster.node(1).with_timeout(std::time::Duration::from_secs(60));
    let app = test::init_service(App::new().app_data(raft).route("/", web::post().to(visit))).await;
    for (key, count) in [("a", "1"), ("a", "1"), ("b", "2")] {
        let request = test::TestRequest::post().insert_header(("Idempotency-Key", key)).to_request();
        assert_eq!(test::call_and_read_body(&app, request).await, count);
    }
}
