//! Ties the log to its data directory.
//!
//! Members rely on the id of a directory for the votes and entries in its log. Another member's log has other votes, and
//! may lack entries. So an empty file in `wal/` has the ids of the node and of the directory in its name. Nothing in such
//! a file can be damaged, and earlier builds ignore it.

use std::io::{self};
use std::path::{Path, PathBuf};

use raft_actor_core::NodeId;

use super::DataDirectory;
use crate::log_storage::disk::{Disk, list_or_empty};
use crate::log_storage::error::io_error;
use crate::log_storage::{Identity, LogError, SalvagedGroup, SalvagedLog};

const PREFIX: &str = "owner-";

fn file_name(identity: &Identity) -> String {
    format!("{PREFIX}{}-{:016x}", identity.node, identity.directory.0)
}

fn node_in_file_name(file_name: &str) -> Option<NodeId> {
    let (node, _) = file_name.strip_prefix(PREFIX)?.split_once('-')?;
    node.parse().ok().map(NodeId::new)
}

/// Fails if the log at `path` was written in another directory than the one with this identity.
pub(super) fn check(disk: &dyn Disk, path: PathBuf, identity: &Identity) -> Result<(), LogError> {
    let owners = log_owners(disk, &path).map_err(io_error("list", &path))?;
    for (name, node) in owners {
        if name != file_name(identity) && !(node == identity.node && is_recovered_into(disk, &path, identity)?) {
            return Err(LogError::ForeignLog { path, node });
        }
    }
    Ok(())
}

/// Returns whether the log itself names this directory. A recovery gives the directory a new id, and records that in the
/// log. The file with the owner still has the old id if a crash or an earlier build has kept the recovery from renaming it.
fn is_recovered_into(disk: &dyn Disk, wal: &Path, identity: &Identity) -> Result<bool, LogError> {
    let names_it = |group: &SalvagedGroup| {
        group.configuration(group.last_index()).directories.get(&identity.node) == Some(&identity.directory)
    };
    Ok(SalvagedLog::read(disk, wal)?.groups.values().any(names_it))
}

impl DataDirectory {
    /// Fails if the log was written in another directory. A log that names no owner is accepted.
    pub(crate) fn check_log_owner(&self, identity: &Identity) -> Result<(), LogError> {
        check(self.disk.as_ref(), self.wal_path(), identity)
    }

    /// Records in the log, which must exist, that it belongs to this directory. A full disk must not keep the node from
    /// starting, so an error is only logged. The next start tries again.
    pub(crate) fn claim_log(&self, identity: &Identity) {
        if let Err(error) = self.set_log_owner(identity) {
            crate::log::warn!(%error, "cannot record in the log which data directory it belongs to");
        }
    }

    fn set_log_owner(&self, identity: &Identity) -> io::Result<()> {
        let path = self.wal_path();
        let own = file_name(identity);
        let owners = log_owners(self.disk.as_ref(), &self.wal_path())?;
        if owners.iter().any(|(name, _)| *name == own) {
            return Ok(());
        }
        owners.iter().try_for_each(|(name, _)| self.disk.remove(&path.join(name)))?;
        self.disk.sync_directory(&path)?;
        self.disk.create(&path.join(own))?;
        self.disk.sync_directory(&path)
    }
}

fn log_owners(disk: &dyn Disk, wal: &Path) -> io::Result<Vec<(String, NodeId)>> {
    let names = list_or_empty(disk, wal)?;
    Ok(names.into_iter().filter_map(|name| node_in_file_name(&name).map(|node| (name, node))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::{ClusterIncarnationId, DirectoryId};

    #[test]
    fn mutated_owner_names_are_ignored_or_round_trip() {
        let name_of = |node| file_name(&Identity::new(node, "shop", ClusterIncarnationId(1), DirectoryId(0xc0ffee)));
        let sample = name_of(NodeId::new(12));
        let mut accepted = 0;
        for bytes in crate::fuzz::mutations(&[sample.as_bytes()]) {
            let Some(node) = node_in_file_name(&String::from_utf8_lossy(&bytes)) else { continue };
            assert!(bytes.starts_with(PREFIX.as_bytes()));
            assert_eq!(node_in_file_name(&name_of(node)), Some(node));
            accepted += 1;
        }
        assert!(accepted > 0);
    }
}
