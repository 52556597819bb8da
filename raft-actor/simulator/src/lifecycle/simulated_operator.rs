//! Adds servers to a growing cluster, and replaces lost disks, as `docs/operate/RECOVERY.md` and `docs/guide/GROUPS.md` describe.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::task::Poll;
use std::time::Duration;

use raft_actor::consensus::NodeId;

use super::{ForeignDiskOrigin, LifecycleEvent, OperatorRequest};
use crate::event_loop::Engine;

/// How long a change of the members may take before the operator gets a timeout.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a server runs with the wrong options or the wrong volume, in microseconds.
const MISTAKE_US: RangeInclusive<u64> = 2_000_000..=9_000_000;
/// How long the operator forgets a group after a disk was replaced, in microseconds.
const FORGOTTEN_US: RangeInclusive<u64> = 5_000_000..=20_000_000;

/// The work in progress.
#[derive(Default)]
pub(super) struct Operator {
    /// For each group that still grows, by its index: the number of voters that it is to have.
    grows: BTreeMap<usize, usize>,
    replacement: Option<DiskReplacement>,
    /// The change that each group was asked for.
    asked: BTreeMap<usize, (OperatorMemberChange, OperatorRequest<()>)>,
}

/// A server whose disk is being replaced.
struct DiskReplacement {
    node: NodeId,
    /// When the operator notices a mistake, empties the disk again and lets the server join.
    mistake_until_us: Option<u64>,
    /// Whether the server creates the groups that it has founded, instead of joining them.
    creates_groups: bool,
    /// The next change in each group that has not given the new disk its vote, and the earliest time for it.
    due: BTreeMap<usize, (OperatorMemberChange, u64)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OperatorMemberChange {
    Grow(NodeId),
    Remove(NodeId),
    Add(NodeId),
}

impl Operator {
    /// Returns the server whose disk is being replaced.
    pub(super) fn replaced_server(&self) -> Option<NodeId> {
        self.replacement.as_ref().map(|replacement| replacement.node)
    }

    /// Ends the growth, and lets nothing of a replacement wait any more.
    pub(super) fn skip_remaining_delays(&mut self) {
        self.grows.clear();
        if let Some(DiskReplacement { mistake_until_us, due, .. }) = &mut self.replacement {
            *mistake_until_us = mistake_until_us.and(Some(0));
            due.values_mut().for_each(|(_, from_us)| *from_us = 0);
        }
    }
}

impl Engine {
    /// Begins to add servers to each group until it has this many voters.
    pub(super) fn grow_to(&mut self, voters: u64) {
        let voters = usize::try_from(voters).expect("there are few servers");
        self.life.operator.grows = (0..self.groups.len()).map(|group| (group, voters)).collect();
    }

    /// Returns whether this server creates the groups that it has founded, although its disk was replaced.
    pub(crate) fn recreates_groups(&self, id: NodeId) -> bool {
        let replacement = self.life.operator.replacement.as_ref();
        replacement.is_some_and(|replacement| replacement.node == id && replacement.creates_groups)
    }

    /// Replaces the disk of a server, if the cluster can bear that. It is often the one that began the cluster alone.
    pub(crate) fn replace_disk(&mut self, victim: NodeId) {
        let (founders, _) = self.start_options(victim);
        let is_alone = founders.len() == 1;
        let id = if is_alone && self.life.chance.happens(500_000) { founders[0] } else { victim };
        if !self.has_majority_without(id) {
            return;
        }
        self.wipe(id);
        self.close_connections_of(id);
        self.situations.disk_replaced += 1;
        self.situations.disk_lost_after_restore_or_recovery += u64::from(self.recovered.is_some());
        let has_volume = self.setup.life.contains(&LifecycleEvent::SecondFounding) && self.life.chance.happens(600_000);
        let volume = if has_volume { self.life.volumes.get(&id).map(|volume| volume.fork()) } else { None };
        let founds = volume.is_none() && !self.start_options(id).1 && self.life.chance.happens(500_000);
        let is_mistake = founds || volume.is_some();
        let mistake_until_us = is_mistake.then(|| self.now_us() + self.life.chance.between(MISTAKE_US));
        if let Some(volume) = volume {
            self.insert_foreign_disk(id, ForeignDiskOrigin::EarlierFounding, volume);
        } else if !founds {
            self.configure_to_join(id);
        } else if is_alone {
            self.insert_foreign_disk(id, ForeignDiskOrigin::SecondFounder, self.node(id).disk.fork());
        }
        let creates_again = !is_mistake && self.setup.groups > 1 && self.life.chance.happens(300_000);
        if creates_again && self.groups.iter().any(|group| group.founders.len() > 1 && group.founders.contains(&id)) {
            self.situations.groups_created_again += 1;
            self.checks.on_groups_recreated(id);
        }
        // A group with one founder would begin a second time, and no host could know that.
        let creates_groups = founds || (creates_again && !is_alone);
        let from_us = if founds { mistake_until_us.unwrap_or(0) } else { 0 };
        self.begin_replacement(id, from_us, mistake_until_us, creates_groups);
        self.schedule_restart(id);
    }

    /// Plans the changes that give a server its vote in each of its groups, beginning at `from_us` or later.
    pub(super) fn begin_replacement(&mut self, node: NodeId, from_us: u64, mistake: Option<u64>, creates_groups: bool) {
        let now_us = self.now_us();
        let mut due = BTreeMap::new();
        let is_host = |group: &usize| self.groups[*group].runs_on(node);
        let groups: Vec<usize> = (0..self.groups.len()).filter(is_host).collect();
        let first = *self.life.chance.pick(&groups);
        for group in groups {
            // A learner has forgotten nothing that counted, so it need not be removed.
            let may_count = self.checks.may_be_voter(self.groups[group].id, node);
            let change = if may_count { OperatorMemberChange::Remove(node) } else { OperatorMemberChange::Add(node) };
            let is_forgotten = group != first && self.life.chance.happens(700_000);
            let waits_us = if is_forgotten { self.life.chance.between(FORGOTTEN_US) } else { 0 };
            due.insert(group, (change, from_us.max(now_us) + waits_us));
        }
        self.life.operator.asked.clear();
        self.life.operator.replacement = Some(DiskReplacement { node, mistake_until_us: mistake, creates_groups, due });
    }

    /// Looks at the answers, and asks for the next changes.
    pub(super) fn poll_operator(&mut self) {
        self.check_second_founders_stop();
        self.wipe_misstarted_server();
        for group in 0..self.groups.len() {
            self.with_group(group, Self::advance_group_change);
        }
        if let Some(done) = self.life.operator.replacement.take_if(|replacement| replacement.due.is_empty()) {
            let node = self.node_mut(done.node);
            node.is_wiped = false;
            node.has_lost_its_vote = false;
            self.situations.new_disk_got_its_votes += 1;
        }
    }

    /// Empties the disk of a server that was started in the wrong way, when it is time, and lets it join.
    fn wipe_misstarted_server(&mut self) {
        let Some(DiskReplacement { node, mistake_until_us: Some(until_us), .. }) = self.life.operator.replacement
        else {
            return;
        };
        if self.now_us() < until_us {
            return;
        }
        if !self.remove_foreign_disk(node) {
            self.wipe(node);
            self.close_connections_of(node);
        }
        self.configure_to_join(node);
        self.begin_replacement(node, 0, None, false);
        self.schedule_restart(node);
    }

    fn advance_group_change(&mut self) {
        let place = self.selected;
        let now_us = self.now_us();
        if !self.life.operator.asked.contains_key(&place)
            && let Some(change) = self.next_change()
        {
            self.request_change(change);
        }
        let Some((change, pending)) = self.life.operator.asked.get_mut(&place) else { return };
        let change = *change;
        let Poll::Ready(answer) = pending.poll(now_us) else { return };
        self.life.operator.asked.remove(&place);
        if answer.is_some() {
            self.on_change_done(change);
        }
    }

    fn next_change(&mut self) -> Option<OperatorMemberChange> {
        let place = self.selected;
        let now_us = self.now_us();
        if let Some(DiskReplacement { node, due, .. }) = &mut self.life.operator.replacement {
            if !self.groups[place].runs_on(*node) {
                due.remove(&place);
            }
            if let Some((change, _)) = due.get(&place).filter(|(_, from_us)| *from_us <= now_us) {
                return Some(*change);
            }
        }
        let wanted = *self.life.operator.grows.get(&place)?;
        let voters = self.checks.configuration(self.group().id).voters;
        let next = if voters.len() < wanted {
            self.intact_servers().into_iter().find(|id| !voters.contains(id))
        } else {
            None
        };
        if next.is_none() && voters.len() >= super::VOTERS_MIN {
            self.life.operator.grows.remove(&place);
            self.situations.grown_from_one_node += 1;
        }
        if voters.is_empty() || self.group().is_over {
            return None;
        }
        next.map(OperatorMemberChange::Grow)
    }

    /// Asks the leader to apply a change to the last committed membership.
    fn request_change(&mut self, change: OperatorMemberChange) {
        let Some(leader) = self.leader().and_then(|leader| self.handle(leader)) else { return };
        let committed = self.checks.configuration(self.group().id);
        let mut voters: BTreeSet<_> = committed.voters;
        let mut learners: BTreeSet<_> = committed.learners;
        let (OperatorMemberChange::Grow(id) | OperatorMemberChange::Remove(id) | OperatorMemberChange::Add(id)) =
            change;
        learners.remove(&id);
        match change {
            OperatorMemberChange::Grow(_) | OperatorMemberChange::Add(_) => voters.insert(id),
            OperatorMemberChange::Remove(_) => voters.remove(&id),
        };
        let answer = leader.with_timeout(CHANGE_TIMEOUT).change_membership(self.membership(voters, learners));
        if change == OperatorMemberChange::Add(id) && self.is_added_for_the_first_time(id) {
            self.situations.old_volume_added += 1;
        }
        let pending = OperatorRequest::new(self.now_us(), async move { answer.await.ok().map(drop) });
        self.life.operator.asked.insert(self.selected, (change, pending));
    }

    fn on_change_done(&mut self, change: OperatorMemberChange) {
        if let OperatorMemberChange::Add(id) = change
            && self.is_foreign(id)
        {
            let what = format!("n{id} has the disk of another cluster, but was added{}", self.group().group_label());
            return self.checks.flag_violation("one_history", Some(id), what);
        }
        let Some(DiskReplacement { due, .. }) = &mut self.life.operator.replacement else { return };
        match change {
            OperatorMemberChange::Grow(_) => {}
            OperatorMemberChange::Remove(id) => drop(due.insert(self.selected, (OperatorMemberChange::Add(id), 0))),
            OperatorMemberChange::Add(_) => {
                due.remove(&self.selected);
                let is_partial = due.values().any(|(change, _)| matches!(change, OperatorMemberChange::Remove(_)));
                self.situations.new_disk_in_only_some_groups += u64::from(is_partial);
            }
        }
    }
}
