//! Records the events of a run.
//!
//! Each event goes into a hash that is the same on every machine, so two runs of one seed must have the same hash. The
//! latest events are kept, and formatted only on demand, in the notation of [`notation`]:
//! `12.345678s n2@3 candidate => leader`.

use std::collections::VecDeque;
use std::fmt;
use std::hash::Hasher;
use std::io::Write;

use raft_actor::consensus::notation::{self, TracedMemberState};
use raft_actor::consensus::{Effect, GroupId, LogIndex, LogPosition, NodeId, Time};
use raft_actor::envelope::{Body, Envelope, SnapshotReply};

use super::stable_hash::StableHasher;

mod event_hash;

/// An event in the trace of a simulation.
#[derive(Debug, Clone)]
pub(crate) enum Event {
    /// The core of a member has emitted an effect.
    Effect {
        /// The member's state before the step.
        before: TracedMemberState,
        /// The member's state after the step.
        after: TracedMemberState,
        /// The effect that the core has emitted.
        effect: Effect,
    },
    /// The commit index of a member has advanced.
    Commits {
        /// The member's state after the step.
        after: TracedMemberState,
        /// The previous commit index.
        from: LogIndex,
    },
    /// A state machine has applied a command.
    Applies {
        /// The node of the state machine.
        node: NodeId,
        /// The position of the applied command in the log.
        position: LogPosition,
        /// A hash of the response. Equal responses have equal hashes.
        response: u64,
    },
    /// A message was sent, has arrived or was lost.
    Travels {
        /// What happened to the message.
        how: DeliveryStage,
        /// The message that was sent, has arrived or was lost.
        envelope: Envelope,
    },
    /// Any other event, such as a fault, a crash, a start or a client's request.
    Note {
        /// The server that the event concerns, if any.
        node: Option<NodeId>,
        /// A short description of the event, for example `crashes`.
        what: &'static str,
        /// A numeric detail of the event. Its meaning depends on the description.
        number: u64,
    },
}

/// What happened to a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeliveryStage {
    /// The message was sent.
    Leaves,
    /// The message has arrived.
    Arrives,
    /// The message was lost.
    IsLost,
}

/// Records the events of a simulation: hashes all of them, and keeps the latest ones.
pub(crate) struct Trace {
    hash: StableHasher,
    events: u64,
    kept_max: usize,
    /// The group that the next events belong to. It is 0 or 1 if there is only one group.
    group: GroupId,
    kept: VecDeque<(Time, GroupId, Event)>,
    out: Option<Box<dyn Write + Send>>,
}

impl fmt::Debug for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { hash, events, kept_max, group, kept, out } = self;
        let mut f = f.debug_struct("Trace");
        f.field("hash", hash).field("events", events).field("kept_max", kept_max).field("group", group);
        f.field("kept", &kept.len()).field("has_out", &out.is_some()).finish()
    }
}

impl Trace {
    /// Creates a trace that keeps the last `kept_max` events.
    pub(crate) fn with_capacity(kept_max: usize) -> Self {
        let hash = StableHasher::default();
        let group = GroupId::new(0);
        Self { hash, events: 0, kept_max, group, kept: VecDeque::new(), out: None }
    }

    /// Assigns the next events to this Raft group. Their lines in the trace name the group, unless it is the first
    /// group.
    pub(crate) fn set_group(&mut self, group: GroupId) {
        self.group = group;
    }

    /// Writes the line of each event to `out` from now on. Write errors are ignored.
    pub(crate) fn write_to(&mut self, out: Box<dyn Write + Send>) {
        self.out = Some(out);
    }

    /// Returns a hash of all events so far and their order.
    pub(crate) fn hash(&self) -> u64 {
        self.hash.finish()
    }

    /// Returns the lines of the latest events, oldest first.
    pub(crate) fn latest(&self) -> impl Iterator<Item = String> {
        self.kept.iter().filter_map(|(at, group, event)| format_event(*at, *group, event))
    }

    /// Records a step of a member; see [`Event::Effect`] and [`Event::Commits`].
    pub(crate) fn step(&mut self, at: Time, before: TracedMemberState, after: TracedMemberState, effects: &[Effect]) {
        let mut from = (after.commit != before.commit).then_some(before.commit);
        for effect in effects {
            match effect {
                // These effects become messages, which are recorded separately.
                Effect::Send { .. } | Effect::Replicate(_) => continue,
                Effect::Apply { .. } => self.record_commits(at, after, from.take()),
                Effect::Persist { .. }
                | Effect::TakeSnapshot
                | Effect::SendSnapshot(_)
                | Effect::InstallSnapshot(_)
                | Effect::DropSnapshot { .. }
                | Effect::Proposed { .. }
                | Effect::MembershipChange { .. }
                | Effect::Transfer { .. }
                | Effect::ReadReady { .. }
                | Effect::ReadRefused { .. }
                | Effect::RoleChanged { .. }
                | Effect::Halt { .. } => {}
            }
            self.count_event(at);
            event_hash::hash_effect(&mut self.hash, &after, effect);
            self.keep_event(at, || Event::Effect { before, after, effect: effect.clone() });
        }
        self.record_commits(at, after, from);
    }

    fn record_commits(&mut self, at: Time, after: TracedMemberState, from: Option<LogIndex>) {
        if let Some(from) = from {
            self.count_event(at);
            event_hash::hash_numbers(&mut self.hash, [after.id.get(), from.get(), after.commit.get()]);
            self.keep_event(at, || Event::Commits { after, from });
        }
    }

    /// Records that a message was sent, has arrived or was lost.
    pub(crate) fn record_message(&mut self, at: Time, how: DeliveryStage, envelope: &Envelope) {
        self.count_event(at);
        let how_number = match how {
            DeliveryStage::Leaves => 1,
            DeliveryStage::Arrives => 2,
            DeliveryStage::IsLost => 3,
        };
        event_hash::hash_numbers(&mut self.hash, [how_number, envelope.from.get(), envelope.to.get()]);
        event_hash::hash_body(&mut self.hash, &envelope.body);
        self.keep_event(at, || Event::Travels { how, envelope: envelope.clone() });
    }

    /// Records that a state machine has applied a command. `response` is a hash of the response.
    pub(crate) fn record_apply(&mut self, at: Time, node: NodeId, position: LogPosition, response: u64) {
        self.count_event(at);
        self.hash.write_u64(node.get());
        event_hash::hash_position(&mut self.hash, position);
        self.hash.write_u64(response);
        self.keep_event(at, || Event::Applies { node, position, response });
    }

    /// Records any other event; see [`Event::Note`].
    pub(crate) fn note(&mut self, at: Time, node: Option<NodeId>, what: &'static str, number: u64) {
        self.count_event(at);
        self.hash.write(what.as_bytes());
        event_hash::hash_numbers(&mut self.hash, [node.map_or(0, NodeId::get), number]);
        self.keep_event(at, || Event::Note { node, what, number });
    }

    fn count_event(&mut self, at: Time) {
        self.events += 1;
        self.hash.write_u64(at.as_micros());
    }

    fn keep_event(&mut self, at: Time, event: impl FnOnce() -> Event) {
        if self.kept_max == 0 && self.out.is_none() {
            return;
        }
        let event = event();
        if let Some(out) = &mut self.out
            && let Some(line) = format_event(at, self.group, &event)
        {
            let _ = writeln!(out, "{line}");
        }
        if self.kept_max > 0 {
            if self.kept.len() >= self.kept_max {
                self.kept.pop_front();
            }
            self.kept.push_back((at, self.group, event));
        }
    }
}

fn format_event(at: Time, group: GroupId, event: &Event) -> Option<String> {
    let line = line(at, event)?;
    Some(if group.get() > 1 { format!("{line} (group {group})") } else { line })
}

/// Formats an event as a line of the trace. Returns `None` for events that are not shown.
pub(crate) fn line(at: Time, event: &Event) -> Option<String> {
    let what = match event {
        Event::Effect { before, after, effect } => notation::effect(before, after, effect)?,
        Event::Commits { after, from } => notation::commit(after, *from),
        Event::Applies { node, position, response } => format!("n{node} applies {position}, response {response:016x}"),
        Event::Travels { how, envelope } => {
            let Envelope { from, to, group: _, body } = envelope;
            let arrow = match how {
                DeliveryStage::Leaves => "->",
                DeliveryStage::Arrives => "=>",
                DeliveryStage::IsLost => "-x",
            };
            format!("n{from}{} {arrow} n{to} {}", term_of(body), format_body(body))
        }
        Event::Note { node: Some(node), what, number: 0 } => format!("n{node} {what}"),
        Event::Note { node: Some(node), what, number } => format!("n{node} {what} {number}"),
        Event::Note { node: None, what, number: 0 } => (*what).to_owned(),
        Event::Note { node: None, what, number } => format!("{what} {number}"),
    };
    let micros = at.as_micros();
    Some(format!("{}.{:06}s {what}", micros / 1_000_000, micros % 1_000_000))
}

fn term_of(body: &Body) -> String {
    match body {
        Body::Raft(message) => format!("@{}", message.term()),
        Body::SnapshotChunk(chunk) => format!("@{}", chunk.term),
        Body::Forward(_) | Body::ForwardReply(_) | Body::SnapshotReply(_) | Body::Pulse(_) => String::new(),
    }
}

fn format_body(body: &Body) -> String {
    match body {
        Body::Raft(message) => notation::message(message.term(), message),
        Body::Forward(forward) => {
            format!("Forward {} {:?} x{}", forward.id, forward.kind, forward.requests.len())
        }
        Body::ForwardReply(reply) => format!("ForwardReply {} x{}", reply.id, reply.outcomes.len()),
        Body::SnapshotChunk(chunk) => {
            let id = chunk.id;
            let from = chunk.offset;
            let to = from + chunk.bytes.len() as u64;
            format!("SnapshotChunk {} {from}..{to}/{} round={}", id.position, id.size_bytes, chunk.round.get())
        }
        Body::Pulse(pulse) => format!("Pulse stops={}", pulse.stops),
        Body::SnapshotReply(reply) => {
            let SnapshotReply { id, round, received, outcome } = reply;
            format!("SnapshotReply {} {received}/{} {outcome:?} round={}", id.position, id.size_bytes, round.get())
        }
    }
}

#[cfg(test)]
mod tests;
