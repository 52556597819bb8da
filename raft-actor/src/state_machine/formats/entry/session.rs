//! The header that says whether a command belongs to a session.
//!
//! After the first byte, a session's header has the log time (u64), the lifetime (u32), flags (u8), the sequence number (u64), the
//! acknowledged number (u64), the length of the client's name (u8), and that name.
//!
//! Flag 1 means that the client may be new. Flag 2 means that no command follows, because the client only extends its session. The other
//! six bits say how far the leader had committed; see [`note_commit_lag`](super::note_commit_lag).

use bytes::{Buf, BufMut};

use super::tags::{PLAIN, SESSION};

/// Maximum length of a client's name, in bytes.
pub(crate) const CLIENT_BYTES_MAX: usize = 128;

/// How the name of an ordered session begins. The flags have no bit left, and every build takes such a name.
pub(crate) const ORDERED_PREFIX: &str = "\0>";

/// Size of everything before the client's name: the first byte, the leader's time stamp, the flags, the two sequence
/// numbers, and the length of the name.
pub(crate) const SESSION_HEAD_BYTES: usize = 1 + STAMP_BYTES + 1 + 8 + 8 + 1;
const STAMP_BYTES: usize = 8 + 4;
pub(super) const LIFETIME_AT: usize = 1 + 8;
/// Offset of the flags in a command of a session.
pub(super) const FLAGS_AT: usize = 1 + STAMP_BYTES;
/// Flag: the client has no answer yet, so its session may not exist yet.
pub(super) const MAY_OPEN: u8 = 1;
/// Flag: no command follows. The client only extends its session.
pub(super) const KEEP_ALIVE: u8 = 2;
/// Number of flags. The bits above them hold the commit lag.
pub(super) const FLAG_BITS: u32 = 2;

/// Identifies a command of a session (dissertation 6.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sequence<'a> {
    /// The name of the client: 1 to 128 bytes. No other client may use it.
    pub client: &'a str,
    /// The number of the command. The client counts its commands from 1.
    pub sequence: u64,
    /// The client needs no more answers to commands up to this sequence number, so the cluster may forget them. Always
    /// less than `sequence`.
    pub acknowledged: u64,
    /// Whether the cluster may not know the client yet, because none of its commands has been answered. If it is
    /// `false` and the cluster does not know the client, the session has expired and the command fails.
    pub may_open: bool,
}

/// What a client sends with a command so that it is applied only once (§8, dissertation 6.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SessionHeader<'a> {
    /// The client's name.
    pub(crate) client: &'a str,
    /// The number of the command. It is unique for the client and starts at 1.
    pub(crate) sequence: u64,
    /// The client has received all answers through this sequence number, so the members may forget them.
    pub(crate) acknowledged: u64,
    /// Whether this command may open a session if the group does not know the client. If not, an unknown client is one
    /// that the group has forgotten, and its command is refused.
    pub(crate) may_open: bool,
}

impl SessionHeader<'_> {
    /// Returns whether the commands of this session must be applied in the order of their numbers.
    pub(crate) fn is_ordered(&self) -> bool {
        self.client.starts_with(ORDERED_PREFIX)
    }

    /// Returns whether the numbers are possible: `acknowledged` must be below `sequence`, because the client cannot
    /// have received the answer to a command that it is only sending now. Otherwise the new answer would count as
    /// forgotten already, and nothing would ever remove it.
    pub(crate) fn is_plausible(&self) -> bool {
        self.acknowledged < self.sequence
    }
}

/// When the leader accepted a command, and how long its client is remembered after that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct LeaderStamp {
    /// The log time, in milliseconds.
    pub(crate) time_ms: u64,
    /// The lifetime of the session, in milliseconds of log time.
    pub(crate) lifetime_ms: u32,
}

/// The header of a session, with the leader's stamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StampedSession<'a> {
    pub(crate) header: SessionHeader<'a>,
    pub(crate) stamp: LeaderStamp,
}

/// An entry that begins with the header of a session.
pub(super) struct SessionEntry<'a> {
    pub(super) session: StampedSession<'a>,
    pub(super) is_keep_alive: bool,
    /// What follows the header.
    pub(super) rest: &'a [u8],
}

impl<'a> SessionEntry<'a> {
    /// Returns `None` unless the entry begins with a valid header of a session.
    pub(super) fn read(framed: &'a [u8]) -> Option<Self> {
        if framed.len() < SESSION_HEAD_BYTES {
            return None;
        }
        let mut rest = framed.strip_prefix(&[SESSION])?;
        let stamp = LeaderStamp { time_ms: rest.get_u64_le(), lifetime_ms: rest.get_u32_le() };
        let flags = rest.get_u8();
        let sequence = rest.get_u64_le();
        let acknowledged = rest.get_u64_le();
        let length = usize::from(rest.get_u8());
        let (name, rest) = rest.split_at_checked(length)?;
        let client = std::str::from_utf8(name).ok().filter(|name| is_valid_client_name(name))?;
        let header = SessionHeader { client, sequence, acknowledged, may_open: flags & MAY_OPEN != 0 };
        Some(Self { session: StampedSession { header, stamp }, is_keep_alive: flags & KEEP_ALIVE != 0, rest })
    }
}

/// Writes the header of a command outside of any session.
pub(crate) fn write_plain_header(out: &mut Vec<u8>) {
    out.push(PLAIN);
}

/// Writes the header of a command that must be applied only once. Returns `None` if the client's name is empty or too
/// long, or if the numbers are not [plausible](SessionHeader::is_plausible).
pub(crate) fn begin_in_session(once: &SessionHeader<'_>, out: &mut Vec<u8>) -> Option<()> {
    if !once.is_plausible() {
        return None;
    }
    write_session_header(once, if once.may_open { MAY_OPEN } else { 0 }, out)
}

/// Writes an entry that extends a session by another lifetime, if the session exists. Returns `None` if the client's
/// name is empty or too long.
pub(crate) fn keep_alive(client: &str, acknowledged: u64, out: &mut impl BufMut) -> Option<()> {
    write_session_header(&SessionHeader { client, sequence: 0, acknowledged, may_open: false }, KEEP_ALIVE, out)
}

pub(super) fn write_session_header(once: &SessionHeader<'_>, flags: u8, out: &mut impl BufMut) -> Option<()> {
    let length = u8::try_from(once.client.len()).ok()?;
    if !is_valid_client_name(once.client) {
        return None;
    }
    out.put_u8(SESSION);
    out.put_bytes(0, STAMP_BYTES);
    out.put_u8(flags);
    out.put_u64_le(once.sequence);
    out.put_u64_le(once.acknowledged);
    out.put_u8(length);
    out.put_slice(once.client.as_bytes());
    Some(())
}

/// Returns whether `client` is a valid name.
fn is_valid_client_name(client: &str) -> bool {
    (1..=CLIENT_BYTES_MAX).contains(&client.len())
}

pub(super) fn write_lifetime(framed: &mut [u8], lifetime: std::time::Duration) {
    (&mut framed[LIFETIME_AT..]).put_u32_le(u32::try_from(lifetime.as_millis()).unwrap_or(u32::MAX));
}
