//! The requests and answers from which waiting reads are made, in the process and on the wire.
//!
//! On the wire they take the place of a query, and begin with two bytes that no encoded value begins with. So a build
//! that does not know them refuses them as malformed.

use std::hash::{DefaultHasher, Hasher};
use std::time::Duration;

use bytes::{Buf, Bytes};
use raft_actor_core::LogIndex;
use serde::{Deserialize, Serialize};

use super::{ReadError, RequestKind};
use crate::clock::millis;
use crate::history::{HistoryId, IndexGaps};

/// A query follows. It is answered at once.
const READ: [u8; 2] = [0xc1, 0x80];
/// A [`LastSeenAnswer`] and a query follow. It is answered when the answer has changed.
const WAIT: [u8; 2] = [0xc1, 0x81];

/// An encoded answer to a query, and the state that gave it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedAnswer {
    answer: Bytes,
    index: LogIndex,
    time_ms: u64,
    fingerprint: u64,
    /// Only a group that was restored or recovered has any. Clients of earlier builds skip them.
    #[serde(default, skip_serializing_if = "IndexGaps::is_empty")]
    pub(crate) gaps: IndexGaps,
    #[serde(default, skip_serializing_if = "HistoryId::is_unnamed")]
    history: HistoryId,
    /// The index in the node's log, if the answer was [renumbered](Self::renumbered).
    #[serde(skip)]
    index_in_log: Option<LogIndex>,
    #[serde(skip)]
    pub(crate) is_last: bool,
}

/// What the caller of a waiting read has seen. It waits for another answer, from a state that is not older.
#[derive(Debug, Clone, Copy, Eq)]
pub struct LastSeenAnswer {
    pub(crate) index: LogIndex,
    /// A hash of the encoded answer, or 0 if the caller has seen no answer to this query. If builds hash differently, a
    /// caller gets the same answer once more.
    pub(crate) fingerprint: u64,
    /// Whether the caller follows a feed and has just got events, so that it probably gets the next ones too. It is not sent to other nodes.
    pub(crate) is_busy: bool,
}

/// Compares what was seen, and not how busy the caller is.
impl PartialEq for LastSeenAnswer {
    fn eq(&self, other: &Self) -> bool {
        self.index == other.index && self.fingerprint == other.fingerprint
    }
}

impl ObservedAnswer {
    /// Returns the answer of the state at this index and log time.
    pub fn new(answer: Bytes, index: LogIndex, time: Duration) -> Self {
        Self {
            fingerprint: fingerprint(&answer),
            answer,
            index,
            time_ms: millis(time),
            gaps: IndexGaps::default(),
            history: HistoryId::default(),
            index_in_log: None,
            is_last: false,
        }
    }

    pub(crate) fn in_history(self, history: HistoryId, gaps: &IndexGaps) -> Self {
        Self { history, gaps: gaps.clone(), ..self }
    }

    /// Returns the encoded answer.
    pub fn answer(&self) -> &Bytes {
        &self.answer
    }

    /// Returns the index of the last entry that was applied to the state.
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// Returns the history to which the index belongs.
    pub fn history(&self) -> HistoryId {
        self.history
    }

    /// Returns the log time of the state.
    pub fn time(&self) -> Duration {
        Duration::from_millis(self.time_ms)
    }

    /// Returns what a caller passes to wait for the next answer.
    pub fn seen(&self) -> LastSeenAnswer {
        LastSeenAnswer { index: self.index_in_log.unwrap_or(self.index), fingerprint: self.fingerprint, is_busy: false }
    }

    /// Replaces the encoded answer, for a client that wraps the answers of another one.
    #[must_use]
    pub fn with_answer(self, answer: Bytes) -> Self {
        Self { answer, ..self }
    }

    /// Says that the state has ended at the [index](Self::index) of this answer. The stream of a feed fails after its last event.
    #[must_use]
    pub fn into_last(self) -> Self {
        Self { is_last: true, ..self }
    }

    /// Replaces the index and the time, for a state that counts them in another way than its log. [`seen`](Self::seen) stays as it is.
    /// Each of the `lost` ranges holds the indexes after its first number, through its second. Feeds refuse positions in them.
    #[must_use]
    pub fn renumbered(self, index: LogIndex, time: Duration, lost: &[(LogIndex, LogIndex)]) -> Self {
        let mut gaps = IndexGaps::default();
        lost.iter().for_each(|(shared, above)| gaps.add(*shared, *above));
        Self { index_in_log: Some(self.seen().index), index, time_ms: millis(time), gaps, ..self }
    }
}

impl LastSeenAnswer {
    /// Returns the index of the state that the caller has seen.
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// Returns what the caller has seen when it changes to another query: the state, but no answer.
    pub(crate) fn without_answer(self) -> Self {
        Self { fingerprint: 0, ..self }
    }

    pub(crate) fn has_answer(&self) -> bool {
        self.fingerprint != 0
    }
}

/// Returns the hash of an encoded answer. It is never 0.
pub(crate) fn fingerprint(answer: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(answer);
    hasher.finish().max(1)
}

/// Linearizable reads whose query is encoded, and whose answer names its state.
pub(crate) enum ObservedReads {}

impl RequestKind for ObservedReads {
    type Input = Bytes;
    type Output = ObservedAnswer;
    type Error = ReadError;

    fn encode_input(query: &mut Bytes) -> Option<Bytes> {
        Some(encode_observation(query, None))
    }
}

/// Encodes the request for an [`ObservedAnswer`] answer to an encoded query.
///
/// Without `seen`, send it as a read. With `seen`, send it as a local read, in a message that has only such requests. The
/// node then holds it until the answer has changed. It answers `None` after [`HOLD_MAX`](crate::remote::HOLD_MAX), and an
/// error as soon as it has lost its leader or stops.
pub fn encode_observation(query: &[u8], seen: Option<LastSeenAnswer>) -> Bytes {
    match seen {
        None => [&READ[..], query].concat().into(),
        Some(LastSeenAnswer { index, fingerprint, is_busy: _ }) => {
            [&WAIT[..], &index.get().to_le_bytes(), &fingerprint.to_le_bytes(), query].concat().into()
        }
    }
}

/// Encodes a local read that the node refuses at once. The refusal shows a client that only waits that the node is alive.
pub fn encode_ping() -> Bytes {
    Bytes::from_static(&WAIT)
}

/// Returns the query of a request that is answered at once.
pub(crate) fn decode_read(request: &Bytes) -> Option<Bytes> {
    request.starts_with(&READ).then(|| request.slice(READ.len()..))
}

pub(crate) fn is_wait(request: &[u8]) -> bool {
    request.starts_with(&WAIT)
}

/// Returns what the caller of a waiting request has seen, and its query.
pub(crate) fn decode_wait(request: &[u8]) -> Option<(LastSeenAnswer, &[u8])> {
    let (mut seen, query) = request.strip_prefix(&WAIT)?.split_at_checked(16)?;
    let index = LogIndex::new(seen.get_u64_le());
    Some((LastSeenAnswer { index, fingerprint: seen.get_u64_le(), is_busy: false }, query))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::{decode, encode_to_bytes};

    #[test]
    fn requests_and_answers_have_their_documented_bytes() {
        let seen = LastSeenAnswer { index: LogIndex::new(7), fingerprint: 9, is_busy: false };
        let wait = encode_observation(b"q", Some(seen));
        assert_eq!(wait, b"\xc1\x81\x07\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0q"[..]);
        assert_eq!(decode_wait(&wait), Some((seen, &b"q"[..])));
        assert!((0..18).all(|length| decode_wait(&wait[..length]).is_none()));
        let read = encode_observation(b"\xc0", None);
        assert_eq!((&read[..], decode_read(&read)), (&b"\xc1\x80\xc0"[..], Some(Bytes::from_static(b"\xc0"))));
        assert!(decode::<()>(&read).is_err(), "no plain query begins with this prefix");
        let time = Duration::from_millis(8);
        let observed = ObservedAnswer { fingerprint: 9, ..ObservedAnswer::new("a".into(), seen.index, time) };
        let bytes = b"\x84\xa6answer\xc4\x01a\xa5index\x07\xa7time_ms\x08\xabfingerprint\x09";
        assert_eq!(encode_to_bytes(&observed).unwrap(), bytes[..]);
    }

    #[test]
    fn mutated_requests_are_refused_or_round_trip() {
        let seen = LastSeenAnswer { index: LogIndex::new(7), fingerprint: 9, is_busy: false };
        let read = encode_observation(b"query", None);
        let wait = encode_observation(b"query", Some(seen));
        let mut reads = 0;
        let mut waits = 0;
        for request in crate::fuzz::mutations(&[&read[..], &wait[..]]).map(Bytes::from) {
            if let Some(query) = decode_read(&request) {
                assert_eq!(encode_observation(&query, None), request);
                reads += 1;
            }
            if let Some((seen, query)) = decode_wait(&request) {
                assert_eq!(encode_observation(query, Some(seen)), request);
                waits += 1;
            }
        }
        assert!(reads > 0 && waits > 0);
    }
}
