//! [`Raft::step`], the only path on which a member's state changes.

use crate::append::is_well_formed;
use crate::common_state::CommonState;
use crate::invariants::{self, InvariantState};
use crate::role::{Candidate, Follower, Leader, RoleState, Transition};
use crate::{
    AppendOutcome, DirectoryId, Effect, Effects, HardState, IgnoreReason, Input, Log, LogIndex, Message, NodeId,
    RequestVoteReply, Role, Settings, SnapshotMeta, Term, Time,
};

mod accessors;
mod disk_space;
mod follower_notices;
mod inputs;
mod introductions;
mod precedences;
mod presence_check;
mod snapshots;

/// Maximum difference between the term of a message and the receiver's own term. A message with a term further ahead is
/// dropped. An election increases the term by one, so no cluster reaches this difference in a thousand years. Adopting
/// the largest possible term from a broken or hostile sender would leave no later term to elect a leader in.
///
/// This keeps a single bad message from disabling a cluster. It does not protect against a member that keeps lying:
/// Raft assumes members that fail by stopping.
pub const TERM_JUMP_MAX: u64 = 1 << 40;

/// A member of a Raft group, as a pure state machine: it does no I/O.
#[derive(Debug, Clone)]
pub struct Raft {
    pub(crate) common: CommonState,
    pub(crate) role: RoleState,
    /// The role, term and leader as [`Effect::RoleChanged`] last reported them, or as they were at the start.
    last_report: ReportedRoleState,
    /// The first term that this member led since it was started.
    first_led: Option<Term>,
    /// Set once this member has found its own state broken. It then ignores all inputs.
    is_halted: bool,
    /// The values that the invariants compare, as they were after the last step. With `None`, the next step computes
    /// them again.
    facts: Option<InvariantState>,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(Raft {
    relative: [common, role],
    exact: [is_halted],
    // These only serve reports and checks.
    left_out: [last_report, first_led, facts]
});

/// The state that a member starts from. All of it is durable, because it was read from the disk.
#[derive(Debug, Clone)]
pub struct StartState {
    /// This member's id.
    pub id: NodeId,
    /// This member's time spans and limits.
    pub settings: Settings,
    /// The term and vote that were last persisted.
    pub hard_state: HardState,
    /// The terms, sizes and configurations of the log that was read.
    pub log: Log,
    /// The newest durable snapshot. The log must continue it; see [`LogSnapshotRelation`](crate::LogSnapshotRelation).
    pub snapshot: Option<SnapshotMeta>,
    /// The last index that the snapshot or the state machine itself durably covers, whichever is larger. The commit
    /// index starts here.
    pub applied: LogIndex,
    /// Whether this member may vote and campaign. Otherwise it waits for [`MayVote`](crate::IdentityInput::MayVote).
    pub suffrage: bool,
    /// The id of the data directory that this state was read from. With `None`, this member does not record which disk
    /// each voter has.
    pub directory: Option<DirectoryId>,
    /// The seed of the randomized timeouts. It must differ between members; the same seed repeats the same run.
    pub seed: u64,
    /// The current time.
    pub now: Time,
}

/// The part of the state whose changes are reported with [`Effect::RoleChanged`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ReportedRoleState {
    role: Role,
    term: Term,
    leader: Option<NodeId>,
    noop: Option<LogIndex>,
}

impl Raft {
    /// Creates a member that starts or restarts. It always begins as a follower (§5.2).
    pub fn new(start: StartState) -> Self {
        let common = CommonState::new(start);
        let report = ReportedRoleState { role: Role::Follower, term: common.term(), leader: None, noop: None };
        let role = RoleState::Follower(Follower::default());
        let mut raft = Self { common, role, last_report: report, first_led: None, is_halted: false, facts: None };
        raft.last_report = raft.role_report();
        raft
    }

    /// Processes one input, and appends the resulting effects to `effects`. The state changes only in such steps.
    /// A step never fails and never blocks, and the same inputs with the
    /// same seed give the same effects.
    ///
    /// The caller must read `now` after it took the input from its queue, not before. If `now` is earlier than in the
    /// last step, the last one counts. Deadlines are checked only for [`Input::Deadline`]; see [`Raft::next_deadline`].
    ///
    /// If this member finds its own state broken, it emits a single [`Effect::Halt`] and ignores all later inputs.
    pub fn step(&mut self, now: Time, input: Input, effects: &mut Effects) {
        if let Some(first_effect) = self.begin_step(now, effects) {
            let handled = self.handle_input(input, effects);
            self.end_step(handled, effects, first_effect);
        }
    }

    /// Returns the position of the step's first effect, or `None` if this member has halted.
    #[inline]
    fn begin_step(&mut self, now: Time, effects: &Effects) -> Option<usize> {
        if self.is_halted {
            return None;
        }
        // Debug builds compute the values for the invariants again before each step, to catch changes made outside
        // `step`.
        if self.facts.is_none() || cfg!(debug_assertions) {
            self.compute_facts();
        }
        self.common.now = self.common.now.max(now);
        Some(effects.len())
    }

    #[cold]
    fn compute_facts(&mut self) {
        self.facts = Some(InvariantState::of(self));
    }

    /// Does the work that any input can make necessary, and checks the invariants.
    fn end_step(&mut self, handled: Result<(), String>, effects: &mut Effects, first_effect: usize) {
        self.finish_step(effects);
        let after = InvariantState::of(self);
        let before = self.facts.as_ref().expect("the step has begun");
        let checked =
            handled.and_then(|()| invariants::check(before, &after, self, &effects.as_slice()[first_effect..]));
        self.facts = Some(after);
        if let Err(violation) = checked {
            // Effects that a broken state produced must not be carried out.
            self.is_halted = true;
            effects.truncate(first_effect);
            effects.push(Effect::Halt { violation });
        }
    }

    /// Returns when to call `step` with [`Input::Deadline`] if no other input comes first. Each step can move this
    /// time, forwards or backwards. Calling too early does no harm.
    #[inline]
    pub fn next_deadline(&self) -> Time {
        let transfer_until = self.common.transfer.as_ref().map_or(Time::NEVER, |transfer| transfer.until);
        match &self.role {
            _ if self.is_halted => Time::NEVER,
            RoleState::Follower(_) | RoleState::Candidate(_) => {
                self.common.election_timer.deadline().min(transfer_until)
            }
            RoleState::Leader(leader) => leader.deadline(&self.common).min(transfer_until),
        }
    }

    fn receive(&mut self, from: NodeId, message: Message, effects: &mut Effects) {
        let offered = match &message {
            Message::InstallSnapshot(install) => Some(install.snapshot.position),
            Message::PreVote(_)
            | Message::PreVoteReply(_)
            | Message::RequestVote(_)
            | Message::RequestVoteReply(_)
            | Message::AppendEntries(_)
            | Message::AppendEntriesReply(_)
            | Message::TimeoutNow(_) => None,
        };
        self.receive_message(from, message, effects);
        if let Some(position) = offered
            && self.installing() != Some(position)
        {
            // The snapshot will not be installed, so its file can be deleted.
            effects.push(Effect::DropSnapshot { position });
        }
    }

    /// Applies the rules that are the same in all roles: which messages are dropped, and which terms count (§5.1).
    fn receive_message(&mut self, from: NodeId, message: Message, effects: &mut Effects) {
        if let Err(reason) = self.validate_message(from, &message) {
            self.common.count_ignored(reason);
            return;
        }
        let theirs = message.term();
        let ours = self.common.term();
        if theirs > ours {
            match &message {
                // A PreVote and its granted reply carry a term that no server has entered yet (dissertation 9.6).
                Message::PreVote(_) => {}
                Message::PreVoteReply(reply) if reply.granted => {}
                // Any other message with a later term turns this member into a follower (§5.1).
                Message::PreVoteReply(_)
                | Message::RequestVote(_)
                | Message::RequestVoteReply(_)
                | Message::AppendEntries(_)
                | Message::AppendEntriesReply(_)
                | Message::InstallSnapshot(_)
                | Message::TimeoutNow(_) => {
                    self.change_role(Transition::BecomeFollowerIn(theirs), effects);
                }
            }
        } else if theirs < ours {
            match &message {
                // The current role answers a stale PreVote itself, with a refusal that carries our term.
                Message::PreVote(_) | Message::PreVoteReply(_) => {}
                // Answer with our term, so that a stale leader or candidate learns of it (§5.1).
                Message::RequestVote(_) => {
                    let reply = RequestVoteReply { term: ours, granted: false };
                    return self.common.send(from, Message::RequestVoteReply(reply), effects);
                }
                Message::AppendEntries(append) => {
                    return self.common.reply_append(from, append.round, AppendOutcome::Stale, effects);
                }
                Message::InstallSnapshot(install) => {
                    return self.common.reply_append(from, install.round, AppendOutcome::Stale, effects);
                }
                Message::RequestVoteReply(_) | Message::AppendEntriesReply(_) => {
                    return self.common.count_ignored(IgnoreReason::StaleReply);
                }
                // A later term has begun, perhaps because an earlier copy of this message made this member campaign.
                Message::TimeoutNow(_) => return self.common.count_ignored(IgnoreReason::UntimelyTimeoutNow),
            }
        }
        let transition = self.role.dispatch(&mut self.common, from, message, effects);
        self.change_role(transition, effects);
    }

    /// Checks whether a message may have any effect. The term of a rejected message is ignored, too.
    fn validate_message(&self, from: NodeId, message: &Message) -> Result<(), IgnoreReason> {
        let common = &self.common;
        if from == common.id {
            return Err(IgnoreReason::FromSelf);
        }
        if message.term().get() > common.term().get().saturating_add(TERM_JUMP_MAX) {
            return Err(IgnoreReason::ImplausibleTerm);
        }
        let (is_sound, is_reply) = match message {
            // A candidate has no entries of the term that it wants to lead.
            Message::PreVote(m) => (m.last.term < m.term, false),
            Message::RequestVote(m) => (m.last.term < m.term, false),
            Message::AppendEntries(m) => (is_well_formed(m), false),
            Message::InstallSnapshot(m) => (m.snapshot.is_sound() && m.snapshot.position.term <= m.term, false),
            Message::TimeoutNow(_) => (true, false),
            Message::PreVoteReply(_) | Message::RequestVoteReply(_) | Message::AppendEntriesReply(_) => (true, true),
        };
        if !is_sound {
            return Err(IgnoreReason::Malformed);
        }
        // Any server may send requests, because our own configuration may be outdated (dissertation 4.1). Replies count
        // only from servers that were asked: members, and removed members that the leader still notifies. The term of
        // the latter is ignored.
        let is_notified = || message.term() == common.term() && self.role.still_notifies(from);
        if is_reply && !common.is_member(from) && !is_notified() {
            return Err(IgnoreReason::UnknownSender);
        }
        common.identities.judge(from, message, common.log()).map_err(|_| IgnoreReason::OtherDirectory)?;
        match message {
            // While a leader is alive, a server may not disturb it, unless that leader told it to campaign
            // (dissertation 4.2.3). So this request is ignored, its term included.
            Message::RequestVote(m)
                if m.term >= common.term() && !m.leadership_transfer && self.role.leader_alive(common) =>
            {
                Err(IgnoreReason::LeaderAlive)
            }
            Message::PreVote(_)
            | Message::PreVoteReply(_)
            | Message::RequestVote(_)
            | Message::RequestVoteReply(_)
            | Message::AppendEntries(_)
            | Message::AppendEntriesReply(_)
            | Message::InstallSnapshot(_)
            | Message::TimeoutNow(_) => Ok(()),
        }
    }

    #[inline]
    fn change_role(&mut self, transition: Transition, effects: &mut Effects) {
        if !matches!(transition, Transition::Stay) {
            self.make_transition(transition, effects);
        }
    }

    #[cold]
    fn make_transition(&mut self, transition: Transition, effects: &mut Effects) {
        let common = &mut self.common;
        match transition {
            Transition::Stay => {}
            Transition::BecomeFollower => self.become_follower(effects),
            Transition::BecomeFollowerIn(term) => {
                common.enter_term(term);
                self.become_follower(effects);
            }
            Transition::Follow(leader, message) => {
                self.become_follower(effects);
                let next = self.role.dispatch(&mut self.common, leader, *message, effects);
                debug_assert!(
                    matches!(next, Transition::Stay),
                    "a message from its leader never changes a follower's role"
                );
            }
            Transition::BecomeCandidate => self.role = RoleState::Candidate(Candidate::start(common, effects)),
            Transition::TakeOver => self.role = RoleState::Candidate(Candidate::from_transfer(common, effects)),
            Transition::BecomeLeader => {
                // This member leads again, which decides any transfer that it began in an earlier leadership.
                common.resolve_transfer(Some(common.id), effects);
                self.first_led.get_or_insert(common.term());
                let electors: Vec<NodeId> = self.votes_granted().collect();
                self.role = RoleState::Leader(Box::new(Leader::elected(&mut self.common, &electors, effects)));
            }
        }
    }

    fn become_follower(&mut self, effects: &mut Effects) {
        if let RoleState::Leader(leader) = &mut self.role {
            leader.step_down(effects);
            self.common.election_timer.randomize();
            self.common.election_timer.restart(self.common.now);
        }
        self.role = RoleState::Follower(Follower::default());
    }

    /// Performs the work that any input can make necessary, such as writing a new term. The order matters.
    fn finish_step(&mut self, effects: &mut Effects) {
        self.common.end_repair();
        self.common.outbox.flush(self.common.now, effects);
        self.begin_installation(effects);
        if let RoleState::Leader(leader) = &mut self.role {
            let transition = leader.finish(&mut self.common, effects).into();
            self.change_role(transition, effects);
        }
        let leader = self.leader();
        self.common.resolve_transfer(leader, effects);
        if let Some(through) = self.common.take_apply_index() {
            effects.push(Effect::Apply { through });
        }
        let report = self.role_report();
        if report != self.last_report {
            self.last_report = report;
            let ReportedRoleState { role, term, leader, noop } = report;
            effects.push(Effect::RoleChanged { role, term, leader, noop });
        }
    }

    fn role_report(&self) -> ReportedRoleState {
        let noop = match &self.role {
            RoleState::Leader(leader) => Some(leader.noop_index()),
            RoleState::Follower(_) | RoleState::Candidate(_) => None,
        };
        ReportedRoleState { role: self.role(), term: self.term(), leader: self.leader(), noop }
    }

    /// Returns this member's id.
    pub fn id(&self) -> NodeId {
        self.common.id
    }

    /// Returns the current term.
    pub fn term(&self) -> Term {
        self.common.term()
    }

    /// Returns the role. A follower without a vote in the latest configuration is a learner.
    #[inline]
    pub fn role(&self) -> Role {
        match &self.role {
            RoleState::Follower(_) if !self.common.is_voter => Role::Learner,
            RoleState::Follower(_) => Role::Follower,
            RoleState::Candidate(_) => Role::Candidate,
            RoleState::Leader(_) => Role::Leader,
        }
    }

    /// Returns the leader of the current term, if this member has heard from it.
    #[inline]
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            RoleState::Leader(_) => Some(self.id()),
            RoleState::Follower(follower) => follower.leader(),
            RoleState::Candidate(_) => None,
        }
    }

    /// Returns whether this member, if it ever led `term`, still remembers the requests of that leadership. It does if
    /// it has not restarted since. A member that restarted can neither confirm nor rule out that it handled a request.
    pub fn remembers_leading(&self, term: Term) -> bool {
        self.first_led.is_some_and(|first| first <= term)
    }

    /// Returns the voter to which this leader is handing over its leadership (dissertation 3.10). The leader appends
    /// nothing meanwhile.
    pub fn transfer_target(&self) -> Option<NodeId> {
        let RoleState::Leader(_) = self.role else { return None };
        self.common.transfer.as_ref().map(|transfer| transfer.target)
    }

    /// Returns whether this member, a leader or a follower, is quiescent: the group is idle and sends no heartbeats.
    /// See [`Settings::rest_after_ms`](crate::Settings::rest_after_ms).
    #[inline]
    pub fn is_quiescent(&self) -> bool {
        match &self.role {
            RoleState::Follower(follower) => follower.is_quiescent(),
            RoleState::Candidate(_) => false,
            RoleState::Leader(leader) => leader.is_quiescent(),
        }
    }

    /// Returns whether this leader loses its vote when the current joint configuration ends. It can end that
    /// configuration itself and step down (dissertation 4.2.2), or transfer its leadership to a voter that stays.
    pub fn is_being_removed(&self) -> bool {
        let configuration = self.log().configuration();
        let leads = matches!(self.role, RoleState::Leader(_));
        leads && configuration.is_joint() && !configuration.voters.contains(&self.id())
    }
}

#[cfg(test)]
mod tests;
