//! Variants of the example `help_desk`, as further processes of `raft-bench`. They have its routes for opening, closing and
//! listing tickets.

use std::hint::black_box;
use std::process::ExitCode;

use actix_web::error::ErrorNotFound;
use actix_web::web::{Json, Path, Query};
use actix_web::{HttpRequest, Result, get, patch, post};
use clap::ValueEnum;
use raft_actor::messages::support::HandlerSite;
use raft_actor::prelude::*;
use raft_actor_server::Server;
use serde::{Deserialize, Serialize};

/// Tells these nodes from the other nodes that `raft-bench` runs.
const OPTION: &str = "--measures-desk=";
const PAGE_LENGTH: usize = 50;
/// The metrics cost less than the noise of a run. So one variant measures each handler this many more times, and the cost is divided.
pub(super) const EXTRA_MEASUREMENTS: u32 = 200;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub(super) enum Variant {
    #[default]
    Table,
    /// A table, and atomic handlers, as in the example.
    Atomic,
    /// Two maps stand for the table and its index.
    ByHand,
    /// A table, and [`EXTRA_MEASUREMENTS`].
    MoreMetrics,
}

impl Variant {
    pub(super) fn option(self) -> String {
        format!("{OPTION}{}", self.to_possible_value().expect("no variant is hidden").get_name())
    }
}

#[derive(clap::Args)]
struct Options {
    /// How the desk keeps its tickets.
    #[arg(long, value_enum)]
    measures_desk: Variant,
}

type Key = (u64, u64);

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    #[default]
    Open,
    Closed,
}

#[derive(Clone, Serialize, Deserialize)]
struct Ticket {
    title: String,
    #[serde(default)]
    status: Status,
    agent: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Filter {
    Status(Status),
    Agent(u64),
    Word(String),
}

#[indexes(key = Key)]
impl Ticket {
    #[index(each)]
    fn by_filter(&self, &(tenant, _): &Key) -> Vec<(u64, Filter)> {
        let words = self.title.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty());
        let words = words.map(|word| Filter::Word(word.to_lowercase()));
        let filters = words.chain([Filter::Status(self.status)]).chain(self.agent.map(Filter::Agent));
        filters.map(|filter| (tenant, filter)).collect()
    }
}

#[replicated]
#[derive(Default)]
struct Desk {
    variant: Variant,
    last_id: u64,
    tickets: Table<Key, Ticket>,
    rows: StateMap<Key, Ticket>,
    index: StateMap<(u64, Filter, u64), ()>,
}

impl Desk {
    fn add_ticket(&mut self, tenant: u64, ticket: Ticket) -> Result<u64, TableError> {
        self.last_id += 1;
        let key = (tenant, self.last_id);
        if self.variant == Variant::ByHand {
            for (_, filter) in ticket.by_filter(&key) {
                self.index.insert((tenant, filter, self.last_id), ());
            }
            self.rows.insert(key, ticket);
        } else {
            self.tickets.insert(key, ticket)?;
        }
        Ok(self.last_id)
    }

    fn set_status(&mut self, tenant: u64, id: u64, status: Status) -> Result<(), TableError> {
        if self.variant != Variant::ByHand {
            return self.tickets.update(&(tenant, id), |ticket| ticket.status = status);
        }
        let ticket = self.rows.get_mut(&(tenant, id)).ok_or(TableError::NotFound)?;
        if ticket.status != status {
            self.index.remove(&(tenant, Filter::Status(ticket.status), id));
            self.index.insert((tenant, Filter::Status(status), id), ());
            ticket.status = status;
        }
        Ok(())
    }

    fn measure_again(&self) {
        static SITE: HandlerSite = HandlerSite::new("Desk", "again", "query");
        if self.variant == Variant::MoreMetrics {
            (0..EXTRA_MEASUREMENTS).for_each(|_| SITE.end(black_box(SITE.begin()), false));
        }
    }
}

#[handlers]
impl Desk {
    fn open(&mut self, tenant: u64, ticket: Ticket) -> Result<u64, TableError> {
        self.measure_again();
        if self.variant == Variant::Atomic {
            self.open_atomically(tenant, ticket)
        } else {
            self.add_ticket(tenant, ticket)
        }
    }

    #[handler(atomic)]
    fn open_atomically(&mut self, tenant: u64, ticket: Ticket) -> Result<u64, TableError> {
        self.add_ticket(tenant, ticket)
    }

    fn change(&mut self, tenant: u64, id: u64, status: Status) -> Result<(), TableError> {
        self.measure_again();
        if self.variant == Variant::Atomic {
            self.change_atomically(tenant, id, status)
        } else {
            self.set_status(tenant, id, status)
        }
    }

    #[handler(atomic)]
    fn change_atomically(&mut self, tenant: u64, id: u64, status: Status) -> Result<(), TableError> {
        self.set_status(tenant, id, status)
    }

    fn page(&self, tenant: u64, filter: Filter, before: u64) -> Vec<(u64, Ticket)> {
        self.measure_again();
        if self.variant == Variant::ByHand {
            let ids = self.index.range((tenant, filter.clone(), 0)..(tenant, filter, before)).map(|(key, ())| key.2);
            return ids.rev().take(PAGE_LENGTH).map(|id| (id, self.rows[&(tenant, id)].clone())).collect();
        }
        let cursor = ((tenant, filter), (tenant, before));
        let found = self.tickets.by(Ticket::BY_FILTER).equal(&cursor.0).before(&cursor);
        found.rev().take(PAGE_LENGTH).map(|found| (found.key.1, found.row.clone())).collect()
    }
}

#[derive(Deserialize)]
struct Change {
    status: Status,
}

#[derive(Deserialize)]
struct Search {
    word: String,
    before: u64,
}

#[post("/tenants/{tenant}/tickets")]
async fn open(desk: RaftHandle<Desk>, http: HttpRequest, tenant: Path<u64>, ticket: Json<Ticket>) -> Result<Json<u64>> {
    let once = desk.once(http.headers().get("Idempotency-Key"));
    once.open(*tenant, ticket.0).await?.map(Json).map_err(ErrorNotFound)
}

#[patch("/tenants/{tenant}/tickets/{id}")]
async fn change(desk: RaftHandle<Desk>, key: Path<Key>, fields: Json<Change>) -> Result<Json<()>> {
    desk.change(key.0, key.1, fields.status).await?.map(Json).map_err(ErrorNotFound)
}

#[get("/tenants/{tenant}/tickets")]
async fn page(desk: RaftHandle<Desk>, tenant: Path<u64>, search: Query<Search>) -> Result<Json<Vec<(u64, Ticket)>>> {
    Ok(Json(desk.page(*tenant, Filter::Word(search.word.to_lowercase()), search.before).await?))
}

/// Returns whether `raft-bench help-desk` has started this process as one of its nodes.
pub fn is_node() -> bool {
    std::env::args_os().any(|argument| argument.to_string_lossy().starts_with(OPTION))
}

/// Runs a node of `raft-bench help-desk`, with the arguments of this process.
pub fn run_node() -> ExitCode {
    Server::<Desk, Options>::with_options("help_desk", |start| {
        Ok(Desk { variant: start.options().measures_desk, ..Desk::default() })
    })
    .routes(|app| app.service(open).service(change).service(page))
    .main()
}
