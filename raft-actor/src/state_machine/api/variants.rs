//! Keeps a build from passing a command that it does not know by way of a snapshot.
//!
//! A build that meets such a command in the log stops applying. A snapshot hides the command, and serde would silently
//! skip the fields in which the command has left its effects. So a snapshot lists the enum variants of all commands that
//! its state has applied, each as a *probe*: the beginning of an encoded command that ends with the variant's name. A
//! build that decodes a probe learns from serde's error whether it knows the variant. Probes hold no data of users.
//!
//! A build can lack a variant for two reasons: it is too old, or it has removed the variant on purpose. Each probe has
//! the [version](crate::StateMachine::version) of a build that knew it, which tells these apart:
//!
//! | this build's version is | so it is | and the snapshot is |
//! |---|---|---|
//! | lower | older | refused |
//! | higher | newer | loaded |
//! | the same | either | loaded only if the build saves the same state again, so that nothing is lost |

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Read, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use litemap::LiteMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::contained_panics::contain_panic;
use crate::encoding::skipped::scalars;
use crate::encoding::walk::{Place, Visitor, walk};
use crate::encoding::{decode_record, encode_to_bytes, encode_to_vec};

#[cfg(test)]
mod tests;

/// Maximum number of variants that are listed. Only recursive commands come near it.
const VARIANTS_MAX: usize = 4_096;
/// The header with which a probe enters the command of a nested actor.
const MAP_OF_ONE: u8 = 0x81;

/// Returns whether the error of a [decoder](crate::extension::Hooks::command_decoder) means that this build lacks a variant of an enum.
///
/// A decoder returns only text. So this compares it with an error that serde makes here, whatever its words are.
pub fn is_unknown_variant(error: &str) -> bool {
    let sample = <serde::de::value::Error as serde::de::Error>::unknown_variant("", &[]).to_string();
    sample.split('`').next().is_some_and(|before_name| error.contains(before_name.trim_end()))
}

/// Tells whether a build knows the variant at the end of a probe.
pub(crate) struct ProbeDecoder(Box<ErrorOfDecoding>);

type ErrorOfDecoding = dyn Fn(&[u8]) -> Option<String> + Send + Sync;

impl ProbeDecoder {
    /// `decode`: how the build decodes its commands.
    pub(crate) fn of<C: 'static>(decode: fn(&[u8]) -> Result<C, String>) -> Self {
        Self(Box::new(move |probe| decode(probe).err()))
    }

    /// Returns serde's error if the build does not know the variant.
    fn unknown(&self, probe: &[u8]) -> Option<String> {
        // Nearly every probe fails in some way, because the rest of its command is missing.
        contain_panic(|| self.0(probe)).ok()?.filter(|error| is_unknown_variant(error))
    }
}

/// The probes for the commands that a state has applied, each with the version of a build that knew it.
#[derive(Debug, Clone, Default)]
pub(crate) struct AppliedVariants {
    probes: BTreeMap<Bytes, u32>,
    /// Whether a state machine on disk has stored these probes.
    is_stored: bool,
}

/// A command that a state has applied, and that this build does not know.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct UnknownCommand {
    /// The error from decoding the command.
    pub(crate) error: String,
    /// The version of a build that knew the command.
    pub(crate) version: u32,
}

impl UnknownCommand {
    /// Returns the error for a state that this build must not continue with.
    pub(crate) fn refusal(&self) -> io::Error {
        let Self { error, version } = self;
        io::Error::other(format!(
            "the state contains the effects of a command that this build does not know ({error}). Run a build that knows \
             the command. If this build has removed it on purpose, let StateMachine::version return more than {version}"
        ))
    }
}

impl AppliedVariants {
    pub(crate) fn is_empty(&self) -> bool {
        self.probes.is_empty()
    }

    /// Returns whether no step of the outbox with this [name](super::backlog::OutboxReport::name) was applied. Returns `false` if the name is
    /// no variant of this build's commands, as in a handwritten state machine, because the list then says nothing about it.
    pub(crate) fn lacks_steps_of(&self, outbox: &str, decoder: &ProbeDecoder) -> bool {
        let text = |name: &str| encode_to_vec(&name.trim_start_matches("r#")).expect("a text can be written to memory");
        let probe = match outbox.split_once('.') {
            Some((field, own)) => [vec![MAP_OF_ONE], text(&format!("@{field}")), text(own)].concat(),
            None => text(outbox),
        };
        let is_variant = decoder.unknown(&text("")).is_some() && decoder.unknown(&probe).is_none();
        is_variant && !self.probes.contains_key(&probe[..])
    }

    /// Like [`lacks_steps_of`](Self::lacks_steps_of), in a shard. It lists each message as a pair of an empty key and the type's command.
    pub(crate) fn lacks_steps_of_entity(&self, entity_type: &str, outbox: &str, decoder: &ProbeDecoder) -> bool {
        const PAIR: u8 = 0x92;
        let text = |name: &str| encode_to_vec(&name.trim_start_matches("r#")).expect("a text can be written to memory");
        let probe = |name| [vec![PAIR], text(""), vec![MAP_OF_ONE], text(entity_type), text(name)].concat();
        let is_variant = decoder.unknown(&probe("")).is_some() && decoder.unknown(&probe(outbox)).is_none();
        is_variant && !self.probes.contains_key(&probe(outbox)[..])
    }

    /// Returns the names of the applied variants that this build does not know.
    pub(crate) fn unknown_names(&self, decoder: &ProbeDecoder) -> Vec<Bytes> {
        let unknown = self.probes.keys().filter(|probe| decoder.unknown(probe).is_some());
        unknown.filter_map(|probe| Some(probe.slice_ref(scalars(probe).last()?.1))).collect()
    }

    /// Returns the highest version of a build that has applied a new variant.
    pub(crate) fn latest_version(&self) -> u32 {
        self.probes.values().copied().max().unwrap_or(0)
    }

    fn insert(&mut self, probe: Vec<u8>, version: u32) {
        if self.probes.len() < VARIANTS_MAX && !self.probes.contains_key(&probe[..]) {
            self.probes.insert(probe.into(), version);
            self.is_stored = false;
        }
    }

    /// Removes the variants that this build does not know, and returns the one with the highest version. A build that
    /// may continue with the state has no use for them, and keeps none of their effects that it does not understand.
    pub(crate) fn remove_unknown(&mut self, decoder: &ProbeDecoder) -> Option<UnknownCommand> {
        let mut latest: Option<UnknownCommand> = None;
        self.probes.retain(|probe, &mut version| {
            let Some(error) = decoder.unknown(probe) else { return true };
            if latest.as_ref().is_none_or(|latest| latest.version < version) {
                latest = Some(UnknownCommand { error, version });
            }
            false
        });
        self.is_stored &= latest.is_none();
        latest
    }

    /// Notes that a state machine on disk stores the probes now. Returns whether they have changed since it last did.
    pub(crate) fn note_stored(&mut self) -> bool {
        !std::mem::replace(&mut self.is_stored, true) && !self.is_empty()
    }
}

impl PartialEq for AppliedVariants {
    fn eq(&self, other: &Self) -> bool {
        self.probes == other.probes
    }
}

impl Eq for AppliedVariants {}

impl Serialize for AppliedVariants {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(&self.probes)
    }
}

impl<'de> Deserialize<'de> for AppliedVariants {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self { probes: Vec::<(Bytes, u32)>::deserialize(deserializer)?.into_iter().collect(), is_stored: false })
    }
}

/// A value that stores the list of variants, which the sessions do.
type VariantStore = dyn AsMut<AppliedVariants> + Send;
pub(crate) type SharedVariants = Arc<Mutex<VariantStore>>;

/// Adds the variants of commands to the [`AppliedVariants`].
pub(crate) struct VariantRecorder {
    store: SharedVariants,
    /// The version of this build.
    version: u32,
    decoder: ProbeDecoder,
    /// The [keys](Place::key) of the variants and texts that were met. For the place of a text, the value says whether it
    /// is the tag of an enum.
    met: LiteMap<u64, bool>,
}

impl fmt::Debug for VariantRecorder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("VariantRecorder").finish_non_exhaustive()
    }
}

impl VariantRecorder {
    pub(crate) fn new(store: SharedVariants, version: u32, decoder: ProbeDecoder) -> Self {
        Self { store, version, decoder, met: LiteMap::new() }
    }

    pub(crate) fn record(&mut self, command: &impl Serialize) {
        walk(command, self);
    }

    pub(crate) fn export(&self) -> Bytes {
        encode_to_bytes(self.lock().as_mut()).expect("probes are bytes and numbers")
    }

    pub(crate) fn import(&mut self, exported: &[u8]) -> io::Result<()> {
        let mut listed: AppliedVariants = decode_record(exported).map_err(io::Error::other)?;
        if let Some(unknown) = listed.remove_unknown(&self.decoder).filter(|unknown| unknown.version >= self.version) {
            return Err(unknown.refusal());
        }
        let mut store = self.lock();
        let own = store.as_mut();
        listed.probes.into_iter().for_each(|(probe, version)| own.insert(probe.into(), version));
        Ok(())
    }

    /// The sessions were replaced by those of a snapshot, which may lack variants that were recorded before.
    pub(crate) fn reset(&mut self) {
        self.met.clear();
    }

    fn lock(&self) -> MutexGuard<'_, VariantStore> {
        // No user code runs under this lock, so continue with a poisoned mutex.
        self.store.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_new(&self, key: u64) -> bool {
        !self.met.contains_key(&key) && self.met.len() < VARIANTS_MAX
    }

    fn add(&mut self, key: u64, place: &Place<'_>, name: &str) {
        self.met.insert(key, false);
        let probe = place.encode(name);
        // A probe that this build fails itself says nothing about other builds.
        if self.decoder.unknown(&probe).is_none() {
            self.lock().as_mut().insert(probe, self.version);
        }
    }
}

impl Visitor for VariantRecorder {
    fn variant(&mut self, place: &Place<'_>, name: &'static str) {
        let key = place.key(name);
        if self.is_new(key) {
            self.add(key, place, name);
        }
    }

    fn first_text(&mut self, place: &Place<'_>, text: &str) {
        let key = place.key("");
        if self.is_new(key) {
            // Only an enum calls the empty text an unknown variant.
            self.met.insert(key, self.decoder.unknown(&place.encode("")).is_some());
        }
        if self.met.get(&key) == Some(&true) && self.is_new(place.key_of_text(text)) {
            self.add(place.key_of_text(text), place, text);
        }
    }
}

/// Counts and sums up bytes. Two encodings of one state have the same tally, in whatever order their fields are.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    count: u64,
    sum: u64,
}

impl Write for Tally {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.count += bytes.len() as u64;
        self.sum += bytes.iter().map(|byte| u64::from(*byte)).sum::<u64>();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Adds what is read from the first value to the second.
pub(crate) struct TallyingReader<'a>(pub(crate) &'a mut dyn Read, pub(crate) Tally);

impl Read for TallyingReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.write(&buffer[..count])
    }
}
