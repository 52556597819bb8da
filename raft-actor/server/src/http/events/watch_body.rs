//! Sends the events of a watch within the budget.
//!
//! **A watch holds a large page only with a claim.** It can be read again from any position. So if the budget has no room for a page, the
//! watch drops it at once, waits for room, and reads it again. It does the same if its reader stops. A stalled watch therefore costs three
//! pieces. One that waits for longer than the feed keeps its events ends as compacted. A page that fits into one piece needs no claim.
//!
//! **No event is put together from two encodings.** Equal values may have other bytes, as a `HashMap` does. So a watch continues within a
//! command only if the bytes that it has sent are the same again. Otherwise it fails, and the client resumes after its last whole event.
//!
//! **The client always knows its position.** The watch tells it first of all, while it skips unwanted events, after a silence, and last of
//! all.

use std::hash::{DefaultHasher, Hasher};
use std::io;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use actix_web::HttpRequest;
use actix_web::web::Bytes;
use futures_util::{Stream, StreamExt, stream};
use raft_actor::LogIndex;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::event_id::EventId;
use super::lines::{Lines, Page, Pages, PositionForm};
use crate::http::answers::{AnswerBudget, Claim, SMALL_WATCH_BYTES_MAX, Share};
use crate::http::middleware::is_from_event_source;
use crate::http_server::ConnectionInUse;

#[cfg(test)]
mod tests;

/// Maximum number of bytes that the connection gets at once. Its buffer keeps that size, so this is a cost of each open stream.
const PIECE_BYTES: usize = 4 << 10;
/// The claim for a full page of about 1 MiB, before it is encoded.
const FULL_PAGE_BYTES: usize = 5 << 19;
/// Maximum time without data. The position is then sent again. That keeps proxies from closing the connection, and fails if the
/// client has closed it.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// How long a watch keeps its page for a reader that takes nothing, if other watches need the room, and if they do not.
const STALL_MAX_IF_NEEDED: Duration = Duration::from_millis(500);
const STALL_MAX: Duration = Duration::from_secs(10);
/// How long a slow reader keeps a page that other watches need the room of. It may then still finish its command.
const TURN_MAX: Duration = Duration::from_secs(2);

/// Returns the pages after an index.
pub(super) type Follow = Box<dyn Fn(LogIndex) -> Pages>;

type PieceSender = mpsc::Sender<io::Result<Bytes>>;

/// Returns the body of a watch for a client that has all events through `start`.
pub(super) fn watch_body(
    http: &HttpRequest,
    start: EventId,
    follow: Follow,
) -> impl Stream<Item = io::Result<Bytes>> + use<> {
    let budget = AnswerBudget::of(http);
    let form = if is_from_event_source(http) { PositionForm::NamedEvent } else { PositionForm::IdOnly };
    let (sender, mut receiver) = mpsc::channel(1);
    let counted = budget.open_watch();
    // The server does not poll the body of a stalled reader, so a task has to give the page back.
    actix_web::rt::spawn(async move {
        let _counted = counted;
        let mut watch = Watch { budget, sender: &sender, form, position: start, begun: None };
        tokio::select! {
            () = sender.closed() => {}
            () = watch.run(follow) => {}
        }
    });
    let connection = ConnectionInUse::of(http);
    stream::poll_fn(move |context| if connection.is_blocked() { Poll::Pending } else { receiver.poll_recv(context) })
}

struct Watch<'a> {
    budget: AnswerBudget,
    sender: &'a PieceSender,
    form: PositionForm,
    /// The client's position after the last block that was sent completely.
    position: EventId,
    /// Set while the watch has dropped a block that it has sent in part. Nothing may come before the rest.
    begun: Option<BegunBlock>,
}

/// The part of a block that was sent.
#[derive(PartialEq, Eq)]
struct BegunBlock {
    index: LogIndex,
    bytes: usize,
    hash: u64,
}

impl BegunBlock {
    fn new(index: LogIndex, sent: &[u8]) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(sent);
        Self { index, bytes: sent.len(), hash: hasher.finish() }
    }

    fn is_continued_by(&self, lines: &Lines) -> bool {
        let Some(first) = lines.blocks.first() else { return false };
        self.bytes < first.end && *self == Self::new(first.index, &lines.bytes[..self.bytes])
    }
}

/// Why a watch drops its pages.
enum Interruption {
    /// The budget has no room, or the reader is behind. The dropped page has needed this many bytes.
    Dropped { needed: usize },
    /// The watch cannot go on, for this reason.
    Ended(Option<String>),
}

impl Watch<'_> {
    async fn run(&mut self, follow: Follow) {
        self.send(Ok(self.form.lines(self.position, None).into())).await;
        let mut claim = None;
        let why = loop {
            match self.send_pages(follow(self.position.index), claim).await {
                Interruption::Ended(why) => break why,
                Interruption::Dropped { needed } => {
                    // Only a watch whose reader takes bytes asks for room. The page may have grown until there is some.
                    drop(self.sender.reserve().await);
                    let is_small = 2 * needed <= SMALL_WATCH_BYTES_MAX;
                    let bytes = if is_small { 2 * needed } else { needed.max(FULL_PAGE_BYTES) };
                    let room = self.budget.claim(Share::Watches, bytes);
                    claim = Some(self.with_heartbeats(room).await);
                }
            }
        };
        let last = match self.begun {
            None => Ok(self.form.lines(self.position, why.as_deref()).into()),
            Some(_) => Err(io::Error::other("a watch cannot complete an event, so its client has to resume")),
        };
        self.send(last).await;
    }

    /// `claim` is for the first page.
    async fn send_pages(&mut self, mut pages: Pages, mut claim: Option<Claim>) -> Interruption {
        // The first page comes at once. Later ones come from waiting reads, which the node answers one after the other.
        // A full claim covers that read, and must not lie idle while thousands of other watches wait for a permit.
        let is_covered = claim.as_ref().is_some_and(|claim| claim.bytes() >= FULL_PAGE_BYTES);
        let permit = if is_covered { None } else { Some(self.with_heartbeats(self.budget.page_read()).await) };
        let mut first = timeout(SILENCE_MAX, pages.next()).await.ok();
        drop(permit);
        loop {
            let next = match first.take() {
                Some(first) => first,
                None => self.with_heartbeats(pages.next()).await,
            };
            let page = match next {
                Some(Ok(page)) => page,
                Some(Err(why)) => return Interruption::Ended(Some(why)),
                None => return Interruption::Ended(None),
            };
            if let Err(interruption) = self.send_page(page, claim.take()).await {
                return interruption;
            }
        }
    }

    async fn send_page(&mut self, page: Page, earlier: Option<Claim>) -> Result<(), Interruption> {
        // JSON is seldom twice as large as the page.
        let estimate = 2 * page.bytes;
        let mut claim = earlier;
        let mut turn = None;
        if page.bytes > PIECE_BYTES {
            claim = Some(self.claim_now(estimate, claim)?);
            // Watches take turns, so that other requests, such as health checks, are answered between two large pages.
            turn = Some(self.budget.watch_turn().await);
            tokio::task::yield_now().await;
        }
        let lines = self.encode(page);
        drop(turn);
        let sent = match &self.begun {
            Some(begun) if begun.is_continued_by(&lines) => begun.bytes,
            Some(_) => return Err(Interruption::Ended(None)),
            None => 0,
        };
        if lines.bytes.len() <= PIECE_BYTES && sent == 0 {
            drop(claim);
            self.send_small(lines).await;
            return Ok(());
        }
        let mut claim = self.claim_now(lines.bytes.len(), claim)?;
        claim.shrink_to(lines.bytes.len());
        let is_sent = self.send_in_pieces(&lines, sent, &claim).await;
        if is_sent { Ok(()) } else { Err(Interruption::Dropped { needed: estimate.max(lines.bytes.len()) }) }
    }

    fn claim_now(&self, needed: usize, earlier: Option<Claim>) -> Result<Claim, Interruption> {
        self.budget.try_claim(Share::Watches, needed, earlier).ok_or(Interruption::Dropped { needed })
    }

    /// Returns the lines of a page. They end with its position, if that lies beyond its events.
    fn encode(&self, page: Page) -> Lines {
        let mut lines = (page.encode)();
        let reached = lines.blocks.last().map_or(self.position.index, |block| block.index);
        if page.position > reached {
            lines.bytes.extend(self.form.lines(EventId::after(page.position), None).bytes());
            lines.end_block(page.position);
        }
        lines.bytes.shrink_to_fit();
        lines
    }

    async fn send_small(&mut self, Lines { bytes, blocks }: Lines) {
        if let Some(last) = blocks.last() {
            self.position = EventId::after(last.index);
        }
        // An empty piece would end the body.
        if !bytes.is_empty() {
            self.send(Ok(bytes.into())).await;
        }
    }

    /// Sends the lines after the first `sent` bytes. Returns `false` if the watch has to give the rest up.
    async fn send_in_pieces(&mut self, lines: &Lines, mut sent: usize, claim: &Claim) -> bool {
        let turn_ends = Instant::now() + TURN_MAX;
        let mut block_start = 0;
        let mut blocks = &lines.blocks[..];
        self.begun = None;
        while let Some(block) = blocks.first() {
            let gives_way =
                sent == block_start && sent > 0 && Instant::now() >= turn_ends && self.is_room_needed(claim);
            if gives_way || !self.wait_for_reader(claim).await {
                self.begun =
                    (sent > block_start).then(|| BegunBlock::new(block.index, &lines.bytes[block_start..sent]));
                return false;
            }
            // A piece has whole blocks, or else a part of the next one. It is a copy, so that it does not keep the page in memory.
            let mut end = sent + PIECE_BYTES;
            let (whole, rest) = blocks.split_at(blocks.partition_point(|block| block.end <= end));
            if let Some(last) = whole.last() {
                end = last.end;
                block_start = end;
                self.position = EventId::after(last.index);
            }
            if end > sent {
                self.send(Ok(Bytes::copy_from_slice(&lines.bytes[sent..end]))).await;
            }
            sent = end;
            blocks = rest;
        }
        true
    }

    /// Waits until the reader can take a piece. Returns `false` if it has stalled for too long.
    async fn wait_for_reader(&self, claim: &Claim) -> bool {
        let gives_up_at = Instant::now() + STALL_MAX;
        while timeout(STALL_MAX_IF_NEEDED, self.sender.reserve()).await.is_err() {
            if self.is_room_needed(claim) || Instant::now() >= gives_up_at {
                return false;
            }
        }
        true
    }

    /// Returns whether the share of this claim lacks the room for another page.
    fn is_room_needed(&self, claim: &Claim) -> bool {
        let page_bytes = if self.budget.is_small(claim) { SMALL_WATCH_BYTES_MAX } else { FULL_PAGE_BYTES };
        !self.budget.has_room(Share::Watches, page_bytes)
    }

    /// Waits for `next`, and sends the position after each silence.
    async fn with_heartbeats<T>(&self, next: impl Future<Output = T>) -> T {
        let mut next = pin!(next);
        loop {
            if let Ok(value) = timeout(SILENCE_MAX, &mut next).await {
                return value;
            }
            if self.begun.is_none() {
                // A reader that has not taken the last piece needs no heartbeat.
                let _ = self.sender.try_send(Ok(self.form.lines(self.position, None).into()));
            }
        }
    }

    async fn send(&self, piece: io::Result<Bytes>) {
        // The task of the watch ends when the body is dropped.
        let _ = self.sender.send(piece).await;
    }
}
