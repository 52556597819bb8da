//! The rules of Raft, and nothing else.
//!
//! [`Raft`] is one member of one Raft group, as a pure state machine: [`Raft::step`] takes an event and emits
//! [`Effect`]s. This crate has no clock, file, socket, thread, lock or `await`, and its short dependency list keeps it
//! that way. The caller passes in time and randomness. The same inputs with the same seed give the same effects.
//!
//! The terms are those of the extended Raft paper ("In Search of an Understandable Consensus Algorithm", cited as §)
//! and of Ongaro's dissertation. Each rule in the code cites its section.
//!
//! # How to drive a member
//!
//! The owner of a [`Raft`] (the node) runs a loop: take an [`Input`], read the clock, call `step`, carry out the
//! effects in order. The core relies on three things:
//!
//! - The node carries out the writes of [`Effect::Persist`] in order, and confirms them with [`Input::Persisted`] only
//!   once they are on stable storage.
//! - The node sends [`Input::Deadline`] at [`Raft::next_deadline`]. The core checks deadlines at no other time, so that
//!   a member with a backlog reads its messages before it declares the leader dead.
//! - The network may lose, delay, duplicate and reorder messages, but not alter them.
//!
//! The core never sends a promise that is not durable. It holds back a message until the write that the message depends
//! on is confirmed, so the node can carry out an [`Effect::Send`] at once. Only [`Effect::Replicate`] does not wait:
//! the leader writes to its disk in parallel with its followers, and counts itself once its own disk has confirmed.
//!
//! # How to read this crate
//!
//! Rules are pure functions, one file each. Roles decide when to apply them. `Raft` holds what is the same in all
//! roles.
//!
//! | to see | read |
//! |---|---|
//! | the order of events in a step, and which terms count | `raft` |
//! | what each role does with each message | `role/follower`, `role/candidate`, `role/leader` |
//! | which candidate gets a vote, and when a member campaigns | `election` |
//! | whether entries fit a follower's log | `append` |
//! | what a leader knows of a peer, and what it may send to it | `progress`, `inflight_window` |
//! | when an entry is committed | `commit`, with the majorities from `quorum` |
//! | reads without a log entry | `read_index` |
//! | reads without a round trip to a quorum | `lease`, `role/leader/lease` |
//! | the time by which sessions and locks expire | `log_clock` |
//! | whether a leader is still in contact with its quorum | `check_quorum` |
//! | which members do not lead | `leader_eligibility`, `role/leader/slow_storage` |
//! | how a leader hands its leadership to another voter | `leadership_transfer`, `role/leader/leadership_transfer` |
//! | when a snapshot is taken and the log compacted behind it | `compaction` |
//! | how a received snapshot is installed | `snapshot_install`, carried out in `raft/snapshots` |
//! | the members of the cluster, and how they change | `configuration`, `membership`, `role/leader/membership` |
//! | whether a group can do without some of its voters | `voter_presence`, `role/leader/presence_check` |
//! | which members a leader adds and replaces without an operator | `autopilot` |
//! | when a leader records the new address of a member | `address_changes` |
//! | the limits of a member with a damaged log, and its repair | `log_repair`, `role/leader/follower_repair` |
//! | a new member on a server that has destroyed the old one | `rejoin` |
//! | how messages wait until the state that they promise is durable | `outbox` |
//! | the state that outlives a role | `common_state`, with the [`Log`]'s terms, sizes and configurations |
//! | the invariants that every step is checked against | `invariants` |
//! | which states an exhaustive search takes as equal | `state_key`, with the feature `explore` |
//! | the notation of events in traces | [`notation`] |
//!
//! # Which role answers which message
//!
//! Two rules come before any role sees a message. A member answers a request of an older term with its own term, and
//! drops a reply of an older term. A message of a later term first turns the member into a follower (§5.1). `raft`
//! lists the exceptions. In the current term:
//!
//! | | follower, learner | candidate | leader |
//! |---|---|---|---|
//! | [`PreVote`] | would it vote for the sender? no, if it heard a leader lately | the same | the same; no, if in contact with its quorum |
//! | [`RequestVote`] | one vote a term, to a log at least as up-to-date | the same; if it grants its vote (only in the pre-vote phase), it becomes a follower | refuses: it voted for itself |
//! | [`AppendEntries`] | checks, appends, acknowledges what is durable | follows the sender, and answers as its follower | drops: a term has one leader |
//! | [`TimeoutNow`] | campaigns at once, if its own leader says so | drops: it already campaigns | drops: it leads |
//! | [`PreVoteReply`] | drops: too late | counts; with a quorum, starts the election | drops: the election is over |
//! | [`RequestVoteReply`] | drops: too late | counts; with a quorum, leads | drops: the election is over |
//! | [`InstallSnapshot`] | installs it, if its log lacks entries that it covers | follows the sender, as its follower | drops: a term has one leader |
//! | [`AppendEntriesReply`] | drops: it no longer leads | drops: it no longer leads | updates match, next index and round; commits, answers reads, sends more |
//!
//! The membership is an entry of the log, and takes effect as soon as it is appended. A change goes through up to three
//! configurations. The current leader appends each one when the one before is committed: first the future voters catch
//! up as learners, then decisions need a majority of the old voters and one of the new voters (joint), and at last only
//! one of the new voters.
//!
//! A learner is a follower that may not campaign. It does answer RequestVote, because it may not have heard yet that it
//! was promoted.
//!
//! # What can go wrong
//!
//! The core does not trust remote input. It drops a message that contradicts itself, the committed log or the history
//! of terms, and counts it by reason ([`IgnoreReason`]). It does trust its own state, and checks that trust after every
//! step with independent invariants. A member that finds its state broken reports the values ([`Effect::Halt`]) and
//! does nothing any more. Raft survives members that stop, not members that lie.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod address_changes;
mod append;
mod autopilot;
mod catch_up;
mod check_quorum;
mod commands;
mod commit;
mod common_state;
mod compaction;
mod configuration;
mod disk_space;
mod effect;
mod election;
mod entries;
mod entry;
mod follower_notice;
mod identity;
mod ids;
mod ignored_messages;
mod inflight_window;
mod input;
mod invariants;
mod leader_eligibility;
mod leadership_transfer;
mod lease;
mod log;
mod log_clock;
mod log_repair;
mod membership;
mod message;
mod message_summary;
pub mod notation;
mod outbox;
mod own_addresses;
mod precedence;
pub mod prefetch;
mod progress;
mod quorum;
mod raft;
mod read_index;
mod rejoin;
mod rng;
mod role;
mod settings;
mod snapshot;
mod snapshot_install;
#[cfg(feature = "explore")]
mod state_key;
mod status;
#[cfg(test)]
mod testing;
mod vote_refusal;
mod voter_presence;

pub use address_changes::MovedServer;
pub use autopilot::{Autopilot, AutopilotRules, WaitingServer};
pub use commands::{CommandPacker, CommandRun, Commands};
pub use configuration::{Configuration, TargetMembership};
pub use disk_space::DiskSpace;
pub use effect::{Effect, Effects, LogWrite, ProposalOutcome, SendEntriesOrder, SendSnapshotOrder};
pub use entries::{Entries, EntryPacker, SameTermRun};
pub use entry::{Entry, HardState, Payload};
pub use follower_notice::FollowerNotice;
pub use identity::{Introduction, IntroductionRules, SenderObjection};
pub use ids::{
    DamageId, DirectoryId, GroupId, LogIndex, LogPosition, NodeId, ProposalId, ReadId, Round, Term, Time, WriteSeq,
};
pub use ignored_messages::{IgnoreReason, IgnoredCounts};
pub use inflight_window::InflightWindow;
pub use input::{DiskInput, IdentityInput, Input, LeaderInput, MachineInput, PeerInput, ReadKind, SnapshotInput};
pub use leadership_transfer::{SuccessorRank, TransferOutcome, TransferRefusal};
pub use lease::{LEASE_DRIFT_PERCENT_MAX, LEASE_TIMEOUT_MS_MAX, LeaseReadSettings, LeaseReadsChange};
pub use log::Log;
pub use log_clock::{ClockReading, LogClock};
pub use membership::{DesiredMembership, InvalidMembership, MembershipChangeState, MembershipRefusal};
pub use message::{
    AppendEntries, AppendEntriesReply, AppendOutcome, InstallSnapshot, Message, PreVote, PreVoteReply, RepairTarget,
    RequestVote, RequestVoteReply, TimeoutNow,
};
pub use message_summary::MessageSummary;
pub use precedence::Precedence;
pub use raft::{Raft, StartState, TERM_JUMP_MAX};
pub use rng::SeededRng;
pub use settings::{ELECTION_PRIORITY_MAX, Settings};
pub use snapshot::{LogSnapshotRelation, SnapshotMeta};
pub use status::{LostEntriesReport, PeerState, PeerStatus, Role, Status};
pub use vote_refusal::VoteRefusal;
pub use voter_presence::{AbsenceReason, ChangeOrigin, PresenceCheck, PresenceFindings, QuorumShortfall};
