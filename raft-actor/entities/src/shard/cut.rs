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

use std::cell::RefCell;
use std::sync::{Arc, mpsc};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use imbl::OrdSet;
use raft_actor::ApplyContext;
use raft_actor::internal::remote;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::any_table::{AnyTable, table_number};
use super::keyed_calls::PAGE_BYTES;
use super::lives::Lives;
use super::old_rules::OldRule;
use super::old_rules::keys::SavedCall;
use super::queues::Queue;
use super::set_aside::SetAside;
use super::state::{Contents, CutCopy, Outside, ShardState};
use crate::protocol::batch::{Address, BYTES_MAX, Piece};
use crate::protocol::{EntityId, ExportedPiece, Key, PageStart, Refusal, Timeline};

/// How long a query waits for its page. Calls wait meanwhile.
const PAGE_WAIT_MAX: Duration = Duration::from_millis(2);
/// How long a shard keeps a copy after it has last heard from its backup.
pub(crate) const COPY_LIFETIME: Duration = Duration::from_secs(600);

/// A part of a shard in a backup.
#[derive(Serialize, Deserialize)]
pub(super) enum Page {
    Head {
        version: u32,
        timeline: Timeline,
        received: Vec<(u32, u64)>,
        #[serde(default)]
        commands: Bytes,
        #[serde(default)]
        lives: Box<Lives>,
        #[serde(default)]
        last_job: u64,
        /// No entity of the restored shard sees an earlier date.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        date: Option<SystemTime>,
    },
    /// It is left out if it would be empty. Version 0.1.2 refuses it.
    Unfinished {
        set_aside: SetAside,
        draining: OrdSet<EntityId>,
    },
    /// It is left out if it would be empty. Builds without jobs refuse it.
    Outside(Box<Outside>),
    JobMessages(Vec<(usize, u64, Bytes)>),
    KeyedCalls(Vec<SavedCall>),
    /// It takes the place of `KeyedCalls` from revision 5 on.
    Keys(Bytes),
    Queues(Vec<(u32, Queue)>),
    Entities {
        name: Key,
        entities: Vec<Bytes>,
    },
}

/// Finds the entities that exist in the pages of a backup. It needs none of their types.
#[derive(Debug, Default)]
pub(crate) struct PageReader {
    /// The entities of the present shard that are deleted, and are in its pages only for their outboxes.
    draining: OrdSet<EntityId>,
}

impl PageReader {
    /// Takes the next page, and returns the name of a type with encoded entities of it. Returns `None` if the page cannot be decoded.
    pub(crate) fn entities_in(&mut self, page: &[u8]) -> Option<(Key, Vec<Bytes>)> {
        match remote::decode_answer(page).ok()? {
            Page::Head { .. } => self.draining.clear(),
            Page::Unfinished { draining, .. } => self.draining = draining,
            Page::Entities { name, mut entities } => {
                if !self.draining.is_empty() {
                    entities.retain(|encoded| !self.draining.contains(&EntityId::of(&name, Address::of(encoded).key)));
                }
                return Some((name, entities));
            }
            // These pages have only the library's own data.
            Page::Outside(_) | Page::JobMessages(_) | Page::KeyedCalls(_) | Page::Keys(_) | Page::Queues(_) => {}
        }
        Some(Default::default())
    }
}

impl ShardState {
    pub(super) fn make_cut(&mut self, cut: u64, ctx: &ApplyContext<'_>) {
        if cut > self.cut {
            let mut contents =
                Contents { timeline: self.contents.timeline.stopped_before(ctx), ..self.contents.clone() };
            // A backup has no deleted entities.
            contents.lives.forget_due(Duration::MAX, &contents.tables, &mut Default::default());
            self.copy = Some(CutCopy {
                contents: Arc::new(contents),
                commands: ctx.nesting.listed_commands(),
                version: ctx.version(),
                expires: ctx.time() + COPY_LIFETIME,
                date: ctx.nesting.date_and_seed().map(|given| given.now()),
            });
            self.cut = cut;
        }
    }

    pub(super) fn keep_copy(&mut self, cut: u64, ctx: &ApplyContext<'_>) -> Result<(), Refusal> {
        self.make_cut(cut, ctx);
        if cut != self.cut {
            return Err(Refusal::Superseded);
        }
        let copy = self.copy.as_mut().ok_or(Refusal::Superseded)?;
        copy.expires = ctx.time() + COPY_LIFETIME;
        Ok(())
    }
}

struct EncodedPage {
    bytes: Bytes,
    hash: u64,
    entities: u64,
    next: Option<PageStart>,
}

enum PageWork {
    Running(mpsc::Receiver<Result<EncodedPage, Refusal>>),
    Done(Result<EncodedPage, Refusal>),
}

/// Encodes the pages of a backup, each once and on a thread of its own. So a large entity holds up no call.
pub(super) struct Exporter {
    may_start_threads: bool,
    /// The cut and the page that were asked for last.
    last: RefCell<Option<((u64, PageStart), PageWork)>>,
}

impl Exporter {
    pub(super) fn new(may_start_threads: bool) -> Self {
        Self { may_start_threads, last: RefCell::default() }
    }

    pub(super) fn clear(&mut self) {
        *self.last.get_mut() = None;
    }

    pub(super) fn export(
        &self,
        state: &ShardState,
        cut: u64,
        start: PageStart,
        offset: usize,
    ) -> Result<ExportedPiece, Refusal> {
        if cut != state.cut {
            return Err(Refusal::Superseded);
        }
        let copy = state.copy.as_ref().ok_or(Refusal::Superseded)?;
        let mut last = self.last.borrow_mut();
        let wanted = (cut, start.clone());
        last.take_if(|(page, _)| *page != wanted);
        let (_, work) = last.get_or_insert_with(|| {
            let (done, result) = mpsc::channel();
            let own_copy = copy.clone();
            let own_start = start.clone();
            let encode = move || drop(done.send(own_copy.encode_page(own_start)));
            // A host of version 0.1.2 would not ask again.
            let has_thread = self.may_start_threads
                && !state.follows(OldRule::FirstFormats)
                && std::thread::Builder::new().name("raft-backup".to_owned()).spawn(encode).is_ok();
            (wanted, if has_thread { PageWork::Running(result) } else { PageWork::Done(copy.encode_page(start)) })
        });
        if let PageWork::Running(result) = work {
            match result.recv_timeout(PAGE_WAIT_MAX) {
                Err(mpsc::RecvTimeoutError::Timeout) => {}
                ended => *work = PageWork::Done(ended.unwrap_or(Err(Refusal::QueryFailed))),
            }
        }
        match work {
            PageWork::Running(_) => Err(Refusal::NotYet),
            PageWork::Done(Err(refusal)) => Err(*refusal),
            PageWork::Done(Ok(EncodedPage { bytes, hash, entities, next })) => Ok(ExportedPiece {
                piece: Piece::of(bytes, offset, BYTES_MAX),
                hash: *hash,
                entities: *entities,
                next: next.clone(),
            }),
        }
    }
}

/// Encodes the entities from this position on, as many as fill a page.
fn encode_entities(table: &dyn AnyTable, first: u32) -> Result<Vec<Bytes>, Refusal> {
    let mut page = Vec::new();
    let mut bytes = 0;
    for position in first..table.keys().count() {
        if let Err(error) = table.get(position).check_written() {
            crate::log::error!(entity_type = table.name(), error, "a backup fails, because it would lose values");
            return Err(Refusal::QueryFailed);
        }
        let encoded = table.share(position).encode(table.keys().at(position).clone()).ok();
        let encoded = encoded.filter(|encoded| table.decode(encoded).is_ok()).ok_or(Refusal::QueryFailed)?;
        bytes += encoded.len();
        page.push(encoded);
        if bytes >= BYTES_MAX / 4 {
            break;
        }
    }
    Ok(page)
}

impl CutCopy {
    fn encode_page(&self, start: PageStart) -> Result<EncodedPage, Refusal> {
        let (mut page, next) = self.page(start)?;
        let entities = if let Page::Entities { entities, .. } = &page { entities.len() as u64 } else { 0 };
        let bytes = remote::encode_answer(&mut page).map_err(|_| Refusal::QueryFailed)?;
        Ok(EncodedPage { hash: xxh3_64(&bytes), bytes, entities, next })
    }

    fn page(&self, start: PageStart) -> Result<(Page, Option<PageStart>), Refusal> {
        let Contents { tables, queues, inboxes, timeline, set_aside, lives, draining, last_job, outside } =
            &*self.contents;
        let after_unfinished = || if outside.is_unused() { PageStart::Queues(0) } else { PageStart::Outside };
        let type_after = |name: &str| {
            let later = tables.iter().filter(|table| table.keys().count() > 0 && table.name() > name);
            later.map(|table| table.name()).min().map(|name| PageStart::Entities(name.into(), 0))
        };
        Ok(match start {
            PageStart::Head => {
                let received = inboxes.iter().map(|(from, inbox)| (*from, inbox.received)).collect();
                let timeline = timeline.clone();
                let commands = self.commands.clone();
                let lives = Box::new(lives.clone());
                let is_finished = set_aside.count() == 0 && set_aside.holds.is_empty() && draining.is_empty();
                (
                    Page::Head {
                        version: self.version,
                        timeline,
                        received,
                        commands,
                        lives,
                        last_job: *last_job,
                        date: self.date,
                    },
                    Some(if is_finished { after_unfinished() } else { PageStart::Unfinished }),
                )
            }
            PageStart::Unfinished => (
                Page::Unfinished { set_aside: set_aside.clone(), draining: draining.clone() },
                Some(after_unfinished()),
            ),
            PageStart::Outside => (Page::Outside(Box::new(outside.head())), Some(PageStart::JobMessages(0, 0))),
            PageStart::JobMessages(kind, number) => {
                let page = outside.jobs.page_from((kind, number));
                let next = page
                    .last()
                    .map_or(PageStart::KeyedCalls(0), |(kind, last, _)| PageStart::JobMessages(*kind, last + 1));
                (Page::JobMessages(page), Some(next))
            }
            PageStart::KeyedCalls(_) if outside.keyed_calls.lacks_names() => self.page(PageStart::Keys([0; 16]))?,
            PageStart::Keys(first) => {
                let (page, next) = outside.keyed_calls.table.export(first, PAGE_BYTES);
                (Page::Keys(page), Some(next.map_or(PageStart::Queues(0), PageStart::Keys)))
            }
            PageStart::KeyedCalls(first) => {
                let page = outside.keyed_calls.page_from(first);
                let next =
                    if page.is_empty() { PageStart::Queues(0) } else { PageStart::KeyedCalls(first + page.len()) };
                (Page::KeyedCalls(page), Some(next))
            }
            PageStart::Queues(first) => {
                let page = queues.page_from(first);
                let next = page.last().map(|(last, _)| PageStart::Queues(last + 1)).or_else(|| type_after(""));
                (Page::Queues(page), next)
            }
            PageStart::Entities(name, position) => {
                let table = &*tables[table_number(tables, &name).ok_or(Refusal::Malformed)?];
                let entities = encode_entities(table, position)?;
                let end = position + entities.len() as u32;
                let next = if end < table.keys().count() {
                    Some(PageStart::Entities(name.clone(), end))
                } else {
                    type_after(&name)
                };
                (Page::Entities { name, entities }, next)
            }
        })
    }
}
