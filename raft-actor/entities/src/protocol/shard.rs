//! The commands and queries of a shard. Logs store the names of their variants and fields.

use std::time::Duration;

use bytes::Bytes;
use raft_actor::LogIndex;
use raft_actor::internal::{HostBuild, KeyLimits, OnlyForBuild};
use serde::{Deserialize, Serialize};

use super::batch::Piece;
use super::encoding::is_default;
use super::ids::{EntityId, Key};
use super::jobs::JobReport;
use super::messages::{Gauge, MessageFilter, MessageReport, Order, PendingMessages, Redelivery};
use super::refusal::Refusal;
use super::timeline::Timeline;

/// A command of a shard.
///
/// Calls and orders are written in a session, and an upkeep only by the leader. All other commands may be applied any number of times, and late.
#[derive(Serialize, Deserialize)]
pub(crate) enum ShardCommand {
    Found(Layout),
    Calls(Bytes),
    /// Calls of which some have idempotency keys.
    KeyedCalls(Bytes, Vec<Option<Key>>),
    /// An encoded command of a worker, for the outbox with the jobs of this kind.
    StepJobs(Key, Bytes),
    /// Ends the job of this entity with this number. The batch has its result, unless the entity takes none.
    FinishJob(EntityId, u64, Bytes),
    Deliver(Delivery),
    /// Other shards have received these numbers of messages. `cut` is the latest that any of them had made.
    Acknowledge {
        cut: u64,
        received: Vec<(u32, u64)>,
        /// Whether a leader has sent all these messages, as far as the courier can tell. Otherwise a changed build may have lost some.
        #[serde(default, skip_serializing_if = "is_default")]
        were_sent: bool,
    },
    /// Under the old rules, fires the next timer that is due.
    Alarm,
    Upkeep(Box<Upkeep>),
    Order(Order, MessageFilter),
    /// Keeps a copy of the state for the backup with this number, or keeps that copy for longer.
    Cut(u64),
    EndCut(u64),
    /// A step of the restore with this number.
    Restore(u64, RestoreStep),
    /// Like `KeyedCalls`, and the calls at these places must not create their entities.
    GuardedCalls(Bytes, Vec<Option<Key>>, Vec<usize>),
    /// The order to pause or to resume the jobs of this kind.
    PauseJobs(Key, bool),
    /// A mirror of these events has stored a [scan](crate::shard::mirrors).
    Scanned(Key, Option<u32>),
}

impl ShardCommand {
    pub(crate) fn of_calls(batch: Bytes, keys: Vec<Option<Key>>, guarded: Vec<usize>) -> Self {
        if !guarded.is_empty() {
            Self::GuardedCalls(batch, keys, guarded)
        } else if keys.iter().any(Option::is_some) {
            Self::KeyedCalls(batch, keys)
        } else {
            Self::Calls(batch)
        }
    }

    /// Returns the [batch](super::batch::join) of messages within this command, which may be empty.
    pub(crate) fn batch(&self) -> &[u8] {
        match self {
            Self::Calls(batch)
            | Self::KeyedCalls(batch, _)
            | Self::GuardedCalls(batch, ..)
            | Self::FinishJob(.., batch)
            | Self::Deliver(Delivery { content: DeliveryContent::Batch(batch), .. }) => batch,
            Self::Upkeep(entry) => &entry.timers,
            Self::Found(_)
            | Self::StepJobs(..)
            | Self::Deliver(_)
            | Self::Acknowledge { .. }
            | Self::Alarm
            | Self::PauseJobs(..)
            | Self::Scanned(..)
            | Self::Order(..)
            | Self::Cut(_)
            | Self::EndCut(_)
            | Self::Restore(..) => &[],
        }
    }
}

/// What the leader has [decided](crate::shard::upkeep).
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Upkeep {
    /// The last entry that the leader had applied. It shows the node that this is no repetition of the last alarm.
    pub(crate) after: LogIndex,
    pub(crate) initial: Option<InitialEntities>,
    pub(crate) gauges: Vec<(u32, Gauge)>,
    pub(crate) timers: Bytes,
    /// The type and the position of each entity whose alarm could not be written.
    pub(crate) unwritable: Vec<(Key, u32)>,
    pub(crate) redelivery: Option<Redelivery>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) are_keys_full: Option<bool>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) key_limits: Option<KeyLimits>,
    /// Kinds of jobs, and how many times each has reached its limit in bytes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) job_fills: Vec<(usize, u64)>,
    /// Whether to try the messages again whose handlers have panicked.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) retries: bool,
    /// The entities whose next timer is dropped if it has panicked.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) dropped_timers: Vec<EntityId>,
}

/// What a shard knows of its cluster. It never changes.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Layout {
    /// Zero until the shard is founded.
    pub(crate) shards: u32,
    pub(crate) queue_bytes_max: u64,
}

/// Messages from another shard, or from the same one.
#[derive(Serialize, Deserialize)]
pub(crate) struct Delivery {
    pub(crate) from: u32,
    /// The latest cut that the sender had made.
    pub(crate) cut: u64,
    /// The number of the first message.
    pub(crate) first: u64,
    pub(crate) content: DeliveryContent,
    /// Whether the handlers may fill queues further, because these wait for each other.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) breaks_deadlock: bool,
    /// The shard of the next queue in that cycle, if the sender's queue is the longest one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) passes_to: Option<u32>,
    /// For each message, the number of handlers on its way that have sent several. A missing number is 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) forks: Bytes,
    /// The leader whose build has said whether the message is readable. No other build may append that verdict.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) judged_by: Option<OnlyForBuild>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum DeliveryContent {
    Batch(Bytes),
    /// Only for the old rules. The last piece applies the message.
    Piece(Piece),
    /// A piece, with the hash of the whole encoded message.
    HashedPiece(u64, Piece),
    /// What the leader has said of the message whose pieces have arrived.
    Readable,
    Unreadable,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct InboxStatus {
    pub(crate) receipt: Receipt,
    /// Whether the leader can decode the next message, if all its pieces have arrived.
    pub(crate) is_readable: Option<bool>,
    /// Whether the next message has to be set aside, and too many are.
    pub(crate) needs_shelf: bool,
    /// Whether the leader would decode that message without one of its values.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) skips_value: bool,
    /// The leader's build, unless the shard mixes builds.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) build: Option<HostBuild>,
}

/// The life of an entity to which a follower's position belongs.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Life {
    Present,
    /// The entity does not exist yet. The index changes with each deletion that could later be taken for its own. That wakes the
    /// follower, and so moves its position on.
    Future(LogIndex),
    Ended(LogIndex),
    /// The position may belong to a life whose events are gone.
    Forgotten,
    /// The shard has had no call, so a restore may still give it another history. Its changes have no position yet.
    Unused,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Receipt {
    /// How many messages of the sender have been applied so far.
    pub(crate) received: u64,
    /// The latest cut that the receiver had made.
    pub(crate) cut: u64,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum RestoreStep {
    Reserve,
    CallOff,
    Begin,
    Page { number: u64, piece: Piece },
    Seal { backup: u64, unix_time: Duration },
    Finish { backup: u64, unix_time: Duration },
}

#[derive(Serialize, Deserialize)]
pub(crate) enum ShardResponse<R = ()> {
    Done,
    Calls(Vec<Result<R, Refusal>>),
    Receipt(Receipt),
    Count(u64),
    /// The encoded response of an outbox with jobs.
    Stepped(Bytes),
}

/// What a shard has for each kind of jobs, and for each kind of changes. Both answer like replicated actors.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Part {
    Jobs,
    Changes,
    /// The changes, for a consumer that must not miss a change without an event.
    CompleteChanges,
}

impl Part {
    pub(crate) fn topic(self, name: &str) -> u64 {
        xxhash_rust::xxh3::xxh3_64_with_seed(name.as_bytes(), u64::MAX - u64::from(!matches!(self, Self::Jobs)))
    }
}

/// What a scan reads of each entity beside its key.
#[derive(Clone)]
pub(crate) enum Scanned {
    /// Its answer to this query, if there is one.
    Answer(Option<Bytes>),
    State,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum ShardQuery {
    Entity {
        name: Key,
        key: Key,
        query: Bytes,
        /// The position of a follower.
        #[serde(default, skip_serializing_if = "is_default")]
        position: Option<LogIndex>,
    },
    /// An encoded query to the part with this name.
    Part(Part, Key, Bytes),
    /// Asks up to `entities_max` entities of a type, from the position before `below` downwards. Without a query, it only lists keys.
    Scan {
        name: Key,
        query: Option<Bytes>,
        below: u32,
        entities_max: u32,
    },
    /// The same, but each entity answers with its state.
    ScanStates {
        name: Key,
        below: u32,
        entities_max: u32,
    },
    Summary,
    /// See [`Queues::pending`](crate::shard::queues::Queues::pending).
    Pending {
        skipped: Vec<u64>,
        only_full: bool,
    },
    /// Which full queue keeps the next message from this shard waiting?
    BlockedBy {
        from: u32,
    },
    Queue {
        to: u32,
    },
    Inbox {
        from: u32,
    },
    Messages,
    /// With the number of this shard, which is a part of each id.
    Jobs(u32),
    /// Which entity has the due job with this number?
    JobOwner(u64),
    /// The same, if the job has this origin.
    OwnerByOrigin(u64, u64),
    /// Like `Jobs`, with the ages at this log time.
    JobsAt(u32, Duration),
    Mirror(Key),
    /// The type and the key of the entity with the oldest outbox message, unless a job is older. A host asks only its own member.
    OldestOutbox,
    Backlog,
    Export {
        cut: u64,
        page: PageStart,
        offset: usize,
    },
}

#[derive(Serialize, Deserialize)]
pub(crate) enum ShardAnswer {
    /// Only a restored shard sends its timeline.
    Entity(Bytes, Option<Timeline>),
    Feed(Bytes, Option<Timeline>, Life),
    /// Keys with their answers, and the position below which the scan goes on.
    Scanned(Vec<(Key, Bytes)>, u32),
    Summary(ShardSummary),
    Pending {
        cut: u64,
        batches: Vec<PendingMessages>,
        /// The build of the member that has answered, unless the shard mixes builds.
        #[serde(default, skip_serializing_if = "is_default")]
        build: Option<HostBuild>,
    },
    BlockedBy(Option<u32>),
    Queue {
        bytes: u64,
        sent: u64,
    },
    Inbox(InboxStatus),
    Messages(MessageReport),
    Jobs(Vec<JobReport>),
    JobOwner(Option<EntityId>),
    Mirror(MirrorStatus),
    OldestOutbox(Option<(Key, Key)>),
    Backlog {
        /// The number of calls that this member has applied since its start.
        calls: u64,
        /// For each shard for which messages wait: the number of the first one, and of the next new one.
        queues: Vec<(u32, u64, u64)>,
    },
    Export(ExportedPiece),
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ShardSummary {
    pub(crate) entities: u64,
    pub(crate) sent_messages: u64,
    pub(crate) waiting_messages: u64,
    pub(crate) longest_queue_bytes: u64,
    pub(crate) version: u32,
    pub(crate) stage: Stage,
    pub(crate) revision: u32,
    pub(crate) full_queues: u64,
    pub(crate) set_aside_messages: u64,
    pub(crate) jobs: u64,
    pub(crate) failing_jobs: u64,
    pub(crate) is_redelivering: bool,
    pub(crate) lacks_initial_entities: bool,
    /// The number of the latest backup. Version 0.1.2 does not say it.
    pub(crate) cut: Option<u64>,
}

/// Where a shard's data comes from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    #[default]
    Unused,
    Used,
    /// The shard is unused, and requests wait until this restore begins or is called off.
    Reserved {
        restore: u64,
    },
    /// The shard takes nothing but the pages of the restore with this number.
    Restoring {
        restore: u64,
        pages: u64,
    },
    /// All shards have their pages, and requests wait until the restore ends.
    Loaded {
        restore: u64,
        backup: u64,
        unix_time: Duration,
    },
    Restored {
        backup: u64,
    },
}

impl Stage {
    pub(crate) fn is_restoring(self) -> bool {
        matches!(self, Self::Restoring { .. } | Self::Loaded { .. })
    }

    pub(crate) fn is_undecided(self) -> bool {
        matches!(self, Self::Reserved { .. } | Self::Loaded { .. })
    }
}

/// Where a page begins. Entity types follow each other in the order of their names.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PageStart {
    Head,
    Unfinished,
    Outside,
    JobMessages(usize, u64),
    KeyedCalls(usize),
    Keys([u8; 16]),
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

/// What a mirror asks before it follows or scans.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct MirrorStatus {
    pub(crate) is_unused: bool,
    pub(crate) has_events: bool,
    pub(crate) lacks_scan: bool,
    /// The first and the last position that this shard can have given since its founding or its restore. An older build names none.
    #[serde(default)]
    pub(crate) own_positions: Option<(LogIndex, LogIndex)>,
    pub(crate) version: u32,
    pub(crate) revision: u32,
}

/// How the entities with an outbox or a feed begin, from a version of commands on. So a build with other limits in its source creates
/// the same entities, as the initial state in the log of a plain actor ensures.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct InitialEntities {
    pub(crate) version: u32,
    pub(crate) by_type: Vec<(Key, Bytes)>,
}
