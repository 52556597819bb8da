//! Decides which version of the state machine's commands the group uses, and which revision of the library's rules.
//!
//! While a cluster is upgraded, members of two builds apply the same log. The older ones could not apply a new command,
//! and if the newer ones applied an existing command in another way, the states would differ. So the group uses a
//! version only once all members understand it:
//!
//! 1. The leader [asks](PeerQuestion::Version) each other member which version its state machine understands.
//! 2. When it knows that of all members, and the lowest one is later than the version in use, it appends an entry with
//!    that version. All members use the version from that entry on.
//!
//! A member can come back with another build, so its answer counts only as long as the connection to it. Hence the
//! version stays as it is while a member is down. If that member does not return, it has to be removed from the
//! cluster. Learners count, too, because they apply the same log.
//!
//! The first command of a new group waits for the answers, for half an election timeout at most. So it sees the version
//! that all members understand, and not 0.
//!
//! A version never falls. A member that comes back with an older build applies nothing from the entry with the version
//! on, until a newer build runs there. It still votes and stores the log.
//!
//! All this holds for the [revision](Versions), too, with one difference: the leader of an existing group raises it only as far as
//! the state machine needs, so that the group can return to an earlier release. A [new group](Founding) has no earlier release. It
//! gets the newest revision that its founders share, so that it does not need all members later, when it first uses a feature.
//!
//! In a group with [preambles](crate::state_machine::Preamble), the entry with a version carries its migrations. So the version waits
//! for the revision that allows preambles, and each new leader that may raise it lets commands and reads wait, not only the first one.
//! A program that starts with a new migration then never meets the old tables, unless a member is down.
//!
//! A group can instead *follow* another one that has all hosts as members, as shards follow their directory. Its leader then asks
//! nobody, and appends what that group uses.

use std::time::Duration;

use litemap::LiteMap;
use raft_actor_core::{GroupId, LogIndex, NodeId, Role, Time};

use super::MemberSetup;
use super::context::{Order, PartContext};
use super::parts::RoleChange;
use super::requests::proposals::{self, OwnEntry};
use super::requests::reads::ReadIndexRequests;
use super::snapshots::disk_space;
use super::status::StatusPublisher;
use super::time::log_time::LogTime;
use crate::envelope::{Carried, PeerAnswer, PeerQuestion};
use crate::revision;
use crate::state_machine::{Applied, Needs, Versions};

mod dates;
mod hold;
mod migrations;

use hold::VersionHold;

/// How long the leader waits before it asks a member again that has not answered.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The versions of commands, as this node knows them.
#[derive(Debug)]
pub(super) struct CommandVersions {
    /// This node and its group, for log messages.
    member: (NodeId, GroupId),
    /// The version that this node's state machine understands.
    own: Versions,
    /// What the state machine needs, as far as this node knows.
    needs: Needs,
    /// Whether the first command of a plain group may already need the revision with histories and supervision.
    needs_history_at_once: bool,
    founding: Founding,
    /// What the group uses that this one follows, if it follows one.
    followed: Option<Versions>,
    hold: Option<Box<VersionHold>>,
    /// Whether this leader has logged that a member holds the revision back.
    has_reported_hold: bool,
    /// The members of which this leader has last logged that a migration waits for them.
    awaited: Vec<NodeId>,
    /// The version that the group uses, as far as this node has applied the log.
    in_use: Versions,
    /// The last version of commands that this leader has proposed in a log entry.
    appended: Versions,
    others: LiteMap<NodeId, PeerVersion>,
    /// Whether the leader has to check again if it can raise the version of commands, because something has changed.
    must_check: bool,
    /// Until when the first command of the group waits for a version. [`Time::NEVER`] if it does not wait.
    first_waits_until: Time,
    /// Half of the minimum election timeout.
    first_wait_max: Duration,
    has_preambles: bool,
    /// Whether the handlers of this group, or of those that follow it, need [dates].
    needs_dates: bool,
    /// The number of migrations that this member's database lists, whatever limit the operator has set. 0 without preambles.
    migrations: u32,
    /// The members whose last answer has listed fewer migrations.
    older_builds: Vec<NodeId>,
    /// Whether the log time is still 0, so that no command has been applied.
    is_unused: bool,
    /// The last entry with a version that this leader has proposed. Reads that are held wait for its commit.
    proposed_at: LogIndex,
}

/// Whether the group is new, and still has to get the newest revision that its founders share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Founding {
    /// This member has started without a history. It is a founder, unless the group turns out to have commands or a revision.
    Possible,
    /// This member has led the group before its first command. It keeps asking a slow founder, also after commands have begun.
    Begun,
    Over,
}

/// What the leader knows about the state machine of another member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PeerVersion {
    /// The member was asked for its version at time `at`, in the request with this id.
    Asked { id: u64, at: Time },
    /// The member's state machine understands this version of commands.
    Understands(Versions),
}

impl CommandVersions {
    /// `own`: the version of commands that this node's state machine understands. `in_use`: the version that the group
    /// used before this node started.
    fn new(member: (NodeId, GroupId), own: Versions, in_use: Versions) -> Self {
        Self {
            member,
            own,
            in_use,
            needs: Needs::default(),
            needs_history_at_once: false,
            founding: Founding::Over,
            followed: None,
            hold: None,
            has_reported_hold: false,
            awaited: Vec::new(),
            appended: Versions::default(),
            others: LiteMap::new(),
            must_check: true,
            first_waits_until: Time::NEVER,
            first_wait_max: Duration::ZERO,
            has_preambles: false,
            needs_dates: false,
            migrations: 0,
            older_builds: Vec::new(),
            is_unused: false,
            proposed_at: LogIndex::ZERO,
        }
    }

    /// Returns the latest revision that this member accepts.
    pub(super) fn revision_max(&self) -> u32 {
        self.own.revision
    }

    /// Returns the revision of the next entry of a leader that has applied its no-op.
    pub(super) fn revision_at_end_of_log(&self) -> u32 {
        self.in_use.revision.max(self.appended.revision)
    }

    pub(super) fn delays_first_command(&self) -> bool {
        self.first_waits_until != Time::NEVER
    }

    /// Returns whether this leader has yet to append the version with which a new group must begin. No timestamp may precede that entry. The
    /// next leader would take the group for a used one, and let commands pass by the old rules while a founder is down.
    pub(super) fn awaits_first_version(&self) -> bool {
        self.is_unused && self.delays_first_command() && self.insists_on_revision()
    }

    /// The first revision may use the last space of a disk, because even the commands that free space wait for it.
    fn may_raise_revision(&self, cx: &PartContext<'_>) -> bool {
        let uses_last_space = self.awaits_first_version() && disk_space::has_last_space(cx);
        proposals::may_propose_own(cx) || (uses_last_space && cx.raft.transfer_target().is_none())
    }

    /// Returns whether the first command of a new group needs a revision, even if a founder does not answer.
    fn insists_on_revision(&self) -> bool {
        self.has_preambles || self.lacks_dates() || self.needs_first_history()
    }

    /// A restart ends the founding, because the group may be one of an earlier release. Its first command still gets the rules that it needs.
    fn needs_first_history(&self) -> bool {
        let has_not_begun = self.is_unused && self.in_use == Versions::default();
        self.needs_history_at_once && (self.founding != Founding::Over || has_not_begun)
    }

    /// Returns whether this node understands a later version of commands than the group uses or this leader has
    /// proposed.
    fn can_upgrade(&self) -> bool {
        self.wanted().exceeds(self.in_use.highest(self.appended))
    }

    /// A new group must not lose the order of its calls only because a founder is late.
    fn founds_with_ordered_calls(&self) -> bool {
        let is_old = |peer: &PeerVersion| {
            let PeerVersion::Understands(its) = peer else { return false };
            its.revision < revision::ORDERED_CALLS
        };
        self.needs.contains(Needs::ORDERED_CALLS)
            && self.founding == Founding::Begun
            && !self.others.values().any(is_old)
    }

    /// Returns what the group would use if this node were its only member.
    fn wanted(&self) -> Versions {
        let revision = if self.founding == Founding::Over { self.needs.revision() } else { revision::NEWEST };
        self.followed.unwrap_or(Versions { revision, ..self.own }).lowest(self.own)
    }

    /// Returns whether to ask this member for its version of commands now.
    fn must_ask(&self, member: NodeId, now: Time) -> bool {
        match self.others.get(&member) {
            None => true,
            Some(PeerVersion::Asked { at, .. }) => now.since(*at) >= ASK_AGAIN_AFTER,
            Some(PeerVersion::Understands(_)) => false,
        }
    }

    /// Returns this member's answer to [`PeerQuestion::Version`].
    fn answer(&self) -> PeerAnswer {
        let migrations = Some(self.migrations).filter(|listed| *listed > self.own.commands);
        PeerAnswer::Version { commands: self.own.commands, revision: self.own.revision, migrations }
    }

    /// Records a member's version of commands, if this leader waits for its answer to the question with this id.
    pub(super) fn on_answer(&mut self, member: NodeId, id: u64, commands: u32, revision: u32) {
        if matches!(self.others.get(&member), Some(PeerVersion::Asked { id: asked, .. }) if *asked == id) {
            self.others.insert(member, PeerVersion::Understands(Versions { commands, revision }));
            self.must_check = true;
        }
    }

    /// Returns the version that the group can use from now on, if it is later than the present one. `others`: all
    /// members except this one.
    fn next(&self, others: impl IntoIterator<Item = NodeId>) -> Option<Versions> {
        let mut lowest = self.wanted();
        if self.followed.is_none() {
            for member in others {
                let Some(PeerVersion::Understands(version)) = self.others.get(&member) else { return None };
                lowest = lowest.lowest(*version);
            }
        }
        let present = self.in_use.highest(self.appended);
        let lowest = self.hold_version_for_dates(lowest, present);
        let can_migrate = !self.has_preambles || lowest.highest(present).revision >= revision::PREAMBLES;
        (lowest.exceeds(present) && can_migrate).then(|| lowest.highest(present))
    }

    /// Finds out whether this leader founds the group, and whether that is done.
    fn follow_founding(&mut self, has_commands: bool, others: &[NodeId]) {
        if self.founding == Founding::Possible {
            self.founding = if has_commands { Founding::Over } else { Founding::Begun };
        }
        let has_answered = |id| matches!(self.others.get(id), Some(PeerVersion::Understands(_)));
        let is_pending = self.appended.exceeds(self.in_use) || self.next(others.iter().copied()).is_some();
        if !is_pending && others.iter().all(has_answered) {
            self.founding = Founding::Over;
        }
    }

    /// Logs once for each leadership that a member keeps the group at an earlier revision than it needs.
    fn report_held_revision(&mut self) {
        let needed = self.needs.revision();
        if self.followed.is_some() || self.has_reported_hold || self.in_use.revision >= needed {
            return;
        }
        let (node, group) = self.member;
        let holds = |peer: &PeerVersion| matches!(peer, PeerVersion::Understands(its) if its.revision < needed);
        let peer = self.others.iter().find(|(_, peer)| holds(peer)).map(|(member, _)| *member);
        if let Some(member) = peer.or((self.own.revision < needed).then_some(node)) {
            self.has_reported_hold = true;
            crate::log::info!(%node, %group, %member,
                "the group keeps the rules of an earlier version of raft-actor, because node {member} runs that \
                 version or limits the version of commands");
        }
    }

    /// Logs for which of the `others` the next migration waits, whenever that changes.
    fn report_held_migration(&mut self, others: impl Iterator<Item = NodeId>) {
        let (node, group) = self.member;
        let present = self.in_use.highest(self.appended).commands;
        if !self.has_preambles || self.own.commands <= present || self.delays_first_command() {
            return;
        }
        let lists_it =
            |id: &NodeId| matches!(self.others.get(id), Some(PeerVersion::Understands(its)) if its.commands > present);
        let awaited = Vec::from_iter(others.filter(|id| !lists_it(id)));
        if awaited != self.awaited && !awaited.is_empty() {
            let members = Vec::from_iter(awaited.iter().map(|id| format!("node {id}"))).join(" and ");
            crate::log::info!(%node, %group,
                "migration {} waits for {members}: each member has to run, list it, and have no lower limit for the version of commands",
                present + 1);
        }
        self.awaited = awaited;
    }

    /// Forgets the other members' versions when the group gets another leader, which may be this node, or loses its
    /// leader.
    fn leader_changed(&mut self) {
        self.others.clear();
        self.appended = Versions::default();
        self.proposed_at = LogIndex::ZERO;
        self.has_reported_hold = false;
        self.awaited = Vec::new();
        self.must_check = true;
    }

    /// The state machine has applied entries, after which the group uses `in_use`.
    fn applied(&mut self, in_use: Versions) {
        let (node, group) = self.member;
        let Versions { commands: version, revision } = in_use;
        if version > self.in_use.commands {
            crate::log::info!(%node, %group, version,
                "all members understand version {version} of the commands, and the group uses it from now on");
        }
        if revision > self.in_use.revision {
            if revision > self.appended.revision {
                // Another leader has decided with which revision the group begins.
                self.founding = Founding::Over;
            }
            self.must_check |= self.founding == Founding::Begun;
            let rules =
                if revision == revision::TIMERS_AND_OUTBOXES { "timers and outboxes" } else { "the library's rules" };
            crate::log::info!(%node, %group, revision,
                "all members understand revision {revision} of {rules}, and the group uses it from now on");
        }
        self.in_use = self.in_use.highest(in_use);
    }

    pub(super) fn from_setup(setup: &MemberSetup) -> Self {
        let (time_ms, in_use) = setup.sessions.time_and_version();
        let own = Versions { commands: setup.start.commands_version_max, revision: setup.start.revision_max };
        let first_wait_max = setup.raft.settings().election_timeout_min() / 2;
        // The host may have written the first entry. A restored or recovered log continues far above it.
        let has_history = setup.raft.log().last().index > LogIndex::new(1);
        let is_plain = !setup.follows_versions && setup.version_holders.is_none();
        let is_upgrade = has_history && own.commands > in_use.commands;
        let holders = setup.version_holders.clone().or(setup.own_version_holders.clone());
        Self {
            first_wait_max,
            has_preambles: setup.preamble_note.is_some(),
            needs_dates: setup.dates.are_needed,
            migrations: if setup.preamble_note.is_some() { setup.machine_version } else { 0 },
            is_unused: time_ms == 0,
            needs: setup.start.needs,
            needs_history_at_once: is_plain
                && (setup.start.needs.contains(Needs::FIRST_HISTORY)
                    || setup.start.needs.contains(Needs::rules_of(revision::HISTORIES))),
            founding: if has_history { Founding::Over } else { Founding::Possible },
            followed: setup.follows_versions.then(Versions::default),
            hold: if is_upgrade { holders.map(VersionHold::new) } else { None },
            ..Self::new((setup.links.streams.node, setup.links.streams.group), own, in_use)
        }
    }

    pub(super) fn next_deadline(&self) -> Time {
        self.hold.as_ref().map_or(Time::NEVER, |hold| hold.check_at).min(self.first_waits_until)
    }

    /// Does the work of a leader. Until it has applied the entries of its predecessors, it may not know the version in use.
    pub(super) fn run(
        &mut self,
        cx: &mut PartContext<'_>,
        log_time: &LogTime,
        reads: &mut ReadIndexRequests,
        has_unapplied_noop: bool,
    ) {
        if self.must_check && !has_unapplied_noop && !self.is_held() && proposals::may_propose_own(cx) {
            self.raise_version_if_possible(cx, log_time);
        }
        if self.delays_first_command() {
            self.unblock_commands_if_due(cx, log_time, has_unapplied_noop);
        }
        // No migration runs on a full disk, so reads would wait in vain.
        let may_migrate = || self.delays_first_command() && !disk_space::is_full(cx);
        if reads.is_holding() && !may_migrate() && cx.raft.commit() >= self.proposed_at {
            reads.release_held_reads(cx, log_time);
        }
    }

    pub(super) fn on_role_change(&mut self, reads: &mut ReadIndexRequests, change: &RoleChange) {
        self.leader_changed();
        let is_first = self.has_preambles || self.lacks_dates() || self.in_use == Versions::default();
        let waits = change.role == Role::Leader && is_first && self.needs_answers();
        if waits && self.has_preambles {
            reads.hold_reads();
        }
        self.first_waits_until = if waits { change.now.after(self.first_wait_max) } else { Time::NEVER };
    }

    pub(super) fn on_members_change(&mut self) {
        self.must_check = true;
    }

    /// Forgets a member's version, because the connection to that member is new or lost.
    pub(super) fn forget_peer(&mut self, peer: NodeId) {
        self.others.remove(&peer);
    }

    pub(super) fn on_applied(&mut self, applied: &Applied, status: &mut StatusPublisher) {
        self.is_unused = applied.time_ms == 0;
        if applied.version != self.in_use {
            self.applied(applied.version);
            status.set_versions(self.in_use);
        }
        self.must_check |= !self.needs.contains(applied.needs);
        self.needs.add(applied.needs);
    }

    /// Returns whether these entries end a part of the log that a build with other types may apply in another way.
    ///
    /// A state that has not asked for stable sizes has no such part. A late founder or a history raises its revision all the same, and a
    /// snapshot would then wipe the fields that serde skips at the next start.
    pub(super) fn ends_rules_by_bytes(&self, applied: &Applied) -> bool {
        let stable_sizes = Needs::rules_of(revision::STABLE_SIZES);
        applied.had_commands_at_raise
            && (self.followed.is_some() || self.needs.contains(stable_sizes) || applied.needs.contains(stable_sizes))
            && self.in_use.revision < revision::STABLE_SIZES
            && applied.version.revision >= revision::STABLE_SIZES
    }

    /// The group that this one follows uses these versions.
    pub(super) fn follow(&mut self, versions: Versions) {
        self.followed = self.followed.map(|before| before.highest(versions));
        self.must_check = true;
    }

    /// Raises the revision as far as the members allow that have answered. Returns whether the group uses that revision already.
    pub(super) fn raise_revision_without_silent(&mut self, cx: &mut PartContext<'_>) -> bool {
        let answers = self.others.values().filter_map(|peer| match peer {
            PeerVersion::Understands(its) => Some(its.revision),
            PeerVersion::Asked { .. } => None,
        });
        // A silent member may have an older build, so ask no more of it than necessary. Each build with preambles knows keys.
        let necessary = self.wanted().revision.min(self.needs.revision_of_commands().max(revision::IDEMPOTENCY_KEYS));
        let revision = answers.fold(necessary, u32::min);
        let present = self.in_use.highest(self.appended);
        if revision > present.revision && cx.is_leader() && self.may_raise_revision(cx) {
            self.propose(cx, Versions { revision, ..present });
        }
        revision <= self.in_use.revision
    }

    /// Proposes an entry with a later version, if all members understand that version.
    fn raise_version_if_possible(&mut self, cx: &mut PartContext<'_>, log_time: &LogTime) {
        self.must_check = false;
        self.report_held_revision();
        let others = || cx.raft.log().configuration().members().into_iter().filter(|id| *id != cx.node());
        if self.founding != Founding::Over {
            self.follow_founding(log_time.has_commands(), &Vec::from_iter(others()));
        }
        let present = self.in_use.highest(self.appended);
        let is_held = |next: &Versions| next.commands > present.commands && cx.condition.builds.holds_migrations;
        match self.next(others()).filter(|next| !is_held(next)) {
            Some(version) => self.propose(cx, version),
            None => {
                self.report_held_migration(others());
                if self.founds_with_ordered_calls() {
                    self.raise_revision_without_silent(cx);
                }
            }
        }
    }

    fn propose(&mut self, cx: &mut PartContext<'_>, version: Versions) {
        self.proposed_at = cx.raft.log().last().index.next();
        cx.order(Order::Propose(OwnEntry::Version(version)));
    }

    pub(super) fn on_proposed(&mut self, version: Versions, is_appended: bool) {
        if is_appended {
            self.appended = version;
        } else {
            // The leader has too many entries that are not committed yet. Try again soon.
            self.must_check = true;
            self.proposed_at = LogIndex::ZERO;
        }
    }

    /// Lets commands pass once the version is decided or the time for that is over, or if they are not the first ones.
    fn unblock_commands_if_due(&mut self, cx: &mut PartContext<'_>, log_time: &LogTime, has_unapplied_noop: bool) {
        let insists = self.insists_on_revision();
        if insists && has_unapplied_noop && cx.service().applies_entries() {
            // Commands and reads wait for the no-op anyway, and the version cannot be raised before.
            self.first_waits_until = cx.now.after(self.first_wait_max);
            return;
        }
        // A leader that hands over or has a full disk cannot append the version, and may take commands later.
        if self.has_founder_without_dates() || (self.awaits_first_version() && !self.may_raise_revision(cx)) {
            self.first_waits_until = cx.now.after(self.first_wait_max);
            return;
        }
        let has_answered = |id| id == cx.node() || matches!(self.others.get(&id), Some(PeerVersion::Understands(_)));
        let is_decided = !self.must_check && cx.raft.log().configuration().members().into_iter().all(has_answered);
        let has_begun = !self.has_preambles && !self.lacks_dates() && log_time.has_commands();
        if is_decided || !self.needs_answers() || has_begun || cx.now >= self.first_waits_until {
            // A new group must not begin by the old rules only because a member is slow, if it has a database, is supervised, or gives out
            // ids. If that member has an older build, it applies nothing until it is upgraded.
            if insists && self.is_unused && !is_decided && !has_unapplied_noop {
                if self.needs_first_history() {
                    self.needs.add(Needs::HISTORY);
                }
                self.raise_revision_without_silent(cx);
            }
            self.first_waits_until = Time::NEVER;
            self.must_check |= self.has_preambles;
            cx.order(Order::RetryParked);
        }
    }

    /// Asks a member which version of commands it understands, if this leader needs to know that. Called when the
    /// member has just sent a message.
    pub(super) fn ask_if_needed(&mut self, cx: &mut PartContext<'_>, member: NodeId) {
        if !cx.is_leader() || !self.needs_answers() || self.followed.is_some() || !self.must_ask(member, cx.now) {
            return;
        }
        let question = PeerQuestion::Version;
        let id = question.id(cx.next_id());
        if cx.raft.log().configuration().is_member(member)
            && cx.send(member, Carried::Question { id, question, timeout: ASK_AGAIN_AFTER })
        {
            self.others.insert(member, PeerVersion::Asked { id, at: cx.now });
        }
    }
}

#[cfg(test)]
mod tests;
