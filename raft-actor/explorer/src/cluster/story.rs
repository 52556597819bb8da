//! Writes down a run twice: as text in the notation of the core's stories, and as a recording for the page.

use raft_actor_core::notation::{self, TracedMemberState};
use raft_actor_core::{Effect, Input, LogIndex, Message, NodeId, Raft, Time};
use serde_json::{Value, json};

use super::server::{Event, Packet};

/// The time between two events in a recording, in microseconds. The servers have no common clock.
const EVENT_SPACING_US: u64 = 20_000;

#[derive(Clone, Default)]
pub(crate) struct Story {
    pub(crate) lines: Vec<String>,
    pub(super) recording: Vec<Value>,
    at_us: u64,
}

impl Story {
    /// Adds the command for an event at a server.
    pub(super) fn command(&mut self, id: NodeId, event: Event, packet: Option<&Packet>) {
        self.at_us += EVENT_SPACING_US;
        let restart = format!("restart n{id}");
        self.lines.extend(match event {
            Event::Receive(_) => {
                let Packet { from, message, .. } = packet.expect("the caller has the packet");
                let message = notation::message(raft_actor_core::Term::ZERO, message);
                vec![format!("deliver n{from} -> n{id}"), format!("    n{id} gets {message}")]
            }
            Event::Deadline => vec![format!("deadline n{id}")],
            Event::Tick => vec![format!("tick 500ms n{id}")],
            Event::LoseQuorum | Event::MissLeader => vec![format!("tick 1000ms n{id}")],
            Event::Sync(writes) => vec![format!("persist n{id} {writes}")],
            Event::Crash(0) => vec![format!("crash n{id}"), restart],
            Event::Crash(kept) => {
                vec![format!("# {kept} of the unconfirmed writes survive."), format!("crash n{id}"), restart]
            }
            Event::Tear { kept, truncates } => {
                let part = if truncates { "all but the new entries" } else { "the term and vote" };
                vec![
                    format!("# {kept} of the unconfirmed writes survive, and {part} of the next."),
                    format!("crash n{id}"),
                    restart,
                ]
            }
            Event::Damage { through, .. } => vec![format!("crash n{id}"), format!("damage n{id} {through}"), restart],
            Event::Wipe { founds_again: false } => vec![format!("wipe n{id}"), restart],
            Event::Wipe { founds_again: true } => {
                vec![format!("wipe n{id}"), "# It creates the group again.".into(), restart]
            }
            Event::Rejoin => vec![format!("# n{id} destroys the group, and rejoins it."), restart],
            Event::MeetNewDisk => vec![format!("# n{id} connects to the new disk.")],
            Event::Local(change) => vec![format!("# At n{id}: {change:?}.")],
            Event::Propose => vec![format!("propose n{id} x")],
            Event::Read(_) => vec![format!("read n{id}")],
            Event::Transfer(to) => vec![format!("transfer n{id} n{}", to + 1)],
            Event::Change { voters, .. } => {
                vec![format!(
                    "change n{id} {}",
                    voters.nodes().map(|id| format!("n{id}")).collect::<Vec<_>>().join(",")
                )]
            }
            Event::TakeSnapshot => vec![format!("take-snapshot n{id}")],
            Event::StoreSnapshot => vec![format!("store n{id}")],
            Event::AdoptSnapshot => vec![format!("adopt n{id}")],
        });
    }

    /// Adds the state with which a core starts, in the form of `GET /raft/status`.
    pub(super) fn started(&mut self, raft: &Raft) {
        let log = raft.log();
        let configuration = raft.log().configuration();
        if self.at_us > 0 {
            self.recording.push(json!({ "event": "disconnected", "node": raft.id(), "at_us": self.at_us }));
            self.at_us += EVENT_SPACING_US;
        }
        self.recording.push(json!({
            "event": "status", "at_us": self.at_us, "group": 1, "cluster": "counterexample", "node_id": raft.id(),
            "role": notation::role(raft.role()), "term": raft.term(), "voted_for": raft.vote(), "leader_id": null,
            "commit_index": raft.commit(), "last_applied": raft.applied(), "durable_index": raft.durable(),
            "first_log_index": log.first_index(), "last_log_index": log.last().index,
            "log_terms": log.terms().collect::<Vec<_>>(),
            "snapshot_index": raft.snapshot().map_or(LogIndex::ZERO, |snapshot| snapshot.position.index),
            "voters": configuration.voters, "learners": configuration.learners,
        }));
    }

    /// Adds a step of a core.
    pub(super) fn stepped(&mut self, before: &Raft, input: &Input, after: &Raft, effects: &[Effect]) {
        self.tell_effects(&before.into(), after, effects);
        let events =
            raft_actor::internal::explore::of_step(before, input, Time::from_micros(self.at_us), after, effects);
        self.recording.extend(events.iter().map(|event| json!(event)));
    }

    /// Adds the effects of a step to the text.
    pub(crate) fn tell_effects(&mut self, from: &TracedMemberState, after: &Raft, effects: &[Effect]) {
        let to = TracedMemberState::from(after);
        let commit = (to.commit != from.commit).then(|| notation::commit(&to, from.commit));
        let lines = effects.iter().filter_map(|effect| notation::effect(from, &to, effect)).chain(commit);
        self.lines.extend(lines.map(|line| format!("    {line}")));
    }

    /// Adds the entries that a server sends, which the effects of its core only name.
    pub(super) fn sent(&mut self, raft: &Raft, to: NodeId, message: &Message) {
        let id = raft.id();
        let term = raft.term();
        self.lines.push(format!("    n{id}@{term} -> n{to} {}", notation::message(term, message)));
    }
}
