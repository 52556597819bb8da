//! Notes in a replicated SQLite database, behind axum and under plain tokio. Operators use the ports from 8101 on.
//!
//! ```text
//! cargo run -p raft-demos --bin sqlite_service -F sqlite -- dev --data-dir notes-data
//! curl -X PUT 127.0.0.1:9101/notes/shopping -d milk
//! curl 127.0.0.1:9103/notes/shopping
//! ```

use std::process::ExitCode;

use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::get;
use axum::{Json, Router};
use raft_actor::prelude::*;
use raft_actor_server::{RunningNode, Server};
use raft_actor_sqlite::{Rows, SqlError, Sqlite, Statement};
use serde::{Deserialize, Serialize};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SCHEMA: &str = "CREATE TABLE notes (title TEXT PRIMARY KEY, text TEXT NOT NULL CHECK (text != ''))";

#[derive(Serialize, Deserialize)]
struct Note {
    title: String,
    text: String,
}

type Node = State<RunningNode<Sqlite>>;
type HttpError = (StatusCode, String);

async fn write_note(node: Node, Path(title): Path<String>, headers: HeaderMap, text: String) -> Result<(), HttpError> {
    let replace = Statement::new("REPLACE INTO notes (title, text) VALUES (?, ?)").bind(title).bind(text);
    let idempotency_key = headers.get("Idempotency-Key");

    // The cluster can fail to take the transaction, and SQLite can refuse it, for example for an empty text.
    let outcome = node.raft().once(idempotency_key).apply_once(vec![replace]).await.map_err(write_failed)?;
    match outcome {
        Ok(_) => Ok(()),
        Err(refusal) => Err((StatusCode::CONFLICT, refusal.to_string())),
    }
}

async fn read_note(node: Node, Path(title): Path<String>) -> Result<Json<String>, HttpError> {
    let select = Statement::new("SELECT text FROM notes WHERE title = :title").bind_named("title", title);
    let rows = query(&node, select).await?;
    match rows.parse_first().map_err(query_failed)? {
        Some(text) => Ok(Json(text)),
        None => Err((StatusCode::NOT_FOUND, "there is no such note".to_owned())),
    }
}

async fn list_notes(node: Node) -> Result<Json<Vec<Note>>, HttpError> {
    let select = Statement::new("SELECT * FROM notes ORDER BY title LIMIT 100");
    let rows = query(&node, select).await?;
    let notes = rows.parse().map_err(query_failed)?;
    Ok(Json(notes))
}

async fn query(node: &Node, select: Statement) -> Result<Rows, HttpError> {
    let outcome = node.raft().read(select).await.map_err(read_failed)?;
    outcome.map_err(query_failed)
}

fn write_failed(error: WriteError) -> HttpError {
    let (status, _name) = error.http_status_and_name();
    (StatusCode::from_u16(status).expect("a valid status"), error.to_string())
}

fn read_failed(error: ReadError) -> HttpError {
    (StatusCode::SERVICE_UNAVAILABLE, error.to_string())
}

fn query_failed(error: SqlError) -> HttpError {
    (StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
}

fn routes(node: RunningNode<Sqlite>) -> Router {
    Router::new()
        .route("/notes", get(list_notes))
        .route("/notes/{title}", get(read_note).put(write_note))
        .with_state(node)
}

#[tokio::main]
async fn main() -> ExitCode {
    let server = Server::new("sqlite_service", |node| Ok(Sqlite::open(node.state_dir()?, SCHEMA)?));
    server.serve_http(routes).run().await
}
