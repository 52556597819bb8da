//! The messages between the members of a group, and how each of them travels in a [`Body`].
//!
//! Transports and members of all releases know only the variants of `Body`. So a later message travels in a form that they
//! pass on and ignore. This is the only file that knows these forms.
//!
//! | message | travels as |
//! |---|---|
//! | a question | a request for the read index with a text, where real requests have no content |
//! | an answer | the reply to that request. Its id is the asker's choice, and names the question |
//! | a notice, which needs no answer | a reply with an id that no request has |
//!
//! Numbers are little-endian. A build that does not know a question answers with a read index, or that it does not lead.

use std::time::Duration;

use bytes::{Buf, Bytes};
use raft_actor_core::{AppendEntries, AppendEntriesReply, ClockReading, LogIndex, Message, Term};

use super::{Body, Forward, ForwardKind, ForwardReply, SnapshotChunk, SnapshotReply};
use crate::clock::millis;

/// The id of a reading of the log time. Without a reading, the reply asks the leader to record the time.
const LOG_TIME_ID: u64 = u64::MAX;
const COMMIT_NOTICE_ID: u64 = u64::MAX - 1;
const HAS_WAITERS_ID: u64 = u64::MAX - 2;
/// The id in between is that of notices to clients.
const SPEED_ID: u64 = u64::MAX - 4;

/// Maximum size of the answers in a reply that passes waiting data.
const URGENT_BYTES_MAX: usize = 1 << 10;

/// Number of the low bits of an id, in which a member counts its requests and questions. The bits above them are 0 for a
/// request. For a question, they say which kind of answer the asker expects.
pub(crate) const ID_COUNTER_BITS: u32 = 60;
const VERSION_ANSWER: u64 = 1;
const MEMBERSHIP_ANSWER: u64 = 2;
const SNAPSHOT_TURN_ANSWER: u64 = 3;
const CAN_APPLY_ANSWER: u64 = 4;
const DIGEST_ANSWER: u64 = 5;

/// The first byte of the answer to a removed member. The index of the configuration without that member follows.
const REMOVED: u8 = 1;

/// A message from one member of a group to another.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum PeerMessage {
    Raft(CompactMessage),
    /// Requests of clients, for the leader.
    Forward(Forward),
    ForwardReply(ForwardReply),
    SnapshotChunk(SnapshotChunk),
    SnapshotReply(SnapshotReply),
    /// A question that any member answers, whether or not it leads. `timeout` is how long the asker waits.
    Question {
        id: u64,
        question: PeerQuestion,
        timeout: Duration,
    },
    Answer {
        id: u64,
        answer: PeerAnswer,
    },
    /// The sender's count of the log time.
    LogTime(ClockReading),
    /// The sender shuts down, and asks its leader to record the log time.
    RecordLogTime,
    /// The leader of `term` has committed its log through this index.
    CommitNotice {
        term: Term,
        through: LogIndex,
    },
    /// The sender has waiting reads, and asks its leader for commit notices without a delay.
    HasWaiters,
    /// The sender is slow, or no longer is.
    Speed(SpeedReport),
}

/// How slow a member is. A member that sends no report counts as quick.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct SpeedReport {
    /// How long a sync of its log takes.
    pub(crate) disk: Duration,
    /// How long a committed entry waits until it is applied.
    pub(crate) machine: Duration,
    /// For how much longer no leader should hand over to it by itself, because it was too slow as a leader.
    pub(crate) declines_for: Duration,
}

/// A message of the core in less memory. The largest one is rare, but would make all of them slow to move.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum CompactMessage {
    Append(AppendEntries),
    Reply(AppendEntriesReply),
    Other(Box<Message>),
}

impl From<CompactMessage> for Message {
    #[inline]
    fn from(message: CompactMessage) -> Self {
        match message {
            CompactMessage::Append(append) => Self::AppendEntries(append),
            CompactMessage::Reply(reply) => Self::AppendEntriesReply(reply),
            CompactMessage::Other(message) => *message,
        }
    }
}

/// A question of one member to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeerQuestion {
    /// Which version of commands does your state machine understand?
    Version,
    /// Am I still a member, or was I removed?
    Membership,
    /// May I write my snapshot now?
    SnapshotTurn,
    /// I am still writing my snapshot. Will you let the others wait?
    KeepSnapshotTurn,
    /// Does your state machine apply the log, so that you could lead?
    CanApply,
    /// Which digest has your state had at the index that is the counter in this question's id?
    Digest,
}

/// The answer to a [`PeerQuestion`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeerAnswer {
    /// The version of commands and the revision that the sender understands. Both are 0 if its build knows no versions.
    Version {
        commands: u32,
        revision: u32,
    },
    /// The index of the configuration without the asker, if the sender knows that the asker was removed.
    Membership {
        removed_at: Option<LogIndex>,
    },
    /// Whether the asker may write its snapshot now. `None` if the sender's build gives no turns.
    SnapshotTurn {
        may_write: Option<bool>,
    },
    /// Whether the sender applies the log. A build that does not know the question counts as applying.
    CanApply(bool),
    Digest(MemberDigest),
}

/// The digest of a member's state at one index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemberDigest {
    /// The member has yet to reach the index, or to finish the hash.
    Pending,
    /// The member has none, for example because its build knows no digests, or a snapshot took it past the index.
    Missing,
    /// Only hashes of the same build can be compared, because another build may have other fields.
    Ready { build: u64, hash: u64 },
}

impl PeerQuestion {
    const ALL: [Self; 6] =
        [Self::Version, Self::Membership, Self::SnapshotTurn, Self::KeepSnapshotTurn, Self::CanApply, Self::Digest];

    /// Returns an id for this question. `counter` has to fit into [`ID_COUNTER_BITS`].
    pub(crate) fn id(self, counter: u64) -> u64 {
        let kind = match self {
            Self::Version => VERSION_ANSWER,
            Self::Membership => MEMBERSHIP_ANSWER,
            Self::SnapshotTurn | Self::KeepSnapshotTurn => SNAPSHOT_TURN_ANSWER,
            Self::CanApply => CAN_APPLY_ANSWER,
            Self::Digest => DIGEST_ANSWER,
        };
        kind << ID_COUNTER_BITS | counter
    }

    fn text(self) -> &'static [u8] {
        match self {
            Self::Version => b"version",
            Self::Membership => b"member",
            Self::SnapshotTurn => b"turn",
            Self::KeepSnapshotTurn => b"keep turn",
            Self::CanApply => b"can apply",
            Self::Digest => b"digest",
        }
    }

    fn decode(forward: &Forward) -> Option<Self> {
        let (ForwardKind::ReadIndex, [request]) = (forward.kind, &forward.requests[..]) else { return None };
        Self::ALL.into_iter().find(|question| question.text() == request)
    }
}

impl PeerAnswer {
    fn encode(self) -> Vec<Vec<u8>> {
        match self {
            // Builds that know no revisions read only the first outcome, and require it to have four bytes.
            Self::Version { commands, revision } => [commands, revision].map(|n| n.to_le_bytes().to_vec()).into(),
            Self::Membership { removed_at: None } | Self::SnapshotTurn { may_write: None } => vec![Vec::new()],
            Self::Membership { removed_at: Some(index) } => vec![[&[REMOVED][..], &index.get().to_le_bytes()].concat()],
            Self::SnapshotTurn { may_write: Some(may_write) } => vec![vec![may_write.into()]],
            Self::CanApply(can_apply) => vec![if can_apply { b"yes".to_vec() } else { b"no".to_vec() }],
            Self::Digest(MemberDigest::Pending) => vec![b"pending".to_vec()],
            Self::Digest(MemberDigest::Missing) => vec![Vec::new()],
            Self::Digest(MemberDigest::Ready { build, hash }) => vec![[build, hash].map(u64::to_le_bytes).concat()],
        }
    }

    /// Returns `None` if the id of the reply belongs to no question.
    fn decode(reply: &ForwardReply) -> Option<Self> {
        let number = |at| outcome(reply, at).and_then(|bytes| bytes.try_into().ok()).map_or(0, u32::from_le_bytes);
        Some(match (reply.id >> ID_COUNTER_BITS, outcome(reply, 0)) {
            (VERSION_ANSWER, _) => Self::Version { commands: number(0), revision: number(1) },
            (MEMBERSHIP_ANSWER, Some([REMOVED, index @ ..])) => {
                Self::Membership { removed_at: index.try_into().ok().map(u64::from_le_bytes).map(LogIndex::new) }
            }
            (MEMBERSHIP_ANSWER, _) => Self::Membership { removed_at: None },
            (SNAPSHOT_TURN_ANSWER, Some(&[answer])) => Self::SnapshotTurn { may_write: Some(answer != 0) },
            (SNAPSHOT_TURN_ANSWER, _) => Self::SnapshotTurn { may_write: None },
            (CAN_APPLY_ANSWER, answer) => Self::CanApply(answer != Some(b"no")),
            (DIGEST_ANSWER, Some(b"pending")) => Self::Digest(MemberDigest::Pending),
            (DIGEST_ANSWER, Some(mut bytes)) if bytes.len() == 16 => {
                Self::Digest(MemberDigest::Ready { build: bytes.get_u64_le(), hash: bytes.get_u64_le() })
            }
            (DIGEST_ANSWER, _) => Self::Digest(MemberDigest::Missing),
            _ => return None,
        })
    }
}

impl PeerMessage {
    /// Returns whether this message should pass the data that waits for the link. The core decides that for its own messages.
    pub(crate) fn is_urgent(&self) -> bool {
        match self {
            Self::Raft(_) | Self::SnapshotChunk(_) => false,
            Self::Forward(forward) => matches!(forward.kind, ForwardKind::ReadIndex | ForwardKind::LeaseReadIndex),
            Self::ForwardReply(reply) => {
                reply.outcomes.iter().flatten().map(Bytes::len).sum::<usize>() <= URGENT_BYTES_MAX
            }
            Self::SnapshotReply(_)
            | Self::Question { .. }
            | Self::Answer { .. }
            | Self::LogTime(_)
            | Self::RecordLogTime
            | Self::CommitNotice { .. }
            | Self::HasWaiters
            | Self::Speed(_) => true,
        }
    }

    /// Returns `None` for a malformed notice, and for a keep-alive, which is a message between hosts.
    #[inline]
    pub(crate) fn decode(body: Body) -> Option<Self> {
        Some(match body {
            Body::Raft(Message::AppendEntries(append)) => Self::Raft(CompactMessage::Append(append)),
            Body::Raft(Message::AppendEntriesReply(reply)) => Self::Raft(CompactMessage::Reply(reply)),
            Body::Raft(message) => Self::Raft(CompactMessage::Other(Box::new(message))),
            Body::Forward(forward) => match PeerQuestion::decode(&forward) {
                Some(question) => Self::Question {
                    id: forward.id,
                    question,
                    timeout: Duration::from_millis(forward.timeout_ms.into()),
                },
                None => Self::Forward(forward),
            },
            Body::ForwardReply(reply) => Self::decode_reply(reply)?,
            Body::SnapshotChunk(chunk) => Self::SnapshotChunk(chunk),
            Body::SnapshotReply(reply) => Self::SnapshotReply(reply),
            Body::Pulse(_) => return None,
        })
    }

    fn decode_reply(reply: ForwardReply) -> Option<Self> {
        let two_numbers = || outcome(&reply, 0)?.get(..16).map(|mut bytes| (bytes.get_u64_le(), bytes.get_u64_le()));
        match reply.id {
            LOG_TIME_ID if reply.outcomes.is_empty() => Some(Self::RecordLogTime),
            LOG_TIME_ID => two_numbers().map(|(time_ms, index)| {
                Self::LogTime(ClockReading {
                    time: Duration::from_millis(time_ms),
                    valid_through: LogIndex::new(index),
                })
            }),
            COMMIT_NOTICE_ID => two_numbers()
                .map(|(term, index)| Self::CommitNotice { term: Term::new(term), through: LogIndex::new(index) }),
            HAS_WAITERS_ID => Some(Self::HasWaiters),
            SPEED_ID => {
                let mut bytes = outcome(&reply, 0)?.get(..12)?;
                let [disk, machine, declines_for] = [(); 3].map(|()| Duration::from_millis(bytes.get_u32_le().into()));
                Some(Self::Speed(SpeedReport { disk, machine, declines_for }))
            }
            id => Some(match PeerAnswer::decode(&reply) {
                Some(answer) => Self::Answer { id, answer },
                None => Self::ForwardReply(reply),
            }),
        }
    }

    pub(crate) fn encode(self) -> Body {
        let reply = |id, outcomes: Vec<Vec<u8>>| {
            let outcomes = outcomes.into_iter().map(|outcome| Ok(outcome.into())).collect();
            Body::ForwardReply(ForwardReply { id, first: 0, outcomes })
        };
        let two_numbers = |numbers: [u64; 2]| vec![numbers.map(u64::to_le_bytes).concat()];
        match self {
            Self::Raft(message) => Body::Raft(message.into()),
            Self::Forward(forward) => Body::Forward(forward),
            Self::ForwardReply(reply) => Body::ForwardReply(reply),
            Self::SnapshotChunk(chunk) => Body::SnapshotChunk(chunk),
            Self::SnapshotReply(reply) => Body::SnapshotReply(reply),
            Self::Question { id, question, timeout } => {
                let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
                let requests = vec![Bytes::from_static(question.text())];
                Body::Forward(Forward { id, timeout_ms, kind: ForwardKind::ReadIndex, term: None, requests })
            }
            Self::Answer { id, answer } => reply(id, answer.encode()),
            Self::LogTime(reading) => {
                reply(LOG_TIME_ID, two_numbers([millis(reading.time), reading.valid_through.get()]))
            }
            Self::RecordLogTime => reply(LOG_TIME_ID, Vec::new()),
            Self::CommitNotice { term, through } => reply(COMMIT_NOTICE_ID, two_numbers([term.get(), through.get()])),
            Self::HasWaiters => reply(HAS_WAITERS_ID, Vec::new()),
            Self::Speed(SpeedReport { disk, machine, declines_for }) => {
                let encode = |time: Duration| u32::try_from(time.as_millis()).unwrap_or(u32::MAX).to_le_bytes();
                reply(SPEED_ID, vec![[disk, machine, declines_for].map(encode).concat()])
            }
        }
    }
}

/// Returns the outcome at this position of a reply, unless it is missing or an error.
fn outcome(reply: &ForwardReply, at: usize) -> Option<&[u8]> {
    reply.outcomes.get(at)?.as_deref().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::envelope::ForwardError;

    fn reply(id: u64, outcomes: &[&[u8]]) -> Body {
        let outcomes = outcomes.iter().map(|outcome| Ok(Bytes::copy_from_slice(outcome))).collect();
        Body::ForwardReply(ForwardReply { id, first: 0, outcomes })
    }

    fn answer(question: PeerQuestion, answer: PeerAnswer, outcomes: &[&[u8]]) -> (PeerMessage, Body) {
        let id = question.id(7);
        (PeerMessage::Answer { id, answer }, reply(id, outcomes))
    }

    #[test]
    fn messages_have_their_released_bytes() {
        let five_and_nine: &[u8] = &[5, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0];
        let reading = ClockReading { time: Duration::from_millis(5), valid_through: LogIndex::new(9) };
        let notice = PeerMessage::CommitNotice { term: Term::new(5), through: LogIndex::new(9) };
        let removed = PeerAnswer::Membership { removed_at: Some(LogIndex::new(7)) };
        let version = PeerAnswer::Version { commands: 3, revision: 1 };
        let [disk, machine, declines_for] = [5, 0, 9].map(Duration::from_millis);
        let mut forms = vec![
            (
                PeerMessage::Speed(SpeedReport { disk, machine, declines_for }),
                reply(u64::MAX - 4, &[&five_and_nine[..12]]),
            ),
            (PeerMessage::LogTime(reading), reply(u64::MAX, &[five_and_nine])),
            (PeerMessage::RecordLogTime, reply(u64::MAX, &[])),
            (notice, reply(u64::MAX - 1, &[five_and_nine])),
            (PeerMessage::HasWaiters, reply(u64::MAX - 2, &[])),
            answer(PeerQuestion::Version, version, &[&[3, 0, 0, 0], &[1, 0, 0, 0]]),
            answer(PeerQuestion::Membership, removed, &[&[1, 7, 0, 0, 0, 0, 0, 0, 0]]),
            answer(PeerQuestion::Membership, PeerAnswer::Membership { removed_at: None }, &[&[]]),
            answer(PeerQuestion::SnapshotTurn, PeerAnswer::SnapshotTurn { may_write: Some(false) }, &[&[0]]),
            answer(PeerQuestion::KeepSnapshotTurn, PeerAnswer::SnapshotTurn { may_write: Some(true) }, &[&[1]]),
            answer(PeerQuestion::CanApply, PeerAnswer::CanApply(true), &[b"yes"]),
            answer(PeerQuestion::CanApply, PeerAnswer::CanApply(false), &[b"no"]),
        ];
        for (question, text) in
            PeerQuestion::ALL.into_iter().zip(["version", "member", "turn", "keep turn", "can apply"])
        {
            let requests = vec![Bytes::from(text)];
            let forward = Forward { id: 7, timeout_ms: 1_000, kind: ForwardKind::ReadIndex, term: None, requests };
            let write = Forward { kind: ForwardKind::Write, ..forward.clone() };
            forms.push((
                PeerMessage::Question { id: 7, question, timeout: Duration::from_secs(1) },
                Body::Forward(forward),
            ));
            forms.push((PeerMessage::Forward(write.clone()), Body::Forward(write)));
        }
        for (message, body) in forms {
            assert_eq!(message.clone().encode(), body);
            assert_eq!(PeerMessage::decode(body), Some(message));
        }
    }

    /// Such a build answers that it does not lead, or takes the question for a request for the read index.
    #[test]
    fn build_that_knows_no_question_gives_harmless_answer() {
        for (question, answer) in [
            (PeerQuestion::Version, PeerAnswer::Version { commands: 0, revision: 0 }),
            (PeerQuestion::Membership, PeerAnswer::Membership { removed_at: None }),
            (PeerQuestion::SnapshotTurn, PeerAnswer::SnapshotTurn { may_write: None }),
            (PeerQuestion::CanApply, PeerAnswer::CanApply(true)),
        ] {
            let id = question.id(7);
            for outcome in [Err(ForwardError::NotLeader { leader: None }), Ok(Bytes::from_static(&[1; 16]))] {
                let body = Body::ForwardReply(ForwardReply { id, first: 0, outcomes: vec![outcome] });
                assert_eq!(PeerMessage::decode(body), Some(PeerMessage::Answer { id, answer }));
            }
        }
    }

    #[test]
    fn version_without_revision_means_revision_0() {
        let (message, body) =
            answer(PeerQuestion::Version, PeerAnswer::Version { commands: 3, revision: 0 }, &[&[3, 0, 0, 0]]);
        assert_eq!(PeerMessage::decode(body), Some(message));
    }

    #[test]
    fn mutated_replies_are_refused_or_decode_the_same_again() {
        let questions = PeerQuestion::ALL.map(|question| question.id(7));
        let mut decoded = 0;
        for bytes in crate::fuzz::mutations(&[&[1, 7, 0, 0, 0, 0, 0, 0, 0], &[5; 16], &[3, 0, 0, 0], &[1]]) {
            for id in questions.into_iter().chain([LOG_TIME_ID, COMMIT_NOTICE_ID, HAS_WAITERS_ID, 7]) {
                let Some(message) = PeerMessage::decode(reply(id, &[&bytes])) else { continue };
                assert_eq!(PeerMessage::decode(message.clone().encode()), Some(message));
                decoded += 1;
            }
        }
        assert!(decoded > 0);
    }
}
