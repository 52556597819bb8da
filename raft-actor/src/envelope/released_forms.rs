//! Reads the forms in which 0.1.6 sends the messages of the [carrier](super::carrier) to a peer that has not connected to it yet.
//!
//! This release only sends the carrier, which 0.1.6 reads from any peer. So the reader can go with the support of 0.1.6.
//!
//! | message | travels as |
//! |---|---|
//! | a question | a request for the read index with a text, where real requests have no content |
//! | an answer | the reply to that request. Its id is the asker's choice, and names the question |
//! | a notice, which needs no answer | a reply with an id that no request has |
//! | the question whether a member can stop | a change of the membership with a text in place of the members |
//! | a host's request as a client, and its reply | a request or a reply with the highest bit set in the id of the group |
//!
//! Numbers are little-endian.

use std::time::Duration;

use bytes::Buf;
use raft_actor_core::{ClockReading, GroupId, LogIndex, Term};

use super::{
    Body, Carried, Forward, ForwardKind, ForwardReply, MemberDigest, PeerAnswer, PeerMessage, PeerQuestion, SpeedReport,
};

/// The id of a reading of the log time. Without a reading, the reply asks the leader to record the time.
const LOG_TIME_ID: u64 = u64::MAX;
const COMMIT_NOTICE_ID: u64 = u64::MAX - 1;
const HAS_WAITERS_ID: u64 = u64::MAX - 2;
/// The id in between is that of notices to clients.
const SPEED_ID: u64 = u64::MAX - 4;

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

/// The first item of the question whether a member can stop.
const STOP: &[u8] = b"stop";

/// The bit in the id of a group that marks the requests which a host sends as a client, and their replies.
const CLIENT_BIT: u64 = 1 << 63;

pub(crate) fn has_client_bit(group: GroupId) -> bool {
    group.get() & CLIENT_BIT != 0
}

/// Returns the group and the message that were sent with the client's bit, or `None` if no client sends such a body.
pub(crate) fn decode_for_client(marked: GroupId, body: Body) -> Option<(GroupId, Carried)> {
    let group = GroupId::new(marked.get() & !CLIENT_BIT);
    match body {
        Body::Forward(forward) => Some((group, Carried::ClientRequest(forward))),
        Body::ForwardReply(reply) => Some((group, Carried::ClientReply(reply))),
        Body::Raft(_) | Body::SnapshotChunk(_) | Body::SnapshotReply(_) | Body::Pulse(_) => None,
    }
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
    /// Returns `None` if the id of the reply belongs to no question.
    fn decode(reply: &ForwardReply) -> Option<Self> {
        let number = |at| outcome(reply, at).and_then(|bytes| bytes.try_into().ok()).map(u32::from_le_bytes);
        Some(match (reply.id >> ID_COUNTER_BITS, outcome(reply, 0)) {
            (VERSION_ANSWER, _) => Self::Version {
                commands: number(0).unwrap_or(0),
                revision: number(1).unwrap_or(0),
                migrations: number(2),
            },
            (MEMBERSHIP_ANSWER, Some([REMOVED, index @ ..])) => {
                Self::Membership { removed_at: index.try_into().ok().map(u64::from_le_bytes).map(LogIndex::new) }
            }
            (MEMBERSHIP_ANSWER, _) => Self::Membership { removed_at: None },
            (SNAPSHOT_TURN_ANSWER, Some(&[answer])) => Self::SnapshotTurn { may_write: Some(answer != 0) },
            (SNAPSHOT_TURN_ANSWER, _) => Self::SnapshotTurn { may_write: None },
            (CAN_APPLY_ANSWER, answer) => Self::CanApply(answer != Some(b"no")),
            (DIGEST_ANSWER, Some(b"pending")) => Self::Digest(MemberDigest::Pending),
            (DIGEST_ANSWER, Some(mut bytes)) if bytes.len() == 16 => {
                let build = bytes.get_u64_le();
                let hash = bytes.get_u64_le();
                Self::Digest(MemberDigest::Ready(super::ReadyDigest::of(build, hash)))
            }
            (DIGEST_ANSWER, _) => Self::Digest(MemberDigest::Missing),
            _ => return None,
        })
    }
}

/// Returns the message that a request stands for, which is usually the request itself.
pub(super) fn decode_forward(forward: Forward) -> PeerMessage {
    if let (ForwardKind::Membership, [text, member]) = (forward.kind, &forward.requests[..])
        && text == STOP
        && let Ok(member) = member.as_ref().try_into().map(u64::from_le_bytes)
    {
        let Forward { id, timeout_ms, term, .. } = forward;
        return Carried::CanStop { id, timeout_ms, term, member: member.into() }.into();
    }
    let Some(question) = PeerQuestion::decode(&forward) else { return PeerMessage::Forward(forward) };
    Carried::Question { id: forward.id, question, timeout: Duration::from_millis(forward.timeout_ms.into()) }.into()
}

/// Returns the message that a reply stands for, which is usually the reply itself. Returns `None` for a malformed notice.
pub(super) fn decode_reply(reply: ForwardReply) -> Option<PeerMessage> {
    let two_numbers = || outcome(&reply, 0)?.get(..16).map(|mut bytes| (bytes.get_u64_le(), bytes.get_u64_le()));
    Some(PeerMessage::Carried(match reply.id {
        LOG_TIME_ID if reply.outcomes.is_empty() => Carried::RecordLogTime,
        LOG_TIME_ID => {
            let (time_ms, index) = two_numbers()?;
            Carried::LogTime(ClockReading { time: Duration::from_millis(time_ms), valid_through: LogIndex::new(index) })
        }
        COMMIT_NOTICE_ID => {
            let (term, index) = two_numbers()?;
            Carried::CommitNotice(Term::new(term), LogIndex::new(index))
        }
        HAS_WAITERS_ID => Carried::HasWaiters,
        SPEED_ID => {
            let mut bytes = outcome(&reply, 0)?.get(..12)?;
            let [disk, machine, declines_for] = [(); 3].map(|()| Duration::from_millis(bytes.get_u32_le().into()));
            Carried::Speed(SpeedReport { disk, machine, declines_for })
        }
        id => match PeerAnswer::decode(&reply) {
            Some(answer) => Carried::Answer { id, answer },
            None => return Some(PeerMessage::ForwardReply(reply)),
        },
    }))
}

/// Returns the outcome at this position of a reply, unless it is missing or an error.
fn outcome(reply: &ForwardReply, at: usize) -> Option<&[u8]> {
    reply.outcomes.get(at)?.as_deref().ok()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use raft_actor_core::NodeId;

    use super::*;

    fn reply(id: u64, outcomes: &[&[u8]]) -> Body {
        let outcomes = outcomes.iter().map(|outcome| Ok(Bytes::copy_from_slice(outcome))).collect();
        Body::ForwardReply(ForwardReply { id, first: 0, outcomes })
    }

    fn answer(question: PeerQuestion, answer: PeerAnswer, outcomes: &[&[u8]]) -> (Carried, Body) {
        let id = question.id(7);
        (Carried::Answer { id, answer }, reply(id, outcomes))
    }

    #[test]
    fn released_bytes_are_read() {
        let five_and_nine: &[u8] = &[5, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0];
        let reading = ClockReading { time: Duration::from_millis(5), valid_through: LogIndex::new(9) };
        let notice = Carried::CommitNotice(Term::new(5), LogIndex::new(9));
        let removed = PeerAnswer::Membership { removed_at: Some(LogIndex::new(7)) };
        let version = PeerAnswer::Version { commands: 3, revision: 1, migrations: None };
        let held = PeerAnswer::Version { commands: 3, revision: 0, migrations: Some(4) };
        let [disk, machine, declines_for] = [5, 0, 9].map(Duration::from_millis);
        let mut forms = vec![
            (Carried::Speed(SpeedReport { disk, machine, declines_for }), reply(u64::MAX - 4, &[&five_and_nine[..12]])),
            (Carried::LogTime(reading), reply(u64::MAX, &[five_and_nine])),
            (Carried::RecordLogTime, reply(u64::MAX, &[])),
            (notice, reply(u64::MAX - 1, &[five_and_nine])),
            (Carried::HasWaiters, reply(u64::MAX - 2, &[])),
            answer(PeerQuestion::Version, version, &[&[3, 0, 0, 0], &[1, 0, 0, 0]]),
            answer(PeerQuestion::Version, held, &[&[3, 0, 0, 0], &[0; 4], &[4, 0, 0, 0]]),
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
            forms
                .push((Carried::Question { id: 7, question, timeout: Duration::from_secs(1) }, Body::Forward(forward)));
            assert_eq!(PeerMessage::decode(Body::Forward(write.clone())), Some(PeerMessage::Forward(write)));
        }
        let term = Some(Term::new(5));
        let requests = vec![Bytes::from("stop"), Bytes::from(&five_and_nine[..8])];
        forms.push((
            Carried::CanStop { id: 7, timeout_ms: 9, term, member: NodeId::new(5) },
            Body::Forward(Forward { id: 7, timeout_ms: 9, kind: ForwardKind::Membership, term, requests }),
        ));
        for (message, body) in forms {
            assert_eq!(PeerMessage::decode(body), Some(message.into()));
        }
    }

    #[test]
    fn messages_of_clients_have_bit_63_in_their_group() {
        let group = GroupId::new(5);
        let marked = GroupId::new(0x8000_0000_0000_0005);
        let forward =
            Forward { id: 7, timeout_ms: 9, kind: ForwardKind::Write, term: None, requests: vec!["a".into()] };
        let reply = ForwardReply { id: 7, first: 0, outcomes: vec![Ok("b".into())] };
        for (message, body) in [
            (Carried::ClientRequest(forward.clone()), Body::Forward(forward)),
            (Carried::ClientReply(reply.clone()), Body::ForwardReply(reply)),
        ] {
            assert_eq!(decode_for_client(marked, body), Some((group, message)));
        }
    }

    #[test]
    fn mutated_replies_are_refused_or_keep_their_kind() {
        let questions = PeerQuestion::ALL.map(|question| question.id(7));
        let mut decoded = 0;
        for bytes in crate::fuzz::mutations(&[&[1, 7, 0, 0, 0, 0, 0, 0, 0], &[5; 16], &[3, 0, 0, 0], &[1]]) {
            for id in questions.into_iter().chain([LOG_TIME_ID, COMMIT_NOTICE_ID, HAS_WAITERS_ID, 7]) {
                let Some(message) = PeerMessage::decode(reply(id, &[&bytes])) else { continue };
                let is_reply = matches!(message, PeerMessage::ForwardReply(_));
                assert_eq!(is_reply, id == 7, "{message:?}");
                decoded += 1;
            }
        }
        assert!(decoded > 0);
    }
}
