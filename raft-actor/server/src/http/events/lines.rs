//! Turns the batches of a feed into the lines of server-sent events.

use std::fmt::Display;

use futures_util::StreamExt;
use futures_util::stream::{BoxStream, LocalBoxStream};
use raft_actor::LogIndex;
use raft_actor::client::FeedBatch;
use raft_actor::prelude::FeedEvent;

use super::event_id::EventId;

/// The pages of a feed, and the reason why they have ended.
pub(super) type Pages = LocalBoxStream<'static, Result<Page, String>>;

/// A batch without the type of its events.
pub(super) struct Page {
    /// The size of the answer that has brought it.
    pub(super) bytes: usize,
    /// The index through which a client has all events after this page.
    pub(super) position: LogIndex,
    pub(super) encode: Box<dyn FnOnce() -> Lines>,
}

/// The lines of a page, in blocks. A block has the events of one command, or a position, so a stream can be opened again after it.
#[derive(Default)]
pub(super) struct Lines {
    pub(super) bytes: Vec<u8>,
    pub(super) blocks: Vec<Block>,
}

#[derive(Clone, Copy)]
pub(super) struct Block {
    /// The client's position after this block.
    pub(super) index: LogIndex,
    /// The offset after its last byte.
    pub(super) end: usize,
}

impl Lines {
    /// Makes a block of the bytes since the last one.
    pub(super) fn end_block(&mut self, index: LogIndex) {
        self.blocks.push(Block { index, end: self.bytes.len() });
    }
}

/// `write` appends the lines for the events of one command.
pub(super) fn pages<E: 'static, Error: Display + 'static>(
    batches: BoxStream<'static, Result<FeedBatch<E>, Error>>,
    write: impl Fn(&[FeedEvent<E>], &mut Vec<u8>) + Copy + 'static,
) -> Pages {
    let page_of = move |batch: Result<FeedBatch<E>, Error>| {
        let FeedBatch { events, position, encoded_bytes, .. } = batch.map_err(|error| error.to_string())?;
        let encode = move || {
            let mut lines = Lines::default();
            for command in events.chunk_by(|one, next| one.index == next.index) {
                write(command, &mut lines.bytes);
                lines.end_block(command[0].index);
            }
            lines
        };
        Ok(Page { bytes: encoded_bytes, position, encode: Box::new(encode) })
    };
    batches.map(page_of).boxed_local()
}

/// How a stream tells its position, which becomes the client's `Last-Event-ID`.
#[derive(Clone, Copy)]
pub(super) enum PositionForm {
    /// An `id` without data, which is no event.
    IdOnly,
    /// An event of the type `position`, because Firefox ignores an `id` without data. The field `data` has neither a value nor a colon,
    /// so that a client which takes each line with `data:` for an event passes over it.
    NamedEvent,
}

impl PositionForm {
    /// Returns the lines for a position. `end` is why the stream ends there. It is only a comment, because the client learns the rest when
    /// it resumes.
    pub(super) fn lines(self, id: EventId, end: Option<&str>) -> String {
        let event = match self {
            Self::IdOnly => "",
            Self::NamedEvent => "event: position\ndata\n",
        };
        let comment = end.map(|why| format!(": {}\n", why.replace(['\r', '\n'], " "))).unwrap_or_default();
        format!("id: {id}\n{event}{comment}\n")
    }
}
