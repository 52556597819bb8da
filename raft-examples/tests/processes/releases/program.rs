//! The first release of a till. The file `edits.rs` makes the later releases from this text, and fills the places that have a comment in
//! capitals.

use std::time::Duration;

use actix_web::web::{self, Json, Path};
use actix_web::{HttpRequest, Result, error};
use futures_util::{StreamExt, TryStreamExt};
use raft_actor::prelude::*;
use raft_actor_server::Server;
use serde_json::{Value, json};

const PRICE: u64 = 100;
const FEE: u64 = 0;
/// No call times out only because the machine is busy.
const PATIENCE: Duration = Duration::from_secs(25);

#[replicated]
#[derive(Default)]
struct Till {
    balance: u64,
    /// The id of each payment, and the amount that it has added to the balance.
    ledger: Vec<(u64, u64)>,
    paid: Feed<u64>,
    // FIELDS
}

#[handlers]
impl Till {
    fn pay(&mut self, id: u64, ctx: &mut ApplyContext<'_>) -> u64 {
        let amount = PRICE - FEE;
        self.balance += amount;
        self.ledger.push((id, amount));
        self.paid.push(id, ctx);
        self.balance
    }

    fn split(&mut self, parts: u64) -> u64 {
        PRICE / parts
    }

    fn open_drawer(&mut self) {}

    fn balance(&self) -> u64 {
        self.balance
    }

    fn ledger(&self) -> Vec<(u64, u64)> {
        self.ledger.clone()
    }

    fn paid(&self, after: LogIndex) -> FeedPage<u64> {
        self.paid.after(after, |_| true)
    }

    // HANDLERS
}

/// One route serves all actions, because each further route takes time to compile.
async fn act(raft: RaftHandle<Till>, path: Path<(String, u64)>, http: HttpRequest) -> Result<Json<Value>> {
    let (action, number) = path.into_inner();
    let raft = raft.with_timeout(PATIENCE);
    let once = raft.once(http.headers().get("Idempotency-Key"));
    Ok(Json(match action.as_str() {
        "pay" => json!(once.pay(number).await?),
        "split" => json!(once.split(number).await?),
        "open-drawer" => json!(once.open_drawer().await?),
        "balance" => json!(raft.balance().await?),
        "ledger" => json!(raft.ledger().await?),
        "await-balance" => json!(raft.ask_until(till::Balance {}, move |balance| *balance >= number).await?),
        "follow" => {
            let ids = raft.follow(LogIndex::ZERO, |after| till::Paid { after }).map_ok(|paid| paid.event);
            json!(ids.take(number as usize).try_collect::<Vec<_>>().await.map_err(error::ErrorServiceUnavailable)?)
        }
        // ACTIONS
        _ => return Err(error::ErrorNotFound("this release has no such action")),
    }))
}

fn main() -> std::process::ExitCode {
    Server::new("till", |_| Ok(Till::default()))
        .one_build_at_a_time()
        .routes(|app| app.route("/till/{action}/{number}", web::to(act)))
        .main()
}
