//! A help desk with many small tickets in a `StateMap`, and with 10 000 idempotency keys for each MB of them.

use std::ops::Range;
use std::process::ExitCode;

use actix_web::Result;
use actix_web::web::{Path, post};
use futures_util::future::try_join_all;
use raft_actor::collections::StateMap;
use raft_actor::{ApplyContext, RaftClient, RaftHandle, StateMachine};
use raft_actor_server::Server;
use serde::{Deserialize, Serialize};

use super::{Options, PATIENCE};

pub(super) const TICKETS_PER_PART: u32 = 900;
const KEYS_PER_PART: u32 = 1_000;

/// About 110 bytes in a snapshot, with its id.
#[derive(Clone, Serialize, Deserialize)]
struct Ticket {
    title: String,
    owner: String,
    is_open: bool,
    priority: u32,
    opened: u64,
    tags: Vec<String>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Tickets(StateMap<u32, Ticket>);

impl Tickets {
    pub(super) fn open(&mut self, numbers: Range<u32>) {
        for number in numbers {
            let ticket = Ticket {
                title: format!("The printer {number} is on fire"),
                owner: format!("user-{}", number % 1_000),
                is_open: true,
                priority: number % 5,
                opened: 1_700_000_000 + u64::from(number),
                tags: vec!["printer".to_owned(), "urgent".to_owned()],
            };
            // The ids are scattered, so that the order in the map is not that in the memory.
            self.0.insert(number.wrapping_mul(0x9e37_79b1), ticket);
        }
    }
}

impl StateMachine for Tickets {
    type Command = Range<u32>;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, numbers: Range<u32>) {
        self.open(numbers);
    }

    fn query(&self, (): ()) {}
}

async fn fill(desk: RaftHandle<Tickets>, part: Path<u32>) -> Result<&'static str> {
    let desk = desk.with_timeout(PATIENCE);
    let first = *part * TICKETS_PER_PART;
    desk.apply_once(first..first + TICKETS_PER_PART).await?;
    let keyed = Vec::from_iter((0..KEYS_PER_PART).map(|number| desk.once(Some(format!("{part}-{number}")))));
    try_join_all(keyed.iter().map(|desk| desk.apply_once(0..0))).await?;
    Ok("")
}

async fn probe(desk: RaftHandle<Tickets>) -> Result<&'static str> {
    desk.with_timeout(PATIENCE).apply_once(0..1).await?;
    Ok("")
}

pub(super) fn serve() -> ExitCode {
    Server::<Tickets, Options>::with_options("desk", |_| Ok(Tickets::default()))
        .one_build_at_a_time()
        .routes(|app| app.route("/fill/{part}", post().to(fill)).route("/probe", post().to(probe)))
        .main()
}
