//! Notes in a replicated SQLite database, behind axum and under plain tokio. Operators use the ports from 8101 on.
//!
//! ```text
//! cargo run -p raft-demos --bin sqlite_service -F sqlite -- dev --data-dir notes-data
//! curl -X PUT 127.0.0.1:9101/notes/shopping -d milk
//! curl 127.0.0.1:9103/notes/shopping
//! ```

use axum::extract::{Path, Request, State};
use axum::http::StatusCode;
use axum::middleware::map_request_with_state;
use axum::routing::get;
use axum::{Json, Router};
use raft_actor::prelude::*;
use raft_actor_server::{Role, RunningNode, Server};
use raft_actor_sqlite::{Sqlite, Statement, Value};

const SCHEMA: &str = "CREATE TABLE notes (title TEXT PRIMARY KEY, text TEXT NOT NULL CHECK (text != ''))";

type Node = State<RunningNode<Sqlite>>;
type Reply<T> = Result<T, (StatusCode, String)>;

async fn write_note(node: Node, Path(title): Path<String>, text: String) -> Reply<()> {
    let replace = Statement::new("REPLACE INTO notes VALUES (?, ?)").bind(title).bind(text);
    node.raft().apply_once(vec![replace]).await.map_err(status(503))?.map(drop).map_err(status(409))
}

async fn read_note(node: Node, Path(title): Path<String>) -> Reply<Json<Value>> {
    let select = Statement::new("SELECT text FROM notes WHERE title = ?").bind(title);
    let found = node.raft().read(select).await.map_err(status(503))?.map_err(status(500))?;
    found.rows.concat().pop().map(Json).ok_or("there is no such note").map_err(status(404))
}

fn status<E: ToString>(code: u16) -> impl Fn(E) -> (StatusCode, String) {
    move |error| (StatusCode::from_u16(code).expect("a valid status"), error.to_string())
}

async fn check_token(node: Node, request: Request) -> Reply<Request> {
    let role = if request.method().is_safe() { Role::Read } else { Role::Write };
    node.authorize(request.headers().get("authorization"), role).map_err(|denied| status(denied.status())(denied))?;
    Ok(request)
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    let server = Server::new("sqlite_service", |node| Ok(Sqlite::open(node.state_dir()?, SCHEMA)?));
    let server = server.serve(|port, node| {
        let app = Router::new().route("/notes/{title}", get(read_note).put(write_note));
        axum::serve(port, app.layer(map_request_with_state(node.clone(), check_token)).with_state(node))
    });
    server.run().await
}
