//! The library's own entries that carry a time stamp.
//!
//! Commands outside of sessions have no time stamp. When enough time has passed since the last stamp, the leader inserts a *tick* before
//! them. A tick is stored as the keep-alive of a client that does not exist, so that members of all builds take the time from it.
//!
//! Five more kinds have this form:
//!
//! - The tick before a group's first command can end with the [initial state](InitialState), which builds up to version 0.1.1 skip.
//! - An initial state without an outbox or a feed follows another name, as a [`FirstState`], so that builds up to 0.1.3 skip it, too.
//! - With a third name, a member says that it keeps a first state of its own.
//! - At the entry of a *check*, all members take a [digest](crate::Digest) of their state.
//! - A [verdict](crate::verdict) says which state serves after a check. It needs no revision, for which an absent member could not vote.

use serde::{Deserialize, Serialize};

use super::session::{LeaderStamp, SESSION_HEAD_BYTES, SessionHeader, StampedSession, keep_alive};
use super::stamping::stamp;
use super::tags::{CHECK, CLOCK, FIRST_STATE, VERDICT};
use crate::callers::Failure;
use crate::encoding::{StateHash, decode_record, encode_to_vec};
use crate::executable::Build;
use crate::state_machine::api::initial_state::InitialState;
use crate::verdict::Verdict;

/// Size of an entry that only carries the log time.
pub(crate) const TICK_BYTES: usize = SESSION_HEAD_BYTES + CLOCK.len();

/// What a follower gets back when the leader has applied one of these entries for it. The follower ignores the reply. Released builds
/// send this one, as for any keep-alive of an unknown client.
pub(crate) const REPLY_TO_TICK: Failure = Failure::SessionExpired;

/// The log time in an entry that belongs to no session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Tick<'a>(pub(super) StampedSession<'a>);

impl<'a> Tick<'a> {
    /// Returns a tick for an entry that stores its log time in another way.
    pub(crate) fn at(time_ms: u64) -> Self {
        let header = SessionHeader { client: CLOCK, sequence: 0, acknowledged: 0, may_open: false };
        Self(StampedSession { header, stamp: LeaderStamp { time_ms, lifetime_ms: 0 } })
    }

    pub(crate) fn stamp(&self) -> LeaderStamp {
        self.0.stamp
    }

    /// Returns the keep-alive as which the tick is stored. Nothing keeps a client from taking a reserved name, and released builds then
    /// extend its session. All builds must keep the same sessions, so the sessions still get a tick in this form.
    pub(crate) fn as_keep_alive(&self) -> StampedSession<'a> {
        self.0
    }
}

/// Creates an entry that only carries the log time.
pub(crate) fn tick(given: LeaderStamp) -> [u8; TICK_BYTES] {
    let mut framed = [0; TICK_BYTES];
    keep_alive(CLOCK, 0, &mut &mut framed[..]).expect("the name is short");
    stamp(&mut framed, given);
    framed
}

/// Creates the entry at which all members take a digest of their state. The leader has to stamp it.
pub(crate) fn check_entry() -> Vec<u8> {
    named(CHECK)
}

/// Creates the entry of a verdict. The leader has to stamp it.
pub(crate) fn verdict_entry(verdict: &Verdict) -> Vec<u8> {
    [named(VERDICT), encode_to_vec(verdict).expect("a verdict has only what MessagePack can hold")].concat()
}

/// Creates the entry with this state, if the state can be written into the log. The leader has to stamp it. `digest`: the state
/// machine's own digest of the state.
pub(crate) fn initial_state_entry(state: InitialState, build: Option<Build>, digest: Option<u64>) -> Option<Vec<u8>> {
    if let Some(saved) = state.saved {
        return Some([named(CLOCK), saved].concat());
    }
    let head = encode_to_vec(&FirstState { build: build?, hash: state.hash?, digest }).ok()?;
    let length = u32::try_from(head.len()).ok()?.to_le_bytes();
    Some([&named(FIRST_STATE)[..], &length, &head, &state.plain?].concat())
}

fn named(name: &str) -> Vec<u8> {
    let mut framed = Vec::new();
    keep_alive(name, 0, &mut framed).expect("the name is short");
    framed
}

/// What a member needs to compare its own initial state with the one in the log, without loading that.
#[derive(Serialize, Deserialize)]
pub(crate) struct FirstState {
    pub(crate) build: Build,
    pub(crate) hash: StateHash,
    pub(crate) digest: Option<u64>,
}

impl FirstState {
    /// Reads the length of this value (u32) and the value, and also returns the saved state after them.
    pub(crate) fn decode(encoded: &[u8]) -> Option<(Self, &[u8])> {
        let (length, rest) = encoded.split_first_chunk()?;
        let (head, saved) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        Some((decode_record(head).ok()?, saved))
    }
}
