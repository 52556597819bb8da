//! The tickets of the help desk as entities with ten tickets each, in 16 shards.

use std::ops::Range;
use std::process::ExitCode;

use actix::Message;
use actix_web::Result;
use actix_web::web::{Path, post};
use futures_util::future::try_join_all;
use raft_actor_entities::prelude::*;
use raft_actor_server::Server;
use serde::{Deserialize, Serialize};

use super::small_entries::{TICKETS_PER_PART, Tickets};
use super::{Options, PATIENCE};

const SHARDS: u32 = 16;
const TICKETS_PER_CUSTOMER: u32 = 10;
/// A probe calls so many entities at once that it reaches each shard.
const PROBED_CUSTOMERS: u32 = 6 * SHARDS;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Customer {
    tickets: Tickets,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Open(Range<u32>);

impl Update<Open> for Customer {
    fn update(&mut self, Open(numbers): Open, _: &mut ApplyContext<'_>) {
        self.tickets.open(numbers);
    }
}

replicated_actor!(Customer { commands { open: Open } });
entities!(Desk { customer: Customer });

/// Opens this number of tickets for each of the customers.
async fn open(desk: Entities<Desk>, customers: Range<u32>, count: u32) -> Result<&'static str> {
    let desk = &desk.with_timeout(PATIENCE);
    let call = async |customer: u32| {
        let first = customer * TICKETS_PER_CUSTOMER;
        desk.entity::<Customer>(&customer.to_string()).call(Open(first..first + count)).await
    };
    try_join_all(customers.map(call)).await?;
    Ok("")
}

async fn fill(desk: Entities<Desk>, part: Path<u32>) -> Result<&'static str> {
    let customers = TICKETS_PER_PART / TICKETS_PER_CUSTOMER;
    let first = *part * customers;
    open(desk, first..first + customers, TICKETS_PER_CUSTOMER).await
}

async fn probe(desk: Entities<Desk>) -> Result<&'static str> {
    open(desk, 0..PROBED_CUSTOMERS, 1).await
}

pub(super) fn serve() -> ExitCode {
    Server::entities_with_options::<Desk, Options>("desk", |_| EntityOptions::new(SHARDS))
        .routes(|app| app.route("/fill/{part}", post().to(fill)).route("/probe", post().to(probe)))
        .main()
}
