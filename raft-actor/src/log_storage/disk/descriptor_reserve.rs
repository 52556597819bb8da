//! Keeps file descriptors in reserve for the log.
//!
//! All parts of a process share one limit of open files. If a server accepts connections until that limit is reached,
//! the log could not open its next file, although the disk works.

use std::fs::File;
use std::io::{self, PipeReader};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::io::{FdFlags, dup2, fcntl_setfd};

use super::real::{RealDisk, RealFile, retry_waiter};
use super::{Disk, DiskFile, Lock};

/// Number of descriptors in reserve. A new log file takes one permanently and another one briefly. The last descriptor
/// is never given away, because it is duplicated to refill the reserve.
const RESERVED: usize = 9;

/// How long to wait for other parts of the process to close a file when the reserve is empty, and the maximum number of
/// waits.
const PAUSE: Duration = Duration::from_millis(100);
const PAUSES: u32 = 100;

/// The machine's file system, for a host in a process whose other parts may use up all file descriptors.
#[derive(Debug, Default)]
pub(crate) struct HostDisk {
    reserve: Arc<DescriptorReserve>,
}

/// Open descriptors whose only purpose is to be closed when the log needs one.
#[derive(Debug, Default)]
struct DescriptorReserve {
    kept: Mutex<Vec<PipeReader>>,
}

/// Returns whether the process or the machine has reached its limit of open files.
pub(in crate::log_storage) fn is_open_file_limit_error(error: &io::Error) -> bool {
    const ENFILE: i32 = 23;
    const EMFILE: i32 = 24;
    matches!(error.raw_os_error(), Some(ENFILE | EMFILE))
}

impl DescriptorReserve {
    fn descriptors(&self) -> MutexGuard<'_, Vec<PipeReader>> {
        // No panic can leave the list half changed, so continue with a poisoned mutex.
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Refills the reserve of file descriptors, as far as the limit of open files allows.
    fn refill(&self) {
        let mut kept = self.descriptors();
        while kept.len() < RESERVED {
            let another = match kept.last() {
                Some(one) => one.try_clone(),
                // Use a pipe, because it can be opened without a file name.
                None => io::pipe().map(|(reader, _)| reader),
            };
            let Ok(another) = another else { return };
            kept.push(another);
        }
    }

    /// Closes a file, and keeps its descriptor if the reserve is not full. No other part of the process can take the
    /// descriptor in between, because `dup2` closes the file and reuses its number in one step.
    fn close_into_reserve(&self, file: File) {
        let mut kept = self.descriptors();
        let mut descriptor = OwnedFd::from(file);
        if kept.len() < RESERVED
            && let Some(one) = kept.last()
            && dup2(one, &mut descriptor).is_ok()
        {
            // Started programs should not inherit the descriptor. If this call fails, they do, which is harmless.
            let _ = fcntl_setfd(&descriptor, FdFlags::CLOEXEC);
            kept.push(descriptor.into());
        }
    }

    /// Takes a descriptor from the reserve, so that the caller can close it.
    fn take_one(&self) -> Option<PipeReader> {
        let mut kept = self.descriptors();
        if kept.len() > 1 { kept.pop() } else { None }
    }

    /// Runs `open`, which needs a descriptor. If there is none, closes one of the reserve and tries again. If the
    /// reserve is empty, `pause` waits for other parts of the process to close a file, and returns whether to try
    /// again.
    fn open_fd<T>(&self, mut open: impl FnMut() -> io::Result<T>, mut pause: impl FnMut() -> bool) -> io::Result<T> {
        let mut has_warned = false;
        loop {
            match open() {
                Err(error) if is_open_file_limit_error(&error) => {
                    if !std::mem::replace(&mut has_warned, true) {
                        crate::log::warn!(%error, "the log needs a file descriptor, and this process has none left: raise \
                            its limit of open files (ulimit -n), or let it accept fewer connections");
                    }
                    let spare = self.take_one();
                    if spare.is_none() && !pause() {
                        return Err(error);
                    }
                }
                other => {
                    self.refill();
                    return other;
                }
            }
        }
    }
}

impl HostDisk {
    fn open_fd<T>(&self, open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        self.reserve.open_fd(open, retry_waiter(PAUSE, PAUSES))
    }

    fn file(&self, file: RealFile) -> Box<dyn DiskFile> {
        Box::new(HostFile { file: Some(file), reserve: Arc::clone(&self.reserve) })
    }
}

impl Disk for HostDisk {
    fn create_directory(&self, path: &Path) -> io::Result<()> {
        self.open_fd(|| RealDisk.create_directory(path))
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        self.open_fd(|| RealDisk.list(directory))
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.open_fd(|| RealFile::create(path)).map(|file| self.file(file))
    }

    fn create_ahead(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        RealFile::create(path).map(|file| self.file(file))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.open_fd(|| RealFile::open(path)).map(|file| self.file(file))
    }

    fn open_to_read(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.open_fd(|| RealFile::open_to_read(path)).map(|file| self.file(file))
    }

    fn open_without_waiting(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        RealDisk.open(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealDisk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove(path)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        let directory = self.open_fd(|| File::open(directory))?;
        let synced = directory.sync_all();
        self.reserve.close_into_reserve(directory);
        synced
    }

    fn free_bytes(&self, directory: &Path) -> io::Result<Option<u64>> {
        RealDisk.free_bytes(directory)
    }

    fn check_writable(&self, directory: &Path) -> io::Result<()> {
        RealDisk.check_writable(directory)
    }

    fn is_special(&self, path: &Path) -> bool {
        RealDisk.is_special(path)
    }

    fn is_missing(&self, path: &Path) -> bool {
        RealDisk.is_missing(path)
    }

    fn may_lose_files(&self) -> bool {
        true
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        self.open_fd(|| RealDisk.lock(path))
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.open_fd(|| RealDisk.link(from, to))
    }
}

/// An open file. When it is closed, its descriptor refills the reserve if needed.
#[derive(Debug)]
struct HostFile {
    /// The open file. `None` only while this value is being dropped.
    file: Option<RealFile>,
    reserve: Arc<DescriptorReserve>,
}

impl HostFile {
    fn file(&self) -> &RealFile {
        self.file.as_ref().expect("it is open until it is dropped")
    }
}

impl Drop for HostFile {
    fn drop(&mut self) {
        if let Some(RealFile { file, .. }) = self.file.take() {
            self.reserve.close_into_reserve(file);
        }
    }
}

impl DiskFile for HostFile {
    fn length(&self) -> io::Result<u64> {
        self.file().length()
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file().read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.file().write_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file().sync_data()
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.file().allocate(length)
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.file().truncate(length)
    }

    fn is_named(&self, path: &Path) -> Option<bool> {
        self.file().is_named(path)
    }
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd;

    use super::*;

    fn out_of_descriptors_error() -> io::Error {
        io::Error::from_raw_os_error(24)
    }

    #[test]
    fn descriptor_reserve_is_used_and_refilled() {
        let reserve = DescriptorReserve::default();
        reserve.refill();
        let open = || {
            if reserve.descriptors().len() == RESERVED {
                Err(out_of_descriptors_error())
            } else {
                Ok(reserve.descriptors().len())
            }
        };
        let left = reserve.open_fd(open, || unreachable!("nobody need wait")).expect("there is a reserve");
        assert_eq!(left, RESERVED - 1);
        assert_eq!(reserve.descriptors().len(), RESERVED);
    }

    #[test]
    fn closed_file_refills_descriptor_reserve_first() {
        let reserve = DescriptorReserve::default();
        reserve.refill();
        drop(reserve.take_one());
        let file = tempfile::tempfile().expect("a file");
        let number = file.as_raw_fd();
        reserve.close_into_reserve(file);
        let kept = reserve.descriptors();
        assert_eq!((kept.len(), kept.last().map(AsRawFd::as_raw_fd)), (RESERVED, Some(number)));
    }

    #[test]
    fn empty_descriptor_reserve_waits_a_bounded_time() {
        let reserve = DescriptorReserve::default();
        let mut attempts = 0;
        let mut pauses = 0;
        let open = || {
            attempts += 1;
            if attempts < 3 { Err(out_of_descriptors_error()) } else { Ok(()) }
        };
        reserve.open_fd(open, || true).expect("the third attempt succeeds");
        reserve.descriptors().clear();
        let error = reserve.open_fd(
            || Err::<(), _>(out_of_descriptors_error()),
            || {
                pauses += 1;
                pauses < 5
            },
        );
        assert!(is_open_file_limit_error(&error.expect_err("there never is one")));
        assert_eq!(pauses, 5);
    }

    #[test]
    fn only_descriptor_exhaustion_is_retried() {
        let mut attempts = 0;
        let open = || {
            attempts += 1;
            Err::<(), _>(io::ErrorKind::PermissionDenied.into())
        };
        DescriptorReserve::default()
            .open_fd(open, || unreachable!("nobody need wait"))
            .expect_err("it stays forbidden");
        assert_eq!(attempts, 1);
    }
}
