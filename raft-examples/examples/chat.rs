//! A chat: an ordinary actix-web application with WebSockets, whose rooms are one replicated actor. With n=1, 2 and 3:
//!
//!     cargo run -p raft-demos --bin chat -F chat -- --id $n --cluster chat --data-dir chat-$n \
//!         --listen 127.0.0.1:710$n --http 127.0.0.1:810$n --join 127.0.0.1:7101,127.0.0.1:7102,127.0.0.1:7103
//!     raftctl --node http://127.0.0.1:8101/admin init    # once
//!     websocat ws://127.0.0.1:8102/rooms/lobby           # type {"id":"ada-1","text":"hello"}
//!
//! A line is acknowledged when it comes back. After a crash, connect to any node with `?after=` and the last `position`,
//! and send the other lines again. Their unique ids keep them from appearing twice.

use actix_web::web::{Path, Query};
use actix_web::{HttpResponse, HttpServer, get};
use actix_ws::{AggregatedMessage as Frame, CloseCode, WebSocket};
use clap::Parser;
use futures_util::TryStreamExt;
use raft_actor::prelude::*;
use raft_actor_server::{BoxError, NodeOptions, Server};
use serde::{Deserialize, Serialize};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[replicated]
#[derive(Default)]
struct Rooms {
    lines: Feed<(String, Line)>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Line {
    id: String,
    text: String,
}

#[handlers]
impl Rooms {
    fn say(&mut self, room: String, line: Line, ctx: &mut ApplyContext<'_>) {
        self.lines.push((room, line), ctx);
    }

    fn lines(&self, room: String, after: LogIndex) -> FeedPage<(String, Line)> {
        self.lines.after(after, |(said_in, _)| *said_in == room)
    }
}

#[derive(Deserialize)]
struct Resume {
    after: Option<LogIndex>,
}

#[get("/rooms/{room}")]
async fn join(rooms: RaftHandle<Rooms>, room: Path<String>, resume: Query<Resume>, ws: WebSocket) -> HttpResponse {
    let mut frames = ws.stream;
    let mut client = ws.session.clone();
    let talk = async move {
        let name = room.clone();
        let lines = move |after| rooms::Lines { room: name.clone(), after };
        let now = rooms.ask_stamped(lines(LogIndex::ZERO)).await?.index;
        let mut batches = rooms.follow_batches(resume.after.unwrap_or(now), lines);
        loop {
            tokio::select! {
                frame = frames.try_next() => match frame? {
                    Some(Frame::Text(json)) => {
                        let line: Line = serde_json::from_str(&json)?;
                        let key = serde_json::to_string(&(room.as_str(), &line.id))?;
                        rooms.once(Some(key)).say(room.clone(), line).await?;
                    }
                    Some(Frame::Ping(bytes)) => client.pong(&bytes).await?,
                    Some(Frame::Close(_)) | None => return Ok::<_, BoxError>(()),
                    Some(_) => {}
                },
                batch = batches.try_next() => {
                    let batch = batch?.ok_or("the feed has ended")?;
                    let lines: Vec<Line> = batch.events.into_iter().map(|said| said.event.1).collect();
                    client.text(serde_json::json!({ "position": batch.position, "lines": lines }).to_string()).await?;
                }
            }
        }
    };
    actix::spawn(async move {
        let reason = talk.await.err().map(|error| format!("{:.100}", error.to_string()));
        ws.session.close(reason.map(|reason| (CloseCode::Error, reason).into())).await
    });
    ws.response
}

#[actix_web::main]
async fn main() -> Result<(), BoxError> {
    // The rooms are public, so --tokens protects only /admin.
    let rooms = Server::new("chat", |_| Ok(Rooms::default())).roles(|_, _| None);
    let node = rooms.embed(NodeOptions::parse(), "/admin").await?;
    let shared = node.clone();
    Ok(node.run(HttpServer::new(move || shared.app().service(join))).await?)
}
