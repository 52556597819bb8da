//! Notes in a replicated SQLite database, behind axum and under plain tokio. Operators use the ports from 8101 on.
//!
//! ```text
//! cargo run -p raft-demos --bin sqlite_service -F sqlite -- dev --data-dir notes-data
//! curl -X PUT 127.0.0.1:9101/notes/shopping -d milk
//! curl 127.0.0.1:9103/notes/shopping
//! ```

use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::get;
use axum::{Json, Router};
use raft_actor_server::{RunningNode, Server};
use raft_actor_sqlite::{Sqlite, Statement};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SCHEMA: &str = "CREATE TABLE notes (title TEXT PRIMARY KEY, text TEXT NOT NULL CHECK (text != ''))";

#[derive(serde::Serialize, serde::Deserialize)]
struct Note {
    title: String,
    text: String,
}

type Node = State<RunningNode<Sqlite>>;
type Reply<T> = Result<T, (StatusCode, String)>;

async fn write_note(node: Node, Path(title): Path<String>, headers: HeaderMap, text: String) -> Reply<()> {
    let replace = Statement::new("REPLACE INTO notes (title, text) VALUES (?, ?)").bind(title).bind(text);
    let written = node.raft().once(headers.get("Idempotency-Key")).apply_once(vec![replace]).await;
    written.map_err(|error| status(error.http_status_and_name().0)(error))?.map(drop).map_err(status(409))
}

async fn read_note(node: Node, Path(title): Path<String>) -> Reply<Json<String>> {
    let select = Statement::new("SELECT text FROM notes WHERE title = :title").bind_named("title", title);
    let found = node.raft().read(select).await.map_err(status(503))?.and_then(|rows| rows.parse_first());
    found.map_err(status(500))?.map(Json).ok_or("there is no such note").map_err(status(404))
}

async fn list_notes(node: Node) -> Reply<Json<Vec<Note>>> {
    let found = node.raft().read(Statement::new("SELECT * FROM notes ORDER BY title LIMIT 100")).await;
    found.map_err(status(503))?.and_then(|rows| rows.parse()).map(Json).map_err(status(500))
}

fn status<E: ToString>(code: u16) -> impl Fn(E) -> (StatusCode, String) {
    move |error| (StatusCode::from_u16(code).expect("a valid status"), error.to_string())
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    let server = Server::new("sqlite_service", |node| Ok(Sqlite::open(node.state_dir()?, SCHEMA)?)).strict();
    let routes = Router::new().route("/notes", get(list_notes)).route("/notes/{title}", get(read_note).put(write_note));
    server.serve_http(move |node| routes.clone().with_state(node)).run().await
}
