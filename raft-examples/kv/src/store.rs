//! The state machine that `raft-kv` runs: the map of [`Kv`](super::state_machine::Kv), keys that expire, and a feed of the
//! changes.
//!
//! It reads and writes everything that `Kv` does with the same bytes. So clients and members with either type work
//! together, and the additions only begin with [`VERSION`] of the commands, when every member knows them.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use imbl::OrdMap;
use raft_actor::Digest;
use raft_actor::collections::HistoryId;
use raft_actor::messages::HandlesQuery;
use raft_actor::prelude::{ApplyContext, Feed, FeedPage, LogIndex, QueryContext, StateMachine, Timers, View};
use serde::{Deserialize, Serialize};

pub use super::state_machine::Outcome;

#[cfg(test)]
mod tests;
mod transaction;

pub(crate) use transaction::DELETED_KEYS_MAX;
pub use transaction::{Condition, Operation};

/// The version of commands that has brought times to live and the feed.
pub const VERSION: u32 = 1;
/// The version of commands that has brought [`Command::LimitHistory`].
pub(super) const HISTORY_VERSION: u32 = 2;
/// The version of commands that has brought [`Command::Transaction`].
pub(super) const TRANSACTIONS_VERSION: u32 = 3;
/// How far the log time of a command may lag behind the moment in which the leader got it. A time to live is longer by
/// that, so that a key lives long enough by its writer's clock, too.
const LOG_TIME_LAG_MAX: Duration = Duration::from_millis(11);
/// Maximum size of the items of a listing as JSON, unless it has only one.
const LISTING_BYTES_MAX: usize = 4 << 20;

/// The keys with their values, their ends and their latest changes. A clone shares all data with the original.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Store {
    values: OrdMap<Arc<str>, Arc<str>>,
    #[serde(default)]
    ends: Timers<Arc<str>>,
    #[serde(default)]
    changes: Feed<Change>,
    /// Whether keys have changed before the feed began. That must be assumed of every snapshot of `Kv`.
    #[serde(default = "is_assumed")]
    has_unrecorded_changes: bool,
}

fn is_assumed() -> bool {
    true
}

/// A command of the [`Store`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Command {
    /// Sets a key, whatever its value was.
    Put {
        /// The key to set.
        key: Arc<str>,
        /// The new value of the key.
        value: Arc<str>,
        /// After how many milliseconds of log time the key is deleted. Needs [`VERSION`]; before that, it is ignored.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        ttl_ms: Option<u64>,
    },
    /// Removes a key, if it is there.
    Delete {
        /// The key to remove.
        key: Arc<str>,
    },
    /// Sets a key only if it has the expected value.
    CompareAndSwap {
        /// The key whose value is compared and replaced.
        key: Arc<str>,
        /// The value that the key must have. `None` means that the key must be absent.
        expect: Option<Arc<str>>,
        /// The value that the key gets if it has the expected one.
        value: Arc<str>,
        /// As for [`Put`](Self::Put).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        ttl_ms: Option<u64>,
    },
    /// Removes one key whose time is over, so that each change has an index of its own, and forgets the changes that are
    /// too old. The leader writes it.
    Expire,
    /// Sets how many changes are kept for watches. Write it only when the group uses version 2 of the commands.
    LimitHistory(HistoryLimits),
    /// Does all operations in their order if all conditions hold. Write it only when the group uses version 3 of the commands.
    ///
    /// Otherwise nothing changes, and the outcome is a [`Mismatch`](Outcome::Mismatch). Its `current` is a JSON object with the values
    /// of the conditions' keys, or `None` if the prefixes match more than 100 000 keys or 8 MiB of keys.
    Transaction {
        /// What must hold before the first operation.
        conditions: Vec<Condition>,
        /// The changes.
        operations: Vec<Operation>,
    },
}

/// How many changes are kept for watches, and for how long.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HistoryLimits {
    /// Maximum number of changes.
    pub changes: u64,
    /// Maximum size of the changes, in bytes.
    pub bytes: u64,
    /// Maximum age of a change, in log time. `None` keeps changes at any age.
    pub age: Option<Duration>,
}

/// A query of the [`Store`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Query {
    /// Reads the value of a key.
    Get {
        /// The key to read.
        key: String,
    },
    /// Lists keys with their values, in the order of their bytes.
    List {
        /// What the keys begin with.
        prefix: String,
        /// The key after which the listing begins.
        after: Option<String>,
        /// Maximum number of items.
        limit: usize,
    },
    /// Reads the next page of changes.
    Watch(Watch),
    /// Asks from which index a watch gets the changes that happen from now on.
    Now,
    /// Asks for the limits of the history.
    HistoryLimits,
    /// Like [`Get`](Self::Get), but the answer for a key with a time to live is [`Answer::Ending`].
    GetWithEnd {
        /// The key to read.
        key: String,
    },
}

/// The changes of the keys with a prefix, for [`RaftClient::follow`](raft_actor::RaftClient::follow).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, actix::Message)]
#[rtype(result = "FeedPage<Change>")]
pub struct Watch {
    /// What the keys begin with.
    pub prefix: String,
    /// The index after which the changes begin.
    pub after: LogIndex,
}

/// The answer to a [`Query`]. It has no tag, because `Kv` answers with a bare value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
#[non_exhaustive]
pub enum Answer {
    /// The value of a key.
    Value(Option<Arc<str>>),
    /// Keys with their values.
    Listing(Listing),
    /// A page of changes.
    Changes(FeedPage<Change>),
    /// The index of the state, and whether the feed records the changes after it.
    Now(LogIndex, bool),
    /// The limits of the history.
    HistoryLimits(HistoryLimits),
    /// The value of a key with a time to live.
    #[non_exhaustive]
    Ending {
        /// The value.
        value: Arc<str>,
        /// The log time until which the key stays at least.
        ends_at: Duration,
    },
}

/// Keys with their values, at one index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Listing {
    /// The index of the state. A watch from there misses no change.
    pub index: LogIndex,
    /// The history to which the index belongs, or 0 if the cluster has none yet.
    #[serde(default)]
    pub history: HistoryId,
    /// The keys in order.
    pub items: Vec<Item>,
    /// Whether further keys with the prefix follow.
    pub more: bool,
}

/// A key and its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Item {
    /// The key.
    pub key: Arc<str>,
    /// Its value.
    pub value: Arc<str>,
}

/// A write to a key, or its removal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Change {
    /// The key.
    pub key: Arc<str>,
    /// Its new value, or `None` if it was removed.
    pub value: Option<Arc<str>>,
    /// Whether it was removed because its time to live was over.
    pub expired: bool,
}

impl Change {
    /// Returns the size for the limit of the history: that of these three fields in MessagePack, whatever fields are added.
    fn counted_bytes(&self) -> u64 {
        let text = |text: &str| {
            text.len() as u64
                + match text.len() {
                    ..32 => 1,
                    32..256 => 2,
                    256..65_536 => 3,
                    _ => 5,
                }
        };
        20 + text(&self.key) + self.value.as_deref().map_or(1, text)
    }
}

impl StateMachine for Store {
    type Command = Command;
    type Response = Outcome;
    type Query = Query;
    type Answer = Answer;

    /// The timers need this revision, also in a member that starts from a snapshot.
    fn first_revision() -> Option<u32> {
        Some(raft_actor::revision::TIMERS_AND_OUTBOXES)
    }

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, command: Command) -> Outcome {
        if ctx.version() >= VERSION && std::mem::take(&mut self.has_unrecorded_changes) {
            self.changes.clear(ctx);
        }
        let previous = match command {
            Command::Put { key, value, ttl_ms } => self.put(key, value, ttl_ms, ctx),
            Command::Delete { key } => self.remove(key, false, ctx),
            Command::CompareAndSwap { key, expect, value, ttl_ms } => {
                let current = self.values.get(&key);
                if current != expect.as_ref() {
                    return Outcome::Mismatch { current: current.cloned() };
                }
                self.put(key, value, ttl_ms, ctx)
            }
            Command::Transaction { conditions, operations } => return self.transact(&conditions, operations, ctx),
            Command::Expire => {
                self.changes.forget_due(ctx);
                self.ends.pop_due(ctx).and_then(|key| self.remove(key, true, ctx))
            }
            Command::LimitHistory(HistoryLimits { changes, bytes, age }) => {
                self.changes.set_limits(changes, bytes, ctx);
                self.changes.set_age_max(age, ctx);
                None
            }
        };
        Outcome::Done { index: ctx.index().get(), previous }
    }

    fn query(&self, query: Query) -> Answer {
        self.query_at(&QueryContext::default(), query)
    }

    fn query_at(&self, ctx: &QueryContext, query: Query) -> Answer {
        match query {
            Query::Get { key } => Answer::Value(self.values.get(key.as_str()).cloned()),
            Query::GetWithEnd { key } => {
                match (self.values.get(key.as_str()).cloned(), self.ends.deadline(key.as_str())) {
                    (Some(value), Some(deadline)) => {
                        Answer::Ending { value, ends_at: deadline.saturating_sub(LOG_TIME_LAG_MAX) }
                    }
                    (value, _) => Answer::Value(value),
                }
            }
            Query::List { prefix, after, limit } => Answer::Listing(self.list(&prefix, after.as_deref(), limit, ctx)),
            Query::Watch(Watch { prefix, after }) => {
                Answer::Changes(self.changes.after(after, |change| change.key.starts_with(&prefix)))
            }
            Query::Now => Answer::Now(ctx.index(), ctx.version() >= VERSION && !self.has_unrecorded_changes),
            Query::HistoryLimits => {
                let (changes, bytes) = self.changes.limits();
                Answer::HistoryLimits(HistoryLimits { changes, bytes, age: self.changes.age_max() })
            }
        }
    }

    /// After an upgrade, one command begins the feed at once. If the next write began it, watches from before that write
    /// would find it compacted.
    fn alarm(&self, ctx: &QueryContext) -> Option<(Duration, Command)> {
        let begins_feed = ctx.version() >= VERSION && self.has_unrecorded_changes;
        let deadlines =
            [begins_feed.then_some(Duration::ZERO), self.ends.next_deadline(), self.changes.next_deadline()];
        Some((deadlines.into_iter().flatten().min()?, Command::Expire))
    }

    fn erase_history(&mut self, through: LogIndex) {
        self.changes.forget_through(through);
    }

    fn alarms_due(&self, time: Duration) -> usize {
        self.ends.count_due(time)
    }

    fn version(&self) -> u32 {
        TRANSACTIONS_VERSION
    }

    fn frees_space(command: &Command) -> bool {
        match command {
            Command::Delete { .. } | Command::Expire | Command::LimitHistory(_) => true,
            Command::Transaction { operations, .. } => {
                !operations.iter().any(|step| matches!(step, Operation::Put { .. }))
            }
            Command::Put { .. } | Command::CompareAndSwap { .. } => false,
        }
    }

    /// The check would double the memory, and the tests show that every store is loaded as it was saved.
    fn checks_snapshots() -> bool {
        false
    }

    /// The feed is left out, because it begins at another index on a member that has loaded a snapshot of `Kv`.
    fn digest(&self) -> Option<Digest> {
        Some(Digest::of((self.values.clone(), self.ends.clone())))
    }

    fn view(&self) -> Option<View<Self>> {
        Some(View::of(self.clone()))
    }
}

impl HandlesQuery<Watch> for Store {
    fn wrap_query(watch: Watch) -> Query {
        Query::Watch(watch)
    }

    fn unwrap_answer(answer: Answer) -> Option<FeedPage<Change>> {
        if let Answer::Changes(page) = answer { Some(page) } else { None }
    }
}

impl Store {
    fn put(&mut self, key: Arc<str>, value: Arc<str>, ttl_ms: Option<u64>, ctx: &ApplyContext<'_>) -> Option<Arc<str>> {
        match ttl_ms {
            Some(ttl_ms) if ctx.version() >= VERSION => {
                self.ends.set(Arc::clone(&key), Duration::from_millis(ttl_ms) + LOG_TIME_LAG_MAX, ctx)
            }
            _ => drop(self.ends.cancel(&key)),
        }
        self.record_change(Change { key: Arc::clone(&key), value: Some(Arc::clone(&value)), expired: false }, ctx);
        self.values.insert(key, value)
    }

    fn remove(&mut self, key: Arc<str>, expired: bool, ctx: &ApplyContext<'_>) -> Option<Arc<str>> {
        let previous = self.values.remove(&key)?;
        self.ends.cancel(&key);
        self.record_change(Change { key, value: None, expired }, ctx);
        Some(previous)
    }

    /// Before the version, members change to this build at different entries, so their feeds would differ.
    fn record_change(&mut self, change: Change, ctx: &ApplyContext<'_>) {
        if ctx.version() >= VERSION {
            let bytes = change.counted_bytes();
            self.changes.push_sized(change, bytes, ctx);
        } else {
            self.has_unrecorded_changes = true;
        }
    }

    fn list(&self, prefix: &str, after: Option<&str>, limit: usize, ctx: &QueryContext) -> Listing {
        let from = after.filter(|after| *after >= prefix).map_or(Bound::Included(prefix), Bound::Excluded);
        let rest = self.values.range::<_, str>((from, Bound::Unbounded)).take_while(|(key, _)| key.starts_with(prefix));
        let mut items = Vec::new();
        let mut bytes = 0;
        for (key, value) in rest {
            if items.len() < limit {
                bytes += super::json_text::item_len(key, value);
            }
            if items.len() == limit || (bytes > LISTING_BYTES_MAX && !items.is_empty()) {
                return Listing { index: ctx.index(), history: ctx.history(), items, more: true };
            }
            items.push(Item { key: Arc::clone(key), value: Arc::clone(value) });
        }
        Listing { index: ctx.index(), history: ctx.history(), items, more: false }
    }
}
