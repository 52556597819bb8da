//! Messages of every kind, and their encoded bytes.
//!
//! During an upgrade, nodes of a released build and of the current one run in the same cluster. So a message that the
//! released build knows must be encoded in the same way.

use std::collections::BTreeSet;
use std::fmt::Write;

use raft_actor::consensus::{
    AppendEntries, AppendEntriesReply, AppendOutcome, Configuration, DamageId, Entries, Entry, LeaseReadSettings,
    Message, Payload, PreVote, PreVoteReply, RepairTarget, RequestVote, RequestVoteReply, Round, TargetMembership,
    TimeoutNow,
};
use raft_actor::envelope::codec::encode;
use raft_actor::envelope::{
    Body, Envelope, Forward, ForwardError, ForwardKind, ForwardReply, Pulse, SnapshotChunk, SnapshotId,
    SnapshotOutcome, SnapshotReply,
};
use raft_actor::internal::frame::LENGTH_BYTES;
use raft_actor::transport::DirectoryId;
use raft_actor::{GroupId, LogIndex, LogPosition, NodeId, Term};

const FRAME_BYTES_MAX: u32 = 1 << 20;

/// Returns a message of each kind and form that hosts send. The names never change.
pub fn messages() -> Vec<(String, Envelope)> {
    let raft = raft_messages().into_iter().map(|(name, message)| (name.to_owned(), Body::Raft(message)));
    let bodies = raft.chain(forward_messages()).chain(reply_messages()).chain(snapshot_messages());
    let envelope = |body| Envelope { from: NodeId::from(1), to: NodeId::from(300), group: GroupId::from(70_000), body };
    bodies.map(|(name, body)| (name, envelope(body))).collect()
}

/// Returns the frame of a message as hexadecimal digits, without its length field.
///
/// # Panics
/// If the message cannot be encoded.
pub fn frame_digits(message: &Envelope) -> String {
    let mut frame = Vec::new();
    encode(message, FRAME_BYTES_MAX, &mut frame).expect("a small message");
    frame[LENGTH_BYTES..].iter().fold(String::new(), |mut digits, byte| {
        write!(digits, "{byte:02x}").expect("a string takes it");
        digits
    })
}

/// Converts the output of [`frame_digits`] back to bytes.
///
/// # Panics
/// If the text contains anything but hexadecimal digits.
pub fn frame_bytes(digits: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).expect("hexadecimal digits");
    (0..digits.len()).step_by(2).map(byte).collect()
}

fn log_position(term: u64, index: u64) -> LogPosition {
    LogPosition::new(Term::new(term), LogIndex::new(index))
}

fn raft_messages() -> Vec<(&'static str, Message)> {
    let (term, round) = (Term::new(7), Round::new(900));
    let append = |prev, entries: Vec<Entry>| AppendEntries {
        term,
        prev,
        entries: Entries::from(entries),
        commit: LogIndex::new(40),
        round,
        rest: false,
        repair: None,
    };
    let heartbeat = append(log_position(7, 41), vec![]);
    let repair = Some(RepairTarget { damage: DamageId(99), through: LogIndex::new(41) });
    let reply = |outcome, damage| Message::AppendEntriesReply(AppendEntriesReply { term, round, outcome, damage });
    let conflict = AppendOutcome::Conflict { refused: LogIndex::new(41), hint: log_position(5, 30) };
    vec![
        ("PreVote", Message::PreVote(PreVote { term, last: log_position(6, 41) })),
        ("PreVoteReply", Message::PreVoteReply(PreVoteReply { term, granted: true })),
        (
            "RequestVote",
            Message::RequestVote(RequestVote { term, last: log_position(6, 41), leadership_transfer: false }),
        ),
        (
            "RequestVote.of_transfer",
            Message::RequestVote(RequestVote { term, last: log_position(6, 41), leadership_transfer: true }),
        ),
        ("RequestVoteReply", Message::RequestVoteReply(RequestVoteReply { term, granted: false })),
        ("AppendEntries.heartbeat", Message::AppendEntries(heartbeat.clone())),
        ("AppendEntries.rest", Message::AppendEntries(AppendEntries { rest: true, ..heartbeat.clone() })),
        ("AppendEntries.repair", Message::AppendEntries(AppendEntries { repair, ..heartbeat })),
        ("AppendEntries.entries", Message::AppendEntries(append(log_position(5, 41), entries()))),
        ("AppendEntriesReply.matched", reply(AppendOutcome::Matched { durable: LogIndex::new(41) }, None)),
        ("AppendEntriesReply.conflict", reply(conflict, None)),
        ("AppendEntriesReply.stale", reply(AppendOutcome::Stale, None)),
        ("AppendEntriesReply.damaged", reply(conflict, Some(DamageId(99)))),
        ("TimeoutNow", Message::TimeoutNow(TimeoutNow { term })),
    ]
}

fn entries() -> Vec<Entry> {
    let members = [(NodeId::from(1), "one:7101"), (NodeId::from(2), "two:7101"), (NodeId::from(3), "three:7101")];
    let founders = Configuration::of_voters(members);
    let lease_reads = LeaseReadSettings { election_timeout_ms_min: 1_000, drift_percent_max: 10 };
    let mut waiting = founders.clone().with_lease_reads(lease_reads);
    waiting.learners = BTreeSet::from([NodeId::from(4)]);
    waiting.addresses.insert(NodeId::from(4), "four:7101".to_owned());
    waiting.directories.insert(NodeId::from(1), DirectoryId(u64::MAX));
    waiting.wish =
        Some(TargetMembership { voters: [2, 3, 4].map(NodeId::from).into(), learners: [1].map(NodeId::from).into() });
    let mut joint = waiting.clone();
    (joint.voters, joint.voters_outgoing) = ([2, 3, 4].map(NodeId::from).into(), joint.voters);
    (joint.learners, joint.wish) = (BTreeSet::new(), None);
    let payloads = [
        Payload::Noop,
        Payload::Configuration(Box::new(founders)),
        Payload::Command(b"a command".to_vec().into()),
        Payload::Command(Vec::new().into()),
        Payload::Command(vec![0xab; 200].into()),
        Payload::Configuration(Box::new(waiting)),
        Payload::Configuration(Box::new(joint)),
    ];
    let positions = [
        log_position(5, 42),
        log_position(5, 43),
        log_position(5, 44),
        log_position(5, 45),
        log_position(6, 46),
        log_position(6, 47),
        log_position(7, 48),
    ];
    positions.into_iter().zip(payloads).map(|(position, payload)| Entry { position, payload }).collect()
}

fn forward_messages() -> Vec<(String, Body)> {
    let kinds = [
        ForwardKind::Write,
        ForwardKind::Read,
        ForwardKind::ReadLocal,
        ForwardKind::LeaseRead,
        ForwardKind::ReadIndex,
        ForwardKind::LeaseReadIndex,
        ForwardKind::Membership,
        ForwardKind::Transfer,
    ];
    let forward = |kind| {
        let term = (kind == ForwardKind::Write).then(|| Term::new(7));
        let requests = vec![b"first".to_vec().into(), Vec::new().into(), vec![7; 300].into()];
        Body::Forward(Forward { id: 1_000_000, timeout_ms: 5_000, kind, term, requests })
    };
    kinds.map(|kind| (format!("Forward.{kind:?}"), forward(kind))).into()
}

fn reply_messages() -> Vec<(String, Body)> {
    let outcomes = vec![
        Ok(b"an answer".to_vec().into()),
        Err(ForwardError::NotLeader { leader: Some(NodeId::from(3)) }),
        Err(ForwardError::NotLeader { leader: None }),
        Err(ForwardError::Overloaded),
        Err(ForwardError::BadRequest),
        Err(ForwardError::Unknown),
        Err(ForwardError::Forgotten),
        Err(ForwardError::ShuttingDown),
        Err(ForwardError::SessionExpired),
    ];
    let stopped = [0, 5, 70_000].map(GroupId::from).into();
    vec![
        ("ForwardReply".to_owned(), Body::ForwardReply(ForwardReply { id: 1_000_000, first: 2, outcomes })),
        ("Pulse".to_owned(), Body::Pulse(Pulse { run: u64::MAX, stops: 3, stopped })),
    ]
}

fn snapshot_messages() -> Vec<(String, Body)> {
    let id = SnapshotId { position: log_position(6, 41), size_bytes: 5_000, checksum: 0xdead_beef };
    let (term, round) = (Term::new(7), Round::new(900));
    let chunk = |offset, bytes: &[u8]| {
        Body::SnapshotChunk(SnapshotChunk { term, round, id, offset, bytes: bytes.to_vec().into() })
    };
    let outcomes = [
        SnapshotOutcome::Continue,
        SnapshotOutcome::Gap,
        SnapshotOutcome::Whole,
        SnapshotOutcome::Covered,
        SnapshotOutcome::Failed,
    ];
    let reply = |outcome| Body::SnapshotReply(SnapshotReply { id, round, received: 4_000, outcome });
    let mut bodies = vec![
        ("SnapshotChunk.question".to_owned(), chunk(0, b"")),
        ("SnapshotChunk".to_owned(), chunk(4_000, b"a piece of a snapshot")),
    ];
    bodies.extend(outcomes.map(|outcome| (format!("SnapshotReply.{outcome:?}"), reply(outcome))));
    bodies
}
