//! Changes the header of a session in place, on the entry's way into the log.
//!
//! The client leaves the time empty, and may [ask for a lifetime](ask_for_lifetime). The leader fills both in just before it proposes the
//! command, so that all members see the same time when they apply it. The leader also clears the first flag if the client may have been
//! known before.

use bytes::{Buf, BufMut};

use super::keyed::key_of;
use super::session::{
    FLAG_BITS, FLAGS_AT, KEEP_ALIVE, LIFETIME_AT, LeaderStamp, MAY_OPEN, SESSION_HEAD_BYTES, SessionEntry,
    write_lifetime,
};
use super::tags::SESSION;

/// Returns whether the leader has to write a time stamp into this command.
pub(crate) fn needs_time_stamp(framed: &[u8]) -> bool {
    framed.first() == Some(&SESSION)
}

/// Writes the leader's time stamp into a command that [needs it](needs_time_stamp).
pub(crate) fn stamp(framed: &mut [u8], stamp: LeaderStamp) {
    if framed.len() < SESSION_HEAD_BYTES {
        return;
    }
    let asked_ms = if framed[FLAGS_AT] & MAY_OPEN == 0 { 0 } else { (&framed[LIFETIME_AT..]).get_u32_le() };
    // The lifetime of sessions does not apply to a key.
    let lifetime_ms = key_of(framed).map_or(stamp.lifetime_ms.max(asked_ms), |key| key.lifetime_ms);
    let mut place = &mut framed[1..];
    place.put_u64_le(stamp.time_ms);
    place.put_u32_le(lifetime_ms);
}

/// Writes the lifetime on which a client relies into a command that may open its session. The leader grants at least that, whatever its
/// own setting is. Any other command follows an answer, after which no attempt opens the session again.
pub(crate) fn ask_for_lifetime(framed: &mut [u8], lifetime: std::time::Duration) {
    if client_opening_session(framed).is_some() {
        write_lifetime(framed, lifetime);
    }
}

/// Notes in an entry with a time stamp that the leader has committed the entry `lag` places before it. That tells a
/// recovery how much of its log is certainly committed. The lag is rounded up to a power of two, so that it fits beside
/// the flags, where earlier builds ignore it.
pub(crate) fn note_commit_lag(framed: &mut [u8], lag: u64) {
    let exponent = lag.checked_next_power_of_two().map(u64::ilog2).filter(|exponent| *exponent < 63);
    if let Some(flags) = framed.get_mut(FLAGS_AT) {
        *flags = *flags & (MAY_OPEN | KEEP_ALIVE) | exponent.map_or(0, |exponent| exponent as u8 + 1) << FLAG_BITS;
    }
}

/// Returns the lag that was [noted](note_commit_lag) in an entry, if one was.
pub(crate) fn commit_lag(framed: &[u8]) -> Option<u64> {
    let flags = framed.get(FLAGS_AT)?;
    if !needs_time_stamp(framed) {
        return None;
    }
    Some(1 << (flags >> FLAG_BITS).checked_sub(1)?)
}

/// Returns the client that wants to open a session with this command, if there is one.
pub(crate) fn client_opening_session(framed: &[u8]) -> Option<&str> {
    if !needs_time_stamp(framed) || framed.get(FLAGS_AT)? & MAY_OPEN == 0 {
        return None;
    }
    SessionEntry::read(framed).map(|entry| entry.session.header.client)
}

/// Prevents the command from opening a session. If its client is unknown, the command is refused instead of being taken
/// for the client's first one.
pub(crate) fn forbid_new_session(framed: &mut [u8]) {
    if let Some(flags) = framed.get_mut(FLAGS_AT) {
        *flags &= !MAY_OPEN;
    }
}
