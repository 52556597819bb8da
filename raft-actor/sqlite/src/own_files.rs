//! Locks the directory of a database, and writes the database again if its files are deleted while it is open.
//!
//! The writer goes on with deleted files, but new connections do not find them, so queries and snapshots would fail. A start needs
//! neither file, because it builds a missing database from the snapshot and the log.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

use crate::Sqlite;
use crate::machine::{COPIES, FILE, WAL_FILE};
use crate::snapshots::{copy, open_scratch};

const LOCK_FILE: &str = "lock";
/// The index of SQLite's log.
const SHM_FILE: &str = "state.db-shm";
/// Number of commits between two attempts to write the database again.
const COMMITS_PER_ATTEMPT: u32 = 1_000;

/// The locked directory of a database.
pub(crate) struct OwnFiles {
    lock: File,
    /// The inodes of the database and of SQLite's log, as the writer has opened them.
    ids: [Option<u64>; 2],
    commits_until_attempt: u32,
}

impl OwnFiles {
    pub(crate) fn lock(directory: &Path) -> io::Result<Self> {
        let lock = File::create(directory.join(LOCK_FILE))?;
        lock.try_lock().map_err(|error| {
            io::Error::other(format!("{} is in use by another process: {error}", directory.display()))
        })?;
        Ok(Self { lock, ids: [None; 2], commits_until_attempt: 0 })
    }

    /// Call this when the writer has opened the database.
    pub(crate) fn remember(&mut self, directory: &Path) {
        self.ids = [FILE, WAL_FILE].map(|name| inode(&directory.join(name)).ok());
    }

    /// A new connection creates an empty log in place of a deleted one, so the name alone proves nothing.
    fn are_lost(&self, directory: &Path) -> bool {
        [FILE, WAL_FILE].into_iter().zip(self.ids).any(|(name, opened)| match (opened, inode(&directory.join(name))) {
            (None, _) => false,
            (Some(opened), Ok(present)) => opened != present,
            (Some(_), Err(error)) => error.kind() == ErrorKind::NotFound,
        })
    }
}

impl Drop for OwnFiles {
    /// Closing the file would not do, because a child process that is just starting has it open too.
    fn drop(&mut self) {
        drop(self.lock.unlock());
    }
}

impl Sqlite {
    /// Writes the database again if one of its files was deleted. No transaction may be open.
    pub(crate) fn restore_lost_files(&mut self) {
        if self.files.commits_until_attempt > 0 {
            self.files.commits_until_attempt -= 1;
        } else if self.files.are_lost(&self.directory) {
            let restored = self.write_files_again();
            let directory = self.directory.display();
            match restored {
                Ok(()) => {
                    crate::log::warn!("the database in {directory} was deleted while it ran, and was written again")
                }
                Err(error) => {
                    self.files.commits_until_attempt = COMMITS_PER_ATTEMPT;
                    crate::log::error!(%error,
                        "the database in {directory} was deleted while it ran, and cannot be written again. Stop this node, move that \
                         directory away, and start the node again. It then builds the database from its snapshot and its log");
                }
            }
        }
    }

    fn write_files_again(&mut self) -> io::Result<()> {
        // Create no parent, because a data directory that was deleted as a whole must stay empty.
        for directory in [self.directory.clone(), self.directory.join(COPIES)] {
            ignoring(ErrorKind::AlreadyExists, fs::create_dir(directory))?;
        }
        if !self.directory.join(LOCK_FILE).try_exists()? {
            let mut locked = OwnFiles::lock(&self.directory)?;
            std::mem::swap(&mut self.files.lock, &mut locked.lock);
        }
        let scratch = self.space.begin_copy(self.space.used_bytes(), false)?;
        let whole = scratch.file(FILE);
        let copied =
            open_scratch(&whole).and_then(|mut target| copy(self.writer.db(), &mut target, &|| scratch.measure()));
        copied.map_err(io::Error::other)?;
        File::open(&whole)?.sync_all()?;
        // The database goes first, so that a crash never leaves it without its log, or the copy with the old log. SQLite removes no
        // file when it closes a database that has lost its name.
        for name in [FILE, WAL_FILE, SHM_FILE] {
            ignoring(ErrorKind::NotFound, fs::remove_file(self.directory.join(name)))?;
        }
        File::open(&self.directory)?.sync_all()?;
        fs::rename(&whole, self.directory.join(FILE))?;
        self.writer.reopen(false).map_err(io::Error::other)?;
        self.files.remember(&self.directory);
        Ok(())
    }
}

fn ignoring(kind: ErrorKind, outcome: io::Result<()>) -> io::Result<()> {
    outcome.or_else(|error| if error.kind() == kind { Ok(()) } else { Err(error) })
}

#[cfg(unix)]
fn inode(path: &Path) -> io::Result<u64> {
    fs::metadata(path).map(|found| std::os::unix::fs::MetadataExt::ino(&found))
}

/// Other systems do not delete a file that SQLite has open.
#[cfg(not(unix))]
fn inode(_: &Path) -> io::Result<u64> {
    Err(ErrorKind::Unsupported.into())
}
