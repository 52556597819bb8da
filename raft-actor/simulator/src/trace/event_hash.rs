//! Hashes events in a way that is the same on every machine.

use std::hash::Hasher;

use raft_actor::consensus::notation::{self, TracedMemberState};
use raft_actor::consensus::{
    AppendOutcome, Effect, Entries, LogPosition, LogWrite, Message, NodeId, Payload, ProposalOutcome, TransferOutcome,
};
use raft_actor::envelope::Body;

use crate::durable::payload_hash;
use crate::stable_hash::StableHasher;

pub(super) fn hash_numbers<const N: usize>(hash: &mut StableHasher, numbers: [u64; N]) {
    numbers.into_iter().for_each(|number| hash.write_u64(number));
}

pub(super) fn hash_position(hash: &mut StableHasher, position: LogPosition) {
    hash.write_u64(position.term.get() << 32 ^ position.index.get());
}

fn hash_entries(hash: &mut StableHasher, entries: &Entries) {
    for entry in entries.iter() {
        hash_position(hash, entry.position);
        match &entry.payload {
            Payload::Noop => {}
            Payload::Command(command) => hash.write_u64(payload_hash(command)),
            Payload::Configuration(configuration) => {
                configuration.members().iter().for_each(|member| hash.write_u64(member.get()));
            }
        }
    }
}

pub(super) fn hash_body(hash: &mut StableHasher, body: &Body) {
    match body {
        Body::Raft(message) => hash_message(hash, message),
        Body::Forward(forward) => {
            hash.write_u64(forward.id);
            forward.requests.iter().for_each(|request| hash.write(request));
        }
        Body::ForwardReply(reply) => {
            hash_numbers(hash, [reply.id, u64::from(reply.first)]);
            for outcome in &reply.outcomes {
                match outcome {
                    Ok(answer) => hash.write(answer),
                    Err(_) => hash.write_u64(1),
                }
            }
        }
        Body::SnapshotChunk(chunk) => {
            hash_numbers(hash, [chunk.term.get(), chunk.round.get(), u64::from(chunk.id.checksum), chunk.offset]);
            hash_position(hash, chunk.id.position);
            hash.write(&chunk.bytes);
        }
        Body::Pulse(pulse) => hash_numbers(hash, [pulse.run, pulse.stops]),
        Body::SnapshotReply(reply) => {
            hash_numbers(hash, [reply.round.get(), u64::from(reply.id.checksum), reply.received, reply.outcome as u64]);
            hash_position(hash, reply.id.position);
        }
    }
}

fn hash_message(hash: &mut StableHasher, message: &Message) {
    hash.write_u64(message.term().get());
    match message {
        Message::PreVote(m) => hash_position(hash, m.last),
        Message::RequestVote(m) => {
            hash_position(hash, m.last);
            hash.write_u64(u64::from(m.leadership_transfer));
        }
        Message::PreVoteReply(m) => hash.write_u64(u64::from(m.granted)),
        Message::RequestVoteReply(m) => hash.write_u64(2 + u64::from(m.granted)),
        Message::AppendEntries(m) => {
            hash_position(hash, m.prev);
            // The content of the entries was hashed when they were written.
            hash_position(hash, m.entries.last_position().unwrap_or(LogPosition::ZERO));
            hash_numbers(hash, [m.commit.get(), m.round.get(), u64::from(m.rest)]);
        }
        Message::AppendEntriesReply(m) => {
            hash.write_u64(m.round.get());
            match m.outcome {
                AppendOutcome::Matched { durable } => hash.write_u64(durable.get()),
                AppendOutcome::Conflict { refused, hint } => {
                    hash.write_u64(!refused.get());
                    hash_position(hash, hint);
                }
                AppendOutcome::Stale => hash.write_u64(u64::MAX),
            }
        }
        Message::InstallSnapshot(m) => {
            hash.write_u64(m.round.get());
            hash_position(hash, m.snapshot.position);
        }
        Message::TimeoutNow(_) => hash.write_u64(4),
    }
}

pub(super) fn hash_effect(hash: &mut StableHasher, after: &TracedMemberState, effect: &Effect) {
    hash_numbers(hash, [after.id.get(), after.term.get()]);
    match effect {
        Effect::Persist { seq, hard_state, log } => {
            hash.write_u64(seq.get());
            if let Some(hard_state) = hard_state {
                hash_numbers(hash, [hard_state.term.get(), hard_state.vote.map_or(0, NodeId::get)]);
            }
            match log {
                Some(LogWrite::Append(entries) | LogWrite::Replace(entries)) => hash_entries(hash, entries),
                Some(LogWrite::Reset { to }) => hash_position(hash, *to),
                Some(LogWrite::Compact { through }) => hash.write_u64(through.get()),
                None => {}
            }
        }
        // These effects become messages, which are hashed separately.
        Effect::Send { .. } | Effect::Replicate(_) => {}
        Effect::Apply { through } => hash.write_u64(through.get()),
        Effect::TakeSnapshot => hash.write_u64(0),
        Effect::SendSnapshot(order) => {
            hash_numbers(hash, [order.peer.get(), order.round.get()]);
            hash_position(hash, order.position);
        }
        Effect::InstallSnapshot(snapshot) => hash_position(hash, snapshot.position),
        Effect::DropSnapshot { position } => hash_position(hash, *position),
        Effect::Proposed { id, outcome } => {
            hash.write_u64(id.0);
            match outcome {
                ProposalOutcome::Appended { first } => hash_position(hash, *first),
                ProposalOutcome::NotLeader { leader } => hash.write_u64(leader.map_or(0, NodeId::get)),
                ProposalOutcome::Overloaded => hash.write_u64(u64::MAX),
                ProposalOutcome::HandingOver => hash.write_u64(u64::MAX - 1),
            }
        }
        Effect::MembershipChange { id, outcome } => {
            hash.write_u64(id.0);
            hash_position(hash, (*outcome).unwrap_or_default());
        }
        Effect::Transfer { id, outcome } => {
            let outcome = match outcome {
                TransferOutcome::Done { leader, term } => [1, leader.get(), term.get()],
                TransferOutcome::Superseded { leader, term } => [2, leader.get(), term.get()],
                TransferOutcome::TimedOut => [3, 0, 0],
                TransferOutcome::Refused(_) => [4, 0, 0],
            };
            hash_numbers(hash, [id.0]);
            hash_numbers(hash, outcome);
        }
        Effect::ReadReady { id, index } => hash_numbers(hash, [id.0, index.get()]),
        Effect::ReadRefused { id, leader } => {
            hash_numbers(hash, [id.0, leader.map_or(0, NodeId::get)]);
        }
        Effect::RoleChanged { role, leader, .. } => {
            hash.write(notation::role(*role).as_bytes());
            hash.write_u64(leader.map_or(0, NodeId::get));
        }
        Effect::Halt { violation } => hash.write(violation.as_bytes()),
    }
}
