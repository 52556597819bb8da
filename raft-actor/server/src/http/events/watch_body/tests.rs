//! Tests a watch with pages of its own, in virtual time.

use std::cell::Cell;
use std::rc::Rc;

use actix_web::http::header::ACCEPT;
use actix_web::test::TestRequest;
use futures_util::FutureExt;
use tokio::time::sleep;

use super::*;

/// Returns the lines of change number `index`. The third one makes its page a large one.
fn change(index: u64, letter: &str) -> String {
    format!("id: {index}\ndata: {}\n\n", letter.repeat(if index == 3 { SMALL_WATCH_BYTES_MAX } else { 10 }))
}

fn changes(letter: &str) -> String {
    (1..=4).map(|index| change(index, letter)).collect()
}

/// Returns one page with the changes up to number 4.
fn page_after(after: LogIndex, letter: &str) -> Pages {
    let mut lines = Lines::default();
    for index in after.get() + 1..=4 {
        lines.bytes.extend(change(index, letter).bytes());
        lines.end_block(LogIndex::new(index));
    }
    let page = Page { bytes: lines.bytes.len(), position: LogIndex::new(4), encode: Box::new(|| lines) };
    stream::iter([Ok(page)]).boxed_local()
}

/// Opens a watch whose changes consist of the first letter, and of the second one whenever they are read again. Also returns the number
/// of reads.
fn open(
    budget: &AnswerBudget,
    letters: [&'static str; 2],
) -> (impl Stream<Item = io::Result<Bytes>> + use<>, Rc<Cell<usize>>) {
    let http = TestRequest::get().app_data(budget.clone()).to_http_request();
    let reads = Rc::new(Cell::new(0));
    let count = Rc::clone(&reads);
    let follow = move |after| page_after(after, letters[count.replace(count.get() + 1).min(1)]);
    (watch_body(&http, EventId::after(LogIndex::ZERO), Box::new(follow)), reads)
}

/// Reads a body, with a pause within the third change. Returns its whole changes, and whether it has ended in order.
async fn read(body: impl Stream<Item = io::Result<Bytes>>, pause: Duration) -> (String, bool) {
    let pause_at_third = async |(number, piece)| {
        sleep(if number == 2 { pause } else { Duration::ZERO }).await;
        piece
    };
    let pieces: Vec<io::Result<Bytes>> = body.enumerate().then(pause_at_third).collect().await;
    let bytes: Vec<u8> = pieces.iter().flatten().flatten().copied().collect();
    let text = String::from_utf8_lossy(&bytes);
    let is_change = |event: &&str| event.contains("data:") && event.ends_with("\n\n");
    (text.split_inclusive("\n\n").filter(is_change).collect(), pieces.iter().all(Result::is_ok))
}

#[actix_rt::test]
async fn stalled_watch_gives_its_page_back_and_then_sends_each_byte_once() {
    tokio::time::pause();
    let budget = AnswerBudget::default();
    let (body, reads) = open(&budget, ["ä", "ä"]);
    let claimed = async {
        sleep(STALL_MAX / 2).await;
        let during_short_stall = budget.waiting_bytes();
        sleep(STALL_MAX).await;
        [during_short_stall, budget.waiting_bytes()]
    };
    let (read, claimed) = tokio::join!(read(body, 2 * STALL_MAX), claimed);
    assert_eq!(read, (changes("ä"), true));
    assert_eq!(claimed, [changes("ä").len() as u64, 0]);
    assert_eq!(reads.get(), 2);
}

#[actix_rt::test]
async fn change_with_other_bytes_arrives_whole_or_breaks_the_stream() {
    tokio::time::pause();
    let budget = AnswerBudget::default();
    assert_eq!(read(open(&budget, ["a", "b"]).0, STALL_MAX / 2).await, (changes("a"), true));
    assert_eq!(read(open(&budget, ["a", "b"]).0, 2 * STALL_MAX).await, (change(1, "a") + &change(2, "a"), false));
}

#[actix_rt::test]
async fn watch_without_room_holds_no_page_until_there_is_room() {
    tokio::time::pause();
    let budget = AnswerBudget::default();
    let others = budget.claim(Share::Watches, usize::MAX).await;
    let (body, reads) = open(&budget, ["a", "b"]);
    let make_room = async {
        sleep(3 * SILENCE_MAX).await;
        assert_eq!(reads.get(), 1);
        drop(others);
    };
    assert_eq!(tokio::join!(read(body, Duration::ZERO), make_room).0, (changes("b"), true));
    assert_eq!(budget.waiting_bytes(), 0);
}

#[actix_rt::test]
async fn stalled_watch_gives_way_early_if_its_room_is_needed() {
    tokio::time::pause();
    let budget = AnswerBudget::default();
    let (_stalled, _) = open(&budget, ["a", "a"]);
    sleep(STALL_MAX / 10).await;
    assert!(budget.waiting_bytes() > 0);
    assert!(timeout(STALL_MAX / 2, budget.claim(Share::Watches, usize::MAX)).await.is_ok());
}

#[actix_rt::test]
async fn small_page_needs_no_room_and_only_an_event_source_gets_position_events() {
    let budget = AnswerBudget::default();
    let _others = budget.claim(Share::Watches, usize::MAX).await;
    for (accepted, event) in [("*/*", ""), ("text/event-stream", "event: position\ndata\n")] {
        let http = TestRequest::get().app_data(budget.clone()).insert_header((ACCEPT, accepted)).to_http_request();
        let body = watch_body(&http, EventId::after(LogIndex::new(3)), Box::new(|after| page_after(after, "a")));
        let pieces: Vec<Bytes> = body.map(|piece| piece.expect("it has no error")).collect().await;
        assert_eq!(pieces, [format!("id: 3\n{event}\n"), change(4, "a"), format!("id: 4\n{event}\n")]);
    }
}

#[actix_rt::test]
async fn watch_with_room_does_not_wait_behind_the_reads_of_others() {
    tokio::time::pause();
    let budget = AnswerBudget::default();
    let others = budget.claim(Share::Watches, usize::MAX).await;
    let (body, _) = open(&budget, ["a", "a"]);
    sleep(SILENCE_MAX / 2).await;
    let _permits = Vec::from_iter(std::iter::from_fn(|| budget.page_read().now_or_never()));
    drop(others);
    assert_eq!(timeout(SILENCE_MAX, read(body, Duration::ZERO)).await, Ok((changes("a"), true)));
}

#[actix_rt::test]
async fn page_of_many_small_events_waits_behind_no_large_page() {
    tokio::time::pause();
    let budget = AnswerBudget::default();
    let _others = budget.claim(Share::Watches, usize::MAX).await;
    let (_waiting, _) = open(&budget, ["a", "a"]);
    let expected: String = (4..1_000).map(|index| change(index, "a")).collect();
    let page = |_| {
        let mut lines = Lines::default();
        for index in 4..1_000 {
            lines.bytes.extend(change(index, "a").bytes());
            lines.end_block(LogIndex::new(index));
        }
        let page = Page { bytes: lines.bytes.len(), position: LogIndex::new(999), encode: Box::new(|| lines) };
        stream::iter([Ok(page)]).boxed_local()
    };
    let http = TestRequest::get().app_data(budget.clone()).to_http_request();
    let body = watch_body(&http, EventId::after(LogIndex::new(3)), Box::new(page));
    assert_eq!(timeout(SILENCE_MAX, read(body, Duration::ZERO)).await, Ok((expected, true)));
}
