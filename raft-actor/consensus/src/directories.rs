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
//! with its new disk.
//!
//! # Why this is safe
//!
//! All members count a server as a voter because of the same log entry, and that entry also names the server's disk.
//! Before that entry, no member counts the server, whichever disk it has. After that entry, every member counts the
//! server only with the recorded disk. If the entry is rolled back, so is its record of the disk. The old voters of a
//! joint configuration may have no record, but every decision then also needs a majority of the new voters, and all of
//! their disks are recorded.
//!
//! The founders of a cluster are not recorded in the first configuration, because it is written before they have
//! connected to each other. They learn each other's disks by other means, before any of them votes
//! ([`Start::suffrage`](crate::Start)). A server that joins later knows them from the configuration that gave it its
//! vote. A voter without a record, as a founder or because an earlier version wrote the configuration, counts with any
//! disk. Then the only protection is that this process's `RaftHost` decides which servers may connect.

use std::collections::BTreeMap;

use crate::{Configuration, DirectoryId, NodeId};

/// The ids of the disks: this member's own, and for each server the one that it had when it last connected.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Directories {
    own: Option<DirectoryId>,
    met: BTreeMap<NodeId, DirectoryId>,
}

impl Directories {
    pub(crate) fn new(id: NodeId, own: Option<DirectoryId>) -> Self {
        let mut met = BTreeMap::new();
        met.extend(own.map(|own| (id, own)));
        Self { own, met }
    }

    /// Records that a server has connected with this disk. Returns whether it had connected with another disk before.
    pub(crate) fn meet(&mut self, id: NodeId, directory: DirectoryId) -> bool {
        self.met.insert(id, directory).is_some_and(|before| before != directory)
    }

    /// Returns whether the votes and acknowledgements of server `id` must not count: the configuration records a disk
    /// for it, but the server has not connected with that disk, or has connected with another one since.
    pub(crate) fn is_other(&self, id: NodeId, configuration: &Configuration) -> bool {
        configuration.directories.get(&id).is_some_and(|recorded| self.met.get(&id) != Some(recorded))
    }

    /// Records in `configuration` the disks of all voters whose disk is known. Returns whether every voter now has a
    /// record. A member that was started without an id for its own disk records nothing and returns true, so that no
    /// membership change waits for records.
    pub(crate) fn record(&self, configuration: &mut Configuration) -> bool {
        if self.own.is_none() {
            return true;
        }
        for voter in &configuration.voters {
            if let Some(directory) = self.met.get(voter) {
                configuration.directories.entry(*voter).or_insert(*directory);
            }
        }
        configuration.voters.iter().all(|voter| configuration.directories.contains_key(voter))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{configuration, id};

    fn directories(met: &[(u64, u64)]) -> Directories {
        let mut directories = Directories::new(id(1), Some(DirectoryId(11)));
        met.iter().for_each(|(n, directory)| assert!(!directories.meet(id(*n), DirectoryId(*directory))));
        directories
    }

    #[test]
    fn all_voters_that_were_met_are_recorded_and_missing_ones_are_noticed() {
        let mut recorded = configuration([1, 2, 3]);
        assert!(!directories(&[(2, 22), (9, 99)]).record(&mut recorded), "server 3 was not met");
        assert_eq!(recorded.directories, [(id(1), DirectoryId(11)), (id(2), DirectoryId(22))].into());
        assert!(directories(&[(3, 33)]).record(&mut recorded));
        assert_eq!(recorded.directories.len(), 3);
    }

    #[test]
    fn a_recorded_disk_stays_when_another_one_is_met() {
        let mut recorded = configuration([1, 2]);
        directories(&[(2, 22)]).record(&mut recorded);
        let before = recorded.clone();
        let other = directories(&[(2, 23)]);
        other.record(&mut recorded);
        assert_eq!(recorded, before);
        assert!(other.is_other(id(2), &recorded) && !other.is_other(id(1), &recorded));
        assert!(directories(&[]).is_other(id(2), &recorded), "the server was not met with the recorded disk");
    }

    #[test]
    fn a_voter_without_a_recorded_disk_counts_with_any() {
        assert!(!directories(&[(2, 22)]).is_other(id(2), &configuration([1, 2])));
        let mut unknown = configuration([1, 2]);
        assert!(
            Directories::new(id(1), None).record(&mut unknown),
            "a member without a disk id records nothing and waits for nothing"
        );
        assert_eq!(unknown, configuration([1, 2]));
    }

    #[test]
    fn another_disk_is_noticed_once() {
        let mut directories = directories(&[(2, 22)]);
        assert!(!directories.meet(id(2), DirectoryId(22)));
        assert!(directories.meet(id(2), DirectoryId(23)));
        assert!(!directories.meet(id(2), DirectoryId(23)));
    }
}
