//! The format of a command in the log: the state machine's own bytes, after a header that says whether the command
//! belongs to a session.
//!
//! | first byte | what follows |
//! |---|---|
//! | 0 | the command |
//! | 1 | log time (u64), lifetime (u32), flags (u8), sequence (u64), acknowledged (u64), length of the client's name (u8), its name, then the command |
//! | 2 | a version (u32), a revision (u32) unless it is 0, from revision 5 on a random number for the [history](HistoryId) (u64), and no command |
//! | 3 | a [preamble](super::on_disk::preamble), and no command |
//! | 5 | the index of a [purge](super::purge) (u64), and no command |
//! | 6 | the source of a [repair](super::guard::repair) (u64), and no command |
//! | 7 | the [marks](super::supervision::mark) of failed handlers, then a command of kind 0 or 1 |
//!
//! Flags: 1 means that the client may be new. 2 means that no command follows, because the client only extends its
//! session. The other six bits say how far the leader had committed; see [`note_commit_lag`].
//!
//! Commands outside of sessions have no time stamp. When enough time has passed since the last stamp, the leader
//! inserts a *tick* before them. A tick has the form of a session extension by a client that does not exist, so that
//! members of all builds take the time from it. The tick before a group's first command can end with the
//! [initial state](super::InitialState), which builds up to version 0.1.1 skip. One without an outbox or a feed follows
//! another name, so that builds up to 0.1.3 skip it, too.
//!
//! The entry of a *check* has the same form with another name. All members take a [digest](super::Digest) of their state there.
//! A command with an [idempotency key](keyed) follows such an entry with a third name.
//!
//! An entry with a version says which version of commands the group uses from there on. A build that does not know this
//! kind of entry stops applying at it, so it cannot apply later commands in another way than the others do. Builds up
//! to version 0.1.1 stop at an entry with a [revision](super::Versions) in the same way, because it is too long for them.
//!
//! Times are in milliseconds, and numbers are little-endian. The client leaves the time empty, and may [ask for a lifetime](ask_for_lifetime).
//! The leader fills both in just before it proposes the command, so that all members see the same time when they apply it. The
//! leader also clears the first flag if the client may have been known before.

use bytes::{Buf, BufMut};

use super::Versions;
use crate::history::HistoryId;
use crate::revision;

pub(crate) mod keyed;

/// Maximum length of a client's name, in bytes.
pub(crate) const CLIENT_BYTES_MAX: usize = 128;

/// How the name of an ordered session begins. The flags have no bit left, and every build takes such a name.
pub(crate) const ORDERED_PREFIX: &str = "\0>";

const PLAIN: u8 = 0;
const SESSION: u8 = 1;
const VERSION: u8 = 2;
/// Size of everything before the client's name: the first byte, the leader's time stamp, the flags, the two sequence
/// numbers, and the length of the name.
pub(crate) const SESSION_HEAD_BYTES: usize = 1 + STAMP_BYTES + 1 + 8 + 8 + 1;
const STAMP_BYTES: usize = 8 + 4;
const LIFETIME_AT: usize = 1 + 8;
/// Offset of the flags in a command of a session.
const FLAGS_AT: usize = 1 + STAMP_BYTES;
/// Flag: the client has no answer yet, so its session may not exist yet.
const MAY_OPEN: u8 = 1;
/// Flag: no command follows. The client only extends its session.
const KEEP_ALIVE: u8 = 2;
/// Number of flags. The bits above them hold the commit lag.
const FLAG_BITS: u32 = 2;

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
#[derive(Debug, Clone, PartialEq, Eq)]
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

/// The client's name in a tick, which is an entry that only carries the log time.
const CLOCK: &str = "\0clock";

/// Size of an entry that only carries the log time.
pub(crate) const TICK_BYTES: usize = SESSION_HEAD_BYTES + CLOCK.len();

/// Creates an entry that only carries the log time.
pub(crate) fn tick(given: LeaderStamp) -> [u8; TICK_BYTES] {
    let mut framed = [0; TICK_BYTES];
    keep_alive(CLOCK, 0, &mut &mut framed[..]).expect("the name is short");
    stamp(&mut framed, given);
    framed
}

/// Returns the header of a tick, with which any entry can move the log time on.
pub(crate) fn tick_header() -> SessionHeader<'static> {
    SessionHeader { client: CLOCK, sequence: 0, acknowledged: 0, may_open: false }
}

/// The client's name in the entry of a check.
pub(crate) const CHECK: &str = "\0check";

/// Creates the entry at which all members take a digest of their state. The leader has to stamp it.
pub(crate) fn check_entry() -> Vec<u8> {
    let mut framed = Vec::new();
    keep_alive(CHECK, 0, &mut framed).expect("the name is short");
    framed
}

/// The client's name in the entry with which a member says that it keeps a first state of its own.
pub(crate) const OWN_FIRST: &str = "\0own";

pub(crate) fn own_first_state_entry() -> Vec<u8> {
    let mut framed = Vec::new();
    keep_alive(OWN_FIRST, 0, &mut framed).expect("the name is short");
    framed
}

/// Creates a tick with the state machine's initial state. The leader has to stamp it.
pub(crate) fn initial_state_entry(saved: &[u8]) -> Vec<u8> {
    [&tick(LeaderStamp::default())[..], saved].concat()
}

/// The client's name in the entry with a [`FirstState`](super::initial_state::FirstState).
const FIRST: &str = "\0first";

/// Creates the entry with an encoded first state. The leader has to stamp it.
pub(crate) fn first_state_entry(encoded: &[u8]) -> Vec<u8> {
    let mut framed = Vec::new();
    keep_alive(FIRST, 0, &mut framed).expect("the name is short");
    [&framed, encoded].concat()
}

pub(crate) fn first_state_in_entry(framed: &[u8]) -> Option<&[u8]> {
    let FramedCommand { once: Some((once, _)), command: None } = parse(framed)? else { return None };
    framed.get(SESSION_HEAD_BYTES + FIRST.len()..).filter(|encoded| once.client == FIRST && !encoded.is_empty())
}

/// Returns the state machine's initial state, if the entry contains it.
pub(crate) fn initial_state_in_entry(framed: &[u8]) -> Option<&[u8]> {
    let FramedCommand { once: Some((once, _)), command: None } = parse(framed)? else { return None };
    framed.get(TICK_BYTES..).filter(|saved| once.client == CLOCK && !saved.is_empty())
}

/// Creates an entry from which on the group uses this version of commands and this revision.
pub(crate) fn version_entry(versions: Versions, history: HistoryId) -> Vec<u8> {
    let mut framed = vec![VERSION];
    framed.put_u32_le(versions.commands);
    if versions.revision > 0 {
        framed.put_u32_le(versions.revision);
    }
    if versions.revision >= revision::HISTORIES {
        framed.put_u64_le(history.get());
    }
    framed
}

/// Returns the version and the revision that the group uses from this entry on, if the entry contains them.
pub(crate) fn version_in_entry(framed: &[u8]) -> Option<(Versions, HistoryId)> {
    let Some((&VERSION, mut numbers)) = framed.split_first() else { return None };
    let commands = numbers.try_get_u32_le().ok()?;
    let revision = if numbers.is_empty() { 0 } else { numbers.try_get_u32_le().ok().filter(|number| *number > 0)? };
    let history = if revision < revision::HISTORIES { 0 } else { numbers.try_get_u64_le().unwrap_or(0) };
    numbers.is_empty().then_some((Versions { commands, revision }, HistoryId::new(history)))
}

/// When the leader accepted a command, and how long its client is remembered after that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct LeaderStamp {
    /// The log time, in milliseconds.
    pub(crate) time_ms: u64,
    /// The lifetime of the session, in milliseconds of log time.
    pub(crate) lifetime_ms: u32,
}

/// A command in its log format, split into its parts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FramedCommand<'a> {
    /// The client and sequence number that identify the command, and the leader's time stamp. `None` for a command
    /// outside of sessions.
    pub(crate) once: Option<(SessionHeader<'a>, LeaderStamp)>,
    /// The state machine's own bytes. `None` if the entry only extends a session.
    pub(crate) command: Option<&'a [u8]>,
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

fn write_session_header(once: &SessionHeader<'_>, flags: u8, out: &mut impl BufMut) -> Option<()> {
    let length = u8::try_from(once.client.len()).ok().filter(|_| is_valid_client_name(once.client))?;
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
pub(crate) fn is_valid_client_name(client: &str) -> bool {
    (1..=CLIENT_BYTES_MAX).contains(&client.len())
}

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
    let lifetime_ms = keyed::parse(framed).map_or(stamp.lifetime_ms.max(asked_ms), |keyed| keyed.lifetime_ms);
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

fn write_lifetime(framed: &mut [u8], lifetime: std::time::Duration) {
    (&mut framed[LIFETIME_AT..]).put_u32_le(u32::try_from(lifetime.as_millis()).unwrap_or(u32::MAX));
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
    let flags = framed.get(FLAGS_AT).filter(|_| needs_time_stamp(framed))?;
    Some(1 << (flags >> FLAG_BITS).checked_sub(1)?)
}

/// Returns the client that wants to open a session with this command, if there is one.
pub(crate) fn client_opening_session(framed: &[u8]) -> Option<&str> {
    if !needs_time_stamp(framed) || framed.get(FLAGS_AT)? & MAY_OPEN == 0 {
        return None;
    }
    parse(framed)?.once.map(|(once, _)| once.client)
}

/// Prevents the command from opening a session. If its client is unknown, the command is refused instead of being taken
/// for the client's first one.
pub(crate) fn forbid_new_session(framed: &mut [u8]) {
    if let Some(flags) = framed.get_mut(FLAGS_AT) {
        *flags &= !MAY_OPEN;
    }
}

/// Splits a command into its parts. Returns `None` if the bytes are not a valid command.
pub(crate) fn parse(framed: &[u8]) -> Option<FramedCommand<'_>> {
    let (tag, mut rest) = framed.split_first()?;
    match *tag {
        PLAIN => Some(FramedCommand { once: None, command: Some(rest) }),
        SESSION if framed.len() >= SESSION_HEAD_BYTES => {
            let stamp = LeaderStamp { time_ms: rest.get_u64_le(), lifetime_ms: rest.get_u32_le() };
            let flags = rest.get_u8();
            let sequence = rest.get_u64_le();
            let acknowledged = rest.get_u64_le();
            let length = usize::from(rest.get_u8());
            let (name, command) = rest.split_at_checked(length)?;
            let client = std::str::from_utf8(name).ok().filter(|name| is_valid_client_name(name))?;
            let once = SessionHeader { client, sequence, acknowledged, may_open: flags & MAY_OPEN != 0 };
            let command = if flags & KEEP_ALIVE == 0 { Some(command) } else { None };
            Some(FramedCommand { once: Some((once, stamp)), command })
        }
        _ => None,
    }
}

/// Like [`parse`], but a command with an idempotency key counts as one outside of sessions.
pub(crate) fn parse_past_key(framed: &[u8]) -> Option<FramedCommand<'_>> {
    let parsed = parse(framed)?;
    let keyed = if parsed.command.is_none() { keyed::parse(framed) } else { None };
    Some(keyed.map_or(parsed, |keyed| FramedCommand { once: None, command: Some(keyed.command) }))
}

/// Encodes a command outside of any session.
#[cfg(test)]
pub(crate) fn plain<T: serde::Serialize>(command: &T) -> bytes::Bytes {
    let mut framed = Vec::new();
    write_plain_header(&mut framed);
    crate::encoding::encode_into(command, &mut framed).expect("encodes");
    framed.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION_3: Versions = Versions { commands: 3, revision: 0 };

    const UNNAMED: HistoryId = HistoryId::new(0);

    #[test]
    fn leader_grants_the_lifetime_on_which_a_new_client_relies() {
        for (may_open, own_ms, granted_ms) in [(true, 5, 60), (true, 99, 99), (false, 5, 5)] {
            let mut framed = Vec::new();
            begin_in_session(&SessionHeader { may_open, ..once() }, &mut framed).unwrap();
            ask_for_lifetime(&mut framed, std::time::Duration::from_millis(60));
            stamp(&mut framed, LeaderStamp { time_ms: 1, lifetime_ms: own_ms });
            assert_eq!(parse(&framed).unwrap().once.unwrap().1.lifetime_ms, granted_ms);
        }
    }

    fn once() -> SessionHeader<'static> {
        SessionHeader { client: "till-7", sequence: 12, acknowledged: 9, may_open: true }
    }

    fn framed() -> Vec<u8> {
        let mut out = Vec::new();
        begin_in_session(&once(), &mut out).unwrap();
        out.extend_from_slice(b"pay");
        out
    }

    #[test]
    fn plain_command_has_one_byte_overhead() {
        let mut out = Vec::new();
        write_plain_header(&mut out);
        out.extend_from_slice(b"pay");
        assert_eq!(out.len(), 4);
        assert_eq!(parse(&out), Some(FramedCommand { once: None, command: Some(b"pay") }));
        assert!(!needs_time_stamp(&out));
    }

    #[test]
    fn session_command_round_trips_with_timestamp() {
        let given = LeaderStamp { time_ms: 1_234_567, lifetime_ms: 3_600_000 };
        let mut stamped = framed();
        stamp(&mut stamped, given);
        assert_eq!(parse(&stamped), Some(FramedCommand { once: Some((once(), given)), command: Some(b"pay") }));
        assert!(needs_time_stamp(&stamped));
    }

    #[test]
    fn commit_lag_is_rounded_up_and_changes_no_flag() {
        assert_eq!(commit_lag(&framed()), None);
        for (lag, noted) in [(1, Some(1)), (2, Some(2)), (3, Some(4)), (1 << 62, Some(1 << 62)), (u64::MAX, None)] {
            let mut command = framed();
            note_commit_lag(&mut command, lag);
            assert_eq!((commit_lag(&command), parse(&command)), (noted, parse(&framed())));
        }
    }

    #[test]
    fn keep_alive_is_stamped_and_has_no_command() {
        let mut out = Vec::new();
        keep_alive("till-7", 9, &mut out).unwrap();
        let given = LeaderStamp { time_ms: 1, lifetime_ms: 2 };
        stamp(&mut out, given);
        let once = SessionHeader { client: "till-7", sequence: 0, acknowledged: 9, may_open: false };
        assert_eq!(parse(&out), Some(FramedCommand { once: Some((once, given)), command: None }));
    }

    /// Builds that do not know versions of commands call `parse` for every entry, and stop applying if it returns
    /// `None`.
    #[test]
    fn version_entry_is_not_a_command() {
        let later = Versions { commands: 3, revision: 1 };
        assert_eq!(version_entry(later, UNNAMED), [2, 3, 0, 0, 0, 1, 0, 0, 0]);
        assert_eq!(
            (version_in_entry(&version_entry(later, UNNAMED)), parse(&version_entry(later, UNNAMED))),
            (Some((later, UNNAMED)), None)
        );
        let named = (Versions { commands: 3, revision: 5 }, HistoryId::new(9));
        assert_eq!(version_in_entry(b"\x02\x03\0\0\0\x05\0\0\0\x09\0\0\0\0\0\0\0"), Some(named));
        let framed = version_entry(VERSION_3, UNNAMED);
        assert_eq!(framed, [2, 3, 0, 0, 0]);
        assert_eq!(version_in_entry(&framed), Some((VERSION_3, UNNAMED)));
        assert_eq!(parse(&framed), None);
        assert!(!needs_time_stamp(&framed));
        assert_eq!(version_in_entry(&framed[..4]), None, "it is cut");
        assert_eq!(version_in_entry(&self::framed()), None, "it is a command");
    }

    /// So builds that know no initial state take only the time from it.
    #[test]
    fn initial_state_entry_is_a_tick() {
        let framed = initial_state_entry(b"state");
        let tick = tick(LeaderStamp::default());
        assert_eq!(parse(&framed), parse(&tick));
        assert_eq!(
            [&framed[..], &tick, &self::framed()].map(|framed| initial_state_in_entry(framed)),
            [Some(&b"state"[..]), None, None]
        );
    }

    #[test]
    fn truncated_header_is_not_a_command() {
        let whole = framed();
        for length in 0..whole.len() - 3 {
            assert_eq!(parse(&whole[..length]), None, "{length} bytes");
            // Writing a time stamp into the truncated bytes must not panic either.
            stamp(&mut whole[..length].to_vec(), LeaderStamp::default());
        }
        assert_eq!(parse(&[7, 1, 2, 3]), None, "an unknown tag");
    }

    #[test]
    fn client_name_length_is_bounded() {
        let long = "x".repeat(CLIENT_BYTES_MAX + 1);
        for client in ["", &long] {
            assert_eq!(begin_in_session(&SessionHeader { client, ..once() }, &mut Vec::new()), None);
        }
        assert_eq!(begin_in_session(&SessionHeader { client: &long[1..], ..once() }, &mut Vec::new()), Some(()));
    }

    #[test]
    fn client_cannot_ack_its_current_command() {
        for (sequence, acknowledged) in [(0, 0), (1, 1), (1, 100)] {
            assert_eq!(begin_in_session(&SessionHeader { sequence, acknowledged, ..once() }, &mut Vec::new()), None);
        }
    }

    #[test]
    fn mutated_commands_are_refused_or_round_trip() {
        let samples = [
            framed(),
            tick(LeaderStamp { time_ms: 5, lifetime_ms: 6 }).into(),
            version_entry(VERSION_3, UNNAMED),
            vec![PLAIN, 7],
        ];
        let mut accepted = 0;
        for bytes in crate::fuzz::mutations(&samples.each_ref().map(Vec::as_slice)) {
            assert!(
                version_in_entry(&bytes)
                    .is_none_or(|(version, history)| version_entry(version, history).starts_with(&bytes))
            );
            let Some(parsed) = parse(&bytes) else { continue };
            let mut again = Vec::new();
            if let Some((header, given)) = &parsed.once {
                let may_open = if header.may_open { MAY_OPEN } else { 0 };
                let has_no_command = if parsed.command.is_none() { KEEP_ALIVE } else { 0 };
                write_session_header(header, may_open | has_no_command, &mut again).unwrap();
                stamp(&mut again, *given);
                assert_eq!(client_opening_session(&bytes), header.may_open.then_some(header.client));
            } else {
                write_plain_header(&mut again);
            }
            again.extend_from_slice(parsed.command.unwrap_or_default());
            assert_eq!(parse(&again).as_ref(), Some(&parsed));
            accepted += 1;
        }
        assert!(accepted > 0);
    }
}
