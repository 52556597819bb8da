//! Formats events for people, one line per event: `n2@3 candidate => leader`,
//! `n1@3 -> n2 AppendEntries prev=4@2 [5@3] commit=3 r7`.
//!
//! Tests compare these lines and simulations print them. Production code does not format anything unless a caller asks
//! for a line. `n2@3` is server 2 in term 3, `4@2` the entry with index 4 and term 2, `w7` a write to the storage, `r7`
//! the number of an AppendEntries.

use std::collections::BTreeSet;

use crate::{
    AppendOutcome, Configuration, Effect, Entries, Entry, HardState, LogIndex, LogWrite, MembershipRefusal, Message,
    NodeId, Payload, ProposalOutcome, Raft, Role, SendEntriesOrder, SnapshotMeta, Status, Term, TransferOutcome,
    TransferRefusal,
};

/// The values of a member that event lines show, before or after a step. Unlike a [`Status`] they are cheap to copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TracedMemberState {
    /// The id of the member that the trace line is about.
    pub id: NodeId,
    /// The member's role at this moment.
    pub role: Role,
    /// The member's term at this moment.
    pub term: Term,
    /// The member's commit index at this moment.
    pub commit: LogIndex,
}

impl From<&Raft> for TracedMemberState {
    fn from(raft: &Raft) -> Self {
        Self { id: raft.id(), role: raft.role(), term: raft.term(), commit: raft.commit() }
    }
}

impl From<&Status> for TracedMemberState {
    fn from(status: &Status) -> Self {
        Self { id: status.id, role: status.role, term: status.term, commit: status.commit }
    }
}

/// Returns the name of a role in traces.
pub fn role(role: Role) -> &'static str {
    match role {
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
        Role::Learner => "learner",
    }
}

fn format_leader(leader: Option<NodeId>) -> String {
    leader.map_or_else(|| "leader unknown".to_owned(), |id| format!("leader n{id}"))
}

/// Formats entries as their positions: `[5@3 6@3]`, or `[5@3..9@3]` for more than three of one term.
fn format_positions(entries: &Entries) -> String {
    let all: Vec<_> = entries.positions().collect();
    match all.as_slice() {
        [first, .., last] if all.len() > 3 && first.term == last.term => format!("[{first}..{last}]"),
        _ => format!("[{}]", all.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")),
    }
}

/// Formats a message without its sender and receiver. `own` is the sender's term, which is left out if the message has
/// the same one.
pub fn message(own: Term, message: &Message) -> String {
    let term = message.term();
    let other_term = if term == own { String::new() } else { format!(" term={term}") };
    let details = match message {
        Message::PreVote(m) => format!(" last={}", m.last),
        Message::PreVoteReply(m) => format!(" {}", if m.granted { "granted" } else { "denied" }),
        Message::RequestVote(m) => {
            format!(" last={}{}", m.last, if m.leadership_transfer { " leadership transfer" } else { "" })
        }
        Message::RequestVoteReply(m) => format!(" {}", if m.granted { "granted" } else { "denied" }),
        Message::AppendEntries(m) => {
            let rest = if m.rest { " rest" } else { "" };
            let whole = m.repair.map(|target| format!(" whole at {}", target.through)).unwrap_or_default();
            format!(" prev={} {} commit={} {}{rest}{whole}", m.prev, format_positions(&m.entries), m.commit, m.round)
        }
        Message::AppendEntriesReply(m) => {
            let damaged = if m.damage.is_some() { " damaged" } else { "" };
            match m.outcome {
                AppendOutcome::Matched { durable } => format!(" matched={durable} {}{damaged}", m.round),
                AppendOutcome::Conflict { refused, hint } => {
                    format!(" conflict at={refused} hint={hint} {}{damaged}", m.round)
                }
                AppendOutcome::Stale => format!(" stale {}{damaged}", m.round),
            }
        }
        Message::InstallSnapshot(m) => {
            format!(" through={} {} {}", m.snapshot.position, format_members(&m.snapshot), m.round)
        }
        Message::TimeoutNow(_) => String::new(),
    };
    format!("{}{other_term}{details}", message.name())
}

fn write(hard_state: Option<HardState>, log: Option<&LogWrite>) -> String {
    let mut words = Vec::new();
    if let Some(HardState { term, vote, damage }) = hard_state {
        words.push(format!("term={term}"));
        words.extend(vote.map(|id| format!("vote=n{id}")));
        words.extend(damage.map(|_| "damaged".to_owned()));
    }
    match log {
        None => {}
        Some(LogWrite::Append(entries)) => words.push(format!("append {}", format_positions(entries))),
        Some(LogWrite::Replace(entries)) => words.push(format!("replace {}", format_positions(entries))),
        Some(LogWrite::Reset { to }) => words.push(format!("reset to {to}")),
        Some(LogWrite::Compact { through }) => words.push(format!("compact through {through}")),
    }
    words.join(" ")
}

/// Formats an effect of a step, or returns `None` if traces do not show it. `before` and `after` are the member's
/// states around that step.
pub fn effect(before: &TracedMemberState, after: &TracedMemberState, effect: &Effect) -> Option<String> {
    let who = format!("n{}@{}", after.id, after.term);
    match effect {
        Effect::Persist { seq, hard_state, log } => {
            Some(format!("{who} writes {seq} {}", write(*hard_state, log.as_ref())))
        }
        Effect::Send { to, message: what } => Some(format!("{who} -> n{to} {}", message(after.term, what))),
        Effect::Proposed { id, outcome } => Some(match outcome {
            ProposalOutcome::Appended { first } => format!("{who} proposal {} appended at {first}", id.0),
            ProposalOutcome::NotLeader { leader: known } => {
                format!("{who} proposal {} refused, {}", id.0, format_leader(*known))
            }
            ProposalOutcome::Overloaded => format!("{who} proposal {} refused, overloaded", id.0),
            ProposalOutcome::HandingOver => format!("{who} proposal {} refused, handing over", id.0),
        }),
        Effect::MembershipChange { id, outcome } => Some(match outcome {
            Ok(at) => format!("{who} change {} appended at {at}", id.0),
            Err(MembershipRefusal::NotLeader { leader: known }) => {
                format!("{who} change {} refused, {}", id.0, format_leader(*known))
            }
            Err(refusal) => format!("{who} change {} refused, {refusal}", id.0),
        }),
        Effect::Transfer { id, outcome } => Some(match outcome {
            TransferOutcome::Done { leader, term } => {
                format!("{who} transfer {} done, n{leader} leads term {term}", id.0)
            }
            TransferOutcome::Superseded { leader, term } => {
                format!("{who} transfer {} superseded, n{leader} leads term {term}", id.0)
            }
            TransferOutcome::TimedOut => format!("{who} transfer {} timed out", id.0),
            TransferOutcome::Refused(TransferRefusal::NotLeader { leader: known }) => {
                format!("{who} transfer {} refused, {}", id.0, format_leader(*known))
            }
            TransferOutcome::Refused(refusal) => format!("{who} transfer {} refused, {refusal}", id.0),
        }),
        Effect::ReadReady { id, index } => Some(format!("{who} read {} may be served at {index}", id.0)),
        Effect::ReadRefused { id, leader: known } => {
            Some(format!("{who} read {} refused, {}", id.0, format_leader(*known)))
        }
        Effect::RoleChanged { role: new, term, leader: known, noop } => {
            let known = match (new, known) {
                (Role::Follower | Role::Learner, Some(id)) => format!(" of n{id}"),
                (Role::Follower | Role::Learner | Role::Candidate | Role::Leader, _) => String::new(),
            };
            let noop = noop.map(|index| format!(", noop at {index}")).unwrap_or_default();
            let from = if *term == before.term { String::new() } else { format!(" (from term {})", before.term) };
            Some(format!("n{}@{term} {} => {}{known}{noop}{from}", after.id, role(before.role), role(*new)))
        }
        Effect::TakeSnapshot => Some(format!("{who} orders a snapshot")),
        Effect::SendSnapshot(order) => {
            Some(format!("{who} orders its snapshot through {} for n{} {}", order.position, order.peer, order.round))
        }
        Effect::InstallSnapshot(snapshot) => {
            Some(format!("{who} installs the snapshot through {} {}", snapshot.position, format_members(snapshot)))
        }
        Effect::DropSnapshot { position } => Some(format!("{who} drops the snapshot through {position}")),
        Effect::Halt { violation } => Some(format!("{who} halts: {violation}")),
        // Traces do not show these effects themselves, only their results: the AppendEntries that the node sends, and
        // the entries that the state machine applies.
        Effect::Replicate(_) | Effect::Apply { .. } => None,
    }
}

/// Formats the members in a snapshot and the position of their configuration: `(n1,n2 of 4@2)`.
fn format_members(snapshot: &SnapshotMeta) -> String {
    format!("({} of {})", members_of(&snapshot.configuration, ","), snapshot.configured_at)
}

/// Formats a change of the commit index.
pub fn commit(after: &TracedMemberState, from: LogIndex) -> String {
    format!("n{}@{} commits {from} => {}", after.id, after.term, after.commit)
}

/// Formats entries that the state machine has applied.
pub fn applied(id: NodeId, entries: &[Entry]) -> String {
    let names: Vec<String> =
        entries.iter().map(|entry| format!("{} {}", entry.position, name_of(&entry.payload))).collect();
    format!("n{id} applies {}", names.join(", "))
}

/// Formats an order to send entries to a peer, which was dropped because these entries were overwritten.
pub fn dropped_order(id: NodeId, order: &SendEntriesOrder) -> String {
    format!("n{id} drops its order {}..{} for n{}: overwritten", order.prev, order.through, order.peer)
}

/// Returns a readable name for an entry: its command as text, or its kind.
pub fn name_of(payload: &Payload) -> String {
    match payload {
        Payload::Noop => "noop".to_owned(),
        Payload::Command(command) => String::from_utf8_lossy(command).into_owned(),
        Payload::Configuration(configuration) => {
            format!("voters {}", members_of(configuration, ","))
        }
    }
}

/// Formats the members of a configuration: `n1,n2`, joint `n4,n5|n1,n2`, with a learner `n1,n2 +n3`.
pub fn members_of(configuration: &Configuration, separator: &str) -> String {
    let list = |ids: &BTreeSet<NodeId>| ids.iter().map(|id| format!("n{id}")).collect::<Vec<_>>().join(separator);
    let mut members = list(&configuration.voters);
    if configuration.is_joint() {
        members.push_str(&format!("{0}|{0}{1}", separator.replace(',', ""), list(&configuration.voters_outgoing)));
    }
    configuration.learners.iter().for_each(|id| members.push_str(&format!(" +n{id}")));
    if let Some(wish) = &configuration.wish {
        members.push_str(&format!(" => {}", list(&wish.voters)));
        wish.learners.iter().for_each(|id| members.push_str(&format!(" +n{id}")));
    }
    if let Some(lease_reads) = &configuration.lease_reads {
        members.push_str(&format!(" lease={}ms", lease_reads.lease().as_millis()));
    }
    members
}
