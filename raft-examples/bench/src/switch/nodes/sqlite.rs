//! The tickets of the help desk in SQLite, with one index. A function adds them, so one build at a time is in charge.

use std::process::ExitCode;

use actix_web::Result;
use actix_web::error::ErrorInternalServerError;
use actix_web::web::{Path, post};
use raft_actor::prelude::*;
use raft_actor_server::Server;
use raft_actor_sqlite::{Function, Sqlite, Statement, Transaction};

use super::{Options, PATIENCE};

const SCHEMA: &str =
    "CREATE TABLE tickets (id INTEGER PRIMARY KEY, title TEXT, owner TEXT, priority INT, opened INT, tags TEXT);
    CREATE INDEX by_owner ON tickets (owner)";
const ROWS_PER_PART: u32 = 1_120;

/// Takes the first id and the last one.
const OPEN: Function<(u32, u32), (), String> = Function::new("open", open);

fn open(db: &mut Transaction<'_>, (first, last): (u32, u32)) -> Result<(), String> {
    let insert = Statement::new(
        "WITH RECURSIVE ids (id) AS (SELECT ? UNION ALL SELECT id + 1 FROM ids WHERE id < ?)
         REPLACE INTO tickets
         SELECT id, 'The printer ' || id || ' is on fire', 'user-' || id % 1000, id % 5, 1700000000 + id, 'printer urgent' FROM ids",
    );
    db.run(insert.bind(first).bind(last))?;
    Ok(())
}

async fn call(db: RaftHandle<Sqlite>, ids: (u32, u32)) -> Result<&'static str> {
    db.with_timeout(PATIENCE).call(OPEN.with(ids)).await?.map_err(ErrorInternalServerError)?;
    Ok("")
}

async fn fill(db: RaftHandle<Sqlite>, part: Path<u32>) -> Result<&'static str> {
    let first = *part * ROWS_PER_PART;
    call(db, (first, first + ROWS_PER_PART - 1)).await
}

async fn probe(db: RaftHandle<Sqlite>) -> Result<&'static str> {
    call(db, (0, 0)).await
}

pub(super) fn serve() -> ExitCode {
    Server::<Sqlite, Options>::with_options("desk", |node| {
        Ok(Sqlite::open(node.state_dir()?, SCHEMA)?.with_function(OPEN))
    })
    .routes(|app| app.route("/fill/{part}", post().to(fill)).route("/probe", post().to(probe)))
    .main()
}
