//! The state that all roles of a member share. Term, vote, log and commit index change only in this file.

use std::time::Duration;

use crate::compaction::Compaction;
use crate::disk_space::DiskSpaceState;
use crate::election::{ElectionTimer, VoterState};
use crate::identity::Identities;
use crate::leadership_transfer::LeadershipTransfer;
use crate::outbox::PeerOutbox;
use crate::precedence::Precedences;
use crate::quorum::Quorum;
use crate::role::FollowerEntryLosses;
use crate::snapshot_install::SnapshotInstall;
use crate::{
    AppendEntriesReply, AppendOutcome, DamageId, Effects, Entries, HardState, IgnoreReason, IgnoredCounts, Log,
    LogIndex, LogPosition, LogWrite, Message, NodeId, RepairTarget, Round, Settings, SnapshotMeta, StartState, Term,
    Time, commit, election, leader_eligibility, log_repair,
};

/// The state of a member that outlives its roles.
#[derive(Debug, Clone)]
pub(crate) struct CommonState {
    pub(crate) id: NodeId,
    pub(crate) settings: Settings,
    /// The time of this step. It never decreases.
    pub(crate) now: Time,
    /// Whether this member was granted the right to vote and campaign.
    pub(crate) suffrage: bool,
    /// The disks and the foundings of this member and of the other servers.
    pub(crate) identities: Identities,
    /// The voters of the latest configuration in the log.
    pub(crate) quorum: Quorum,
    /// Whether this member is one of them. Every step needs that several times.
    pub(crate) is_voter: bool,
    pub(crate) election_timer: ElectionTimer,
    pub(crate) ignored: IgnoredCounts,
    /// Term and vote, how far they and the log are durable, and the messages that wait for that.
    pub(crate) outbox: PeerOutbox,
    /// The highest index that the state machine was ordered to apply.
    pub(crate) apply_ordered: LogIndex,
    /// The highest index that the state machine has applied.
    pub(crate) applied: LogIndex,
    /// Whether the state machine can apply committed entries; see `leader_eligibility`.
    pub(crate) can_apply: bool,
    /// Whether the state machine is far behind the committed entries.
    pub(crate) is_far_behind: bool,
    pub(crate) precedences: Precedences,
    /// Whether a leader checks which voters are present before future voters get their votes.
    pub(crate) checks_presence: bool,
    /// The space that the storage has for more entries.
    pub(crate) space: DiskSpaceState,
    /// The last candidate whose log lacks entries that this member holds, and when it asked for a vote.
    pub(crate) outdated_candidate: Option<(NodeId, Time)>,
    /// The leadership transfer that is in progress, or that has ended this member's leadership and is not confirmed by
    /// a new leader.
    pub(crate) transfer: Option<LeadershipTransfer>,
    /// The snapshots of this member, and when the next one is due.
    pub(crate) compaction: Compaction,
    /// The cases in which this member, as a leader, noticed that a follower had lost acknowledged entries.
    pub(crate) losses: FollowerEntryLosses,
    /// The leader's snapshot that is being installed. No entries are applied meanwhile.
    pub(crate) installation: Option<SnapshotInstall>,
    log: Log,
    commit: LogIndex,
    /// The leader of the current term, if known. It is kept while this member campaigns, so that a second leader of one
    /// term is noticed.
    leader_of_term: Option<NodeId>,
    /// The log is known to equal that of this term's leader up to this index. A leader only appends (Figure 3), so
    /// within a term this index only increases, and entries at or below it never change.
    verified: LogIndex,
    /// This term's leader has committed the log through this index. This member commits only the entries that are known
    /// to equal the leader's.
    announced: LogIndex,
    /// The index through which this member must hold the leader's log to be repaired, as this term's leader said; see
    /// `log_repair`.
    repair_target: Option<LogIndex>,
    /// According to a leader, this member never acknowledged an entry beyond this position. While the member is
    /// damaged, a candidate's log must reach at least this position to get its vote.
    pledge: Option<LogPosition>,
    /// When this member last heard from the leader of the current term.
    leader_heard: Option<Time>,
    /// When the current wait for a message of the leader began; `None` while this member expects none.
    waits_since: Option<Time>,
    /// The longest time, since the start, that this member has waited for a message of the leader.
    longest_silence: Duration,
    /// When this member last heard from a leader of any term, or started. For a while after that, a lease may rely on
    /// this member to elect no other leader (dissertation 6.4.1).
    promised_at: Time,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(CommonState {
    relative: [election_timer, outbox, outdated_candidate, transfer, leader_heard],
    exact: [id, suffrage, identities, quorum, is_voter, apply_ordered, applied, can_apply, checks_presence, space, compaction,
        installation, log, commit, leader_of_term, verified, announced, repair_target, pledge, is_far_behind],
    // Constants, the origin of all times, and statistics. No explored input changes a precedence.
    left_out: [settings, now, ignored, losses, waits_since, longest_silence, precedences],
    // A member that is damaged or gets leases later hears a leader or restarts, which renews the promise.
    only_if: |common, _| common.is_far_behind || common.damage().is_some()
        || common.log.configuration().lease_reads.is_some() => promised_at
});

impl CommonState {
    pub(crate) fn new(mut start: StartState) -> Self {
        if let Some(snapshot) = &start.snapshot {
            start.log.adopt_snapshot_configuration(snapshot);
        }
        let compaction = Compaction::new(start.snapshot);
        let quorum = Quorum::of(start.log.configuration());
        let election_timer = ElectionTimer::new(start.seed, &start.settings, start.now);
        // Entries that a snapshot covers are committed.
        let commit = start.applied.max(start.log.base().index).max(compaction.snapshot_position().index);
        let mut common = Self {
            id: start.id,
            settings: start.settings,
            now: start.now,
            suffrage: start.suffrage,
            identities: Identities::new(start.id, start.directory),
            is_voter: quorum.contains(start.id),
            quorum,
            election_timer,
            ignored: IgnoredCounts::default(),
            outbox: PeerOutbox::new(start.hard_state, start.log.last().index),
            apply_ordered: commit,
            applied: commit,
            can_apply: true,
            is_far_behind: false,
            precedences: Precedences::default(),
            checks_presence: false,
            space: DiskSpaceState::default(),
            outdated_candidate: None,
            transfer: None,
            compaction,
            losses: FollowerEntryLosses::default(),
            installation: None,
            log: start.log,
            commit,
            leader_of_term: None,
            verified: LogIndex::ZERO,
            announced: LogIndex::ZERO,
            repair_target: None,
            pledge: None,
            leader_heard: None,
            waits_since: None,
            longest_silence: Duration::ZERO,
            // This member may have heard a leader just before it restarted, and that leader may rely on it for a lease.
            promised_at: start.now,
        };
        common.expire_timer_if_only_voter();
        common
    }

    /// Makes the election timer expire at once if this member is the only voter.
    pub(crate) fn expire_timer_if_only_voter(&mut self) {
        if self.has_suffrage() && self.quorum.is_only_voter(self.id) {
            self.election_timer.expire(self.now);
        }
    }

    /// Returns whether this member's votes may count: it has the right to vote, and still the disk with which it got
    /// its vote.
    pub(crate) fn has_suffrage(&self) -> bool {
        self.suffrage && !self.identities.lacks_own_vote(self.log.configuration())
    }

    /// Tells `identities` that the log may belong to another founding, or has another configuration.
    pub(crate) fn update_identities(&mut self) {
        let installing = self.installation.as_ref().map(|installation| &installation.snapshot.configuration);
        self.identities.follow_log(&self.log, installing);
    }

    /// Returns whether `id` is a member of the latest configuration. The voters come first, because they are quick to search.
    pub(crate) fn is_member(&self, id: NodeId) -> bool {
        self.quorum.contains(id) || self.log.configuration().is_member(id)
    }

    pub(crate) fn term(&self) -> Term {
        self.outbox.hard_state().term
    }

    pub(crate) fn vote(&self) -> Option<NodeId> {
        self.outbox.hard_state().vote
    }

    /// Returns the damage to the log that is not repaired yet.
    pub(crate) fn damage(&self) -> Option<DamageId> {
        self.outbox.hard_state().damage
    }

    /// Handles the leader's message that names the entries which this member must hold to be repaired. If this member
    /// lacks some of them and knows of no damage, it has lost them without noticing. It then marks its log as damaged,
    /// and that is durable before its next message leaves.
    pub(crate) fn set_repair_target(&mut self, target: RepairTarget) {
        // A leader's repair target is never below its own first entry. So a member that holds the log through the
        // target has an entry of this term there.
        let pledge = LogPosition::new(self.term(), target.through);
        if self.damage().is_none() && self.log.last() < pledge {
            self.outbox.set_hard_state(HardState { damage: Some(target.damage), ..self.outbox.hard_state() });
        }
        // Ignore a repair target that belongs to an earlier loss of entries, because entries that were acknowledged
        // since may be lost as well.
        if self.damage() == Some(target.damage) {
            self.repair_target = Some(target.through);
            self.pledge = Some(pledge);
        }
    }

    /// Returns the position that a candidate's log must reach to get the vote of this damaged member. Returns `None` if
    /// the member is not damaged, or if no leader has named a repair target yet.
    pub(crate) fn acked_upper_bound(&self) -> Option<LogPosition> {
        if self.damage().is_some() { self.pledge } else { None }
    }

    /// Returns the position that a candidate's log last had to reach to get this member's vote
    /// ([`acked_upper_bound`](Self::acked_upper_bound)), even if the member is repaired by now. A vote that relied on it may still wait for
    /// the disk.
    pub(crate) fn last_acked_upper_bound(&self) -> Option<LogPosition> {
        self.pledge
    }

    /// Stops marking the log as damaged once this member is repaired. That is durable before its next message leaves.
    pub(crate) fn end_repair(&mut self) {
        if self.damage().is_some() && log_repair::is_repaired(self.repair_target, self.verified, self.outbox.durable())
        {
            self.outbox.set_hard_state(HardState { damage: None, ..self.outbox.hard_state() });
            self.repair_target = None;
            self.election_timer.restart(self.now);
        }
    }

    pub(crate) fn log(&self) -> &Log {
        &self.log
    }

    pub(crate) fn commit(&self) -> LogIndex {
        self.commit
    }

    pub(crate) fn leader_of_term(&self) -> Option<NodeId> {
        self.leader_of_term
    }

    pub(crate) fn verified_index(&self) -> LogIndex {
        self.verified
    }

    /// Records that the log equals that of this term's leader through `index`.
    pub(crate) fn record_verified_through(&mut self, index: LogIndex) {
        self.verified = self.verified.max(index);
        self.commit = commit::follower_commit_index(self.commit, self.announced, self.verified);
    }

    /// Records that this term's leader has committed the log through `index`, even if some of those entries have not
    /// arrived yet.
    pub(crate) fn note_leader_commit(&mut self, index: LogIndex) {
        self.announced = self.announced.max(index);
        self.commit = commit::follower_commit_index(self.commit, self.announced, self.verified);
    }

    /// Enters a later term, in which this member has not voted yet (§5.1).
    pub(crate) fn enter_term(&mut self, term: Term) {
        assert!(term > self.term(), "a term never decreases: {term} after {}", self.term());
        // A log that is marked as damaged stays marked in the new term.
        self.outbox.set_hard_state(HardState { term, vote: None, damage: self.damage() });
        self.forget_leader_of_term();
        self.leader_heard = None;
        self.restart_silence_timer(None);
        self.election_timer.randomize();
        self.election_timer.begin_election(self.now);
    }

    /// Forgets the leader of this term, and what it has said about its log.
    pub(crate) fn forget_leader_of_term(&mut self) {
        self.leader_of_term = None;
        self.verified = LogIndex::ZERO;
        self.announced = LogIndex::ZERO;
        // The repair target referred to the previous leader's log. The next leader may still truncate those entries.
        self.repair_target = None;
        if self.quorum.is_empty() && self.damage().is_some_and(|damage| !damage.is_fault()) {
            // This member rejoins and has no entries yet, so the next leader may belong to another founding.
            self.pledge = None;
        }
    }

    /// Votes for a candidate in the current term, in which it may vote for only one (§5.2).
    pub(crate) fn vote_for(&mut self, candidate: NodeId) {
        if self.vote().is_none() {
            self.identities.note_vote(self.term(), candidate);
            self.election_timer.begin_election(self.now);
        }
        let HardState { term, vote, damage } = self.outbox.hard_state();
        match vote {
            Some(vote) => assert_eq!(vote, candidate, "a member votes only once in term {term}"),
            None => self.outbox.set_hard_state(HardState { term, vote: Some(candidate), damage }),
        }
    }

    /// Gives the election of this term more time if this member's term or vote has waited long for the disk. Returns whether
    /// it still waits in a prolonged election.
    pub(crate) fn note_pending_vote(&mut self) -> bool {
        if self.leader_of_term.is_some() || self.outbox.is_hard_state_durable() {
            return false;
        }
        self.election_timer.record_vote_time(self.now);
        self.election_timer.is_prolonged()
    }

    /// Gives the next election more time, because a vote has arrived after this member had given up the last one.
    pub(crate) fn note_late_vote(&mut self) {
        if self.leader_of_term.is_none() && self.vote() == Some(self.id) {
            self.election_timer.record_vote_time(self.now);
        }
    }

    /// Records a message from the leader of the current term, which may be this member itself.
    pub(crate) fn note_leader_contact(&mut self, leader: NodeId) {
        assert!(self.leader_of_term.is_none_or(|known| known == leader), "a term has only one leader");
        self.leader_of_term = Some(leader);
        self.leader_heard = Some(self.now);
        self.promised_at = self.now;
        self.restart_silence_timer((leader != self.id).then_some(self.now));
        self.election_timer.end_prolongation();
        self.election_timer.restart(self.now);
    }

    /// Ends the current wait for a message of the leader and records how long it was. The next wait begins at `time`,
    /// if given.
    pub(crate) fn restart_silence_timer(&mut self, time: Option<Time>) {
        if let Some(since) = std::mem::replace(&mut self.waits_since, time) {
            self.longest_silence = self.longest_silence.max(self.now.since(since));
        }
    }

    pub(crate) fn longest_silence(&self) -> Duration {
        self.longest_silence
    }

    /// Restarts the election timer because the leader and its host are silent. The time at which this member itself
    /// last heard the leader still counts: until a minimum election timeout after it, the member neither votes nor
    /// campaigns, because the leader may rely on that for a lease (dissertation 6.4.1).
    pub(crate) fn forget_leader(&mut self) {
        self.election_timer.restart_after_leader_loss(self.now, self.leader_heard.unwrap_or(Time::ZERO));
    }

    /// Handles the end of the leader's process. The leader no longer counts as alive, and this member campaigns soon,
    /// unless another member is elected first. If leases are allowed, the member keeps its lease promise and waits as
    /// usual (dissertation 6.4.1).
    pub(crate) fn on_leader_exit(&mut self) {
        if self.log.configuration().lease_reads.is_some() {
            return self.forget_leader();
        }
        let followers = || self.quorum.voters().filter(|voter| Some(*voter) != self.leader_of_term);
        let turn = followers().filter(|voter| *voter < self.id).count();
        let turns = followers().count();
        self.leader_heard = None;
        self.election_timer.expire_soon(self.now, turn, turns);
    }

    /// Returns when this member last heard from the leader of the current term.
    pub(crate) fn last_leader_contact(&self) -> Option<Time> {
        self.leader_heard
    }

    /// Returns whether this member heard the leader within the minimum election timeout (dissertation 4.2.3), or some
    /// leader may still have a lease.
    pub(crate) fn has_recent_leader(&self) -> bool {
        let is_recent = |heard| self.now.since(heard) < self.settings.election_timeout_min();
        self.leader_heard.is_some_and(is_recent) || self.withholds_vote()
    }

    /// Returns whether this member still keeps its lease promise: a leader may rely on it to help elect no other leader
    /// (dissertation 6.4.1). The promise also forbids it to campaign, and holds in later terms, because the leader may
    /// not have heard of them.
    pub(crate) fn withholds_vote(&self) -> bool {
        let lease_reads = self.log.configuration().lease_reads;
        lease_reads.is_some_and(|lease_reads| self.now.since(self.promised_at) < lease_reads.promise())
    }

    /// Returns whether no lease can rely on this member any more, because it has not heard a leader for long. This
    /// holds even if the member has lost the entry that allows leases.
    fn is_free_of_lease_promises(&self) -> bool {
        self.now.since(self.promised_at) >= self.settings.election_timeout_min()
    }

    /// Returns the age of the oldest unconfirmed write.
    fn storage_delay(&self) -> Duration {
        self.outbox.oldest_unconfirmed().map_or(Duration::ZERO, |ordered_at| self.now.since(ordered_at))
    }

    /// Returns whether the storage has failed to confirm a write for so long that this member must neither campaign nor vote.
    pub(crate) fn is_storage_stuck(&self) -> bool {
        self.storage_delay() >= self.settings.storage_stall_max()
    }

    /// Returns the state that decides how this member votes. The caller, a role, passes in whether a leader is alive.
    pub(crate) fn voter_state(&self, leader_alive: bool) -> VoterState {
        VoterState {
            term: self.term(),
            vote: self.vote(),
            last: self.log.last().max(self.acked_upper_bound().unwrap_or(LogPosition::ZERO)),
            // A learner does vote, because it may not know yet that it was promoted. A server without any configuration
            // does not, because it knows nothing of the cluster.
            may_vote: self.has_suffrage()
                && !self.quorum.is_empty()
                && !self.is_storage_stuck()
                && log_repair::may_vote(self.damage(), self.acked_upper_bound(), self.is_free_of_lease_promises()),
            leader_alive,
        }
    }

    /// Returns whether this member may start an election.
    pub(crate) fn may_campaign(&self) -> bool {
        self.has_suffrage()
            && !self.quorum.is_empty()
            && !self.is_storage_stuck()
            && log_repair::may_campaign(self.damage())
            && self.log.may_be_voter(self.id, self.commit)
            && self.may_lead()
            && self.identities.awaited_founders(&self.log, self.term()).is_empty()
            // There is no term after the highest one to campaign in.
            && self.term().next() > self.term()
    }

    /// Returns whether this member is useful as a leader, even if only to bring another voter up to date.
    pub(crate) fn may_lead(&self) -> bool {
        let voters = &self.log.configuration().voters;
        let waiting = self.outdated_candidate.filter(|(candidate, _)| voters.contains(candidate));
        let waited = waiting.map(|(_, at)| self.now.since(at));
        leader_eligibility::may_lead(self.can_apply, waited, self.settings.election_timeout_max())
    }

    /// Records a candidate whose log ends at `last`, if this member cannot apply the log and the candidate is a voter
    /// whose log is outdated.
    pub(crate) fn note_outdated_candidate(&mut self, candidate: NodeId, last: LogPosition) {
        let is_voter = self.log.configuration().voters.contains(&candidate);
        if !self.can_apply && is_voter && !election::is_up_to_date(last, self.log.last()) {
            self.outdated_candidate = Some((candidate, self.now));
        }
    }

    /// Returns whether this member may not campaign, but might lead once a leader has sent it entries: its log is
    /// damaged, or it is a learner, which may have missed its promotion. See `leader_eligibility`.
    pub(crate) fn may_lead_after_catch_up(&self) -> bool {
        let may_lack_entries = self.damage().is_some() || !self.quorum.contains(self.id);
        may_lack_entries && self.can_apply && self.has_suffrage() && self.log.configuration().is_member(self.id)
    }

    /// Returns whether this member may start an election now. It may not while a leader can rely on it for a lease.
    /// Only a TimeoutNow from that leader overrides this.
    pub(crate) fn may_campaign_now(&self) -> bool {
        self.may_campaign() && !self.withholds_vote()
    }

    /// Returns whether this member lets the others campaign first, because its state machine is far behind or it stands back.
    pub(crate) fn lets_others_campaign(&self) -> bool {
        let leaderless_for = self.now.since(self.promised_at.max(self.precedences.gave_way_at()));
        (self.is_far_behind || self.precedences.stands_back(self.now))
            && !self.quorum.is_only_voter(self.id)
            && leaderless_for < leader_eligibility::turn_of_others(&self.settings)
    }

    /// Appends entries after the last one.
    pub(crate) fn append(&mut self, mut entries: Entries, effects: &mut Effects) {
        let configured_at = self.log.configured_at();
        let was_initial = self.log.last().index.get() <= 1;
        self.log.append(&entries);
        if self.log.configured_at() != configured_at || was_initial {
            self.adopt_configurations(&mut entries);
        }
        self.outbox.write_log(self.now, LogWrite::Append(entries), effects);
    }

    /// Removes all existing entries from the first index of `entries` on, then appends `entries` (§5.3).
    pub(crate) fn replace(&mut self, mut entries: Entries, effects: &mut Effects) {
        let first = entries.first_index().expect("a replacement is never empty");
        assert!(first > self.commit, "entry {first} is committed (through {})", self.commit);
        self.log.truncate_after(first.prev());
        self.log.append(&entries);
        self.adopt_configurations(&mut entries);
        self.outbox.write_log(self.now, LogWrite::Replace(entries), effects);
    }

    /// Handles the configurations among the entries that were just appended, before those are stored.
    fn adopt_configurations(&mut self, entries: &mut Entries) {
        if let Some((kept, first)) = crate::own_addresses::keep(&self.log, entries).zip(entries.first_index()) {
            self.log.truncate_after(first.prev());
            self.log.append(&kept);
            *entries = kept;
        }
        self.update_quorum();
    }

    /// Compacts the log up to and including `through`, if it is not compacted that far yet.
    pub(crate) fn compact(&mut self, through: LogIndex, effects: &mut Effects) {
        let covered = self.compaction.snapshot_position().index;
        assert!(through <= covered, "cannot compact {through}: the snapshot ends at {covered}");
        if through > self.log.base().index {
            self.log.compact(through);
            self.outbox.write_log(self.now, LogWrite::Compact { through }, effects);
        }
    }

    /// Records a received snapshot of this term's leader that covers entries which the log lacks. It will be installed.
    pub(crate) fn record_snapshot_to_install(&mut self, snapshot: SnapshotMeta, leader: NodeId, round: Round) {
        let term = self.term();
        match &mut self.installation {
            Some(under_way) if under_way.snapshot.position == snapshot.position => {
                under_way.leader = leader;
                under_way.term = term;
                under_way.round = round;
            }
            // Only one snapshot is installed at a time. The next reply tells the leader how far this member has come,
            // and the leader continues from there.
            Some(_) => {}
            None => self.installation = Some(SnapshotInstall { snapshot, leader, term, round, is_ordered: false }),
        }
        self.update_identities();
    }

    /// Handles an installed snapshot. It is durable, and the state machine has loaded it (Figure 13).
    pub(crate) fn install(&mut self, snapshot: SnapshotMeta, effects: &mut Effects) {
        let position = snapshot.position;
        if !self.log.contains(position) {
            // "Discard the entire log" (Figure 13, InstallSnapshot rule 7): either the entries there belong to another
            // history (Log Matching, §5.3), or there is a gap. If the log has caught up with the snapshot meanwhile, it
            // is kept (rule 6).
            self.log = Log::after(&snapshot);
            self.outbox.write_log(self.now, LogWrite::Reset { to: position }, effects);
            // "... and load snapshot's cluster configuration" (rule 8).
            self.update_quorum();
        }
        // Entries that a snapshot covers are committed, so every leader of this term or a later one holds them (Leader
        // Completeness).
        self.commit_through(position.index);
        self.record_verified_through(position.index);
        // The state machine continues from the snapshot, even if it could not apply an earlier entry.
        self.can_apply = true;
        self.applied = self.applied.max(position.index);
        self.apply_ordered = self.apply_ordered.max(position.index);
        self.compaction.record_snapshot(snapshot);
    }

    /// Updates the voters. A server always uses the latest configuration in its log, committed or not (§6).
    fn update_quorum(&mut self) {
        self.update_identities();
        let configuration = self.log.configuration();
        if !self.quorum.matches_configuration(configuration) {
            self.quorum = Quorum::of(configuration);
            self.is_voter = self.quorum.contains(self.id);
        }
    }

    /// Advances the commit index to `index`, if it is lower.
    pub(crate) fn commit_through(&mut self, index: LogIndex) {
        self.commit = self.commit.max(index);
    }

    /// Returns the index through which the state machine is to apply entries now. `None` if there are no new ones to
    /// apply, or while a snapshot is being installed.
    pub(crate) fn take_apply_index(&mut self) -> Option<LogIndex> {
        let through = commit::last_applicable(self.commit, self.outbox.durable());
        (through > self.apply_ordered && self.installation.is_none()).then(|| {
            self.apply_ordered = through;
            through
        })
    }

    pub(crate) fn send(&mut self, to: NodeId, message: Message, effects: &mut Effects) {
        self.outbox.send(to, message, effects);
    }

    pub(crate) fn reply_append(&mut self, to: NodeId, round: Round, outcome: AppendOutcome, effects: &mut Effects) {
        let reply = AppendEntriesReply { term: self.term(), round, outcome, damage: self.damage() };
        self.send(to, Message::AppendEntriesReply(reply), effects);
    }

    pub(crate) fn count_ignored(&mut self, reason: IgnoreReason) {
        self.ignored.add(reason);
    }
}
