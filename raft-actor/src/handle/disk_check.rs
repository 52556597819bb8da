//! Checks whether the disk of a data directory responds, by writing and syncing a small file there.

use std::fmt;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use tokio::sync::watch;

use crate::log_storage::disk::Disk;

const FILE_NAME: &str = "disk-check";

/// Why the check of a host's disk has failed.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum DiskCheckError {
    /// The disk refuses to write.
    #[error("cannot write {}: {source}", path.display())]
    #[non_exhaustive]
    Refused {
        /// The file that the check writes.
        path: PathBuf,
        /// The error that the operating system reported for the check's file.
        source: Arc<io::Error>,
    },
    /// The operating system could not start a thread for the check.
    #[error("no thread can be started to check the disk: {source}")]
    #[non_exhaustive]
    Thread {
        /// The error that the operating system reported instead of starting the thread.
        source: Arc<io::Error>,
    },
}

/// Checks one disk. Clones share a check that is in progress.
#[derive(Clone)]
pub(crate) struct DiskCheck {
    shared: Arc<DiskCheckState>,
}

struct DiskCheckState {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// Set while a check is in progress, so that a disk that hangs blocks only one thread.
    is_running: AtomicBool,
    /// The error of the last check. `None` if it succeeded.
    outcome: watch::Sender<Option<Arc<io::Error>>>,
}

impl DiskCheck {
    pub(crate) fn new(disk: Arc<dyn Disk>, data_dir: &Path) -> Self {
        let path = data_dir.join(FILE_NAME);
        let outcome = watch::Sender::new(None);
        Self { shared: Arc::new(DiskCheckState { disk, path, is_running: AtomicBool::new(false), outcome }) }
    }

    /// Checks the disk, and waits until it responds, without a time limit.
    pub(crate) async fn check(&self) -> Result<(), DiskCheckError> {
        let mut outcome = self.shared.outcome.subscribe();
        if !self.shared.is_running.swap(true, Ordering::AcqRel) {
            let shared = Arc::clone(&self.shared);
            // Do not use a thread of the runtime. A runtime waits for all its threads when it ends, and this one may
            // wait for the disk for ever.
            let thread = thread::Builder::new().name("disk-check".to_owned()).spawn(move || shared.run());
            if let Err(error) = thread {
                self.shared.is_running.store(false, Ordering::Release);
                return Err(DiskCheckError::Thread { source: Arc::new(error) });
            }
        }
        // Waiting for the outcome fails only if the channel's sender was dropped, and `self` holds that sender.
        let _ = outcome.changed().await;
        match outcome.borrow().clone() {
            Some(source) => Err(DiskCheckError::Refused { path: self.shared.path.clone(), source }),
            None => Ok(()),
        }
    }
}

impl DiskCheckState {
    fn run(&self) {
        let error = self.write().err().map(Arc::new);
        self.is_running.store(false, Ordering::Release);
        self.outcome.send_replace(error);
    }

    fn write(&self) -> io::Result<()> {
        let file = match self.disk.open(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => self.disk.create(&self.path)?,
            opened => opened?,
        };
        file.write_at(b"Written now and then to see whether the disk confirms it.\n", 0)?;
        file.sync_data()
    }
}

impl fmt::Debug for DiskCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiskCheck").field("path", &self.shared.path).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::log_storage::disk::RealDisk;

    fn disk_check_in(directory: &Path) -> DiskCheck {
        DiskCheck::new(Arc::new(RealDisk), directory)
    }

    #[actix_rt::test]
    async fn disk_check_fails_only_if_writes_fail() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let check = disk_check_in(directory.path());
        check.check().await.expect("it takes writes");
        check.check().await.expect("it still does");
        let missing = disk_check_in(&directory.path().join("missing")).check().await.expect_err("nowhere").to_string();
        assert!(missing.contains("cannot write") && missing.contains("missing"), "{missing}");
    }

    #[actix_rt::test]
    async fn hung_disk_blocks_only_one_thread() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let check = disk_check_in(directory.path());
        // Pretend that a check is in progress that never ends.
        check.shared.is_running.store(true, Ordering::Release);
        assert!(check.check().now_or_never().is_none());
        assert!(!directory.path().join(FILE_NAME).exists(), "no second thread has written it");
    }
}
