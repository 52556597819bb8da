//! The revisions of the library's rules.
//!
//! Members with different versions of this library must compute the same state. So a change in how the library applies the log
//! gets a number, its *revision*. The leader announces a revision in the log once all members understand it, and each member keeps
//! the earlier rules until it applies that entry. [`ApplyContext::revision`] returns the revision of an entry.
//!
//! | the group | its revision |
//! |---|---|
//! | is new, also on a host that has older groups | the newest that all its founders understand. A member that is added later must understand it, too |
//! | exists already, or was restored from a backup | rises only as far as the features in use need, so that a rollback stays possible |
//! | is a shard | that of its cluster of entities, which counts as new even if you restore a backup into it |
//!
//! If a founder is slow, commands begin without it, and the leader raises the revision when that founder answers. If the leader changes
//! before then, the group counts as an existing one. Some groups begin with revision 5 without waiting for a silent founder: entities, SQLite,
//! and any group that is supervised, sets the lifetime of idempotency keys, or has an outbox or a feed.
//!
//! At the switch, each member logs a line such as `all members understand revision 4 of the library's rules`. A build that does not know the
//! revision stops applying the log at that entry, and refuses the group's snapshots.
//!
//! When a group with commands first reaches revision 2 or later, each member replaces its log by a snapshot, so that no later build replays
//! the older entries. The members skip that snapshot if the new revision only gives the group a history (a timeline id).
//!
//! Each constant is the first revision with a rule. Revision 0 has the rules of version 0.1.1, in which the list `timers` in the source code
//! decides which timers fire, and their order among equal deadlines.
//!
//! ```
//! use raft_actor::{ApplyContext, revision};
//!
//! fn takes_idempotency_keys(ctx: &ApplyContext) -> bool {
//!     ctx.revision() >= revision::IDEMPOTENCY_KEYS
//! }
//! ```
//!
//! [`ApplyContext::revision`]: crate::state_machine::ApplyContext::revision

/// Since 0.1.2. An alarm names its timers, and timers with equal deadlines fire in the order in which they were set. An outbox
/// counts an ended claim as a failed attempt.
pub const TIMERS_AND_OUTBOXES: u32 = 1;

/// Since 0.1.3. Nothing depends on the bytes that a build encodes: not the limit of a feed, the eviction of a session, or a queue of
/// entities. Entities need this revision, and so do a feed of structs and sessions with more than 32 MiB of responses.
pub const STABLE_SIZES: u32 = 2;

/// Since 0.1.3. A database gets [preambles](crate::state_machine::Preamble), and SQLite takes the date and random numbers from them.
/// SQLite also takes its first schema and its migrations from the log.
pub const PREAMBLES: u32 = 3;

/// Since 0.1.3. Entities take idempotency keys.
pub const ENTITY_KEYS: u32 = 3;

/// Since 0.1.3. Any state machine takes idempotency keys.
pub const IDEMPOTENCY_KEYS: u32 = 4;

/// Since 0.1.3. Members can erase deleted data. All of them must understand this revision, but the group need not use it, because
/// older builds can load a purged state.
pub const PURGES: u32 = 4;

/// Since 0.1.3. A shard keeps no entity that its first command leaves unchanged.
pub const NO_BLANK_ENTITIES: u32 = 4;

/// Since 0.1.3. A shard limits the jobs of a kind by their size, and not only by their number.
pub const JOB_SIZES: u32 = 4;

/// Since 0.1.4. The log can hold the entry of a repair. All members must understand this revision, but the group need not use it,
/// because older builds can load a repaired state.
pub const REPAIRS: u32 = 5;

/// Since 0.1.4. An entry can say that a handler of its command has [failed](crate::HostBuilder::supervised).
pub const SUPERVISION: u32 = 5;

/// Since 0.1.4. A group has a [`HistoryId`](crate::collections::HistoryId), and all jobs have origins and times.
/// So the ids of new jobs differ from those of other clusters.
pub const HISTORIES: u32 = 5;

/// Since 0.1.4. An operator can pause jobs, and a renewed claim is no failed attempt.
pub const JOB_CONTROL: u32 = 5;

/// Since 0.1.4. The log says how long an idempotency key lives, and quotes around a key do not count. Entities also take
/// `--key-memory-mib` from this revision on.
pub const KEY_SETTINGS: u32 = 5;

/// Since 0.1.4. A call can be limited to an entity that exists, and a shard knows of the scans of its mirrors.
pub const GUARDED_ENTITIES: u32 = 5;

/// Since 0.1.4. SQLite runs Rust functions, refuses ambiguous parameters and migrations that cannot work, checks only the tables that a
/// migration touches, and counts large values only in the steps that handle them.
pub const SQL_FUNCTIONS: u32 = 5;

/// Since 0.1.4. Members keep the calls to an [address](crate::Gateway) in order, so that many can be in flight.
pub const ORDERED_CALLS: u32 = 5;

/// Since 0.1.5. A SQLite function that panics in a [supervised](crate::HostBuilder::supervised) program fails only its call, and a call
/// that comes before its migration leaves its idempotency key unused. A function can parse JSON from its rows, and
/// a function that frees space has the limit of a deletion.
pub const FAILED_FUNCTIONS: u32 = 6;

/// Since 0.1.5. The log and the snapshots can name [the build in charge](crate::HostBuilder::one_build_at_a_time).
pub const ONE_BUILD: u32 = 6;

/// Since 0.1.5. The log and the snapshots can hold [the date and a seed](crate::date_and_random) for handlers.
pub const DATE_AND_RANDOM: u32 = 6;

/// Since 0.1.6. In a SQLite function, a type that asks for a list or a map gets a text that is no such JSON, as before revision 6.
pub const TEXT_COLUMNS: u32 = 7;

/// Since 0.2.0. A shard and a state on disk can have a build in charge. A group rises to this revision before its first switch.
/// A shard also keeps each new entity that has a digest.
pub const ONE_BUILD_BY_DEFAULT: u32 = 8;

/// Since 0.2.0. The messages of an outbox can have [ordering keys](crate::collections::Outbox::push_keyed).
pub const ORDERING_KEYS: u32 = 8;

/// The newest revision that this version of the library understands. It rises with later versions.
pub const NEWEST: u32 = 8;
