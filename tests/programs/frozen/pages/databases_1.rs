use actix_web::error::{ErrorConflict, ErrorInternalServerError};
use actix_web::web::{Json, Path};
use actix_web::{HttpRequest, Result, get, put};
use clap::Parser;
use raft_actor::prelude::*;
use raft_actor_server::{BoxError, NodeOptions, Server};
use raft_actor_sqlite::{Sqlite, Statement};

const SCHEMA: &str = "CREATE TABLE notes (title TEXT PRIMARY KEY, text TEXT NOT NULL CHECK (text != ''))";

#[derive(serde::Serialize, serde::Deserialize)]
struct Note {
    title: String,
    text: String,
}

#[put("/notes/{title}")]
async fn write_note(db: RaftHandle<Sqlite>, title: Path<String>, http: HttpRequest, text: String) -> Result<&'static str> {
    let replace = Statement::new("REPLACE INTO notes (title, text) VALUES (?, ?)").bind(title.into_inner()).bind(text);
    let written = db.once(http.headers().get("Idempotency-Key")).apply_once(vec![replace]).await?;
    written.map_err(ErrorConflict)?;
    Ok("stored")
}

#[get("/notes")]
async fn list_notes(db: RaftHandle<Sqlite>) -> Result<Json<Vec<Note>>> {
    let rows = db.read(Statement::new("SELECT * FROM notes ORDER BY title LIMIT 100")).await?;
    let notes = rows.and_then(|rows| rows.parse()).map_err(ErrorInternalServerError)?;
    Ok(Json(notes))
}

#[actix_web::main]
async fn main() -> Result<(), BoxError> {
    let server = Server::new("notes", |node| Ok(Sqlite::open(node.state_dir()?, SCHEMA)?)).supervised();
    let node = server.embed(NodeOptions::parse(), "/admin").await?;
    Ok(node.serve(|node| node.app().service(write_note).service(list_notes)).await?)
}
