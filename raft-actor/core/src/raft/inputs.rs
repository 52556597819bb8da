//! Passes each kind of [`Input`] to the role or the rule that it concerns.

use super::Raft;
use crate::role::{RoleState, Transition};
use crate::{
    DiskInput, Effect, Effects, IdentityInput, Input, LeaderInput, MachineInput, MembershipRefusal, Message, PeerInput,
    PreVote, PreVoteReply, ProposalOutcome, ReadId, ReadKind, RequestVote, RequestVoteReply, SnapshotInput,
    TransferOutcome, TransferRefusal, election,
};

impl Raft {
    /// Returns whether this input wakes a quiescent group. AppendEntries, snapshots and replies to them are handled by
    /// the roles, and an unreachable follower matters only to the leader.
    fn is_woken_by(&self, input: &Input) -> bool {
        match input {
            Input::Received { from, message } => match message {
                Message::AppendEntries(_) | Message::InstallSnapshot(_) | Message::AppendEntriesReply(_) => false,
                // A removed server that missed its removal may ask for votes for ever, and the leader may not see those
                // requests. So only a member wakes the group, or a server that could be elected.
                Message::PreVote(PreVote { last, .. }) | Message::RequestVote(RequestVote { last, .. }) => {
                    self.log().configuration().is_member(*from) || election::is_up_to_date(*last, self.log().last())
                }
                // A quiescent member does not ask for votes, so these replies answer an old request. They matter only
                // if they carry a later term. If any other reply woke a follower, it would wait for its leader, which
                // stays quiescent, and then campaign.
                Message::PreVoteReply(PreVoteReply { term, granted }) => !granted && *term > self.term(),
                Message::RequestVoteReply(RequestVoteReply { term, .. }) => *term > self.term(),
                Message::TimeoutNow(_) => true,
            },
            Input::Propose { .. }
            | Input::Read { .. }
            | Input::ChangeMembership { .. }
            | Input::TransferLeadership { .. }
            | Input::Woken
            | Input::Machine(MachineInput::CannotApply) => true,
            Input::Peer(PeerInput::Unreachable(peer) | PeerInput::PeerProcessEnded(peer)) => {
                self.leader().is_some_and(|leader| leader == self.id() || leader == *peer)
            }
            Input::Deadline
            | Input::Committed { .. }
            | Input::Persisted(_)
            | Input::Applied(_)
            | Input::Snapshot(_)
            | Input::Disk(_)
            | Input::Machine(MachineInput::CanApply | MachineInput::FarBehind(_))
            | Input::Peer(PeerInput::HostSilent(_) | PeerInput::FollowerNotice { .. } | PeerInput::Precedence { .. })
            | Input::Identity(_)
            | Input::Leader(_) => false,
        }
    }

    /// Processes one input. An error means that this member's own node has reported something impossible.
    #[inline]
    pub(super) fn handle_input(&mut self, input: Input, effects: &mut Effects) -> Result<(), String> {
        if self.is_woken_by(&input) {
            self.role.wake(&mut self.common);
        }
        let common = &mut self.common;
        match input {
            Input::Deadline => {
                common.expire_transfer(effects);
                common.note_pending_vote();
                let transition = match &mut self.role {
                    RoleState::Follower(follower) => follower.on_deadline(common, effects).into(),
                    RoleState::Candidate(candidate) => candidate.on_deadline(common).into(),
                    RoleState::Leader(leader) => leader.on_deadline(common, effects).into(),
                };
                self.change_role(transition, effects);
            }
            Input::Received { from, message } => self.receive(from, message, effects),
            Input::Propose { id, commands } => match &mut self.role {
                RoleState::Leader(leader) => leader.propose(common, id, commands, effects),
                RoleState::Follower(_) | RoleState::Candidate(_) => {
                    let outcome = ProposalOutcome::NotLeader { leader: self.leader() };
                    effects.push(Effect::Proposed { id, outcome });
                }
            },
            Input::ChangeMembership { id, membership } => match &mut self.role {
                RoleState::Leader(leader) => leader.change_membership(common, id, membership, effects),
                RoleState::Follower(_) | RoleState::Candidate(_) => {
                    let refusal = MembershipRefusal::NotLeader { leader: self.leader() };
                    effects.push(Effect::MembershipChange { id, outcome: Err(refusal) });
                }
            },
            Input::TransferLeadership { id, to } => match &mut self.role {
                RoleState::Leader(leader) => leader.transfer_leadership(common, id, to, effects),
                RoleState::Follower(_) | RoleState::Candidate(_) => {
                    let refusal = TransferRefusal::NotLeader { leader: self.leader() };
                    effects.push(Effect::Transfer { id, outcome: TransferOutcome::Refused(refusal) });
                }
            },
            Input::Read { id, kind } => self.handle_read(id, kind, effects),
            Input::Committed { term, through } => match &self.role {
                // Ignore the commit index of another term's leader, because its log may differ from this one (§5.3).
                RoleState::Follower(_) if term == common.term() => common.note_leader_commit(through),
                RoleState::Follower(_) | RoleState::Candidate(_) | RoleState::Leader(_) => {}
            },
            Input::Persisted(seq) => {
                common.note_pending_vote();
                let confirmed = common.outbox.confirm(seq, effects);
                confirmed.map_err(|never| format!("storage confirmed {seq}, ordered was {}", never.ordered))?;
                if let RoleState::Candidate(candidate) = &mut self.role {
                    let transition = candidate.on_persisted(common).into();
                    self.change_role(transition, effects);
                }
            }
            Input::Applied(index) => {
                if index > common.apply_ordered {
                    return Err(format!("state machine applied {index}, ordered was {}", common.apply_ordered));
                }
                common.applied = common.applied.max(index);
                self.take_snapshot_if_due(effects);
            }
            Input::Woken => self.stop_campaign_unless_applying(effects),
            Input::Snapshot(input) => self.handle_snapshot_input(input, effects)?,
            Input::Disk(input) => self.handle_disk_input(input),
            Input::Machine(input) => self.handle_machine_input(input, effects),
            Input::Peer(input) => self.handle_peer_input(input, effects),
            Input::Identity(input) => self.handle_identity_input(input, effects),
            Input::Leader(input) => self.handle_leader_input(input, effects),
        }
        Ok(())
    }

    fn handle_read(&mut self, id: ReadId, kind: ReadKind, effects: &mut Effects) {
        let common = &mut self.common;
        match &mut self.role {
            RoleState::Leader(leader) => match kind {
                ReadKind::AskAll => leader.read(common, id),
                ReadKind::AskNearest => leader.read_for_client(common, id),
                ReadKind::ByLease => leader.read_by_lease(common, id, effects),
                ReadKind::ForFollower { from, term } => leader.read_for_follower(common, id, (from, term), effects),
            },
            RoleState::Follower(_) | RoleState::Candidate(_) => {
                effects.push(Effect::ReadRefused { id, leader: self.leader() });
            }
        }
    }

    fn handle_snapshot_input(&mut self, input: SnapshotInput, effects: &mut Effects) -> Result<(), String> {
        let common = &mut self.common;
        match input {
            SnapshotInput::Requested => self.take_snapshot(effects),
            SnapshotInput::Lost => self.replace_snapshot(effects),
            SnapshotInput::Taken(snapshot) => self.snapshot_taken(snapshot, effects)?,
            SnapshotInput::Failed => common.compaction.snapshot_failed(common.applied),
            SnapshotInput::Installed(position) => self.snapshot_installed(position, effects)?,
            SnapshotInput::Postpone(log_bytes_min) => common.compaction.counted_bytes_min = log_bytes_min,
            SnapshotInput::Size(bytes) => common.compaction.snapshot_bytes = bytes,
        }
        Ok(())
    }

    fn handle_disk_input(&mut self, input: DiskInput) {
        let common = &mut self.common;
        match input {
            DiskInput::Space(level) => {
                if std::mem::replace(&mut common.space.level, level) != level {
                    common.space.set_allowance(common.settings.uncommitted_bytes_max / 2);
                }
            }
            DiskInput::FullDiskAllowance(bytes) => common.space.set_allowance(bytes),
            DiskInput::LogTailLimit(bytes_max) => common.compaction.tail_bytes_max = bytes_max,
        }
    }

    fn handle_machine_input(&mut self, input: MachineInput, effects: &mut Effects) {
        match input {
            MachineInput::CannotApply => {
                self.common.can_apply = false;
                self.stop_campaign_unless_applying(effects);
            }
            MachineInput::CanApply => self.common.can_apply = true,
            MachineInput::FarBehind(is_far_behind) => self.common.is_far_behind = is_far_behind,
        }
    }

    /// A leader that cannot apply the log needs no such rule: it hands over its leadership at the end of the step.
    fn stop_campaign_unless_applying(&mut self, effects: &mut Effects) {
        if !self.common.can_apply && matches!(self.role, RoleState::Candidate(_)) {
            self.change_role(Transition::BecomeFollower, effects);
        }
    }

    fn handle_peer_input(&mut self, input: PeerInput, effects: &mut Effects) {
        let common = &mut self.common;
        match input {
            PeerInput::Unreachable(peer) => match &mut self.role {
                RoleState::Leader(leader) => leader.on_peer_unreachable(peer),
                // Only a leader sends entries, so this report is about an earlier leadership of this member.
                RoleState::Follower(_) | RoleState::Candidate(_) => common.identities.forget_readiness(peer),
            },
            PeerInput::PeerProcessEnded(host) => match &mut self.role {
                RoleState::Follower(follower) => {
                    common.identities.forget_readiness(host);
                    follower.on_peer_exit(host, common);
                }
                RoleState::Leader(leader) => leader.on_peer_unreachable(host),
                // A candidate already asks for votes, so it does not matter that the process of a leader has ended.
                RoleState::Candidate(_) => {}
            },
            PeerInput::HostSilent(host) => match &mut self.role {
                RoleState::Follower(follower) => follower.on_host_silent(host, common),
                RoleState::Leader(leader) => leader.on_host_silent(host, common),
                // A candidate is never quiescent.
                RoleState::Candidate(_) => {}
            },
            PeerInput::FollowerNotice { from, term, notice } => self.receive_notice(from, term, notice, effects),
            PeerInput::Precedence { from, precedence } => {
                let members = common.log().configuration().members();
                common.precedences.record(from, precedence, common.now, |id| members.contains(&id));
            }
        }
    }

    fn handle_identity_input(&mut self, input: IdentityInput, effects: &mut Effects) {
        let common = &mut self.common;
        match input {
            IdentityInput::Met { peer, directory } => {
                common.precedences.on_peer_connected(peer);
                if peer != common.id && common.identities.meet(peer, directory) {
                    match &mut self.role {
                        RoleState::Leader(leader) => leader.on_peer_disk_changed(peer),
                        RoleState::Follower(_) if common.leader_of_term() == Some(peer) => {
                            common.leave_leader_if_blank();
                        }
                        // Votes that the peer gave with its old disk stay valid.
                        RoleState::Follower(_) | RoleState::Candidate(_) => {}
                    }
                }
            }
            IdentityInput::Introduced { from, introduction } => {
                if from != common.id {
                    common.identities.keep_introduction(from, introduction);
                    common.update_identities();
                    self.act_on_identities(effects);
                }
            }
            IdentityInput::DiskBound { peer, directory } => {
                if peer != common.id {
                    common.identities.bind(peer, directory);
                }
                self.act_on_identities(effects);
            }
            IdentityInput::Joined(has_joined) => {
                common.identities.has_joined = has_joined;
                self.act_on_identities(effects);
            }
            IdentityInput::ReplacesDisk => common.identities.replaces_disk = true,
            IdentityInput::GroupIsNew => {
                common.identities.searches_group = false;
                self.act_on_identities(effects);
            }
            IdentityInput::MayVote => {
                if !common.suffrage {
                    common.suffrage = true;
                    common.election_timer.restart(common.now);
                    common.expire_timer_if_only_voter();
                }
            }
        }
    }

    fn handle_leader_input(&mut self, input: LeaderInput, effects: &mut Effects) {
        let common = &mut self.common;
        match (input, &mut self.role) {
            // This also holds for the member's later leaderships.
            (LeaderInput::CheckPresenceBeforePromotions, _) => common.checks_presence = true,
            // The others concern only the present leadership.
            (_, RoleState::Follower(_) | RoleState::Candidate(_)) => {}
            (LeaderInput::NextChangeOrigin(origin), RoleState::Leader(leader)) => leader.set_change_origin(origin),
            (LeaderInput::Successor { voter, rank }, RoleState::Leader(leader)) => leader.rank_successor(voter, rank),
            (LeaderInput::EntriesProgress { peer, at }, RoleState::Leader(leader)) => {
                leader.record_entries_progress(peer, at.min(common.now));
            }
            (LeaderInput::CheckReplication, RoleState::Leader(leader)) => {
                let transition = leader.check_replication(common).into();
                self.change_role(transition, effects);
            }
        }
    }
}
