//! A help desk for many tenants. Its tables keep their own indexes, and a command that returns an error changes nothing.
//!
//! ```text
//! cargo run -p raft-demos --bin help_desk -F server -- dev --data-dir desk-data
//! curl 127.0.0.1:8101/tenants/1/agents --json '{"name":"Ada","mail":"ada@example.com"}'    # a second time: 409
//! curl 127.0.0.1:8101/tenants/1/tickets --json '{"title":"The printer is on fire"}'
//! curl -X PATCH 127.0.0.1:8101/tenants/1/tickets/2 --json '{"status":"closed","agent":1}'
//! curl '127.0.0.1:8102/tenants/1/tickets?word=printer'    # or status=open, or agent=1. The next page: &before=ID
//! curl -X DELETE 127.0.0.1:8101/tenants/1
//! ```

use actix_web::error::{ErrorConflict, ErrorNotFound};
use actix_web::web::{Json, Path, Query};
use actix_web::{HttpRequest, Result, delete, get, patch, post};
use raft_actor::prelude::*;
use raft_actor_server::Server;
use serde::{Deserialize, Serialize};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const PAGE_LENGTH: usize = 50;

/// A tenant, and the id of one of its agents or tickets.
type Key = (u64, u64);

#[derive(Clone, Serialize, Deserialize)]
struct Agent {
    name: String,
    mail: String,
}

#[indexes(key = Key)]
impl Agent {
    #[index(unique)]
    fn by_mail(&self) -> String {
        self.mail.to_lowercase()
    }
}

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

/// What the tickets of a page have in common. One index serves all filters, because a ticket can have several keys in it.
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
    last_id: u64,
    agents: Table<Key, Agent>,
    tickets: Table<Key, Ticket>,
}

#[handlers(atomic)]
impl Desk {
    fn hire(&mut self, tenant: u64, agent: Agent) -> Result<u64, TableError> {
        self.last_id += 1;
        self.agents.insert((tenant, self.last_id), agent)?;
        Ok(self.last_id)
    }

    fn open(&mut self, tenant: u64, ticket: Ticket) -> Result<u64, TableError> {
        self.last_id += 1;
        let agent = ticket.agent;
        self.tickets.insert((tenant, self.last_id), Ticket { agent: None, ..ticket })?;
        if agent.is_some() {
            self.change(tenant, self.last_id, None, agent)?;
        }
        Ok(self.last_id)
    }

    /// If the agent is unknown, the status stays as it was too.
    fn change(&mut self, tenant: u64, id: u64, status: Option<Status>, agent: Option<u64>) -> Result<(), TableError> {
        self.tickets.update(&(tenant, id), |ticket| {
            ticket.status = status.unwrap_or(ticket.status);
            ticket.agent = agent.or(ticket.agent);
        })?;
        if let Some(agent) = agent {
            self.agents.get(&(tenant, agent)).ok_or(TableError::NotFound)?;
        }
        Ok(())
    }

    /// Returns the number of the deleted tickets.
    #[handler(frees_space)]
    fn delete_tenant(&mut self, tenant: u64) -> usize {
        self.agents.remove_prefix(&tenant);
        self.tickets.remove_prefix(&tenant).len()
    }

    /// Returns the newest tickets whose ids are below `before`.
    fn page(&self, tenant: u64, filter: Filter, before: Option<u64>) -> Vec<(u64, Ticket)> {
        let wanted = (tenant, filter);
        let cursor = before.map(|id| (wanted.clone(), (tenant, id)));
        let found = self.tickets.by(Ticket::BY_FILTER).equal(&wanted).before(cursor.as_ref());
        found.rev().take(PAGE_LENGTH).map(|found| (found.key.1, found.row.clone())).collect()
    }

    /// No route calls this query. It is for `raftctl ask agent '{"mail":"ada@example.com"}'`.
    fn agent(&self, mail: String) -> Option<(Key, Agent)> {
        self.agents.by(Agent::BY_MAIL).get(&mail.to_lowercase()).map(|found| (*found.key, found.row.clone()))
    }
}

#[derive(Deserialize)]
struct Fields {
    status: Option<Status>,
    agent: Option<u64>,
    word: Option<String>,
    before: Option<u64>,
}

fn to_http(error: TableError) -> actix_web::Error {
    if error == TableError::NotFound { ErrorNotFound("there is no such ticket or agent") } else { ErrorConflict(error) }
}

#[post("/tenants/{tenant}/agents")]
async fn hire(desk: RaftHandle<Desk>, http: HttpRequest, tenant: Path<u64>, agent: Json<Agent>) -> Result<Json<u64>> {
    let once = desk.once(http.headers().get("Idempotency-Key"));
    once.hire(*tenant, agent.0).await?.map(Json).map_err(to_http)
}

#[post("/tenants/{tenant}/tickets")]
async fn open(desk: RaftHandle<Desk>, http: HttpRequest, tenant: Path<u64>, ticket: Json<Ticket>) -> Result<Json<u64>> {
    let once = desk.once(http.headers().get("Idempotency-Key"));
    once.open(*tenant, ticket.0).await?.map(Json).map_err(to_http)
}

#[patch("/tenants/{tenant}/tickets/{id}")]
async fn change(desk: RaftHandle<Desk>, key: Path<Key>, fields: Json<Fields>) -> Result<Json<()>> {
    desk.change(key.0, key.1, fields.status, fields.agent).await?.map(Json).map_err(to_http)
}

#[get("/tenants/{tenant}/tickets")]
async fn page(desk: RaftHandle<Desk>, tenant: Path<u64>, fields: Query<Fields>) -> Result<Json<Vec<(u64, Ticket)>>> {
    let filter = match (fields.status, fields.agent, &fields.word) {
        (status, None, None) => Filter::Status(status.unwrap_or_default()),
        (None, Some(agent), None) => Filter::Agent(agent),
        (None, None, Some(word)) => Filter::Word(word.to_lowercase()),
        _ => return Err(actix_web::error::ErrorBadRequest("give only one of status, agent and word")),
    };
    Ok(Json(desk.page(*tenant, filter, fields.before).await?))
}

#[delete("/tenants/{tenant}")]
async fn delete_tenant(desk: RaftHandle<Desk>, tenant: Path<u64>) -> Result<Json<usize>> {
    Ok(Json(desk.delete_tenant(*tenant).await?))
}

fn main() -> std::process::ExitCode {
    Server::new("help_desk", |_| Ok(Desk::default()))
        .routes(|app| app.service(hire).service(open).service(change).service(page).service(delete_tenant))
        .main()
}
