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
//! All this holds for the [revision](Versions), too, with one difference: the leader raises it only if the state machine
//! has timers or outboxes. So other groups write nothing that version 0.1.1 does not know.

use std::time::Duration;

use actix::Context;
use litemap::LiteMap;
use raft_actor_core::{Commands, GroupId, NodeId, Role, Time};

use super::parts::{Part, RoleChange};
use super::questions::PeerQuestion;
use super::requests::proposals;
use super::{MembersChanged, NodeSetup, RaftNode};
use crate::envelope::{Body, ForwardReply};
use crate::state_machine::{Applied, REVISION, Versions, command};

/// How long the leader waits before it asks a member again that has not answered.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The versions of commands, as this node knows them.
#[derive(Debug)]
pub(super) struct CommandVersions {
    /// This node and its group, for log messages.
    member: (NodeId, GroupId),
    /// The version that this node's state machine understands.
    own: Versions,
    /// Whether the state machine has timers or outboxes, as far as this node knows.
    needs_revision: bool,
    /// Whether this leader has logged that a member holds the revision back.
    has_reported_hold: bool,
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
            needs_revision: false,
            has_reported_hold: false,
            appended: Versions::default(),
            others: LiteMap::new(),
            must_check: true,
            first_waits_until: Time::NEVER,
            first_wait_max: Duration::ZERO,
        }
    }

    pub(super) fn own(&self) -> u32 {
        self.own.commands
    }

    pub(super) fn in_use(&self) -> u32 {
        self.in_use.commands
    }

    pub(super) fn delays_first_command(&self) -> bool {
        self.first_waits_until != Time::NEVER
    }

    /// Returns whether this node understands a later version of commands than the group uses or this leader has
    /// proposed.
    fn can_upgrade(&self) -> bool {
        self.wanted().exceeds(self.in_use.highest(self.appended))
    }

    /// Returns what the group would use if this node were its only member.
    fn wanted(&self) -> Versions {
        Versions { revision: if self.needs_revision { self.own.revision } else { 0 }, ..self.own }
    }

    /// Returns whether to ask this member for its version of commands now.
    fn must_ask(&self, member: NodeId, now: Time) -> bool {
        match self.others.get(&member) {
            None => true,
            Some(PeerVersion::Asked { at, .. }) => now.since(*at) >= ASK_AGAIN_AFTER,
            Some(PeerVersion::Understands(_)) => false,
        }
    }

    /// Returns this node's answers to [`PeerQuestion::Version`]. The revision is an answer of its own, because builds
    /// that know no revisions read only the first, and require it to have four bytes.
    pub(super) fn answers(&self) -> Vec<Vec<u8>> {
        [self.own.commands, self.own.revision].map(|number| number.to_le_bytes().to_vec()).into()
    }

    /// Returns whether this leader waits for a member's answer to the question with this id.
    pub(super) fn has_asked(&self, member: NodeId, id: u64) -> bool {
        matches!(self.others.get(&member), Some(PeerVersion::Asked { id: asked, .. }) if *asked == id)
    }

    /// Records a member's version of commands.
    pub(super) fn receive_answer(&mut self, member: NodeId, reply: &ForwardReply) {
        let answer = |at: usize| match reply.outcomes.get(at) {
            Some(Ok(answer)) => <[u8; 4]>::try_from(&**answer).ok().map(u32::from_le_bytes),
            Some(Err(_)) | None => None,
        };
        // Any other answer comes from a build that does not know versions of commands, and counts as version 0.
        let versions = Versions { commands: answer(0).unwrap_or(0), revision: answer(1).unwrap_or(0) };
        self.others.insert(member, PeerVersion::Understands(versions));
        self.must_check = true;
    }

    /// Returns the version that the group can use from now on, if it is later than the present one. `others`: all
    /// members except this one.
    fn next(&self, others: impl IntoIterator<Item = NodeId>) -> Option<Versions> {
        let mut lowest = self.wanted();
        for member in others {
            let Some(PeerVersion::Understands(version)) = self.others.get(&member) else { return None };
            lowest = lowest.lowest(*version);
        }
        let present = self.in_use.highest(self.appended);
        lowest.exceeds(present).then(|| lowest.highest(present))
    }

    /// Logs once for each leadership that a member keeps the group at an earlier revision than it needs.
    fn report_held_revision(&mut self) {
        if !self.needs_revision || self.has_reported_hold || self.in_use.revision >= REVISION {
            return;
        }
        let (node, group) = self.member;
        let holds = |peer: &PeerVersion| matches!(peer, PeerVersion::Understands(its) if its.revision < REVISION);
        let peer = self.others.iter().find(|(_, peer)| holds(peer)).map(|(member, _)| *member);
        if let Some(member) = peer.or((self.own.revision < REVISION).then_some(node)) {
            self.has_reported_hold = true;
            tracing::info!(%node, %group, %member,
                "timers and outboxes keep the rules of an earlier version of raft-actor, because node {member} runs that \
                 version or limits the version of commands");
        }
    }

    /// Forgets the other members' versions when the group gets another leader, which may be this node, or loses its
    /// leader.
    fn leader_changed(&mut self) {
        self.others.clear();
        self.appended = Versions::default();
        self.has_reported_hold = false;
        self.must_check = true;
    }

    /// The state machine has applied entries, after which the group uses `in_use`.
    fn applied(&mut self, in_use: Versions) {
        let ((node, group), Versions { commands: version, revision }) = (self.member, in_use);
        if version > self.in_use.commands {
            tracing::info!(%node, %group, version,
                "all members understand version {version} of the commands, and the group uses it from now on");
        }
        if revision > self.in_use.revision {
            tracing::info!(%node, %group, revision,
                "all members understand revision {revision} of timers and outboxes, and the group uses it from now on");
        }
        self.in_use = self.in_use.highest(in_use);
    }
}

impl Part for CommandVersions {
    fn from_setup(setup: &NodeSetup) -> Self {
        let (_, in_use) = setup.sessions.time_and_version();
        let own = Versions { commands: setup.commands_version_max, revision: setup.revision_max };
        let first_wait_max = setup.raft.settings().election_timeout_min() / 2;
        Self {
            first_wait_max,
            needs_revision: setup.needs_revision,
            ..Self::new((setup.context.node, setup.context.group), own, in_use)
        }
    }

    fn next_deadline(&self, _: &RaftNode) -> Time {
        self.first_waits_until
    }

    fn poll(node: &mut RaftNode, now: Time, ctx: &mut Context<RaftNode>) {
        raise_version_if_possible(node, ctx);
        if node.parts.versions.delays_first_command() {
            unblock_commands_if_due(node, now);
        }
    }

    fn on_role_change(&mut self, change: &RoleChange) {
        self.leader_changed();
        let waits = change.role == Role::Leader && self.in_use == Versions::default() && self.can_upgrade();
        self.first_waits_until = if waits { change.now.after(self.first_wait_max) } else { Time::NEVER };
    }

    fn on_members_change(&mut self, _: &MembersChanged) {
        self.must_check = true;
    }

    fn on_peer_connected(&mut self, peer: NodeId) {
        self.others.remove(&peer);
    }

    fn on_peer_lost(&mut self, peer: NodeId) {
        self.others.remove(&peer);
    }

    fn on_applied(&mut self, &Applied { version, lacks_revision, .. }: &Applied, _: Time) {
        if version != self.in_use {
            self.applied(version);
        }
        if lacks_revision && !self.needs_revision {
            (self.needs_revision, self.must_check) = (true, true);
        }
    }

    fn on_snapshot_installed(&mut self, applied: &Applied, now: Time) {
        self.on_applied(applied, now);
    }
}

/// Appends an entry with a later version, if this node leads and all members understand that version.
fn raise_version_if_possible(node: &mut RaftNode, ctx: &mut Context<RaftNode>) {
    if !node.parts.versions.must_check || node.raft.role() != Role::Leader {
        return;
    }
    // Until the leader has applied the entries of its predecessors, it may not know the version in use.
    if node.parts.proposals.has_unapplied_noop() || !proposals::may_propose_internal(node) {
        return;
    }
    node.parts.versions.must_check = false;
    node.parts.versions.report_held_revision();
    if !node.parts.versions.can_upgrade() {
        return;
    }
    let others = node.raft.log().configuration().members().into_iter().filter(|id| *id != node.context.node);
    let Some(version) = node.parts.versions.next(others) else { return };
    node.wake_group(ctx);
    if proposals::propose_internal(node, Commands::from(vec![command::version_entry(version).into()]), ctx) {
        node.parts.versions.appended = version;
    } else {
        // The leader has too many entries that are not committed yet. Try again soon.
        node.parts.versions.must_check = true;
    }
}

/// Lets commands pass once the version is decided or the time for that is over, or if they are not the first ones.
fn unblock_commands_if_due(node: &mut RaftNode, now: Time) {
    let versions = &node.parts.versions;
    let has_answered =
        |id| id == node.context.node || matches!(versions.others.get(&id), Some(PeerVersion::Understands(_)));
    let is_decided = !versions.must_check && node.raft.log().configuration().members().into_iter().all(has_answered);
    if is_decided || !versions.can_upgrade() || node.parts.log_time.has_commands() || now >= versions.first_waits_until
    {
        node.parts.versions.first_waits_until = Time::NEVER;
        if !node.parts.forwarding.is_empty() {
            node.parts.forwarding.retry_after_this_step();
        }
    }
}

/// Asks a member which version of commands it understands, if this leader needs to know that. Called when the
/// member has just sent a message.
pub(super) fn ask_for_version(node: &mut RaftNode, member: NodeId) {
    if !node.parts.versions.can_upgrade() || node.raft.role() != Role::Leader {
        return;
    }
    let now = node.clock.now();
    if !node.parts.versions.must_ask(member, now) || !node.raft.log().configuration().is_member(member) {
        return;
    }
    let id = node.ids.next_id();
    if node.send(member, Body::Forward(PeerQuestion::Version.encode(id, ASK_AGAIN_AFTER))) {
        node.parts.versions.others.insert(member, PeerVersion::Asked { id, at: now });
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::envelope::ForwardError;

    const OWN: (NodeId, GroupId) = (NodeId::new(1), GroupId::new(1));
    const MEMBERS: [u64; 2] = [2, 3];

    fn version(commands: u32) -> Versions {
        Versions { commands, revision: 0 }
    }

    fn others() -> impl Iterator<Item = NodeId> {
        MEMBERS.into_iter().map(NodeId::new)
    }

    fn report_version(versions: &mut CommandVersions, member: u64, answer: Result<Vec<u8>, ForwardError>) {
        let member = NodeId::new(member);
        versions.others.insert(member, PeerVersion::Asked { id: 7, at: Time::ZERO });
        assert!(!versions.has_asked(member, 8), "it answers another question");
        assert!(versions.has_asked(member, 7));
        versions.receive_answer(member, &ForwardReply { id: 7, first: 0, outcomes: vec![answer.map(Bytes::from)] });
    }

    fn report_understood_version(versions: &mut CommandVersions, member: u64, version: u32) {
        report_version(versions, member, Ok(version.to_le_bytes().to_vec()));
    }

    #[test]
    fn group_uses_version_that_all_members_support() {
        let mut versions = CommandVersions::new(OWN, version(5), version(1));
        assert_eq!(versions.next(others()), None, "no member has answered");
        report_understood_version(&mut versions, 2, 4);
        assert_eq!(versions.next(others()), None, "one has not");
        report_understood_version(&mut versions, 3, 3);
        assert_eq!(versions.next(others()), Some(version(3)));
        assert_eq!(versions.next([NodeId::new(2)]), Some(version(4)), "the other one was removed");
        assert_eq!(versions.next([]), Some(version(5)), "this node is alone");
        versions.appended = version(3);
        assert_eq!(versions.next(others()), None, "it is in the log already");
        versions.leader_changed();
        versions.applied(version(3));
        report_understood_version(&mut versions, 2, 3);
        report_understood_version(&mut versions, 3, 3);
        assert_eq!(versions.next(others()), None, "it is in use");
    }

    #[test]
    fn absent_or_returned_member_holds_version_back() {
        let mut versions = CommandVersions::new(OWN, version(2), version(1));
        report_understood_version(&mut versions, 2, 2);
        report_understood_version(&mut versions, 3, 2);
        versions.on_peer_lost(NodeId::new(3));
        assert_eq!(versions.next(others()), None);
        report_understood_version(&mut versions, 3, 1);
        assert_eq!(versions.next(others()), None, "it runs an older build now");
    }

    /// A build that does not know versions of commands answers that it does not lead, or mistakes the question for a
    /// request for the read index.
    #[test]
    fn build_without_versions_understands_version_0() {
        for answer in [Err(ForwardError::NotLeader { leader: None }), Ok(vec![0; 16]), Ok(Vec::new())] {
            let mut versions = CommandVersions::new(OWN, version(1), version(0));
            report_understood_version(&mut versions, 2, 1);
            report_version(&mut versions, 3, answer);
            assert_eq!(versions.next(others()), None);
            assert!(!versions.must_ask(NodeId::new(3), Time::from_millis(60_000)));
        }
    }

    #[test]
    fn revision_rises_only_if_needed_and_understood_by_all() {
        let newest = Versions { commands: 1, revision: 1 };
        let mut versions = CommandVersions::new(OWN, newest, version(1));
        let outcomes = versions.answers().into_iter().map(|answer| Ok(answer.into())).collect();
        let reply = ForwardReply { id: 7, first: 0, outcomes };
        others().for_each(|member| versions.receive_answer(member, &reply));
        assert_eq!(versions.next(others()), None, "the state machine has neither timers nor outboxes");
        versions.needs_revision = true;
        assert_eq!(versions.next(others()), Some(newest));
        report_understood_version(&mut versions, 3, 1);
        assert_eq!(versions.next(others()), None, "version 0.1.1 gives only one answer");
    }

    #[test]
    fn version_request_is_repeated_after_a_second() {
        let mut versions = CommandVersions::new(OWN, version(1), version(0));
        let member = NodeId::new(2);
        assert!(versions.must_ask(member, Time::ZERO));
        versions.others.insert(member, PeerVersion::Asked { id: 7, at: Time::ZERO });
        assert!(!versions.must_ask(member, Time::from_millis(999)));
        assert!(versions.must_ask(member, Time::from_millis(1_000)));
    }
}
