//! Plans the disk space for copies of the database. A commit that finds no space stops the member, while a copy that fails costs
//! nothing. So a copy begins only if it fits, and ends early if the disk fills up meanwhile.

#![expect(clippy::disallowed_methods, reason = "the clock only decides when the disk is measured")]

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{fs, thread};

use raft_actor::state_machine::{MachineStart, SpaceNeeds};
use rusqlite::{Connection, Error, ErrorCode, Result};
use tempfile::TempDir;

use crate::damage::DamageWatch;
use crate::machine::{COPIES, FILE, WAL_FILE};
use crate::writer::WAL_BYTES_KEPT;

/// Maximum size of the space that must remain after a copy. On a fuller disk, it is a quarter of the free space.
const MARGIN_BYTES_MAX: u64 = 16 << 20;
/// A disk is short of space if a snapshot would leave less than this.
const SHORT_BYTES: u64 = 128 << 20;
/// How long a copy waits for the space that another one has.
const COPY_WAIT: Duration = Duration::from_secs(60);
/// How long after the end of a copy more space may become free, because its snapshot replaces the old one and the log.
const CLEANUP_WAIT: Duration = Duration::from_secs(10);
/// Time between two attempts of a copy that waits.
const RETRY_AFTER: Duration = Duration::from_millis(20);
/// Time between two measurements of the disk during a `VACUUM`. Its steps are no measure, because rows may have any size.
const MEASURE_EVERY: Duration = Duration::from_millis(1);
/// Number of steps of a `VACUUM` between two looks at the clock.
const STEPS_PER_LOOK: i32 = 16;

/// The size of a database.
pub(crate) struct DatabaseSize {
    pub(crate) file_bytes: u64,
    /// The size without free pages, which a compact copy hardly exceeds.
    pub(crate) used_bytes: u64,
}

impl DatabaseSize {
    pub(crate) fn of(db: &Connection) -> Result<Self> {
        let number = |pragma| db.prepare_cached(pragma)?.query_row([], |row| row.get::<_, u32>(0)).map(u64::from);
        let pages = number("PRAGMA main.page_count")?;
        let free_pages = number("PRAGMA main.freelist_count")?;
        let page_bytes = number("PRAGMA main.page_size")?;
        Ok(Self { file_bytes: pages * page_bytes, used_bytes: pages.saturating_sub(free_pages) * page_bytes })
    }
}

/// The space of a database and its copies. Any thread can use it.
#[derive(Default)]
pub(crate) struct Space {
    copies: PathBuf,
    file_bytes: AtomicU64,
    used_bytes: AtomicU64,
    /// The space that the copies in progress have taken.
    held_bytes: AtomicU64,
    promises: Mutex<Promises>,
}

#[derive(Default)]
struct Promises {
    /// The space that the copies in progress may take.
    bytes: u64,
    last_ended_at: Option<Instant>,
}

impl Space {
    pub(crate) fn new(directory: &Path) -> Arc<Self> {
        Arc::new(Self { copies: directory.join(COPIES), ..Self::default() })
    }

    /// Records the size of the database. Within a transaction, this needs no system call.
    pub(crate) fn measure(&self, db: &Connection) -> Result<()> {
        let size = DatabaseSize::of(db)?;
        self.file_bytes.store(size.file_bytes, Relaxed);
        self.used_bytes.store(size.used_bytes, Relaxed);
        Ok(())
    }

    /// Lets the Raft log leave space for the copies.
    pub(crate) fn announce(self: &Arc<Self>, start: &mut MachineStart) {
        let space = Arc::clone(self);
        start.plan_space(move || {
            let mut needs = SpaceNeeds::default();
            needs.state_bytes = space.used_bytes();
            needs.scratch_bytes = space.file_bytes.load(Relaxed);
            needs.held_bytes = space.temporary_bytes();
            needs.owed_bytes = space.growth_bytes();
            // One is SQLite's log. The other is first the file that is loaded, and then the growth of the database.
            needs.load_copies = 2;
            needs
        });
    }

    pub(crate) fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Relaxed)
    }

    /// Returns by how much the file grows when SQLite's log is copied into it.
    fn growth_bytes(&self) -> u64 {
        fs::metadata(self.copies.with_file_name(FILE))
            .map_or(0, |file| self.file_bytes.load(Relaxed).saturating_sub(file.len()))
    }

    pub(crate) fn is_short(&self) -> bool {
        free_bytes(&self.copies) < self.file_bytes.load(Relaxed) + self.used_bytes() + SHORT_BYTES
    }

    /// Returns whether a quarter of the database's pages are free.
    pub(crate) fn is_worth_compacting(&self) -> bool {
        self.used_bytes() <= self.file_bytes.load(Relaxed) / 4 * 3
    }

    /// Returns the size of the copies, or else what SQLite's log has beyond its usual size. That log grows during a copy, and only
    /// later commits shorten it, so it must not be the reason to refuse them.
    fn temporary_bytes(&self) -> u64 {
        match self.held_bytes.load(Relaxed) {
            0 => fs::metadata(self.copies.with_file_name(WAL_FILE))
                .map_or(0, |log| log.len().saturating_sub(WAL_BYTES_KEPT)),
            held_bytes => held_bytes,
        }
    }

    /// Returns a directory for copies that take up to `bytes`, or an error of the kind `StorageFull`. Unless it `may_wait`
    /// for the space of another copy, the kind is `WouldBlock` in that case.
    pub(crate) fn begin_copy(self: &Arc<Self>, bytes: u64, may_wait: bool) -> io::Result<Arc<Scratch>> {
        let began_at = Instant::now();
        loop {
            let mut promises = self.promises();
            let owed_bytes = promises.bytes.saturating_sub(self.held_bytes.load(Relaxed));
            let free = free_bytes(&self.copies).saturating_sub(owed_bytes + self.growth_bytes());
            let margin = MARGIN_BYTES_MAX.min(free / 4);
            if bytes + margin <= free {
                let place = TempDir::new_in(&self.copies)?;
                promises.bytes += bytes;
                let promise = Promise { space: Arc::clone(self), bytes, held_bytes: AtomicU64::new(0) };
                return Ok(Arc::new(Scratch { place, promise, free_bytes_min: margin / 2 }));
            }
            let may_fit_soon =
                promises.bytes > 0 || promises.last_ended_at.is_some_and(|at| at.elapsed() < CLEANUP_WAIT);
            if !may_fit_soon || began_at.elapsed() >= COPY_WAIT {
                return Err(self.lack_of_space(bytes));
            }
            if !may_wait {
                return Err(io::Error::new(ErrorKind::WouldBlock, self.lack_of_space(bytes)));
            }
            drop(promises);
            thread::sleep(RETRY_AFTER);
        }
    }

    fn promises(&self) -> MutexGuard<'_, Promises> {
        self.promises.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lack_of_space(&self, bytes: u64) -> io::Error {
        let message = format!(
            "the disk has no space for copies of the database, which need {} MiB in {}; see docs/operate/OPERATING.md#a-full-disk",
            (bytes + MARGIN_BYTES_MAX).div_ceil(1 << 20),
            self.copies.display()
        );
        io::Error::new(ErrorKind::StorageFull, message)
    }
}

/// A directory for copies. Its fields are dropped in order, so the files are gone when the promise ends.
pub(crate) struct Scratch {
    place: TempDir,
    promise: Promise,
    free_bytes_min: u64,
}

/// The share of one [`Scratch`] in the sums of its [`Space`].
struct Promise {
    space: Arc<Space>,
    bytes: u64,
    held_bytes: AtomicU64,
}

impl Promise {
    fn hold(&self, bytes: u64) {
        self.space.held_bytes.fetch_add(bytes.wrapping_sub(self.held_bytes.swap(bytes, Relaxed)), Relaxed);
    }
}

impl Drop for Promise {
    fn drop(&mut self) {
        let mut promises = self.space.promises();
        self.hold(0);
        promises.bytes -= self.bytes;
        promises.last_ended_at = Some(Instant::now());
    }
}

impl Scratch {
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.place.path().join(name)
    }

    /// Records the size of the copies, and returns whether they may still grow.
    pub(crate) fn measure(&self) -> bool {
        let files = fs::read_dir(&self.place).into_iter().flatten().flatten();
        self.promise.hold(files.filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum());
        free_bytes(self.place.path()) >= self.free_bytes_min
    }

    /// Counts all promised space as taken, for a copy that goes into SQLite's log.
    pub(crate) fn hold_all(&self) {
        self.promise.hold(self.promise.bytes);
    }

    /// Interrupts the statements of this connection when the disk is nearly full.
    pub(crate) fn watch(self: &Arc<Self>, db: &mut Connection) -> Result<()> {
        let scratch = Arc::clone(self);
        let mut measured_at = Instant::now();
        let must_end = move || {
            if measured_at.elapsed() < MEASURE_EVERY {
                return false;
            }
            let has_space = scratch.measure();
            measured_at = Instant::now();
            !has_space
        };
        db.progress_handler(STEPS_PER_LOOK, Some(must_end))
    }

    /// Returns the error of a copy for the operator.
    pub(crate) fn describe(&self, error: Error, damage: &DamageWatch) -> io::Error {
        match error.sqlite_error_code() {
            Some(ErrorCode::OperationInterrupted | ErrorCode::DiskFull) => {
                self.promise.space.lack_of_space(self.promise.bytes)
            }
            _ => damage.stop_if_damaged(error),
        }
    }
}

/// A disk that does not tell its free space counts as unlimited.
#[cfg(unix)]
fn free_bytes(directory: &Path) -> u64 {
    use raft_actor::internal::disk::{Disk, RealDisk};
    RealDisk.free_bytes(directory).ok().flatten().unwrap_or(u64::MAX)
}

#[cfg(not(unix))]
fn free_bytes(_: &Path) -> u64 {
    u64::MAX
}
