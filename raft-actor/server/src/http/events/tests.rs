use std::collections::BTreeMap;
use std::pin::Pin;

use actix_web::body::{BoxBody, MessageBody};
use actix_web::http::header;
use actix_web::test::TestRequest;
use raft_actor::prelude::*;
use raft_test_support::wait::eventually_async;

use super::*;

#[replicated]
#[derive(Default)]
struct Board {
    notes: Feed<String>,
}

#[handlers]
impl Board {
    fn pin(&mut self, notes: Vec<String>, ctx: &mut ApplyContext<'_>) -> LogIndex {
        notes.into_iter().for_each(|note| self.notes.push(note, ctx));
        ctx.index()
    }

    fn forget(&mut self, ctx: &mut ApplyContext<'_>) {
        self.notes.clear(ctx);
    }

    fn notes(&self, after: LogIndex) -> FeedPage<String> {
        self.notes.after(after, |note| note != "private")
    }
}

async fn open(board: &RaftHandle<Board>, request: TestRequest) -> HttpResponse {
    match EventStream::extract(&request.to_http_request()).await {
        Ok(events) => events.follow(board, |after| board::Notes { after }).await,
        Err(error) => error.error_response(),
    }
}

fn resuming(id: &str) -> TestRequest {
    TestRequest::get().insert_header(("last-event-id", id))
}

/// Reads a body up to the note `end`. Returns the id that a browser has after each block of lines, and the note in that block.
async fn read(mut body: BoxBody) -> Vec<(String, Option<String>)> {
    let mut text = String::new();
    while !text.contains("data: \"end\"\n\n") {
        let chunk = poll_fn(|context| Pin::new(&mut body).poll_next(context)).await.expect("the stream goes on");
        text += str::from_utf8(&chunk.expect("it has no error")).expect("it is text");
    }
    let field = |block: &str, name| Some(block.lines().find_map(|line| line.strip_prefix(name))?.to_owned());
    let note = |block| Some(serde_json::from_str(&field(block, "data: ")?).expect("it is JSON"));
    text.split_terminator("\n\n")
        .map(|block| (field(block, "id: ").expect("each block has one"), note(block)))
        .collect()
}

fn notes(blocks: &[(String, Option<String>)]) -> Vec<&str> {
    blocks.iter().filter_map(|(_, note)| note.as_deref()).collect()
}

#[actix_rt::test]
async fn client_that_resumes_after_any_event_gets_exactly_the_rest() -> Result<(), crate::BoxError> {
    const FORGED: &str = "a\n\nid: 1\ndata: forged\r\n\r\n";
    let cluster = LocalCluster::<Board>::start(1).await?;
    let board = cluster.node(1);
    let pin = |notes: &[&str]| board.pin(notes.iter().map(|note| (*note).to_owned()).collect());
    pin(&["earlier"]).await?;
    let live = open(board, TestRequest::get()).await;
    for command in [&[FORGED, "private", "b", "c"][..], &["private"], &["d", "e", "private"], &["end"]] {
        pin(command).await?;
    }
    let all = read(live.into_body()).await;
    assert_eq!(notes(&all), [FORGED, "b", "c", "d", "e", "end"]);
    for (place, (id, _)) in all.iter().enumerate().take_while(|(_, (_, note))| note.as_deref() != Some("end")) {
        let rest = read(open(board, resuming(id)).await.into_body()).await;
        assert_eq!(notes(&rest), notes(&all[place + 1..]), "after {id}");
    }
    Ok(())
}

#[actix_rt::test]
async fn route_chooses_the_start_only_for_a_new_client() -> Result<(), crate::BoxError> {
    let cluster = LocalCluster::<Board>::start(1).await?;
    let board = cluster.node(1);
    let first = board.pin(vec!["a".to_owned()]).await?;
    board.pin(vec!["end".to_owned()]).await?;
    for (request, expected) in [(TestRequest::get(), &["a", "end"][..]), (resuming(&first.to_string()), &["end"])] {
        let events = EventStream::extract(&request.to_http_request()).await.expect("the id is right");
        let response = events.after(LogIndex::ZERO).follow(board, |after| board::Notes { after }).await;
        assert_eq!(notes(&read(response.into_body()).await), expected);
    }
    Ok(())
}

#[actix_rt::test]
async fn refusal_lets_a_browser_return_only_if_that_can_help() -> Result<(), crate::BoxError> {
    let cluster = LocalCluster::<Board>::start(1).await?;
    let board = cluster.node(1);
    board.pin(vec!["a".to_owned()]).await?;
    board.forget().await?;
    let within_unknown_command = format!("{}+1", board.pin(Vec::new()).await?);
    for (id, status) in [("0", 410), ("1000000", 410), (&within_unknown_command, 410), ("first", 400)] {
        let response = open(board, resuming(id)).await;
        assert_eq!(response.status(), status, "{id}");
        assert_eq!(response.headers().get(header::CACHE_CONTROL), Some(&NO_STORE.1), "{id}");
    }
    board.shutdown().await;
    assert_eq!(open(board, TestRequest::get()).await.status(), 503);
    let browser = TestRequest::get().insert_header((header::ACCEPT, "text/event-stream"));
    assert_eq!(open(board, browser).await.status(), 200);
    Ok(())
}

#[actix_rt::test]
async fn route_ends_its_stream() -> Result<(), crate::BoxError> {
    let cluster = LocalCluster::<Board>::start(1).await?;
    let board = cluster.node(1);
    let (log_out, logged_out) = tokio::sync::oneshot::channel::<()>();
    let events = EventStream::extract(&TestRequest::get().to_http_request()).await.expect("it has no id");
    let events = events.until(logged_out).until(std::future::pending::<()>());
    let mut body = events.follow(board, |after| board::Notes { after }).await.into_body();
    let mut next = async || poll_fn(|context| Pin::new(&mut body).poll_next(context)).await;
    assert!(next().await.is_some_and(|position| position.is_ok()));
    drop(log_out);
    board.pin(vec!["secret".to_owned()]).await?;
    assert!(next().await.is_none());
    Ok(())
}

#[actix_rt::test]
async fn stream_that_ends_at_once_tells_its_position() -> Result<(), crate::BoxError> {
    let cluster = LocalCluster::<Board>::start(1).await?;
    let events = EventStream::extract(&TestRequest::get().to_http_request()).await.expect("it has no id");
    let response =
        events.after(LogIndex::new(1)).until(ready(())).follow(cluster.node(1), |after| board::Notes { after });
    let body = actix_web::body::to_bytes(response.await.into_body()).await.expect("it ends in order");
    assert_eq!(body, "id: 1\n\n");
    Ok(())
}

#[actix_rt::test]
async fn dropped_body_ends_its_read() -> Result<(), crate::BoxError> {
    let cluster = LocalCluster::<Board>::start(1).await?;
    let budget = AnswerBudget::default();
    let response = open(cluster.node(1), TestRequest::get().app_data(budget.clone())).await;
    assert_eq!(budget.open_watches(), 1);
    drop(response);
    eventually_async("the watch ends", async || (budget.open_watches() == 0).then_some(())).await;
    Ok(())
}

#[test]
fn event_that_json_cannot_hold_is_named_and_passed() {
    let mut lines = Vec::new();
    write_event(EventId::after(LogIndex::new(7)), serde_json::to_string(&BTreeMap::from([((1, 2), 3)])), &mut lines);
    assert_eq!(
        lines,
        b"id: 7\nevent: unencodable\ndata: \"this event cannot be sent as JSON; the node's log says why\"\n\n"
    );
}
