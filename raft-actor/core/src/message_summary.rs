//! Summaries of the messages between nodes, without their entries and snapshots. Events contain them.

use serde::Serialize;

use crate::{AppendOutcome, LogIndex, LogPosition, Message, Round, SendEntriesOrder, Term};

/// The fields of a message, except for its entries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[non_exhaustive]
pub enum MessageSummary {
    /// Asks whether the receiver would vote for the sender.
    #[non_exhaustive]
    PreVote {
        /// The term in which the sender would campaign.
        term: Term,
        /// The sender's last entry.
        last: LogPosition,
    },
    /// The reply to a PreVote.
    #[non_exhaustive]
    PreVoteReply {
        /// The term that the PreVote named, or the replier's own.
        term: Term,
        /// Whether the replier would vote for the sender.
        granted: bool,
    },
    /// Asks for the receiver's vote.
    #[non_exhaustive]
    RequestVote {
        /// The candidate's term.
        term: Term,
        /// The candidate's last entry.
        last: LogPosition,
        /// Whether the leader asked the candidate to campaign.
        leadership_transfer: bool,
    },
    /// The reply to a RequestVote.
    #[non_exhaustive]
    RequestVoteReply {
        /// The replier's term.
        term: Term,
        /// Whether the replier has voted for the candidate.
        granted: bool,
    },
    /// Log entries. Without entries, a heartbeat.
    #[non_exhaustive]
    AppendEntries {
        /// The leader's term.
        term: Term,
        /// The entry before the first one sent.
        prev: LogPosition,
        /// The last entry sent; `prev` if there is none.
        last: LogPosition,
        /// Number of entries.
        entries: u64,
        /// The leader's commit index.
        commit_index: LogIndex,
        /// The number of this message. The reply repeats it.
        round: Round,
    },
    /// The reply to an AppendEntries or a snapshot.
    #[non_exhaustive]
    AppendEntriesReply {
        /// The replier's term.
        term: Term,
        /// The number of the message that this answers.
        round: Round,
        /// Whether the logs match. `true`: they match through `index`. `false`: they differ at `index`, or the leader's
        /// term is outdated.
        success: bool,
        /// The last entry that is known to match and is durable at the replier, or the entry that was refused. 0 if the
        /// leader's term is outdated.
        index: LogIndex,
    },
    /// A complete snapshot has arrived.
    #[non_exhaustive]
    InstallSnapshot {
        /// The leader's term.
        term: Term,
        /// The last entry that the snapshot covers.
        through: LogPosition,
        /// The number of this message. The reply repeats it.
        round: Round,
    },
    /// Asks the receiver to campaign at once.
    #[non_exhaustive]
    TimeoutNow {
        /// The leader's term.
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
            Message::AppendEntries(m) => Self::AppendEntries {
                term: m.term,
                prev: m.prev,
                last: m.entries.last_position().unwrap_or(m.prev),
                entries: u64::try_from(m.entries.len()).unwrap_or(u64::MAX),
                commit_index: m.commit,
                round: m.round,
            },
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

/// Summarizes the AppendEntries that the core has ordered. A replication stream reads its entries from the log later.
impl From<&SendEntriesOrder> for MessageSummary {
    fn from(order: &SendEntriesOrder) -> Self {
        let SendEntriesOrder { peer: _, term, prev, through, commit, round } = *order;
        let entries = through.index.get().saturating_sub(prev.index.get());
        Self::AppendEntries { term, prev, last: through, entries, commit_index: commit, round }
    }
}
