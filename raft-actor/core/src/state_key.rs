//! Tells which states of a member behave alike, so that an exhaustive search visits only one of them.
//!
//! Two members with the same key answer every input in the same way. The key leaves out statistics, and counts times
//! from now and writes from the last confirmed one. Each type lists all its fields in [`key_fields`], so a new field does
//! not compile until it is either part of the key or left out with a reason.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{Hash, Hasher};
use std::time::Duration;

use crate::{NodeId, Raft, Round, Time, WriteSeq};

/// A key while it is being written.
pub(crate) struct StateKey {
    bytes: Vec<u8>,
    now: Time,
    /// All times that lie at least this far in the past count as equal.
    age_max: Duration,
    persisted: WriteSeq,
    /// Whether the member checks which voters are present.
    pub(crate) checks_presence: bool,
}

/// A part of a member's state that contains times or write numbers. Other parts use [`Hash`].
pub(crate) trait KeyPart {
    fn write_key(&self, key: &mut StateKey);
}

/// Implements [`KeyPart`] for a struct: `relative` fields through that trait, `exact` ones through [`Hash`].
macro_rules! key_fields {
    (
        $type:ident { relative: [$($relative:ident),*], exact: [$($exact:ident),*]
            $(, left_out: [$($left_out:ident),*])?
        $(, only_if: |$this:ident, $key:pat_param| $condition:expr => $conditional:ident)? }
    ) => {
        impl $crate::state_key::KeyPart for $type {
            fn write_key(&self, key: &mut $crate::state_key::StateKey) {
                let Self { $($relative,)* $($exact,)* $($($left_out: _,)*)? $($conditional)? } = self;
                $($crate::state_key::KeyPart::write_key($relative, key);)*
                $(std::hash::Hash::hash($exact, key);)*
                $(
                    let $this = self;
                    let $key = &*key;
                    if $condition {
                        $crate::state_key::KeyPart::write_key($conditional, key);
                    }
                )?
            }
        }
    };
}
pub(crate) use key_fields;

impl Raft {
    /// Returns bytes that are equal for members that behave alike. Times that are `age_max` old or older count as equal.
    ///
    /// # Panics
    /// If the settings let something decide that the key leaves out: random timeouts, quiescence or a stuck storage.
    pub fn state_key(&self, age_max: Duration) -> Vec<u8> {
        let common = &self.common;
        let settings = self.settings();
        assert_eq!(settings.election_timeout_min(), settings.election_timeout_max(), "the key leaves out randomness");
        assert_eq!(settings.quiesce_after(), None, "the key leaves out quiescence");
        assert!(settings.storage_stall_max() >= Duration::from_secs(3_600), "the key leaves out the age of writes");
        let now = common.now;
        let persisted = common.outbox.persisted_through();
        let checks_presence = common.checks_presence;
        let mut key = StateKey { bytes: Vec::new(), now, age_max, persisted, checks_presence };
        self.write_key(&mut key);
        key.bytes
    }

    /// Returns how many messages wait for the disk.
    pub fn held_messages(&self) -> usize {
        self.common.outbox.held_messages()
    }
}

impl Hasher for StateKey {
    fn write(&mut self, bytes: &[u8]) {
        self.bytes.extend(bytes);
    }

    fn finish(&self) -> u64 {
        unreachable!("a key is compared by its bytes")
    }
}

impl KeyPart for Time {
    fn write_key(&self, key: &mut StateKey) {
        (self.since(key.now).as_micros(), key.now.since(*self).min(key.age_max).as_micros()).hash(key);
    }
}

impl KeyPart for WriteSeq {
    fn write_key(&self, key: &mut StateKey) {
        self.get().saturating_sub(key.persisted.get()).hash(key);
    }
}

impl<T: KeyPart> KeyPart for (Round, T) {
    fn write_key(&self, key: &mut StateKey) {
        self.0.hash(key);
        self.1.write_key(key);
    }
}

impl<T: KeyPart> KeyPart for (NodeId, T) {
    fn write_key(&self, key: &mut StateKey) {
        self.0.hash(key);
        self.1.write_key(key);
    }
}

impl<T: KeyPart> KeyPart for Option<T> {
    fn write_key(&self, key: &mut StateKey) {
        write_all(self.iter(), key);
    }
}

impl<T: KeyPart> KeyPart for Vec<T> {
    fn write_key(&self, key: &mut StateKey) {
        write_all(self.iter(), key);
    }
}

impl<T: KeyPart> KeyPart for VecDeque<T> {
    fn write_key(&self, key: &mut StateKey) {
        write_all(self.iter(), key);
    }
}

impl<T: KeyPart> KeyPart for BTreeMap<NodeId, T> {
    fn write_key(&self, key: &mut StateKey) {
        write_all(self.values(), key);
        self.keys().for_each(|id| id.hash(key));
    }
}

fn write_all<'a, T: KeyPart + 'a>(parts: impl ExactSizeIterator<Item = &'a T>, key: &mut StateKey) {
    parts.len().hash(key);
    parts.for_each(|part| part.write_key(key));
}
