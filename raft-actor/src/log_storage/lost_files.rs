//! Which files of its next start a running host lacks. The host looks for them (`host/file_watch.rs`), and its members and handles read
//! the result here.

use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

/// A file beside those of the library, which a program's next start needs.
#[derive(Debug, Clone)]
pub enum ProgramFile {
    /// The host writes this file in its data directory again.
    Own {
        /// Its name in the data directory.
        name: &'static str,
        /// All its bytes.
        content: Vec<u8>,
    },
    /// Only the operator can put this file back. It also counts as lost while it is empty.
    OfOperator(PathBuf),
}

/// The files that one check has missed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LostFiles {
    /// The host tries to write these again.
    pub(crate) own: Vec<PathBuf>,
    pub(crate) of_operator: Vec<PathBuf>,
}

impl LostFiles {
    pub(crate) fn count(&self) -> usize {
        self.own.len() + self.of_operator.len()
    }

    /// Returns what is lost and what to do. `None` if nothing is lost.
    pub(crate) fn describe(&self) -> Option<String> {
        let (path, advice) = match self.of_operator.first() {
            Some(path) => (path, "Put the file back, unless the next start gets other options"),
            None => (
                self.own.first()?,
                "It tries to write the file again, so wait a few seconds. If that fails, its log says why. Keep it running, make a \
                 backup (raftctl backup), and free some space or correct the permissions",
            ),
        };
        let others = if self.count() > 1 { format!(" (one of {} files)", self.count()) } else { String::new() };
        Some(format!(
            "it has lost {}{others}, and may not start again. {advice}; see docs/reference/METRICS.md#file-lost",
            path.display()
        ))
    }
}

/// The checks of one host, which are numbered from 1.
#[derive(Debug, Default)]
pub(crate) struct FileChecks {
    state: Mutex<ChecksState>,
    /// Lets the next check begin early.
    pub(crate) wanted: Notify,
}

#[derive(Debug, Default)]
struct ChecksState {
    begun: u64,
    ended: u64,
    /// The result of the check that has ended last.
    lost: LostFiles,
    of_program: Vec<ProgramFile>,
}

impl FileChecks {
    fn lock(&self) -> MutexGuard<'_, ChecksState> {
        // No panic can leave the state half changed, so continue with a poisoned mutex.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, file: ProgramFile) {
        self.lock().of_program.push(file);
    }

    /// Begins a check, and returns the program's files that it has to look for.
    pub(crate) fn begin(&self) -> Vec<ProgramFile> {
        let mut state = self.lock();
        state.begun += 1;
        state.of_program.clone()
    }

    /// Ends the check, and returns the result of the one before.
    pub(crate) fn end(&self, lost: LostFiles) -> LostFiles {
        let mut state = self.lock();
        state.ended = state.begun;
        std::mem::replace(&mut state.lost, lost)
    }

    /// Asks for a check that begins after this call, and returns its number.
    pub(crate) fn request(&self) -> u64 {
        let number = self.lock().begun + 1;
        self.wanted.notify_one();
        number
    }

    /// Returns the result once the check with this number has ended. A known loss does not wait, because copying a file may take long.
    pub(crate) fn result_of(&self, number: u64) -> Option<LostFiles> {
        let state = self.lock();
        (state.ended >= number || state.lost.count() > 0).then(|| state.lost.clone())
    }

    pub(crate) fn lost_count(&self) -> usize {
        self.lock().lost.count()
    }
}
