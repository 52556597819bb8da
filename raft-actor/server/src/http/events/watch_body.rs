//! Sends the events of a watch, and gives their memory back while the reader does not take them.
//!
//! A watch can be read again from any position. So one that has to wait for its reader keeps its events only for a moment,
//! and only if the budget has room. Otherwise it drops them, and reads them again when the reader is ready. A watch is
//! therefore never refused or ended for lack of memory, and one that is stalled costs two pieces.
//!
//! Watches take turns to encode their changes. So other requests, such as health checks, are answered in between when many
//! watches get a large value at once.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::ops::Range;
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use actix_web::HttpRequest;
use actix_web::web::Bytes;
use futures_util::{Stream, stream};
use raft_actor::LogIndex;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::timeout;

use crate::http::answers::{AnswerBudget, Claim, PIECE_BYTES, Share};

/// What a stream of changes holds besides the lines that it has returned: a page of the feed, which has up to 1 MiB and
/// one more value.
const PAGE_BYTES: usize = 2 << 20;
/// How long a watch keeps its events for a reader that takes nothing, and how long it waits for room in the budget.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// Number of pieces that wait for the connection. With two, a stream that was opened again gets past its first line and
/// sends a piece of a change, also without room in the budget.
const QUEUED_PIECES: usize = 2;

type PieceSender = mpsc::Sender<io::Result<Bytes>>;

/// Returns the body of a watch. `open` returns the server-sent events after an index, in chunks of whole events. It is
/// called again with the last `id:` that was sent, as a client would resume.
pub(super) fn watch_body<Chunks, Open>(
    http: &HttpRequest,
    after: LogIndex,
    open: Open,
) -> impl Stream<Item = io::Result<Bytes>> + use<Chunks, Open>
where
    Chunks: Stream<Item = Bytes> + 'static,
    Open: Fn(LogIndex) -> Chunks + 'static,
{
    let budget = AnswerBudget::of(http);
    let (sender, mut receiver) = mpsc::channel(QUEUED_PIECES);
    let counted = budget.open_watch();
    actix_web::rt::spawn(async move {
        let _counted = counted;
        let mut watch = WatchSender { budget, sender: &sender, position: Position { after, begun: None }, claim: None };
        tokio::select! {
            () = sender.closed() => {}
            () = watch.run(open) => {}
        }
    });
    stream::poll_fn(move |context| receiver.poll_recv(context))
}

/// How far a watch has been sent.
struct Position {
    /// The id of the last event that was sent completely.
    after: LogIndex,
    /// The id of an event that was sent in part, and the number of its bytes that were sent.
    begun: Option<(Option<LogIndex>, usize)>,
}

struct WatchSender<'a> {
    budget: AnswerBudget,
    sender: &'a PieceSender,
    position: Position,
    claim: Option<Claim>,
}

/// Why a stream of chunks is dropped.
enum Interruption {
    /// The reader is behind. The dropped changes needed this many bytes of the budget, if there were any.
    ReaderIsBehind(Option<usize>),
    Ended,
}

impl WatchSender<'_> {
    async fn run<Chunks: Stream<Item = Bytes>>(&mut self, open: impl Fn(LogIndex) -> Chunks) {
        while let Interruption::ReaderIsBehind(needed) = self.send_chunks(open(self.position.after)).await {
            self.claim = None;
            drop(self.sender.reserve_many(QUEUED_PIECES).await);
            if let Some(bytes) = needed {
                self.claim = timeout(WAIT_MAX, self.budget.claim(Share::Watches, bytes)).await.ok();
            }
        }
        self.claim = None;
        if self.position.begun.is_some() {
            let _ = self.sender.send(Err(io::Error::other("a watch has ended within a change"))).await;
        }
    }

    async fn send_chunks(&mut self, chunks: impl Stream<Item = Bytes>) -> Interruption {
        let mut chunks = pin!(chunks);
        let mut expects_changes = self.claim.is_some();
        while let Some((chunk, turn)) = self.next_in_turn(chunks.as_mut()).await {
            let mut turn = Some(turn);
            let Some(mut batch) = Batch::resume(chunk, &self.position) else { break };
            let needed = batch.chunk.len() + PAGE_BYTES;
            expects_changes &= !batch.has_changes();
            while !batch.events.is_empty() {
                if turn.is_some() && self.sender.capacity() == 0 {
                    // The turn lasts for as long as the connection takes the pieces at once.
                    tokio::task::yield_now().await;
                }
                let Ok(slot) = self.sender.try_reserve() else {
                    turn = None;
                    self.claim = self.budget.try_claim(Share::Watches, needed, self.claim.take());
                    if self.claim.is_some() && matches!(timeout(WAIT_MAX, self.sender.reserve()).await, Ok(Ok(_))) {
                        continue;
                    }
                    return Interruption::ReaderIsBehind(batch.has_changes().then_some(needed));
                };
                slot.send(Ok(batch.take_piece(&mut self.position)));
            }
            // A claim that was made before the stream was opened is kept until its changes have arrived.
            if !expects_changes {
                self.claim = None;
            }
        }
        Interruption::Ended
    }

    /// Returns the next chunk, and the turn in which it was encoded. While there is none, other watches have the turn.
    async fn next_in_turn(
        &self,
        mut chunks: Pin<&mut impl Stream<Item = Bytes>>,
    ) -> Option<(Bytes, OwnedSemaphorePermit)> {
        loop {
            let turn = self.budget.watch_turn().await;
            if let Poll::Ready(chunk) = poll_fn(|context| Poll::Ready(chunks.as_mut().poll_next(context))).await {
                return Some((chunk?, turn));
            }
            drop(turn);
            // Sleep until the stream wakes this task.
            let mut is_woken = false;
            poll_fn(|_| if std::mem::replace(&mut is_woken, true) { Poll::Ready(()) } else { Poll::Pending }).await;
        }
    }
}

/// A chunk, and those of its events that are not sent yet.
struct Batch {
    chunk: Bytes,
    events: VecDeque<Event>,
}

/// The lines of a chunk up to an empty one: a change, a position or a comment. All changes of a transaction count as
/// one, because only the last has an id from which the stream can be opened again.
#[derive(Default)]
struct Event {
    bytes: Range<usize>,
    id: Option<LogIndex>,
    is_change: bool,
}

impl Batch {
    /// Finds the events of a chunk. If a change was sent in part, nothing may come before its rest. Returns `None` if the
    /// chunk continues with another change.
    fn resume(chunk: Bytes, position: &Position) -> Option<Self> {
        let mut events = VecDeque::new();
        let mut event = Event::default();
        for line in str::from_utf8(&chunk).ok()?.split_inclusive('\n') {
            event.bytes.end += line.len();
            event.is_change |= line.starts_with("data:");
            if let Some(id) = line.strip_prefix("id:") {
                event.id = id.trim().parse().ok().map(LogIndex::new);
            }
            let end = event.bytes.end;
            if (line == "\n" && (event.id.is_some() || !event.is_change)) || end == chunk.len() {
                events.push_back(std::mem::replace(&mut event, Event { bytes: end..end, ..Event::default() }));
            }
        }
        if let Some((id, sent)) = position.begun {
            events.drain(..events.iter().take_while(|event| !event.is_change).count());
            if events.front().is_some_and(|first| first.id != id || first.bytes.len() <= sent) {
                return None;
            }
        }
        Some(Self { chunk, events })
    }

    fn has_changes(&self) -> bool {
        self.events.iter().any(|event| event.is_change)
    }

    /// Returns whole events that fit into a piece, or else a part of the first one. The piece is a copy, so that it does
    /// not keep the chunk in memory.
    fn take_piece(&mut self, position: &mut Position) -> Bytes {
        let first = &self.events[0];
        let sent = position.begun.take().map_or(0, |(_, sent)| sent);
        let start = first.bytes.start + sent;
        let mut end = start + PIECE_BYTES;
        if first.bytes.end > end {
            position.begun = Some((first.id, sent + PIECE_BYTES));
        } else {
            let fitting = self.events.iter().take_while(|event| event.bytes.end <= end).count();
            for event in self.events.drain(..fitting) {
                end = event.bytes.end;
                position.after = event.id.unwrap_or(position.after);
            }
        }
        Bytes::copy_from_slice(&self.chunk[start..end])
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;

    use actix_web::test::TestRequest;
    use futures_util::StreamExt;

    use super::*;

    /// Returns the lines of change number `index`. Every third one needs several pieces.
    fn change(index: u64) -> String {
        format!("id: {index}\ndata: {}\n\n", "ä".repeat(if index.is_multiple_of(3) { PIECE_BYTES } else { 10 }))
    }

    /// Returns a stream that tells its position, and then has the changes up to number 4.
    fn changes_after(after: LogIndex) -> impl Stream<Item = Bytes> {
        let changes: String = (after.get() + 1..=4).map(change).collect();
        stream::iter([format!("id: {after}\n\n").into(), changes.into()])
    }

    async fn after_other_tasks<T>(piece: T) -> T {
        for _ in 0..5 {
            tokio::task::yield_now().await;
        }
        piece
    }

    /// Returns the changes that a body contains, and whether it has ended in order.
    async fn read(body: impl Stream<Item = io::Result<Bytes>>) -> (String, bool) {
        let pieces: Vec<_> = body.collect().await;
        let bytes: Vec<u8> = pieces.iter().flatten().flatten().copied().collect();
        let text = String::from_utf8_lossy(&bytes);
        (
            text.split_inclusive("\n\n").filter(|event| event.contains("data:")).collect(),
            pieces.iter().all(Result::is_ok),
        )
    }

    #[actix_rt::test]
    async fn watch_without_room_sends_each_byte_once() {
        let budget = AnswerBudget::default();
        let _others = budget.try_claim(Share::Watches, usize::MAX, None).expect("all of the share");
        let http = TestRequest::get().app_data(budget).to_http_request();
        let opened = Rc::new(Cell::new(0));
        let count = Rc::clone(&opened);
        let body = watch_body(&http, LogIndex::ZERO, move |after| {
            count.update(|count| count + 1);
            changes_after(after)
        });
        // The reader is slower than the watch.
        let body = body.then(after_other_tasks);
        assert_eq!(read(body).await, ((1..=4).map(change).collect(), true));
        assert!(opened.get() > 1, "it has dropped its events instead of waiting with them");
    }

    #[actix_rt::test]
    async fn waiting_watch_counts_its_page_and_then_gives_it_back() {
        let budget = AnswerBudget::default();
        let http = TestRequest::get().app_data(budget.clone()).to_http_request();
        let body = watch_body(&http, LogIndex::ZERO, changes_after);
        while budget.waiting_bytes() == 0 {
            tokio::task::yield_now().await;
        }
        let changes: String = (1..=4).map(change).collect();
        assert_eq!(budget.waiting_bytes(), (changes.len() + PAGE_BYTES) as u64);
        drop(budget.claim(Share::Watches, usize::MAX).await);
        assert_eq!(read(body).await, (changes, true));
        assert_eq!(budget.waiting_bytes(), 0);
    }

    #[actix_rt::test]
    async fn watch_that_cannot_complete_a_change_ends_with_an_error() {
        let budget = AnswerBudget::default();
        let _others = budget.try_claim(Share::Watches, usize::MAX, None).expect("all of the share");
        let http = TestRequest::get().app_data(budget).to_http_request();
        let has_leader = Cell::new(true);
        let open = move |after| changes_after(after).take(if has_leader.replace(false) { 2 } else { 1 });
        let (text, is_in_order) = read(watch_body(&http, LogIndex::new(2), open).then(after_other_tasks)).await;
        assert!(!is_in_order && !text.ends_with('\n'));
    }
}
