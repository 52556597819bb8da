//! The bounds of a search, and the events that they allow.

use raft_actor_core::{AppendOutcome, Input, Message, Role};

use super::server::{Event, NodeSet, Server, place};

/// The term of the first entry. The first election is for the term after it.
pub(crate) const FOUNDING_TERM: u64 = 1;
/// The place of the only server whose disk may be wiped.
pub(super) const WIPED: usize = 1;

/// What may happen in a search. Timeouts, syncs, losses and repetitions have no budget.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bounds {
    pub(crate) servers: usize,
    /// The founders. The other servers wait to be added.
    pub(crate) voters: NodeSet,
    /// Number of terms after the founding.
    pub(crate) terms: u64,
    /// The servers that may campaign for the first term.
    pub(crate) first_candidates: NodeSet,
    /// If set, the search begins when n1 has been elected, and all founders have committed its first entry.
    pub(crate) begins_with_leader: bool,
    pub(crate) network: Network,
    /// Number of AppendEntries of each leader that may arrive. Losses and repetitions could cause new ones for ever.
    pub(crate) appends: u64,
    /// Whether refusals of votes and of stale requests may arrive, and followers may notice a silent leader before they
    /// campaign.
    pub(crate) has_refusals: bool,
    /// Whether writes wait for a sync. If not, they are durable at once.
    pub(crate) has_slow_disks: bool,
    /// How often each kind of event may happen in the whole cluster. Other kinds never happen.
    pub(crate) budgets: &'static [(Budget, u32)],
    /// The servers whose disks may be damaged, or that may destroy the group and rejoin it.
    pub(crate) damageable: NodeSet,
    /// The voters that changes of the membership ask for, in this order.
    pub(crate) changes: &'static [NodeSet],
    /// The changes that may happen at any server, in any order.
    pub(crate) local_changes: &'static [Input],
    /// Whether the cores know the ids of the disks, and check which voters are present, as they do in a host.
    pub(crate) knows_disks: bool,
    pub(crate) checks_presence: bool,
    /// Whether a run without further faults has to commit an entry from every state.
    pub(crate) checks_progress: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Network {
    /// At most this many messages, 1 or 2, are in flight. All others are lost.
    Holds(usize),
    /// Every message that was ever sent may arrive at any time.
    KeepsAll,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Budget {
    Crashes,
    Writes,
    Heartbeats,
    Reads,
    Transfers,
    Changes,
    Snapshots,
    Damages,
    Wipes,
    Rejoins,
    LocalChanges,
    /// Introductions that no core waits for. Only `models::identities` has this budget and the following ones.
    Introductions,
    Delays,
    LostReplies,
    Campaigns,
}

/// How much of each budget is spent, as the digits of one number.
pub(crate) type Spent = u32;

/// What an event needs of the budgets.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Cost {
    Free,
    Spends(Budget),
    /// The event is the one with this number, from 0, among those of its kind.
    SpendsNth(Budget, u32),
    /// The event is free once the budget has been used.
    Follows(Budget),
}

/// Maximum number of messages that wait for the disk of one server. They multiply the states like nothing else.
const HELD_MESSAGES_MAX: usize = 2;

fn budget(budgets: &[(Budget, u32)], kind: Budget) -> u32 {
    budgets.iter().find(|(of, _)| *of == kind).map_or(0, |(_, count)| *count)
}

/// Returns what is spent after an event, or `None` if the budgets do not allow it.
pub(crate) fn spend(budgets: &[(Budget, u32)], spent: Spent, cost: Cost) -> Option<Spent> {
    let (Cost::Spends(kind) | Cost::SpendsNth(kind, _) | Cost::Follows(kind)) = cost else { return Some(spent) };
    let unit: u32 = budgets.iter().take_while(|(of, _)| *of != kind).map(|(_, count)| count + 1).product();
    let budget = budget(budgets, kind);
    let used = spent / unit % (budget + 1);
    match cost {
        Cost::Follows(_) => (used > 0).then_some(spent),
        Cost::SpendsNth(_, nth) if used != nth => None,
        Cost::Free | Cost::Spends(_) | Cost::SpendsNth(..) => (used < budget).then_some(spent + unit),
    }
}

/// Returns whether a message refuses a vote, or a request of an earlier term.
pub(crate) fn is_refusal(message: &Message) -> bool {
    match message {
        Message::PreVoteReply(reply) => !reply.granted,
        Message::RequestVoteReply(reply) => !reply.granted,
        Message::AppendEntriesReply(reply) => reply.outcome == AppendOutcome::Stale,
        Message::PreVote(_)
        | Message::RequestVote(_)
        | Message::AppendEntries(_)
        | Message::InstallSnapshot(_)
        | Message::TimeoutNow(_) => false,
    }
}

impl Bounds {
    /// Three voters, two terms, one message in flight and no budgets.
    pub(crate) const SMALLEST: Self = Self {
        servers: 3,
        voters: NodeSet::of(&[1, 2, 3]),
        terms: 2,
        first_candidates: NodeSet::of(&[1]),
        begins_with_leader: false,
        network: Network::Holds(1),
        appends: 16,
        has_refusals: false,
        has_slow_disks: true,
        budgets: &[],
        damageable: NodeSet::of(&[1, 2, 3]),
        changes: &[],
        local_changes: &[],
        knows_disks: false,
        checks_presence: false,
        checks_progress: false,
    };

    pub(super) fn budget(&self, kind: Budget) -> u32 {
        budget(self.budgets, kind)
    }

    /// Returns what can happen at a server, apart from messages.
    pub(super) fn events(&self, server: &Server) -> Vec<(Event, Cost)> {
        let raft = server.raft();
        let me = place(server.raft().id());
        let unsynced = server.unsynced_writes();
        let numbered = |kind| (0..self.budget(kind)).map(move |nth| (nth as u8, Cost::SpendsNth(kind, nth)));
        let mut events: Vec<_> = (1..=unsynced).map(|writes| (Event::Sync(writes), Cost::Free)).collect();
        events.extend((0..=unsynced).map(|kept| (Event::Crash(kept), Cost::Spends(Budget::Crashes))));
        events.extend(server.tears().map(|tear| (tear, Cost::Spends(Budget::Crashes))));
        if raft.role() == Role::Leader {
            events.push((Event::LoseQuorum, Cost::Free));
            events.push((Event::Deadline, Cost::Spends(Budget::Heartbeats)));
            events.push((Event::Propose, Cost::Spends(Budget::Writes)));
            events.extend(numbered(Budget::Reads).map(|(nth, cost)| (Event::Read(nth), cost)));
            events.extend(
                numbered(Budget::Changes).map(|(nth, cost)| (Event::change(self.changes[usize::from(nth)]), cost)),
            );
            let others = (0..self.servers).filter(|other| *other != me);
            events.extend(others.map(|to| (Event::Transfer(to as u8), Cost::Spends(Budget::Transfers))));
        } else if raft.term().get() < FOUNDING_TERM + self.terms {
            let may_time_out = raft.term().get() > FOUNDING_TERM || self.first_candidates.contains(me);
            events.extend(may_time_out.then_some((Event::Deadline, Cost::Free)));
            events.extend((self.has_refusals && server.hears_leader()).then_some((Event::MissLeader, Cost::Free)));
        }
        events.extend(server.can_take_snapshot().then_some((Event::TakeSnapshot, Cost::Spends(Budget::Snapshots))));
        events.extend(server.snapshot_events().map(|event| (event, Cost::Free)));
        for (nth, cost) in numbered(Budget::Damages).filter(|_| self.damageable.contains(me)) {
            events.extend(server.stored_indexes().map(|through| (Event::Damage { through, nth }, cost)));
        }
        events.extend(
            (0..).take(self.local_changes.len()).map(|nth| (Event::Local(nth), Cost::Spends(Budget::LocalChanges))),
        );
        events.extend(self.damageable.contains(me).then_some((Event::Rejoin, Cost::Spends(Budget::Rejoins))));
        if me == WIPED {
            events
                .extend([false, true].map(|founds_again| (Event::Wipe { founds_again }, Cost::Spends(Budget::Wipes))));
        } else if !server.knows_new_disk() {
            events.push((Event::MeetNewDisk, Cost::Follows(Budget::Wipes)));
        }
        events.retain(|(_, cost)| match cost {
            Cost::Free => true,
            Cost::Spends(kind) | Cost::SpendsNth(kind, _) | Cost::Follows(kind) => self.budget(*kind) > 0,
        });
        events
    }

    /// Returns whether a server is within the bounds after an event.
    pub(super) fn admits(&self, event: Event, server: &Server) -> bool {
        let raft = server.raft();
        // The only voter never loses its quorum, and would send heartbeats for ever.
        let is_heartbeat = event == Event::LoseQuorum && raft.role() == Role::Leader;
        raft.term().get() <= FOUNDING_TERM + self.terms && raft.held_messages() <= HELD_MESSAGES_MAX && !is_heartbeat
    }

    /// Returns whether a message may arrive.
    pub(super) fn delivers(&self, message: &Message) -> bool {
        let is_late = matches!(message, Message::AppendEntries(append) if append.round.get() > self.appends);
        !is_late && (self.has_refusals || !is_refusal(message))
    }
}
