//! What a root does on behalf of a nested actor: it gives a route that actor's client, and asks for its random numbers.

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

#[replicated(date_and_random)]
#[derive(Default)]
struct Dice {}

#[handlers]
impl Dice {
    fn roll(&mut self, ctx: &mut ApplyContext<'_>) -> u64 {
        ctx.random().u64()
    }
}

#[replicated]
#[derive(Default)]
struct Game {
    #[actor]
    dice: Dice,
}

#[handlers]
impl Game {}

#[actix_rt::test]
async fn nested_actor_draws_numbers_although_its_root_declares_none() {
    let cluster = LocalCluster::<Game>::start(1).await.expect("it starts");
    let dice = cluster.node(1).with_timeout(std::time::Duration::from_secs(60)).dice();
    assert_ne!(dice.roll().await.expect("served"), dice.roll().await.expect("served"));
}
