//! Turns the batches of a feed into server-sent events.
//!
//! The stream always tells its position in an `id:` line: first of all, while it skips unwanted events, after a silence, and last of all.
//! Such a line without data fires no event in a browser, but becomes its `Last-Event-ID`.

use std::time::Duration;

use actix_web::web::Bytes;
use futures_util::stream::{LocalBoxStream, iter, unfold};
use futures_util::{Stream, StreamExt};
use raft_actor::LogIndex;

/// Maximum time without data. The position is then sent again. That keeps proxies from closing the connection, and fails if the
/// client has closed it.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// Maximum number of items that are sent together.
const ITEMS_MAX: usize = 64;

pub(super) enum Item {
    /// The lines for the events of the command at this index.
    Command(LogIndex, Vec<u8>),
    /// The client has all events through this index.
    Position(LogIndex),
    /// The stream ends for this reason.
    End(String),
}

/// Returns the lines of the items that follow an index, in chunks of whole events.
pub(super) fn lines(after: LogIndex, items: LocalBoxStream<'static, Item>) -> impl Stream<Item = Bytes> {
    let items = iter([Item::Position(after)]).chain(items);
    unfold((items.ready_chunks(ITEMS_MAX), after), |(mut items, mut position)| async move {
        let next = tokio::time::timeout(SILENCE_MAX, items.next()).await;
        let mut lines = Vec::new();
        for item in next.unwrap_or_else(|_silence| Some(vec![Item::Position(position)]))? {
            position = write_item(item, position, &mut lines);
        }
        Some((Bytes::from(lines), (items, position)))
    })
}

/// Returns the client's position after the item. An error becomes a comment, because the client learns the rest when it resumes.
fn write_item(item: Item, before: LogIndex, lines: &mut Vec<u8>) -> LogIndex {
    let (position, written) = match item {
        Item::Command(index, written) => (index, written),
        Item::Position(index) => (index, format!("id: {index}\n\n").into_bytes()),
        Item::End(why) => (before, format!("id: {before}\n: {}\n\n", why.replace(['\r', '\n'], " ")).into_bytes()),
    };
    if lines.is_empty() {
        *lines = written;
    } else {
        lines.extend(written);
    }
    position
}
