//! The state before the first command, which the log preserves.
//!
//! That state is given in the source, where a new build can change it. A member that applied the log from its beginning would then
//! get other results than before. So the leader writes its initial state into the log [before the first command](crate::node), and
//! every member whose own one differs continues from that state, as it would from a snapshot.
//!
//! A state with an outbox or a feed has the entry that version 0.1.2 reads. Any other has the entry of a *first state*.

use std::any::type_name;
use std::io;

use serde::Serialize;

use super::digest::Digest;
use super::needs::Needs;
use super::snapshot::Snapshot;
use crate::contained_panics::contain_panic;
use crate::encoding::walk::{Visitor, walk_state};
use crate::encoding::{Encodable, StateHash, is_encoded_size_at_most, write_state};

/// Maximum size of an initial state that is searched for collections, in bytes.
const BYTES_MAX: usize = 64 << 10;
/// Maximum size of an initial state that is written into the log, in bytes.
const LOGGED_BYTES_MAX: usize = 4 << 20;

/// What the library needs to know of a state that has applied nothing.
#[derive(Debug, Default)]
pub struct InitialState {
    /// The saved state, if it contains an outbox or a feed.
    pub(crate) saved: Option<Vec<u8>>,
    /// The saved state, if it contains neither.
    pub(crate) plain: Option<Vec<u8>>,
    pub(crate) hash: Option<StateHash>,
    /// What its collections need.
    pub(crate) needs: Needs,
}

impl InitialState {
    /// Returns the saved state, if it has limits that a later build must not change.
    pub fn into_saved(self) -> Option<Vec<u8>> {
        self.saved
    }

    /// Looks at a state machine that has applied nothing. A panic in the user's code counts as a state without collections.
    pub(crate) fn of<S: Snapshot>(machine: &S) -> Self {
        contain_panic(|| machine.describe_initial_state()).unwrap_or_default()
    }

    /// Puts the prefix of a schema before the saved state, so that a build with another schema runs none of the commands after it.
    pub(crate) fn name_schema(&mut self, prefix: &[u8]) {
        for saved in self.saved.iter_mut().chain(&mut self.plain) {
            saved.splice(..0, prefix.iter().copied());
        }
    }

    pub(crate) fn describe<T: Encodable + Serialize + Clone + 'static>(state: &T) -> Self {
        let found = Collections::within(state);
        let mut saved = Vec::new();
        let is_saved =
            is_encoded_size_at_most(state, LOGGED_BYTES_MAX) && write_state(&mut state.clone(), &mut saved).is_ok();
        let mut plain = is_saved.then_some(saved);
        Self {
            saved: plain.take_if(|_| found.has_limits),
            plain,
            hash: is_saved.then(|| Digest::of(state.clone()).compute(&|| true).ok()).flatten(),
            needs: Needs::rules_of(found.needs_revision.into()),
        }
    }
}

/// Replaces an initial state by the one in the log. Leaves it alone if that would change no saved value, so that a field with
/// `#[serde(skip)]` keeps its value.
pub(crate) fn adopt<S: Snapshot>(machine: &mut S, mut saved: &[u8]) -> io::Result<()> {
    let own = machine.describe_initial_state().saved;
    let is_same = own.is_some_and(|own| own == saved || save_again(machine, saved) == Some(own));
    if is_same { Ok(()) } else { machine.load(&mut saved) }
}

/// Returns an initial state as this build would save it. An earlier build may have saved it with other fields.
fn save_again<S: Snapshot>(machine: &S, mut saved: &[u8]) -> Option<Vec<u8>> {
    let mut copy = machine.fork()?;
    copy.load(&mut saved).ok()?;
    copy.describe_initial_state().saved
}

/// The kinds of collections in a state.
#[derive(Debug, Default, PartialEq, Eq)]
struct Collections {
    has_limits: bool,
    needs_revision: bool,
}

impl Collections {
    /// Finds none in a state that is too large for the log, because a walk through it might take long.
    fn within(state: &impl Serialize) -> Self {
        let mut found = Self::default();
        if is_encoded_size_at_most(state, BYTES_MAX) {
            walk_state(state, &mut found);
        }
        found
    }
}

impl Visitor for Collections {
    /// The name of a type contains those of its parameters, so this also finds the outboxes of an empty map.
    fn part(&mut self, name: &'static str) {
        let library = type_name::<Self>().split("::").next().unwrap_or_default();
        let paths = name.split(|letter: char| !(letter.is_alphanumeric() || "_:".contains(letter)));
        for path in paths.filter(|path| path.split("::").next() == Some(library)) {
            let name = path.rsplit("::").next();
            self.has_limits |= matches!(name, Some("Outbox" | "Feed"));
            self.needs_revision |= matches!(name, Some("Outbox" | "Timers"));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::collections::{Feed, Outbox, Timers};

    fn kinds(state: &impl Serialize) -> (bool, bool) {
        let Collections { has_limits, needs_revision } = Collections::within(state);
        (has_limits, needs_revision)
    }

    #[test]
    fn collections_are_found_anywhere_in_a_state() {
        #[derive(Serialize)]
        struct Wrapper<T> {
            inner: T,
        }
        #[derive(Serialize)]
        struct Shop {
            mail: Wrapper<Outbox<u8>>,
        }
        assert_eq!(kinds(&Shop { mail: Wrapper { inner: Outbox::default() } }), (true, true));
        assert_eq!(kinds(&(1, Feed::<u8>::default())), (true, false));
        assert_eq!(kinds(&BTreeMap::<u8, Timers<u8>>::new()), (false, true));
        assert_eq!(kinds(&(1, "Outbox", vec![2])), (false, false));
        assert_eq!(kinds(&(vec![0_u8; BYTES_MAX], Feed::<u8>::default())), (false, false), "it is too large");
    }
}
