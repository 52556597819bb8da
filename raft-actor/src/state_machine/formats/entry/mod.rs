//! The bytes of the entries that a state machine applies. No other module reads or writes them.
//!
//! [`DecodedEntry`] has a variant for each kind of entry. A new kind needs a variant there, and the compiler then names each place that has
//! to handle it. It also needs a [tag](tags), and a new [revision](crate::revision), because older builds stop at it.
//!
//! | first byte | what follows |
//! |---|---|
//! | 0 | the command |
//! | 1 | the header of a [session], then the command, unless a flag says that there is none |
//! | 2 | a version (u32), a revision (u32) unless it is 0, and from revision 5 on a random number for the history (u64) |
//! | 3 | a [preamble] |
//! | 5 | the index of a purge (u64) |
//! | 6 | the source of a repair (u64) |
//! | 7 | a [mark], then an entry of kind 0 or 1 |
//! | 8 | a [switch](crate::builds::Switch), in MessagePack |
//! | 9 | a [date] and a seed |
//!
//! Seven kinds are stored as the keep-alive of a client with a reserved name, so that older builds take the time from them and skip the
//! rest: the six of [`ticks`], and the command with an [idempotency key](keyed). The decoder gives each its own variant, so no other
//! module knows these names.
//!
//! Times are in milliseconds, and numbers are little-endian.

mod date;
mod decoded;
mod keyed;
mod leader_only;
mod mark;
mod preamble;
mod session;
mod stamping;
mod tags;
#[cfg(test)]
mod tests;
mod ticks;

pub(crate) use date::DateEntry;
pub(crate) use decoded::{Command, DecodedEntry, Deduplication, is_neutral};
pub(crate) use keyed::{CommandKey, KeyHash, KeyHashes, decide_on_new_key, hash_key, keyed_header};
pub(crate) use leader_only::{purge_entry, repair_entry, switch_entry, version_entry};
pub(crate) use mark::{Mark, failed_entry, failed_handlers_entry, refused_entry};
pub(crate) use preamble::{PREAMBLE_HEAD_BYTES, PreambleEntry};
#[cfg(test)]
pub(crate) use session::CLIENT_BYTES_MAX;
pub use session::Sequence;
pub(crate) use session::{
    LeaderStamp, ORDERED_PREFIX, SESSION_HEAD_BYTES, SessionHeader, StampedSession, begin_in_session, keep_alive,
    write_plain_header,
};
pub(crate) use stamping::{
    ask_for_lifetime, client_opening_session, commit_lag, forbid_new_session, needs_time_stamp, note_commit_lag, stamp,
};
#[cfg(test)]
pub(crate) use tests::{plain, session_of};
pub(crate) use ticks::{
    FirstState, REPLY_TO_TICK, TICK_BYTES, Tick, check_entry, initial_state_entry, tick, verdict_entry,
};
