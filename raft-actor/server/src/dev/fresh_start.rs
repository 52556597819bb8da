//! The option `--fresh`, which deletes the data of earlier runs, and the advice that names it.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use raft_actor::StartError;
use raft_actor::internal::DataDirectory;
use raft_actor::log_storage::LogError;

use crate::application::Application;
use crate::data_dir::{PENDING_RESTORE_FILE, PROGRAM_FILE, STATE_DIRECTORY};
use crate::failure::Failure;
use crate::options::name_clashes::prefixed;
use crate::options::{DEV_CLUSTER, FRESH, NODES_MAX};

const IDENTITY_FILE: &str = "identity";
const LOCK_FILE: &str = "lock";
/// What a node creates in its directory. The identity and the lock come last, so that `--fresh` can finish an interrupted deletion.
const NODE_FILES: [&str; 9] = [
    STATE_DIRECTORY,
    "snapshots",
    "wal",
    "disk-check",
    PENDING_RESTORE_FILE,
    PROGRAM_FILE,
    "identity.tmp",
    IDENTITY_FILE,
    LOCK_FILE,
];
/// How the names of the files begin that hold a state from before a repair.
const BEFORE_REPAIR: &str = "before-repair-";

/// Returns the sentence that ends each message about data that this build cannot use.
pub(crate) fn advice(application: &Application, data_dir: &Path) -> String {
    let data_dir = data_dir.display();
    let is_renamed = application.renamed_options.iter().any(|name| name == FRESH);
    let fresh = if is_renamed { prefixed(FRESH) } else { FRESH.to_owned() };
    format!(
        "For a fresh start, run dev with --{fresh}, which deletes the nodes' data in {data_dir}, or with another --data-dir"
    )
}

/// Deletes the data of all nodes. Deletes nothing if a node runs, or if a directory belongs to another program or cluster.
pub(super) fn delete_data(application: &Application, data_dir: &Path) -> Result<(), Failure> {
    let paths = Vec::from_iter((1..=u64::from(NODES_MAX)).map(|id| (id, data_dir.join(id.to_string()))));
    let mut locked = Vec::new();
    // A directory without an identity holds nothing that a node has stored.
    for (id, path) in paths.iter().filter(|(_, path)| path.join(IDENTITY_FILE).exists()) {
        application.record().check_owns(path)?;
        locked.push(lock_own(*id, path).map_err(|error| Failure::Start { id: *id, source: StartError::Log(error) })?);
    }
    for directory in &locked {
        let path = directory.path();
        delete_node_files(path).map_err(|source| Failure::Directory { path: path.to_owned(), source })?;
    }
    // The next start counts the directories. One that has other files stays.
    paths.iter().for_each(|(_, path)| drop(fs::remove_dir(path)));
    Ok(())
}

/// Locks a directory, and checks that it belongs to this node of `dev`.
fn lock_own(id: u64, path: &Path) -> Result<DataDirectory, LogError> {
    let directory = DataDirectory::open(path)?;
    directory.identity().map_or(Ok(()), |identity| identity.check_owner(path, id.into(), DEV_CLUSTER))?;
    Ok(directory)
}

fn delete_node_files(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(BEFORE_REPAIR) {
            fs::remove_file(entry.path())?;
        }
    }
    NODE_FILES.iter().try_for_each(|name| delete(&directory.join(name)))
}

/// Deletes a file or a directory, if it exists. It follows no symbolic link.
fn delete(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}
