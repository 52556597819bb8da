//! Gives the files that root has written into a data directory to the owner of that directory.
//!
//! An operator runs `restore` and `recover` with `sudo`, and the node runs as a user of its own.

use std::path::Path;

#[cfg(unix)]
use raft_actor_server::internal::{PENDING_RESTORE_FILE, PROGRAM_FILE};

use super::errors::Failure;

/// Runs `work`, which writes into `data_dir`. If this process is root's, gives what it has written to the owner of the
/// directory, or of the nearest one above that existed before. Also returns a note if the files stay root's.
#[cfg(unix)]
pub(super) fn run_preserving_owner<T>(
    data_dir: &Path,
    work: impl FnOnce() -> Result<T, Failure>,
) -> Result<(T, String), Failure> {
    use std::os::unix::fs::MetadataExt;

    let absolute = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
    let owner = absolute.ancestors().find_map(|path| path.metadata().ok()).map(|found| (found.uid(), found.gid()));
    let is_data_dir = || ["identity", PENDING_RESTORE_FILE].iter().any(|name| data_dir.join(name).exists());
    let result = work();
    let owner = match owner {
        Some(owner) if rustix::process::geteuid().is_root() => owner,
        _ => return Ok((result?, String::new())),
    };
    // Work that has failed may have left files, too. But the directory may also be a wrong one, which must stay as it is.
    let given = match owner {
        (0, _) => false,
        _ => is_data_dir() && data_dir.canonicalize().and_then(|path| change_owner(&path, owner)).is_ok(),
    };
    let chown = super::command_line::CommandLine::program("chown").fixed("-R").path("USER:", data_dir);
    let note = format!("The files belong to root. If the node runs as another user: {chown}\n");
    let done = result?;
    if owner.0 != 0 && !given && is_data_dir() {
        return Err(super::errors::incomplete(format!(
            "the data is written, but its owner could not be changed. {}",
            note.trim_end()
        )));
    }
    Ok((done, if given { String::new() } else { note }))
}

#[cfg(not(unix))]
pub(super) fn run_preserving_owner<T>(
    _: &Path,
    work: impl FnOnce() -> Result<T, Failure>,
) -> Result<(T, String), Failure> {
    Ok((work()?, String::new()))
}

/// Changes the owner of a data directory, and of those files of root in it that a node writes. Follows no links.
#[cfg(unix)]
fn change_owner(path: &Path, (user, group): (u32, u32)) -> std::io::Result<()> {
    use std::os::unix::fs::{MetadataExt, lchown};

    let is_of_node = |name: &str| {
        ["identity", "lock", "wal", "snapshots", PROGRAM_FILE, PENDING_RESTORE_FILE, "before-recovery-", "evidence-"]
            .iter()
            .any(|prefix| name.starts_with(prefix))
    };
    let mut open = vec![path.to_owned()];
    while let Some(next) = open.pop() {
        let found = next.symlink_metadata()?;
        if found.is_dir() {
            for entry in next.read_dir()? {
                let entry = entry?;
                if next != path || is_of_node(&entry.file_name().to_string_lossy()) {
                    open.push(entry.path());
                }
            }
        }
        if found.uid() == 0 {
            lchown(&next, Some(user), Some(group))?;
        }
    }
    Ok(())
}
