//! Writes and reads the sessions at the beginning of a snapshot.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::keys::{self, SavedKey};
use super::{Calendar, ClientSession, Sessions};
use crate::builds::Charge;
use crate::encoding::{decode_record, encode_to_vec};
use crate::history::{HistoryId, IndexGaps};
use crate::state_machine::api::key_table::KeyTable;
use crate::state_machine::api::variants::AppliedVariants;

/// The sessions, as a snapshot stores them.
#[derive(Serialize)]
struct SessionsToSave<'a> {
    time_ms: u64,
    /// The version of commands that the group uses. Builds that do not know this field refuse the snapshot, because its
    /// file has another format version.
    #[serde(skip_serializing_if = "is_zero")]
    version: u32,
    /// The revision, which is protected like the version.
    #[serde(skip_serializing_if = "is_zero")]
    revision: u32,
    /// Earlier builds skip this field.
    #[serde(skip_serializing_if = "AppliedVariants::is_empty")]
    variants: &'a AppliedVariants,
    clients: &'a BTreeMap<String, Arc<ClientSession>>,
    /// The evicted clients. Earlier builds do not know this field, and skip it when they read a snapshot.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    evicted: &'a BTreeMap<u64, u64>,
    #[serde(skip_serializing_if = "IndexGaps::is_empty")]
    gaps: &'a IndexGaps,
    #[serde(skip_serializing_if = "HistoryId::is_unnamed")]
    history: HistoryId,
    #[serde(skip_serializing_if = "keys::is_empty", serialize_with = "keys::serialize")]
    keys: &'a KeyTable,
    /// The revision keeps earlier builds from skipping this field and the next.
    #[serde(skip_serializing_if = "Charge::is_unset")]
    charge: &'a Charge,
    #[serde(skip_serializing_if = "Option::is_none")]
    calendar: Option<&'a Calendar>,
}

/// The sessions, as they are read from a snapshot.
#[derive(Deserialize)]
struct SavedSessions<'a> {
    time_ms: u64,
    #[serde(default)]
    version: u32,
    #[serde(default)]
    revision: u32,
    #[serde(default)]
    variants: AppliedVariants,
    clients: BTreeMap<String, Arc<ClientSession>>,
    #[serde(default)]
    evicted: BTreeMap<u64, u64>,
    #[serde(default)]
    gaps: IndexGaps,
    #[serde(default)]
    history: HistoryId,
    #[serde(default, borrow)]
    keys: Vec<SavedKey<'a>>,
    #[serde(default)]
    charge: Charge,
    #[serde(default)]
    calendar: Option<Arc<Calendar>>,
}

fn is_zero(version: &u32) -> bool {
    *version == 0
}

impl Sessions {
    /// Writes the sessions to a snapshot, before the state machine's part: their length (u64, little-endian), then
    /// MessagePack.
    pub(crate) fn save(&self, out: &mut dyn Write) -> io::Result<()> {
        let Self { time_ms, version, revision, history, .. } = *self;
        let Self { variants, clients, gaps, keys, charge, .. } = self;
        let evicted = self.evicted.all();
        let calendar = self.calendar.as_deref();
        let saving = SessionsToSave {
            time_ms,
            version,
            revision,
            variants,
            clients,
            evicted,
            gaps,
            history,
            keys,
            charge,
            calendar,
        };
        let saved = encode_to_vec(&saving);
        let saved = saved.map_err(io::Error::other)?;
        out.write_all(&(saved.len() as u64).to_le_bytes())?;
        out.write_all(&saved)
    }

    /// Reads past the sessions in a snapshot, and keeps none of them in memory.
    pub(crate) fn skip(input: &mut dyn Read) -> io::Result<()> {
        copy_saved(input, &mut io::sink())
    }

    /// Reads past the sessions, and fails where [`load`](Self::load) would. It builds no table.
    pub(crate) fn check(input: &mut dyn Read) -> io::Result<()> {
        let mut bytes = Vec::new();
        copy_saved(input, &mut bytes)?;
        decode(&bytes).map(drop)
    }

    /// Reads the sessions from a snapshot, exactly as many bytes as [`save`](Self::save) wrote.
    pub(crate) fn load(input: &mut dyn Read) -> io::Result<Self> {
        let mut bytes = Vec::new();
        copy_saved(input, &mut bytes)?;
        let saved = decode(&bytes)?;
        let mut keys = KeyTable::default();
        keys.insert_all(saved.keys.iter().filter_map(SavedKey::split));
        let SavedSessions { version, revision, variants, gaps, history, charge, calendar, .. } = saved;
        let of_clients = Self::from_clients(saved.time_ms, saved.clients, saved.evicted);
        Ok(Self { version, revision, variants, gaps, history, keys, charge, calendar, ..of_clients })
    }
}

/// Copies the MessagePack of the sessions.
fn copy_saved(input: &mut dyn Read, out: &mut impl Write) -> io::Result<()> {
    let mut length = [0; 8];
    input.read_exact(&mut length)?;
    let length = u64::from_le_bytes(length);
    let copied = io::copy(&mut input.take(length), out)?;
    if copied == length { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

fn decode(bytes: &[u8]) -> io::Result<SavedSessions<'_>> {
    decode_record(bytes).map_err(io::Error::other)
}
