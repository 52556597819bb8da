//! Copies of all shards that fit together, made while the shards go on (a consistent cut, after Lai and Yang).
//!
//! Each backup has a higher number than all before it. A shard copies its state when it first hears that number: from the backup
//! itself, from a delivery, or from an acknowledgement. It does so *before* it applies that command.
//!
//! - **Nothing is received that was not sent.** A message that was sent after the sender's copy travels with the number. So the receiver
//!   applies it after its own copy.
//! - **Nothing sent is lost.** A message that was received after the receiver's copy is acknowledged with the number. So the sender's
//!   copy still has it in its queue, and delivers it after a restore.
//!
//! The copy is part of the replicated state, so a backup outlasts failovers and moves.

use std::time::Duration;

use bytes::Bytes;
use raft_actor::{ApplyContext, remote};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::batch::Piece;
use super::protocol::Refusal;
use super::queues::Queue;
use super::timeline::Timeline;
use super::{Contents, ShardState};
use crate::types::{EntityTypes, Key};

/// How long a shard keeps a copy after it has last heard from its backup.
pub(crate) const COPY_LIFETIME: Duration = Duration::from_secs(600);

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct CutCopy<T> {
    contents: Contents<T>,
    version: u32,
    pub(super) expires: Duration,
}

/// A part of a shard in a backup.
#[derive(Serialize, Deserialize)]
pub(super) enum Page {
    Head { version: u32, timeline: Timeline, received: Vec<(u32, u64)> },
    Queues(Vec<(u32, Queue)>),
    Entities { name: Key, entities: Vec<Bytes> },
}

/// Where a page begins. Entity types follow each other in the order of their names.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum PageStart {
    Head,
    Queues(u32),
    Entities(Key, u32),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ExportedPiece {
    pub(crate) piece: Piece,
    /// The hash of the whole page. Two members may encode it differently, so their pieces must not be mixed.
    pub(crate) hash: u64,
    pub(crate) entities: u64,
    pub(crate) next: Option<PageStart>,
}

impl<T: EntityTypes> ShardState<T> {
    pub(super) fn make_cut(&mut self, cut: u64, ctx: &ApplyContext<'_>) {
        if cut > self.cut {
            let contents = Contents { timeline: self.contents.timeline.stopped_before(ctx), ..self.contents.clone() };
            self.copy = Some(CutCopy { contents, version: ctx.version(), expires: ctx.time() + COPY_LIFETIME });
            self.cut = cut;
        }
    }

    pub(super) fn keep_copy(&mut self, cut: u64, ctx: &ApplyContext<'_>) -> Result<(), Refusal> {
        self.make_cut(cut, ctx);
        self.copy.as_mut().filter(|_| cut == self.cut).ok_or(Refusal::Superseded)?.expires = ctx.time() + COPY_LIFETIME;
        Ok(())
    }

    pub(super) fn export(&self, cut: u64, start: PageStart, offset: usize) -> Result<ExportedPiece, Refusal> {
        let (page, next) = self.copy.as_ref().filter(|_| cut == self.cut).ok_or(Refusal::Superseded)?.page(start)?;
        let entities = if let Page::Entities { entities, .. } = &page { entities.len() as u64 } else { 0 };
        let encoded = remote::encode_request(page).map_err(|_| Refusal::QueryFailed)?;
        Ok(ExportedPiece { piece: Piece::of(&encoded, offset), hash: xxh3_64(&encoded), entities, next })
    }
}

impl<T: EntityTypes> CutCopy<T> {
    fn page(&self, start: PageStart) -> Result<(Page, Option<PageStart>), Refusal> {
        let Contents { entities, queues, inboxes, timeline } = &self.contents;
        let type_after = |name: &str| {
            let later = entities.tables().filter(|table| table.count() > 0 && table.name() > name);
            later.map(|table| table.name()).min().map(|name| PageStart::Entities(name.into(), 0))
        };
        Ok(match start {
            PageStart::Head => {
                let received = inboxes.iter().map(|(from, inbox)| (*from, inbox.received)).collect();
                (Page::Head { version: self.version, timeline: timeline.clone(), received }, Some(PageStart::Queues(0)))
            }
            PageStart::Queues(first) => {
                let page = queues.page_from(first);
                let next = page.last().map(|(last, _)| PageStart::Queues(last + 1)).or_else(|| type_after(""));
                (Page::Queues(page), next)
            }
            PageStart::Entities(name, position) => {
                let table = entities.tables().find(|table| table.name() == name).ok_or(Refusal::Malformed)?;
                let entities = table.export(position)?;
                let end = position + entities.len() as u32;
                let next = if u64::from(end) < table.count() {
                    Some(PageStart::Entities(name.clone(), end))
                } else {
                    type_after(&name)
                };
                (Page::Entities { name, entities }, next)
            }
        })
    }
}
