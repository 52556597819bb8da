//! Ties each voter to the disk with which it got its vote. These are pure functions.
//!
//! A member's votes and acknowledgements are promises, and the member remembers them on its disk. A member that comes
//! back under the same id with an empty disk has forgotten all of them: it could vote a second time in a term, or for a
//! candidate that lacks entries which the member had acknowledged. So every disk has an id, a [`DirectoryId`], and the
//! configuration records it for each voter. The log entry that makes a server a voter also records the id of its disk.
//! The leader learned that id when the server connected ([`Input::Met`](crate::Input::Met)). From then on:
//!
//! - A member that finds another disk recorded under its id neither votes nor campaigns.
//! - Replies from a server whose disk differs from the recorded one are ignored. They count towards no election,
//!   commit, read, lease or contact with a quorum. Its *requests* are still handled, because our own configuration may
//!   be outdated: the server may have been removed and added again since.
//!
//! A server that has lost its disk can vote again only after membership changes: it is removed, and then added again
//! with its new disk. Learners are tied to no disk, because they promise nothing that counts.
//!
//! The first members of a group are not recorded in its first configuration, because that is written before they have
//! connected to each other. Until a later configuration records them, both sides apply a rule of their own:
//!
//! - The other members count such a voter only with the disk to which their hosts have [bound](crate::Raft::bind) it in
//!   this group. A host stores that disk when it first meets the voter.
//! - A disk that has [joined](crate::Raft::set_joined) the group is not the disk of a first member. So while its log
//!   names it as a voter without a record, it neither votes nor campaigns, and acknowledges only committed entries. This
//!   protects members that have never met the old disk. Its answers to heartbeats still confirm the reads of such a
//!   member while that leads.
//!
//! A new disk may also found the group again by mistake. It then takes itself for the first member, and counts its own
//! vote. So a leader sends no entries to a [replaced](DiskBindings::is_replaced) voter, and members ignore its candidacy
//! unless its log is newer than their own, as it is once it was added again.
//!
//! # Why this is safe
//!
//! All members count a server as a voter because of the same log entry, and that entry also names the server's disk.
//! Before that entry, no member counts the server, whichever disk it has. After that entry, every member counts the
//! server only with the recorded disk. If the entry is rolled back, so is its record of the disk.
//!
//! A voter gets another disk only after a configuration was committed in which it has no vote. A member that lacks this
//! configuration still counts the voter. If it knows the old disk, it ignores the new one. If not, the voter is a first
//! member, and the new disk refuses its vote in any case: either its log still ends before that configuration, and it has
//! joined, or its log is newer than the candidate's (§5.4.1).

use std::collections::BTreeMap;

use crate::{Configuration, DirectoryId, NodeId};

/// The ids of the disks: this member's own, and for each server the one that it had when it last connected.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct DiskBindings {
    own: Option<DirectoryId>,
    met: BTreeMap<NodeId, DirectoryId>,
    /// The disks with which servers count as long as they are voters without a record.
    bound: BTreeMap<NodeId, DirectoryId>,
    /// Whether this member's disk has joined the group, so that it is not the disk of a first member.
    pub(crate) has_joined: bool,
}

impl DiskBindings {
    pub(crate) fn new(id: NodeId, own: Option<DirectoryId>) -> Self {
        let mut met = BTreeMap::new();
        met.extend(own.map(|own| (id, own)));
        Self { own, met, ..Self::default() }
    }

    /// Records that a server has connected with this disk. Returns whether it had connected with another disk before.
    pub(crate) fn record_connection(&mut self, id: NodeId, directory: DirectoryId) -> bool {
        self.met.insert(id, directory).is_some_and(|before| before != directory)
    }

    /// Sets the disk with which a server counts as long as it is a voter without a record.
    pub(crate) fn bind(&mut self, id: NodeId, directory: DirectoryId) {
        self.bound.insert(id, directory);
    }

    /// Returns whether the votes and acknowledgements of server `id` must not count: it is a voter that is tied to a
    /// disk, but it has not connected with that disk, or has connected with another one since.
    pub(crate) fn has_other_disk(&self, id: NodeId, configuration: &Configuration) -> bool {
        let tied = configuration.directories.get(&id).or_else(|| self.bound.get(&id));
        tied.is_some_and(|tied| self.met.get(&id) != Some(tied)) && configuration.is_voter(id)
    }

    /// Returns whether server `id` is a voter that has connected with another disk than the one to which it is tied.
    /// Always `false` if the driver binds no disks: it then relies on a new disk never founding the group.
    pub(crate) fn is_replaced(&self, id: NodeId, configuration: &Configuration) -> bool {
        self.bound.contains_key(&id) && self.met.contains_key(&id) && self.has_other_disk(id, configuration)
    }

    /// Returns whether `configuration` gives this member, `own`, the vote of a first member whose disk it is not.
    pub(crate) fn has_vote_of_founder(&self, own: NodeId, configuration: &Configuration) -> bool {
        self.has_joined && configuration.is_voter(own) && !configuration.directories.contains_key(&own)
    }

    /// Records in `configuration` the disks of all voters whose disk is known. A server that gets its vote with this
    /// configuration is recorded with the disk that has caught up, whichever disk it had as a voter before.
    ///
    /// Returns whether every voter now has a record. A member that was started without an id for its own disk records
    /// nothing and returns true, so that no membership change waits for records.
    pub(crate) fn record(&self, configuration: &mut Configuration) -> bool {
        if self.own.is_none() {
            return true;
        }
        for voter in &configuration.voters {
            let is_promoted = configuration.is_joint() && !configuration.voters_outgoing.contains(voter);
            let tied = configuration.directories.remove(voter).or_else(|| self.bound.get(voter).copied());
            let directory = tied.filter(|_| !is_promoted).or_else(|| self.met.get(voter).copied());
            configuration.directories.extend(directory.map(|directory| (*voter, directory)));
        }
        configuration.voters.iter().all(|voter| configuration.directories.contains_key(voter))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{configuration, id};

    fn directories(met: &[(u64, u64)]) -> DiskBindings {
        let mut directories = DiskBindings::new(id(1), Some(DirectoryId(11)));
        met.iter().for_each(|(n, directory)| assert!(!directories.record_connection(id(*n), DirectoryId(*directory))));
        directories
    }

    #[test]
    fn voter_disks_are_recorded_or_reported_missing() {
        let mut recorded = configuration([1, 2, 3]);
        assert!(!directories(&[(2, 22), (9, 99)]).record(&mut recorded), "server 3 was not met");
        assert_eq!(recorded.directories, [(id(1), DirectoryId(11)), (id(2), DirectoryId(22))].into());
        assert!(directories(&[(3, 33)]).record(&mut recorded));
        assert_eq!(recorded.directories.len(), 3);
    }

    #[test]
    fn recorded_disk_is_not_replaced_by_another() {
        let mut recorded = configuration([1, 2]);
        directories(&[(2, 22)]).record(&mut recorded);
        let before = recorded.clone();
        let other = directories(&[(2, 23)]);
        other.record(&mut recorded);
        assert_eq!(recorded, before);
        assert!(other.has_other_disk(id(2), &recorded) && !other.has_other_disk(id(1), &recorded));
        assert!(directories(&[]).has_other_disk(id(2), &recorded), "the server was not met with the recorded disk");
    }

    #[test]
    fn unbound_voter_counts_with_any_disk() {
        assert!(!directories(&[(2, 22)]).has_other_disk(id(2), &configuration([1, 2])));
        let mut unknown = configuration([1, 2]);
        let is_complete = DiskBindings::new(id(1), None).record(&mut unknown);
        assert!(is_complete, "a member without a disk id records nothing and waits for nothing");
        assert_eq!(unknown, configuration([1, 2]));
    }

    #[test]
    fn initial_member_is_recorded_with_its_bound_disk() {
        let (mut directories, mut first) = (directories(&[(2, 23)]), configuration([1, 2]));
        directories.bind(id(2), DirectoryId(22));
        assert!(directories.has_other_disk(id(2), &first));
        directories.record(&mut first);
        assert_eq!(first.directories[&id(2)], DirectoryId(22));
        directories.record_connection(id(2), DirectoryId(22));
        assert!(!directories.has_other_disk(id(2), &configuration([1, 2])));
    }

    #[test]
    fn learner_is_promoted_with_disk_that_caught_up() {
        let mut directories = directories(&[(2, 23)]);
        directories.bind(id(2), DirectoryId(22));
        let old = [(id(2), DirectoryId(22))].into();
        let demoted = Configuration { learners: [id(2)].into(), directories: old, ..configuration([1]) };
        assert!(!directories.has_other_disk(id(2), &demoted));
        let (voters_outgoing, old) = (demoted.voters, demoted.directories);
        let mut joint = Configuration { voters_outgoing, directories: old, ..configuration([1, 2]) };
        assert!(directories.record(&mut joint));
        assert_eq!(joint.directories[&id(2)], DirectoryId(23));
    }

    #[test]
    fn joined_disk_never_votes_as_initial_member() {
        let (mut directories, mut first) = (directories(&[(2, 22)]), configuration([1, 2]));
        assert!(!directories.has_vote_of_founder(id(1), &first), "it has founded the group");
        directories.has_joined = true;
        assert!(directories.has_vote_of_founder(id(1), &first));
        assert!(!directories.has_vote_of_founder(id(1), &configuration([2])), "it was removed");
        directories.record(&mut first);
        assert!(!directories.has_vote_of_founder(id(1), &first), "it was added again");
    }

    #[test]
    fn changed_disk_is_reported_once() {
        let mut directories = directories(&[(2, 22)]);
        assert!(!directories.record_connection(id(2), DirectoryId(22)));
        assert!(directories.record_connection(id(2), DirectoryId(23)));
        assert!(!directories.record_connection(id(2), DirectoryId(23)));
    }
}
