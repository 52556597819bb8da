//! The carrier: one encoding for all messages between hosts that have no variant in [`Body`].
//!
//! A new variant of `Body` would be a new kind of frame, which the last release refuses. A [`Carried`] message travels in MessagePack, as the
//! first outcome of a reply with an id that no request has. Every transport passes such a reply. A build that does not know
//! the variant ignores it. The requests and answers of a client follow as further outcomes, so that their
//! bytes are not copied.
//!
//! A new message needs a variant here and a handler in the member. The names of variants and fields are on the wire, so they
//! never change, and a new field needs a default. Put a large value into a `Box`, because all messages have the size of the
//! largest one.

use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::{ClockReading, FollowerNotice, Introduction, LogIndex, NodeId, Precedence, Term};
use serde::{Deserialize, Serialize};

use super::{Body, Forward, ForwardError, ForwardKind, ForwardReply, MemberDigest};
use crate::encoding::{decode_record, encode_to_bytes};

/// The id of the reply that carries a message.
pub(super) const CARRIER_ID: u64 = u64::MAX - 5;

/// A message that travels in the carrier.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub(crate) enum Carried {
    /// A question that any member answers, whether or not it leads. `timeout` is how long the asker waits.
    Question {
        id: u64,
        question: PeerQuestion,
        #[serde(with = "short_millis")]
        timeout: Duration,
    },
    Answer {
        id: u64,
        answer: PeerAnswer,
    },
    /// The sender's count of the log time.
    LogTime(#[serde(with = "clock_reading")] ClockReading),
    /// The sender shuts down, and asks its leader to record the log time.
    RecordLogTime,
    /// The leader of this term has committed its log through this index. It is frequent, so its fields have no names.
    CommitNotice(Term, LogIndex),
    /// The sender has waiting reads, and asks its leader for commit notices without a delay.
    HasWaiters,
    /// The sender is slow, or no longer is.
    Speed(SpeedReport),
    /// The sender's disk and founding. With `wants_answer`, the receiver sends its own.
    Introduction {
        introduction: Box<Introduction>,
        wants_answer: bool,
    },
    /// The answer of a host without this group to the introduction of a founder that searches it.
    NoSuchGroup,
    /// The sender waits to be added to the group. It repeats this for as long as it waits.
    WaitsToBeAdded,
    /// Asks a host whether its process still works, because another disk wants its place.
    Ping,
    /// The answer to [`Ping`](Self::Ping).
    Pong,
    /// A follower cannot do what the leader of `term` asks of it.
    FollowerNotice {
        term: Term,
        notice: FollowerNotice,
    },
    /// Asks the leader whether the group keeps a majority without `member`. The other fields and the reply are those of a
    /// forwarded change of the membership.
    CanStop {
        id: u64,
        timeout_ms: u32,
        term: Option<Term>,
        member: NodeId,
    },
    /// Requests that a host sends as a client of the group, such as calls to entities.
    ClientRequest(#[serde(with = "ForwardHead")] Forward),
    /// What a remote client would get in reply to such requests.
    ClientReply(#[serde(with = "ReplyHead")] ForwardReply),
    /// A step of a purge, or the reply.
    Purge(Box<super::purge::PurgeMessage>),
    Repair(Box<super::repair::RepairMessage>),
    /// The sender shuts down when its workers have finished. This also replaces its answer to [`PeerQuestion::CanApply`].
    Stopping,
    /// What the sender knows of the builds, and its commit index. With `wants_answer`, the receiver sends its own report.
    Builds {
        report: Box<crate::builds::Report>,
        commit: LogIndex,
        wants_answer: bool,
    },
    /// The sender has a lower election priority, or stands back. It repeats this while the group is active.
    Precedence(Precedence),
    /// The receiver is to be stopped. Has it lost a file that its next start needs?
    AsksLostFile {
        id: u64,
    },
    /// The answer to [`AsksLostFile`](Self::AsksLostFile): what the sender has lost and what to do, if it has lost anything.
    LostFile {
        id: u64,
        loss: Option<String>,
    },
    /// The sender asks what the receiver's clock shows. A follower asks its leader, and a leader asks the voters.
    AsksClock {
        id: u64,
    },
    /// The answer to [`AsksClock`](Self::AsksClock), in milliseconds since 1970.
    Clock {
        id: u64,
        unix_ms: u64,
    },
    /// Why have the jobs with these ids failed at the receiver's workers?
    AsksJobFailures {
        id: u64,
        jobs: Vec<String>,
    },
    /// The answer to [`AsksJobFailures`](Self::AsksJobFailures), for the jobs of which the sender knows.
    JobFailures {
        id: u64,
        failures: Vec<crate::envelope::JobFailure>,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Forward")]
struct ForwardHead {
    id: u64,
    timeout_ms: u32,
    kind: ForwardKind,
    term: Option<Term>,
    #[serde(skip)]
    requests: Vec<Bytes>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "ForwardReply")]
struct ReplyHead {
    id: u64,
    first: u32,
    #[serde(skip)]
    outcomes: Vec<Result<Bytes, ForwardError>>,
}

/// How slow a member is. A member that sends no report counts as quick.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct SpeedReport {
    /// How long a sync of its log takes.
    #[serde(with = "short_millis")]
    pub(crate) disk: Duration,
    /// How long a committed entry waits until it is applied.
    #[serde(with = "short_millis")]
    pub(crate) machine: Duration,
    /// For how much longer no leader should hand over to it by itself, because it was too slow as a leader.
    #[serde(with = "short_millis")]
    pub(crate) declines_for: Duration,
}

/// A question of one member to another. Each of these has a released form, so a new question is a variant of [`Carried`] instead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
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
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PeerAnswer {
    /// The version of commands and the revision that the sender understands. Both are 0 if its build knows no versions.
    Version {
        commands: u32,
        revision: u32,
        /// The number of migrations that its database lists, if the operator's limit keeps `commands` below that.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        migrations: Option<u32>,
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

impl Carried {
    pub(crate) fn encode(self) -> Body {
        let head = encode_to_bytes(&self).expect("a message has only what MessagePack can hold");
        let head = std::iter::once(Ok(head));
        let outcomes = match self {
            Self::ClientRequest(forward) => head.chain(forward.requests.into_iter().map(Ok)).collect(),
            Self::ClientReply(reply) => head.chain(reply.outcomes).collect(),
            _ => head.collect(),
        };
        Body::ForwardReply(ForwardReply { id: CARRIER_ID, first: 0, outcomes })
    }

    /// Returns `None` if the message is malformed, or if only later builds know it.
    pub(super) fn decode(reply: ForwardReply) -> Option<Self> {
        let mut items = reply.outcomes.into_iter();
        let mut message = decode_record(&items.next()?.ok()?).ok()?;
        if let Self::ClientRequest(forward) = &mut message {
            forward.requests = items.map(Result::ok).collect::<Option<_>>()?;
        } else if let Self::ClientReply(reply) = &mut message {
            reply.outcomes = items.collect();
        }
        Some(message)
    }
}

/// A duration as a `u32` of milliseconds, so that no received value can overflow a sum.
mod short_millis {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(time: &Duration, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u32(u32::try_from(time.as_millis()).unwrap_or(u32::MAX))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
        u32::deserialize(from).map(|time_ms| Duration::from_millis(time_ms.into()))
    }
}

/// A reading as its time in milliseconds, and its index.
mod clock_reading {
    use std::time::Duration;

    use raft_actor_core::ClockReading;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(reading: &ClockReading, to: S) -> Result<S::Ok, S::Error> {
        (crate::clock::millis(reading.time), reading.valid_through).serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<ClockReading, D::Error> {
        let (time_ms, valid_through) = Deserialize::deserialize(from)?;
        Ok(ClockReading { time: Duration::from_millis(time_ms), valid_through })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::envelope::purge::{PurgeMessage, PurgeProgress, PurgeReport, PurgeStep};
    use crate::envelope::repair::{RepairMessage, RepairStep};
    use crate::envelope::{PeerMessage, ReadyDigest, VerdictStatus};

    fn carrier(head: &[u8]) -> Body {
        let outcomes = vec![Ok(Bytes::copy_from_slice(head))];
        Body::ForwardReply(ForwardReply { id: 0xffff_ffff_ffff_fffa, first: 0, outcomes })
    }

    fn client_request(requests: Vec<Bytes>) -> Carried {
        Carried::ClientRequest(Forward { id: 7, timeout_ms: 5, kind: ForwardKind::Write, term: None, requests })
    }

    #[rustfmt::skip]
    fn samples() -> Vec<(Carried, &'static [u8])> {
        let term = Term::new(3);
        let index = LogIndex::new(9);
        let time = Duration::from_millis(5);
        vec![
            (Carried::Question { id: 7, question: PeerQuestion::Digest, timeout: time },
                b"\x81\xa8Question\x83\xa2id\x07\xa8question\xa6Digest\xa7timeout\x05"),
            (Carried::Answer { id: 7, answer: PeerAnswer::Digest(MemberDigest::Ready(ReadyDigest::of(1, 2))) },
                b"\x81\xa6Answer\x82\xa2id\x07\xa6answer\x81\xa6Digest\x81\xa5Ready\x82\xa5build\x01\xa4hash\x02"),
            (Carried::LogTime(ClockReading { time, valid_through: index }), b"\x81\xa7LogTime\x92\x05\x09"),
            (Carried::RecordLogTime, b"\xadRecordLogTime"),
            (Carried::CommitNotice(term, index), b"\x81\xacCommitNotice\x92\x03\x09"),
            (Carried::Stopping, b"\xa8Stopping"),
            (Carried::Answer { id: 7, answer: PeerAnswer::Digest(MemberDigest::Ready(
                ReadyDigest { status: VerdictStatus::Stopped, lineage: 3, ..ReadyDigest::of(1, 2) })) },
                b"\x81\xa6Answer\x82\xa2id\x07\xa6answer\x81\xa6Digest\x81\xa5Ready\
                  \x84\xa5build\x01\xa4hash\x02\xa6status\xa7Stopped\xa7lineage\x03"),
            (Carried::AsksLostFile { id: 7 }, b"\x81\xacAsksLostFile\x81\xa2id\x07"),
            (Carried::LostFile { id: 7, loss: Some("x".to_owned()) }, b"\x81\xa8LostFile\x82\xa2id\x07\xa4loss\xa1x"),
            (Carried::AsksJobFailures { id: 7, jobs: vec!["a-1".to_owned()] },
                b"\x81\xafAsksJobFailures\x82\xa2id\x07\xa4jobs\x91\xa3a-1"),
            (Carried::JobFailures { id: 7, failures: vec![
                crate::envelope::JobFailure { id: "a-1".to_owned(), attempt: 2, reason: "x".to_owned() }] },
                b"\x81\xabJobFailures\x82\xa2id\x07\xa8failures\x91\x83\xa2id\xa3a-1\xa7attempt\x02\xa6reason\xa1x"),
            (Carried::HasWaiters, b"\xaaHasWaiters"),
            (Carried::Speed(SpeedReport { disk: time, ..SpeedReport::default() }),
                b"\x81\xa5Speed\x83\xa4disk\x05\xa7machine\x00\xacdeclines_for\x00"),
            (Carried::FollowerNotice { term, notice: FollowerNotice::DiskFull },
                b"\x81\xaeFollowerNotice\x82\xa4term\x03\xa6notice\xa8DiskFull"),
            (Carried::CanStop { id: 7, timeout_ms: 5, term: Some(term), member: NodeId::new(2) },
                b"\x81\xa7CanStop\x84\xa2id\x07\xaatimeout_ms\x05\xa4term\x03\xa6member\x02"),
            (Carried::Purge(Box::new(PurgeMessage::Request { id: 7, onward: vec![NodeId::new(2)],
                step: PurgeStep::Clean { purge: 4, through: [(1.into(), index)].into(), timeout_ms: 5 } })),
                b"\x81\xa5Purge\x81\xa7Request\x83\xa2id\x07\xa6onward\x91\x02\xa4step\
                  \x81\xa5Clean\x83\xa5purge\x04\xa7through\x81\x01\x09\xaatimeout_ms\x05"),
            (Carried::Purge(Box::new(PurgeMessage::Reply { id: 7, report: PurgeReport { peers: [].into(),
                groups: [(1.into(), (term, index))].into(), proposed: [].into(), progress: PurgeProgress::Done(4) } })),
                b"\x81\xa5Purge\x81\xa5Reply\x82\xa2id\x07\xa6report\
                  \x84\xa5peers\x90\xa6groups\x81\x01\x92\x03\x09\xa8proposed\x80\xa8progress\x81\xa4Done\x04"),
            (Carried::Repair(Box::new(RepairMessage::Request { id: 7, step: RepairStep::Await { index } })),
                b"\x81\xa6Repair\x81\xa7Request\x82\xa2id\x07\xa4step\x81\xa5Await\x81\xa5index\x09"),
            (Carried::Repair(Box::new(RepairMessage::WantsState { from: index, through: index, source: None, is_unverified: false })),
                b"\x81\xa6Repair\x81\xaaWantsState\x82\xa4from\x09\xa7through\x09"),
            (client_request(Vec::new()),
                b"\x81\xadClientRequest\x84\xa2id\x07\xaatimeout_ms\x05\xa4kind\xa5Write\xa4term\xc0"),
            (Carried::ClientReply(ForwardReply { id: 7, first: 2, outcomes: Vec::new() }),
                b"\x81\xabClientReply\x82\xa2id\x07\xa5first\x02"),
        ]
    }

    #[test]
    fn messages_have_their_documented_bytes() {
        for (message, bytes) in samples() {
            assert_eq!(PeerMessage::from(message.clone()).encode(), carrier(bytes));
            assert_eq!(PeerMessage::decode(carrier(bytes)), Some(message.into()));
        }
    }

    #[test]
    fn unknown_variant_is_dropped_and_unknown_field_is_skipped() {
        assert_eq!(PeerMessage::decode(carrier(b"\x81\xa5Later\x07")), None);
        assert!(PeerMessage::decode(carrier(b"\x81\xabClientReply\x83\xa2id\x07\xa1x\x01\xa5first\x02")).is_some());
    }

    #[test]
    fn payloads_pass_without_a_copy() {
        let payload = Bytes::from(vec![1; 100]);
        let decoded = PeerMessage::decode(client_request(vec![payload.clone()]).encode());
        assert!(matches!(decoded, Some(PeerMessage::Carried(Carried::ClientRequest(forward)))
            if forward.requests[0].as_ptr() == payload.as_ptr()));
        let outcomes = vec![Err(ForwardError::Overloaded), Ok(payload)];
        let reply = Carried::ClientReply(ForwardReply { id: 7, first: 2, outcomes });
        assert_eq!(PeerMessage::decode(reply.clone().encode()), Some(reply.into()));
    }

    #[test]
    fn mutated_messages_are_dropped_or_decode_the_same_again() {
        let samples: Vec<&[u8]> = samples().into_iter().map(|(_, bytes)| bytes).collect();
        for bytes in crate::fuzz::mutations(&samples) {
            let Some(message) = PeerMessage::decode(carrier(&bytes)) else { continue };
            assert_eq!(PeerMessage::decode(message.clone().encode()), Some(message));
        }
    }
}
