//! Digests of the state, with which the members of a group find out whether they still agree.

use std::fmt;
use std::io::{self, Write};

use serde::Serialize;
use xxhash_rust::xxh3::Xxh3;

use super::machine::StateMachine;
use super::panics::catch_panic;
use crate::encoding::{StateHash, hash_state, to_json};

/// Returns false when the group has stopped, which must not wait for the digest of a large state.
type IsNeeded<'a> = &'a (dyn Fn() -> bool + Sync);
/// Turns a stored command into text.
pub(crate) type ShowCommand = fn(&[u8]) -> String;
type Compute = dyn FnOnce(IsNeeded<'_>) -> io::Result<StateHash> + Send;

/// The state at one moment, which another thread hashes while later commands are applied. A state machine returns it from
/// [`StateMachine::digest`].
pub struct Digest {
    compute: Box<Compute>,
    is_lenient: bool,
    pub(crate) show_command: ShowCommand,
}

impl Digest {
    /// Hashes what serde writes for a copy of the state, or of the parts that matter.
    ///
    /// The order of items counts in tuples, arrays, slices, `Vec` and `VecDeque`. It does not count in other collections, so
    /// a `HashMap` or a `HashSet` causes no false alarm.
    pub fn of(state: impl Serialize + Send + 'static) -> Self {
        Self::new(Box::new(|is_needed| hash_state(state, is_needed)))
    }

    /// Hashes the bytes that `write` writes, for example the rows that a read transaction sees. Equal states must give the
    /// same bytes in the same order, which the files of a database do not.
    pub fn of_bytes(write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static) -> Self {
        Self::new(Box::new(|is_needed| {
            let mut out = HashWriter(Xxh3::new(), is_needed);
            write(&mut out).map(|()| StateHash::opaque(out.0.digest()))
        }))
    }

    /// Returns the same digest, but one that does not make its program [strict](crate::HostBuilder::strict).
    #[must_use]
    pub fn lenient(self) -> Self {
        Self { is_lenient: true, ..self }
    }

    /// Returns the same digest, with the function that shows a stored command in the [report](crate::handle::FirstDifference) of a
    /// difference. That is for commands with encoded parts.
    #[must_use]
    pub fn showing_commands(self, show: fn(&[u8]) -> String) -> Self {
        Self { show_command: show, ..self }
    }

    /// Computes both digests on this thread, and returns whether they are equal.
    pub fn equals(self, other: Self) -> bool {
        let [own, other] = [self, other].map(|digest| digest.compute(&|| true).ok().map(|hash| hash.whole));
        own.is_some() && own == other
    }

    fn new(compute: Box<Compute>) -> Self {
        Self { compute, is_lenient: false, show_command: |stored| to_json(stored, &|_, _| None) }
    }

    /// Returns the machine's own digest, or else that of what serde saves of it. A panic in the user's code makes the digest fail.
    pub(crate) fn of_machine<S: StateMachine>(machine: &S) -> Self {
        Self::or_failure(catch_panic(|| machine.digest().or_else(|| machine.digest_by_serde())))
    }

    fn or_failure(digest: io::Result<Option<Self>>) -> Self {
        let digest = digest.and_then(|digest| digest.ok_or_else(|| io::Error::other("the state machine gives none")));
        digest.unwrap_or_else(|error| Self::new(Box::new(|_| Err(error))))
    }

    pub(crate) fn makes_strict(&self) -> bool {
        !self.is_lenient
    }

    pub(crate) fn compute(self, is_needed: IsNeeded<'_>) -> io::Result<StateHash> {
        catch_panic(|| (self.compute)(is_needed))?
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
