use actix_web::HttpRequest;
use actix_web::web::{self, Json};
use raft_actor::prelude::*;
use raft_actor_server::Server;

#[replicated]
#[derive(Default)]
struct Shop {
    mail: Outbox<String>,
}

#[handlers]
impl Shop {
    fn order(&mut self, item: String, ctx: &mut ApplyContext<'_>) -> bool {
        self.mail.push(format!("Your {item} is on its way."), ctx).is_ok()
    }
}

async fn order(raft: RaftHandle<Shop>, http: HttpRequest, item: String) -> actix_web::Result<Json<bool>> {
    Ok(Json(raft.once(http.headers().get("Idempotency-Key")).order(item).await?))
}

async fn send_mail(mail: Delivery<String>) -> Result<(), Retry> {
    println!("mail {}: {}", mail.id, mail.message);
    Ok(())
}

fn main() -> std::process::ExitCode {
    Server::new("shop", |_| Ok(Shop::default()))
        .one_build_at_a_time()
        .version(env!("CARGO_PKG_VERSION"))
        .routes(|app| app.route("/orders", web::post().to(order)))
        .task(|node| node.raft().deliver_to(DeliveryOptions::default(), send_mail))
        .main()
}
