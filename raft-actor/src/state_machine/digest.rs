//! Digests of the state, with which the members of a group find out whether they still agree.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_actor_core::LogIndex;
use serde::Serialize;
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

use super::background::start_in_background;
use super::runner::MachineRunner;
use super::{MachineError, StateMachine, panic_message};
use crate::encoding::hash_state;
use crate::envelope::MemberDigest;
use crate::executable::executable_hash;
use crate::member_recipient::MemberRecipient;

/// Maximum number of digests that a member computes at a time. Each may hold a copy of the state.
const COMPUTING_MAX: usize = 2;
/// Number of digests that a member remembers, for other members that ask late.
const REMEMBERED_MAX: usize = 8;

/// Returns false when the group has stopped, which must not wait for the digest of a large state.
type IsNeeded<'a> = &'a (dyn Fn() -> bool + Sync);
type Compute = dyn FnOnce(IsNeeded<'_>) -> io::Result<u64> + Send;

/// The state at one moment, which another thread hashes while later commands are applied. A state machine returns it from
/// [`StateMachine::digest`].
pub struct Digest(Box<Compute>);

impl Digest {
    /// Hashes what serde writes for a copy of the state, or of the parts that matter.
    ///
    /// The order of items counts in tuples, arrays, slices, `Vec` and `VecDeque`. It does not count in other collections, so
    /// a `HashMap` or a `HashSet` causes no false alarm.
    pub fn of(state: impl Serialize + Send + 'static) -> Self {
        Self(Box::new(|is_needed| hash_state(state, is_needed)))
    }

    /// Hashes the bytes that `write` writes, for example the rows that a read transaction sees. Equal states must give the
    /// same bytes in the same order, which the files of a database do not.
    pub fn of_bytes(write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static) -> Self {
        Self(Box::new(|is_needed| {
            let mut out = HashWriter(Xxh3::new(), is_needed);
            write(&mut out).map(|()| out.0.digest())
        }))
    }

    pub(crate) fn compute(self, is_needed: IsNeeded<'_>) -> io::Result<u64> {
        catch_panic(|| (self.0)(is_needed))?
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Digest").finish_non_exhaustive()
    }
}

struct HashWriter<'a>(Xxh3, IsNeeded<'a>);

impl Write for HashWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        if (self.1)() { Ok(bytes.len()) } else { Err(io::Error::other("the group has stopped")) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn catch_panic<T>(work: impl FnOnce() -> T) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| io::Error::other(panic_message(&*panic).to_owned()))
}

/// Tells the node that the state machine has reached the entry of a check.
pub(crate) struct CheckReached(pub(crate) LogIndex);

/// The latest digests of a member. Its state machine writes them, and its node reads them.
pub(crate) struct RecentDigests {
    by_index: Mutex<BTreeMap<LogIndex, MemberDigest>>,
    /// The end of the log when the member started. No member waits for the checks up to there any more.
    replays_through: LogIndex,
    node: MemberRecipient<CheckReached>,
}

impl RecentDigests {
    pub(crate) fn new(replays_through: LogIndex, node: MemberRecipient<CheckReached>) -> Self {
        Self { by_index: Mutex::default(), replays_through, node }
    }

    pub(crate) fn at(&self, index: LogIndex) -> Option<MemberDigest> {
        self.lock().get(&index).copied()
    }

    /// Records that a digest is being computed. Returns false if too many are.
    fn begin(&self, index: LogIndex) -> bool {
        let mut all = self.lock();
        let oldest_done = all.iter().find(|(_, digest)| **digest != MemberDigest::Pending).map(|(index, _)| *index);
        if let Some(oldest) = oldest_done.filter(|_| all.len() >= REMEMBERED_MAX) {
            all.remove(&oldest);
        }
        let has_capacity = all.values().filter(|digest| **digest == MemberDigest::Pending).count() < COMPUTING_MAX;
        all.insert(index, if has_capacity { MemberDigest::Pending } else { MemberDigest::Missing });
        has_capacity
    }

    /// `machine` identifies the type and the version of the state machine, because one program may contain several.
    fn compute(&self, index: LogIndex, digest: io::Result<Option<Digest>>, machine: u64) {
        let computed = digest.and_then(|digest| {
            let Some(digest) = digest else { return Ok(MemberDigest::Missing) };
            let hash = digest.compute(&|| self.node.is_running())?;
            Ok(MemberDigest::Ready { build: executable_hash()? ^ machine, hash })
        });
        if let Some(error) = computed.as_ref().err().filter(|_| self.node.is_running()) {
            tracing::warn!(%index, %error, "the digest of the state cannot be computed, so this member is not compared");
        }
        self.lock().insert(index, computed.unwrap_or(MemberDigest::Missing));
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<LogIndex, MemberDigest>> {
        // No user code runs under this lock, so continue with a poisoned mutex.
        self.by_index.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: StateMachine> MachineRunner<S> {
    /// Begins to compute the digest of the present state, at the entry of a check.
    pub(super) fn begin_digest(&mut self, index: LogIndex) -> Result<(), MachineError> {
        let Some(digests) = self.digests.as_ref().filter(|digests| index > digests.replays_through).map(Arc::clone)
        else {
            return Ok(());
        };
        // The read transaction of a database sees only what is committed.
        self.commit()?;
        let has_begun = digests.begin(index);
        digests.node.do_send(CheckReached(index));
        if has_begun {
            let (digest, guard) = (catch_panic(|| self.machine.digest()), self.existence_guard());
            let machine = xxh3_64_with_seed(std::any::type_name::<S>().as_bytes(), self.machine.version().into());
            let work = move || {
                digests.compute(index, digest, machine);
                drop(guard);
            };
            if self.saves_here { work() } else { start_in_background(Box::new(work)) }
        }
        Ok(())
    }
}
