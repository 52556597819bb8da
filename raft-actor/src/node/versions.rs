//! Decides which version of the state machine's commands the group uses.
//!
//! While a cluster is upgraded, members of two builds apply the same log. The older ones could not apply a new command,
//! and if the newer ones applied an existing command in another way, the states would differ. So the group uses a
//! version only once all members understand it:
//!
//! 1. The leader [asks](QUESTION) each other member which version its state machine understands.
//! 2. When it knows that of all members, and the lowest one is later than the version in use, it appends an entry with
//!    that version. All members use the version from that entry on.
//!
//! A member can come back with another build, so its answer counts only as long as the connection to it. Hence the
//! version stays as it is while a member is down. If that member does not return, it has to be removed from the
//! cluster. Learners count, too, because they apply the same log.
//!
//! A version never falls. A member that comes back with an older build applies nothing from the entry with the version
//! on, until a newer build runs there. It still votes and stores the log.

use std::time::Duration;

use actix::prelude::*;
use bytes::Bytes;
use litemap::LiteMap;
use raft_actor_core::{Commands, Input, NodeId, ProposalId, Role, Time};

use super::RaftNode;
use crate::envelope::{Body, Forward, ForwardError, ForwardKind, ForwardReply};
use crate::state_machine::command;

/// Asks a member which version its state machine understands. The question has the form of a request for the read
/// index, which otherwise has no content. Members of builds without versions answer that they do not lead.
const QUESTION: &[u8] = b"version";

/// How long the leader waits before it asks a member again that has not answered.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The versions of commands, as this node knows them.
#[derive(Debug)]
pub(super) struct Versions {
    /// The version that this node's state machine understands.
    own: u32,
    /// The version that the group uses, as far as this node has applied the log.
    in_use: u32,
    /// The last version of commands that this leader has proposed in a log entry.
    appended: u32,
    others: LiteMap<NodeId, PeerVersion>,
    /// Whether the leader has to check again if it can raise the version of commands, because something has changed.
    must_check: bool,
}

/// What the leader knows about the state machine of another member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PeerVersion {
    /// The member was asked for its version at time `at`, in the request with this id.
    Asked { id: u64, at: Time },
    /// The member's state machine understands this version of commands.
    Understands(u32),
}

impl Versions {
    /// `own`: the version of commands that this node's state machine understands. `in_use`: the version that the group
    /// used before this node started.
    pub(super) fn new(own: u32, in_use: u32) -> Self {
        Self { own, in_use, appended: 0, others: LiteMap::new(), must_check: true }
    }

    /// Returns whether this node understands a later version of commands than the group uses or this leader has
    /// proposed.
    fn can_upgrade(&self) -> bool {
        self.own > self.in_use.max(self.appended)
    }

    /// Returns whether to ask this member for its version of commands now.
    fn must_ask(&self, member: NodeId, now: Time) -> bool {
        match self.others.get(&member) {
            None => true,
            Some(PeerVersion::Asked { at, .. }) => now.since(*at) >= ASK_AGAIN_AFTER,
            Some(PeerVersion::Understands(_)) => false,
        }
    }

    /// Records a member's version of commands, if `reply` answers the request for it. Returns `false` for any other
    /// reply.
    fn answered(&mut self, member: NodeId, reply: &ForwardReply) -> bool {
        match self.others.get(&member) {
            Some(PeerVersion::Asked { id, .. }) if *id == reply.id => {}
            Some(_) | None => return false,
        }
        let answer = match reply.outcomes.first() {
            Some(Ok(answer)) => <[u8; 4]>::try_from(&**answer).ok().map(u32::from_le_bytes),
            Some(Err(_)) | None => None,
        };
        // Any other answer comes from a build that does not know versions of commands, and counts as version 0.
        self.others.insert(member, PeerVersion::Understands(answer.unwrap_or(0)));
        self.must_check = true;
        true
    }

    /// Returns the version that the group can use from now on, if it is later than the present one. `others`: all
    /// members except this one.
    fn next(&self, others: impl IntoIterator<Item = NodeId>) -> Option<u32> {
        let mut lowest = self.own;
        for member in others {
            let Some(PeerVersion::Understands(version)) = self.others.get(&member) else { return None };
            lowest = lowest.min(*version);
        }
        (lowest > self.in_use.max(self.appended)).then_some(lowest)
    }

    /// Forgets a member's version when the connection to it was lost or is new, because it may run another build from
    /// now on.
    pub(super) fn forget(&mut self, member: NodeId) {
        self.others.remove(&member);
    }

    /// Forgets the other members' versions when the group gets another leader, which may be this node, or loses its
    /// leader.
    pub(super) fn leader_changed(&mut self) {
        self.others.clear();
        self.appended = 0;
        self.must_check = true;
    }

    /// Notes that the membership has changed, so that the leader checks again whether it can raise the version.
    pub(super) fn members_changed(&mut self) {
        self.must_check = true;
    }

    /// The state machine has applied entries. Returns whether the group uses a later version since then.
    pub(super) fn applied(&mut self, in_use: u32) -> bool {
        let has_risen = in_use > self.in_use;
        self.in_use = self.in_use.max(in_use);
        has_risen
    }
}

impl RaftNode {
    /// Asks a member which version of commands it understands, if this leader needs to know that. Called when the
    /// member has just sent a message.
    pub(super) fn ask_for_version(&mut self, member: NodeId) {
        if !self.versions.can_upgrade() || self.raft.role() != Role::Leader {
            return;
        }
        let now = self.clock.now();
        if !self.versions.must_ask(member, now) || !self.raft.log().configuration().is_member(member) {
            return;
        }
        let id = self.requests.next_id();
        let timeout_ms = u32::try_from(ASK_AGAIN_AFTER.as_millis()).unwrap_or(u32::MAX);
        let requests = vec![Bytes::from_static(QUESTION)];
        let question = Forward { id, timeout_ms, kind: ForwardKind::ReadIndex, term: None, requests };
        if self.send(member, Body::Forward(question)) {
            self.versions.others.insert(member, PeerVersion::Asked { id, at: now });
        }
    }

    /// Tells the leader which version of commands this node understands, if `forward` asks that. Returns `false` for
    /// any other request.
    pub(super) fn tell_version(&self, leader: NodeId, forward: &Forward) -> bool {
        let asks = forward.kind == ForwardKind::ReadIndex && forward.requests.iter().eq([QUESTION]);
        if asks {
            let outcomes = vec![Ok::<_, ForwardError>(Bytes::copy_from_slice(&self.versions.own.to_le_bytes()))];
            self.send(leader, Body::ForwardReply(ForwardReply { id: forward.id, first: 0, outcomes }));
        }
        asks
    }

    /// Handles a member's answer to which version of commands it understands. Returns `false` for any other reply.
    pub(super) fn version_told(&mut self, member: NodeId, reply: &ForwardReply) -> bool {
        self.versions.answered(member, reply)
    }

    /// Appends an entry with a later version, if this node leads and all members understand that version.
    pub(super) fn raise_version(&mut self, ctx: &mut Context<Self>) {
        if !self.versions.must_check || self.raft.role() != Role::Leader {
            return;
        }
        // Until the leader has applied the entries of its predecessors, it may not know the version in use.
        let may_append = self.raft.hands_over_to().is_none() && self.disk_full_failure().is_none();
        if self.unapplied_noop.is_some() || !may_append {
            return;
        }
        self.versions.must_check = false;
        if !self.versions.can_upgrade() {
            return;
        }
        let others = self.raft.log().configuration().members().into_iter().filter(|id| *id != self.context.node);
        let Some(version) = self.versions.next(others) else { return };
        self.wake_group(ctx);
        let last = self.raft.log().last();
        let commands = Commands::from(vec![command::use_version(version).into()]);
        // No caller waits for the outcome.
        self.step(Input::Propose { id: ProposalId(0), commands }, ctx);
        if self.raft.log().last() == last {
            // The leader has too many entries that are not committed yet. Try again soon.
            self.versions.must_check = true;
        } else {
            self.versions.appended = version;
        }
    }

    /// The state machine has applied entries, and the group uses this version after them.
    pub(super) fn version_applied(&mut self, in_use: u32) {
        if self.versions.applied(in_use) {
            tracing::info!(node = %self.context.node, group = %self.group, version = in_use,
                "all members understand version {in_use} of the commands, and the group uses it from now on");
            self.front.commands_version = in_use;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMBERS: [u64; 2] = [2, 3];

    fn others() -> impl Iterator<Item = NodeId> {
        MEMBERS.into_iter().map(NodeId::new)
    }

    fn tell(versions: &mut Versions, member: u64, answer: Result<Vec<u8>, ForwardError>) {
        let member = NodeId::new(member);
        versions.others.insert(member, PeerVersion::Asked { id: 7, at: Time::ZERO });
        let reply = |id| ForwardReply { id, first: 0, outcomes: vec![answer.clone().map(Bytes::from)] };
        assert!(!versions.answered(member, &reply(8)), "it answers another question");
        assert!(versions.answered(member, &reply(7)));
    }

    fn understands(versions: &mut Versions, member: u64, version: u32) {
        tell(versions, member, Ok(version.to_le_bytes().to_vec()));
    }

    #[test]
    fn the_group_uses_the_lowest_version_that_all_members_understand() {
        let mut versions = Versions::new(5, 1);
        assert_eq!(versions.next(others()), None, "no member has answered");
        understands(&mut versions, 2, 4);
        assert_eq!(versions.next(others()), None, "one has not");
        understands(&mut versions, 3, 3);
        assert_eq!(versions.next(others()), Some(3));
        assert_eq!(versions.next([NodeId::new(2)]), Some(4), "the other one was removed");
        assert_eq!(versions.next([]), Some(5), "this node is alone");
        versions.appended = 3;
        assert_eq!(versions.next(others()), None, "it is in the log already");
        versions.leader_changed();
        assert!(versions.applied(3) && !versions.applied(3));
        understands(&mut versions, 2, 3);
        understands(&mut versions, 3, 3);
        assert_eq!(versions.next(others()), None, "it is in use");
    }

    #[test]
    fn a_member_that_is_away_or_has_come_back_keeps_the_version_as_it_is() {
        let mut versions = Versions::new(2, 1);
        understands(&mut versions, 2, 2);
        understands(&mut versions, 3, 2);
        versions.forget(NodeId::new(3));
        assert_eq!(versions.next(others()), None);
        understands(&mut versions, 3, 1);
        assert_eq!(versions.next(others()), None, "it runs an older build now");
    }

    /// A build that does not know versions of commands answers that it does not lead, or mistakes the question for a
    /// request for the read index.
    #[test]
    fn a_build_without_versions_understands_version_0() {
        for answer in [Err(ForwardError::NotLeader { leader: None }), Ok(vec![0; 16]), Ok(Vec::new())] {
            let mut versions = Versions::new(1, 0);
            understands(&mut versions, 2, 1);
            tell(&mut versions, 3, answer);
            assert_eq!(versions.next(others()), None);
            assert!(!versions.must_ask(NodeId::new(3), Time::from_millis(60_000)));
        }
    }

    #[test]
    fn a_question_is_repeated_after_a_second() {
        let mut versions = Versions::new(1, 0);
        let member = NodeId::new(2);
        assert!(versions.must_ask(member, Time::ZERO));
        versions.others.insert(member, PeerVersion::Asked { id: 7, at: Time::ZERO });
        assert!(!versions.must_ask(member, Time::from_millis(999)));
        assert!(versions.must_ask(member, Time::from_millis(1_000)));
    }
}
