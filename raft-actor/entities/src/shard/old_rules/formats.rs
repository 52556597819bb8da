//! The first format of snapshots, which version 0.1.2 reads, and the pages of backups that earlier builds take.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_actor::ApplyContext;
use raft_actor::collections::Timers;
use raft_actor::internal::remote;
use serde::{Deserialize, Deserializer, Serialize, de};

use crate::protocol::batch::Assembly;
use crate::protocol::{Key, Layout, Stage, Timeline, encode};
use crate::shard::any_table::{Tables, place_of};
use crate::shard::cut::Page;
use crate::shard::queues::Queues;
use crate::shard::schedule::{Schedule, Slot};
use crate::shard::state::{Contents, CutCopy, Inbox, Outside, ShardState};

/// A shard as one value.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(in crate::shard) struct FirstFormat<T> {
    layout: Layout,
    stage: Stage,
    contents: FirstContents<T>,
    /// By the name of the entity's type, and its key.
    #[serde(deserialize_with = "read_deadlines")]
    deadlines: Timers<(Key, Key)>,
    cut: u64,
    copy: Option<FirstCopy<T>>,
    page: Assembly,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct FirstContents<T> {
    entities: T,
    queues: Queues,
    inboxes: BTreeMap<u32, Inbox>,
    timeline: Timeline,
    /// It is encoded apart, because each application compiles this struct.
    #[serde(default, skip_serializing_if = "Bytes::is_empty")]
    outside: Bytes,
}

#[derive(Clone, Serialize, Deserialize)]
struct FirstCopy<T> {
    contents: FirstContents<T>,
    version: u32,
    expires: Duration,
}

/// Each application compiles this function, so it reads only the stored list, and leaves the tree of timers to [`timers_of`].
fn read_deadlines<'de, D: Deserializer<'de>>(stored: D) -> Result<Timers<(Key, Key)>, D::Error> {
    timers_of(Vec::deserialize(stored)?).map_err(de::Error::custom)
}

fn timers_of(list: Vec<((Key, Key), u64)>) -> io::Result<Timers<(Key, Key)>> {
    remote::decode_answer(&encode(list)).map_err(io::Error::other)
}

impl<T> FirstFormat<T> {
    pub(in crate::shard) fn map<U>(self, convert: fn(T) -> U) -> FirstFormat<U> {
        let Self { layout, stage, contents, deadlines, cut, copy, page } = self;
        let map = |FirstContents { entities, queues, inboxes, timeline, outside }| FirstContents {
            outside,
            entities: convert(entities),
            queues,
            inboxes,
            timeline,
        };
        let copy = copy.map(|FirstCopy { contents, version, expires }| FirstCopy {
            contents: map(contents),
            version,
            expires,
        });
        FirstFormat { layout, stage, contents: map(contents), deadlines, cut, copy, page }
    }
}

impl FirstFormat<Tables> {
    pub(in crate::shard) fn of(state: ShardState, slots: Vec<Slot>) -> Self {
        let ShardState { layout, stage, contents, cut, copy, page, .. } = state;
        let mut deadlines = Timers::default();
        let beginning = ApplyContext::for_test(0, Duration::ZERO);
        for slot in slots {
            let table = &contents.tables[slot.place().table];
            deadlines.set(
                (table.name().into(), table.keys().at(slot.place().position).clone()),
                slot.deadline(),
                &beginning,
            );
        }
        let first = |Contents { tables, queues, inboxes, timeline, outside, .. }| FirstContents {
            outside: if outside.is_unused() { Bytes::new() } else { encode(outside) },
            entities: tables,
            queues,
            inboxes,
            timeline,
        };
        let copy = copy.map(|CutCopy { contents, version, expires, .. }| FirstCopy {
            contents: first(Arc::unwrap_or_clone(contents)),
            version,
            expires,
        });
        Self { layout, stage, contents: first(contents), deadlines, cut, copy, page }
    }

    pub(in crate::shard) fn into_parts(self) -> io::Result<(ShardState, Schedule)> {
        let Self { layout, stage, contents, mut deadlines, cut, copy, page } = self;
        let mut schedule = Schedule::default();
        while let Some(deadline) = deadlines.next_deadline()
            && let Some((name, key)) = deadlines.pop_due(&ApplyContext::for_test(0, deadline))
        {
            place_of(&contents.entities, &name, &key).into_iter().for_each(|place| schedule.set(place, deadline, None));
        }
        let whole = |FirstContents { entities, queues, inboxes, timeline, outside }| {
            let outside = if outside.is_empty() {
                Outside::default()
            } else {
                remote::decode_answer(&outside).map_err(io::Error::other)?
            };
            io::Result::Ok(Contents { tables: entities, queues, inboxes, timeline, outside, ..Contents::default() })
        };
        let copy = copy.map(|FirstCopy { contents, version, expires }| {
            whole(contents).map(|contents| CutCopy {
                contents: Arc::new(contents),
                version,
                expires,
                commands: Default::default(),
                date: None,
            })
        });
        let contents = whole(contents)?;
        let copy = copy.transpose()?;
        Ok((ShardState { layout, stage, contents, cut, copy, page, ..ShardState::default() }, schedule))
    }
}

/// Returns whether only builds with [`raft_actor::revision::JOB_CONTROL`] can restore this page. Ask before it is in a log, where members would differ.
pub(crate) fn needs_job_control(page: &[u8]) -> bool {
    match remote::decode_answer(page) {
        Ok(Page::Outside(outside)) => outside.jobs.has_origins_or_pauses(),
        other => matches!(other, Ok(Page::Keys(_))),
    }
}
