//! Summaries of Raft messages, as events show them.

use raft_actor_core::{AppendOutcome, LogIndex, LogPosition, Message, Round, Term};
use serde::Serialize;

/// The content of a message without its entries, as in the events of production nodes (docs/reference/EVENTS.md).
#[derive(Debug, Clone, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum MessageSummary {
    PreVote {
        term: Term,
        last: LogPosition,
    },
    PreVoteReply {
        term: Term,
        granted: bool,
    },
    RequestVote {
        term: Term,
        last: LogPosition,
        leadership_transfer: bool,
    },
    RequestVoteReply {
        term: Term,
        granted: bool,
    },
    AppendEntries {
        term: Term,
        prev: LogPosition,
        last: LogPosition,
        entries: u64,
        commit_index: LogIndex,
        round: Round,
    },
    AppendEntriesReply {
        term: Term,
        round: Round,
        success: bool,
        index: LogIndex,
    },
    InstallSnapshot {
        term: Term,
        through: LogPosition,
        round: Round,
    },
    TimeoutNow {
        term: Term,
    },
}

impl From<&Message> for MessageSummary {
    fn from(message: &Message) -> Self {
        match message {
            Message::PreVote(m) => Self::PreVote { term: m.term, last: m.last },
            Message::PreVoteReply(m) => Self::PreVoteReply { term: m.term, granted: m.granted },
            Message::RequestVote(m) => {
                Self::RequestVote { term: m.term, last: m.last, leadership_transfer: m.leadership_transfer }
            }
            Message::RequestVoteReply(m) => Self::RequestVoteReply { term: m.term, granted: m.granted },
            Message::AppendEntries(m) => {
                let last = m.entries.last_position().unwrap_or(m.prev);
                let entries = last.index.since(m.prev.index);
                Self::AppendEntries {
                    term: m.term,
                    prev: m.prev,
                    last,
                    entries,
                    commit_index: m.commit,
                    round: m.round,
                }
            }
            Message::AppendEntriesReply(m) => {
                let (success, index) = match m.outcome {
                    AppendOutcome::Matched { durable } => (true, durable),
                    AppendOutcome::Conflict { refused, hint: _ } => (false, refused),
                    AppendOutcome::Stale => (false, LogIndex::ZERO),
                };
                Self::AppendEntriesReply { term: m.term, round: m.round, success, index }
            }
            Message::InstallSnapshot(m) => {
                Self::InstallSnapshot { term: m.term, through: m.snapshot.position, round: m.round }
            }
            Message::TimeoutNow(m) => Self::TimeoutNow { term: m.term },
        }
    }
}
