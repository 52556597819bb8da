//! Judges whether a start founds a cluster, and with which members. This is pure code.
//!
//! A host cannot tell a first start from a lost or unmounted disk, so an empty directory is no reason to found. Only the caller's
//! order is. A directory of a founded cluster refuses that order, so no program can give it at every start, and still work.
//!
//! The directory remembers the order. So a founder that has stopped before it has met all others goes on with or without it.

use raft_actor_core::NodeId;

use crate::log_storage::Identity;
use crate::log_storage::directory::DiskOrigin;
use crate::transport::Founding;

/// When a host founds a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bootstrap {
    /// It only completes a founding that its directory has begun.
    Never,
    /// It founds now, and refuses to start if its cluster is founded.
    Now,
    /// It founds with its peers whenever its directory is empty, unless it joins. This is for clusters whose data is expendable.
    IfEmpty,
    /// It founds alone, and starts as usual if its cluster is founded. The order is an operator's request, or a file in the data
    /// directory, so a start on a lost disk does not have it.
    AloneUnlessFounded,
}

/// The first members of a host's cluster, as far as the host takes part in its founding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Founders {
    /// The host waits to be added, or has been added.
    Unknown,
    ThisHost,
    Peers,
}

/// The options of a host that concern the founding.
#[derive(Debug, Clone, Copy)]
pub(super) struct BootstrapOptions {
    pub(super) bootstrap: Bootstrap,
    pub(super) joins: bool,
    pub(super) has_peers: bool,
    pub(super) is_among_peers: bool,
}

impl BootstrapOptions {
    /// Returns the founders. `stored` is `None` for an empty directory.
    pub(super) fn founders(self, stored: Option<(&Identity, &DiskOrigin)>) -> Founders {
        match self.bootstrap {
            Bootstrap::Now if self.joins || !self.has_peers => Founders::ThisHost,
            Bootstrap::AloneUnlessFounded => Founders::ThisHost,
            Bootstrap::IfEmpty if self.joins => Founders::Unknown,
            Bootstrap::Now | Bootstrap::IfEmpty => Founders::Peers,
            Bootstrap::Never => {
                let Some((identity, origin)) = stored else { return Founders::Unknown };
                // Only a founder is ever unconfirmed.
                let is_founder = !identity.confirmed || origin.founding_includes(identity.directory);
                if origin.founded_alone && !identity.has_log {
                    Founders::ThisHost
                } else if is_founder && self.is_among_peers && !self.joins {
                    Founders::Peers
                } else {
                    Founders::Unknown
                }
            }
        }
    }
}

/// Returns whether a directory knows that its cluster is founded: it has founded it alone, has met all other founders, has heard a
/// leader, or comes from a restore or a recovery. The identity alone decides, so that a check without the log agrees with a start.
pub(super) fn is_founded(identity: &Identity, origin: &DiskOrigin) -> bool {
    match origin.founding {
        Founding::Pending => false,
        // A single founder stores its founding before its first entry.
        Founding::Directories(_) => identity.has_log,
        Founding::Unrecorded => identity.confirmed,
    }
}

/// Returns whether the founders that are left can elect a leader, if those in `waiting` were started without the order to found.
/// These have no first entry, so they give no vote before a leader has reached them.
pub(super) fn can_elect_without(waiting: &[NodeId], founders: usize) -> bool {
    2 * waiting.len() < founders
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::open_storage::identity_of_new_directory;
    use crate::transport::DirectoryId;

    const PEERS_ONLY: BootstrapOptions =
        BootstrapOptions { bootstrap: Bootstrap::Never, joins: false, has_peers: true, is_among_peers: true };

    fn new_directory(founders: &[u64]) -> (Identity, DiskOrigin) {
        let founders = founders.iter().copied().map(NodeId::new).collect();
        identity_of_new_directory("test", NodeId::new(1), DirectoryId(7), &founders, None)
    }

    #[test]
    fn without_the_order_only_a_begun_founding_goes_on() {
        assert_eq!(PEERS_ONLY.founders(None), Founders::Unknown);
        for (first_start, expected) in
            [(&[][..], Founders::Unknown), (&[1], Founders::ThisHost), (&[1, 2, 3], Founders::Peers)]
        {
            let (identity, origin) = new_directory(first_start);
            assert_eq!(PEERS_ONLY.founders(Some((&identity, &origin))), expected, "{first_start:?}");
            assert!(!is_founded(&identity, &origin), "a crash at this point allows the order again");
        }
    }

    #[test]
    fn host_that_joins_founds_alone() {
        let now = BootstrapOptions { bootstrap: Bootstrap::Now, ..PEERS_ONLY };
        assert_eq!(now.founders(None), Founders::Peers);
        assert_eq!(BootstrapOptions { joins: true, ..now }.founders(None), Founders::ThisHost);
    }
}
