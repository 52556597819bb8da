//! Digests of the state, with which the members of a group find out whether they still agree.

use std::cell::Cell;
use std::fmt;
use std::io::{self, Write};

use serde::ser::{Error as _, Serialize, Serializer};
use xxhash_rust::xxh3::Xxh3;

use super::machine::StateMachine;
use super::panics::catch_panic;
use crate::encoding::{SizeInBuild, StateHash, ValueToHash, to_json};

/// Returns false when the group has stopped, which must not wait for the digest of a large state.
type IsNeeded<'a> = &'a (dyn Fn() -> bool + Sync);
/// Turns a stored command into text.
type ShowCommand = fn(&[u8]) -> String;
type HashBytes = dyn FnOnce(IsNeeded<'_>) -> io::Result<u64> + Send;

enum Content {
    Value(ValueToHash<'static>),
    Bytes(Box<HashBytes>),
}

/// The state at one moment, which another thread hashes while later commands are applied. A state machine returns it from
/// [`StateMachine::digest`].
///
/// ```
/// use raft_actor::{Digest, prelude::*};
///
/// #[replicated]
/// #[derive(Default)]
/// struct Door {
///     visits: u64,
///     shown_time: String,
/// }
///
/// #[handlers]
/// impl Door {
/// #   fn visit(&mut self) { self.visits += 1 }
///     #[state_machine]
///     fn digest(&self) -> Option<Digest> {
///         // The members may differ in `shown_time`, so no decision may depend on it.
///         Some(Digest::of(Self { shown_time: String::new(), ..self.clone() }))
///     }
/// }
/// # fn main() {}
/// ```
///
/// If your code saves a `HashMap` through a `Vec`, equal states have different digests. The members notice that by loading a copy
/// of the state several times. They then warn, and compare the values without the order of any list. Sort such a list to get the
/// full check back. Only lists get this treatment: if the order of a `HashMap` shows in a text or in [`of_bytes`](Self::of_bytes),
/// the checks report that the members have diverged.
///
/// Different digests count only between members that run the same executable. The members warn if the digests of two executables
/// keep differing for 15 seconds in which no node is upgraded, and sooner if there are more executables.
///
/// # What the comparison misses
/// Members with the same executable compare everything in the digest. A new build also compares its replay of the log with the
/// state that the previous build has recorded, but only in the fields that both builds have.
///
/// | case | what happens |
/// |---|---|
/// | A state has no digest, and [declares that](StateMachine::is_comparable) | Nothing is compared |
/// | `skip_serializing_if` leaves a field out in only one of two builds | After a crash, a difference in the other values of that field proves nothing, so the member warns and continues |
/// | The digest is [`of_bytes`](Self::of_bytes), or the state has more than 4 096 paths of fields | A different digest of another build proves nothing, so the member warns and continues. After a clean stop, a state that serde saves is still checked |
/// | A difference is more than 8 field names deep, in an `untagged` enum, or behind a key with named fields; or zero has replaced `None` | A build that also changes the state's fields or types can miss that difference |
/// | Messages and jobs wait in a shard of entities | Only their number is compared, and not their content |
/// | The data directory was last used by a release of this library that recorded no states | Its first replay is not checked |
/// | A state is on disk | It has no replay to check, because the database keeps the results. The first start of another executable takes a snapshot and drops the log, so that no member applies those commands again. The members are compared as usual, and also after each start |
pub struct Digest {
    content: Content,
    pub(crate) show_command: ShowCommand,
}

impl Digest {
    /// Hashes what serde writes for a copy of the state, or of the parts that matter.
    ///
    /// The order of items counts in tuples, arrays, slices, `Vec`, `VecDeque` and a `Feed`. It does not count in other collections, so
    /// a `HashMap` or a `HashSet` causes no false alarm.
    pub fn of(state: impl Serialize + Send + 'static) -> Self {
        Self::new(Content::Value(ValueToHash::new(state)))
    }

    /// Hashes the bytes that `write` writes, for example the rows that a read transaction sees. Equal states must give the
    /// same bytes in the same order, which the files of a database do not.
    pub fn of_bytes(write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static) -> Self {
        Self::new(Content::Bytes(Box::new(|is_needed| {
            let mut out = HashWriter(Xxh3::new(), is_needed);
            write(&mut out).map(|()| out.0.digest())
        })))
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

    fn new(content: Content) -> Self {
        Self { content, show_command: |stored| to_json(stored, &|_, _| None) }
    }

    /// Returns the machine's own digest, or else that of what serde saves of it. A panic in the user's code makes the digest fail.
    pub(crate) fn of_machine<S: StateMachine>(machine: &S) -> Self {
        Self::or_failure(catch_panic(|| machine.digest().or_else(|| machine.digest_by_serde())))
    }

    fn or_failure(digest: io::Result<Option<Self>>) -> Self {
        let digest = digest.and_then(|digest| digest.ok_or_else(|| io::Error::other("the state machine gives none")));
        digest.unwrap_or_else(|error| Self::new(Content::Bytes(Box::new(|_| Err(error)))))
    }

    pub(crate) fn compute(self, is_needed: IsNeeded<'_>) -> io::Result<StateHash> {
        catch_panic(|| match self.content {
            Content::Value(value) => value.hash(is_needed),
            Content::Bytes(hash) => hash(is_needed).map(StateHash::opaque),
        })?
    }
}

/// Stands for the value of a digest inside the value of another [`Digest::of`], as an entity does in its shard. It can be serialized only
/// there, and only once.
pub struct InnerDigest(Cell<Option<Digest>>);

impl From<Digest> for InnerDigest {
    fn from(digest: Digest) -> Self {
        Self(Cell::new(Some(digest)))
    }
}

impl Serialize for InnerDigest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.take().ok_or_else(|| S::Error::custom("a digest is serialized twice"))?.content {
            Content::Value(value) => value.hash_within(serializer),
            Content::Bytes(hash) => SizeInBuild(hash(&|| true).map_err(S::Error::custom)?).serialize(serializer),
        }
    }
}

impl fmt::Debug for InnerDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InnerDigest").finish_non_exhaustive()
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::encoding::Comparison;

    /// Hashes its value as an inner digest.
    struct Inner(BTreeMap<u8, u8>);

    impl Serialize for Inner {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            InnerDigest::from(Digest::of(self.0.clone())).serialize(serializer)
        }
    }

    fn hash(value: impl Serialize + Send + 'static) -> StateHash {
        Digest::of(value).compute(&|| true).expect("it is needed")
    }

    #[test]
    fn inner_digest_has_the_hashes_of_its_value() {
        let map = |value| BTreeMap::from([(1, value)]);
        assert_eq!(hash(("key", Inner(map(2)))).whole, hash(("key", map(2))).whole);
        assert_eq!(hash(("key", Inner(map(3)))).compare(&hash(("key", map(2))), false), Comparison::Differs);
        assert!(crate::encoding::encode_to_vec(&Inner(map(2))).is_err(), "it is never stored");
    }
}
