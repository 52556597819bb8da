//! A chat: an ordinary actix-web application with WebSockets, whose rooms are one replicated actor. With n=1, 2 and 3:
//!
//!     cargo run -p raft-demos --bin chat -F chat -- --id $n --cluster chat --data-dir chat-$n \
//!         --listen 127.0.0.1:710$n --http 127.0.0.1:810$n --join 127.0.0.1:7101,127.0.0.1:7102,127.0.0.1:7103
//!     raftctl --node http://127.0.0.1:8101/admin init    # once
//!     websocat ws://127.0.0.1:8102/rooms/lobby           # type {"id":"ada-1","text":"hello"}
//!
//! A line is acknowledged when it comes back. After a crash, connect to any node with `?after=` and the last `position`,
//! and send the lines again that were not acknowledged. Their unique ids keep them from appearing twice.

use actix_web::web::{Path, Query};
use actix_web::{HttpResponse, get};
use actix_ws::{AggregatedMessage, AggregatedMessageStream, CloseCode, CloseReason, Session, WebSocket};
use clap::Parser;
use futures_util::TryStreamExt;
use raft_actor::prelude::*;
use raft_actor_server::{BoxError, NodeOptions, Server};
use serde::{Deserialize, Serialize};
use serde_json::json;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[replicated]
#[derive(Default)]
struct Rooms {
    /// The lines of all rooms, each with the name of its room.
    lines: Feed<(String, Line)>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Line {
    /// The client chooses the id, which must be unique in the room.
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

/// One client's connection to a room. It belongs to this process, so it is no part of the replicated state.
struct Connection {
    rooms: RaftHandle<Rooms>,
    room: String,
    session: Session,
}

impl Connection {
    /// Serves the client, and then closes the WebSocket. After an error, the closing frame says what has failed.
    async fn run(mut self, mut frames: AggregatedMessageStream, after: Option<LogIndex>) {
        let outcome = self.relay_lines(&mut frames, after).await;
        let reason = outcome.err().map(close_reason);
        // This fails only if the client is gone already.
        let _ = self.session.close(reason).await;
    }

    /// Passes the client's lines to the room, and the room's lines to the client, until the client leaves.
    async fn relay_lines(
        &mut self,
        frames: &mut AggregatedMessageStream,
        after: Option<LogIndex>,
    ) -> Result<(), BoxError> {
        let room = self.room.clone();
        let lines_after = move |after| rooms::Lines { room: room.clone(), after };

        // A new client begins at the present position. A client that returns begins where it has stopped.
        let present = self.rooms.ask_stamped(lines_after(LogIndex::ZERO)).await?.index;
        let mut batches = self.rooms.follow_batches(after.unwrap_or(present), lines_after);

        loop {
            tokio::select! {
                frame = frames.try_next() => match frame? {
                    Some(AggregatedMessage::Text(json)) => self.publish_line(&json).await?,
                    Some(AggregatedMessage::Ping(bytes)) => self.session.pong(&bytes).await?,
                    Some(AggregatedMessage::Binary(_) | AggregatedMessage::Pong(_)) => {}
                    Some(AggregatedMessage::Close(_)) | None => return Ok(()),
                },
                batch = batches.try_next() => {
                    let batch = batch?.ok_or("the feed has ended")?;
                    self.send_lines(batch.events, batch.position).await?;
                }
            }
        }
    }

    /// Adds a line to the room. If the client has sent a line with this id before, nothing changes.
    async fn publish_line(&self, json: &str) -> Result<(), BoxError> {
        let line: Line = serde_json::from_str(json)?;
        let idempotency_key = serde_json::to_string(&(&self.room, &line.id))?;
        self.rooms.once(Some(idempotency_key)).say(self.room.clone(), line).await?;
        Ok(())
    }

    /// Sends new lines to the client, with the position from which it can resume.
    async fn send_lines(&mut self, events: Vec<FeedEvent<(String, Line)>>, position: LogIndex) -> Result<(), BoxError> {
        let lines: Vec<Line> = events.into_iter().map(|said| said.event).map(|(_room, line)| line).collect();
        let message = json!({ "position": position, "lines": lines });
        self.session.text(message.to_string()).await?;
        Ok(())
    }
}

/// Shortens the error to 100 characters, because a closing frame has little space.
fn close_reason(error: BoxError) -> CloseReason {
    let description = error.to_string().chars().take(100).collect();
    CloseReason { code: CloseCode::Error, description: Some(description) }
}

#[derive(Deserialize)]
struct Resume {
    /// The last position that the client has received.
    after: Option<LogIndex>,
}

#[get("/rooms/{room}")]
async fn join(rooms: RaftHandle<Rooms>, room: Path<String>, resume: Query<Resume>, socket: WebSocket) -> HttpResponse {
    let connection = Connection { rooms, room: room.into_inner(), session: socket.session };
    actix::spawn(connection.run(socket.stream, resume.after));
    socket.response
}

#[actix_web::main]
async fn main() -> Result<(), BoxError> {
    // The rooms are public, so --tokens protects only /admin.
    let rooms = Server::new("chat", |_| Ok(Rooms::default())).roles(|_method, _path| None);
    let node = rooms.embed(NodeOptions::parse(), "/admin").await?;
    node.serve(|node| node.app().service(join)).await?;
    Ok(())
}
