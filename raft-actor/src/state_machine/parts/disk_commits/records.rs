//! The records that a state machine on disk stores for the framework. Numbers are little-endian in values and
//! big-endian in keys.
//!
//! | key | value |
//! |---|---|
//! | 0 | version (u8): 6 after the first switch, otherwise 5 if there are records of kind 5, otherwise 4 if the group uses a revision, otherwise 3 if it uses a version of its commands, otherwise 2 if there are records of kind 4, otherwise 1; group, term and index of the last applied entry, log time in ms, number of clients and keys, bytes of answers (u64 each); from version 3 on, the version of commands (u32); from version 4 on, the revision (u32); name of the cluster |
//! | 1 | MessagePack map: `configuration`, the one in force at that entry; `configured_at`, its position in the log; `variants`, those of the applied commands; `gaps`, after a restore or a recovery; `history`, from revision 5 on; `calendar`, once a leader has written a date; `charge`, after the first switch; `loaded_by`, the executable of a standby that has loaded the database from a snapshot |
//! | 2, name | a client: end of its lifetime in ms of log time, the sequence number through which it has its answers (u64 each) |
//! | 3, length of the name (u8), name, sequence number (u64) | an answer that the client received |
//! | 4, hash of the name (u64) | an evicted client: end of its lifetime in ms of log time (u64) |
//! | 5, hash of the key (16 bytes) | an idempotency key: end of its lifetime in ms of log time, hash of its command (u64 each), the response |
//!
//! Record 0 is written with every batch, and the others when their content changes.
//! The totals in record 0 reveal whether any of the others are missing. The machine's own storage has to protect the
//! records against bit rot, as it does for its data.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use raft_actor_core::{Configuration, GroupId, LogIndex, LogPosition, SnapshotMeta, Term};
use serde::{Deserialize, Serialize};

use super::StoredState;
use crate::builds::Charge;
use crate::encoding::{decode_record, encode_to_vec};
use crate::history::{HistoryId, IndexGaps};
use crate::state_machine::api::on_disk::{MachineError, RecordChanges, StateOwner};
use crate::state_machine::api::variants::AppliedVariants;
use crate::state_machine::formats::versions::Versions;
use crate::state_machine::parts::sessions::{Calendar, SessionKey, SessionValue, Sessions};

/// The newest format version of the records that this build writes and reads. It is written after the first switch, because earlier
/// builds would skip the build in charge.
pub(super) const VERSION: u8 = 6;
/// The format version for groups that have idempotency keys.
const VERSION_WITH_KEYS: u8 = 5;
/// The format version for groups that use a revision.
const VERSION_WITH_REVISION: u8 = 4;
/// The format version for groups that use a version of their commands.
const VERSION_WITH_COMMANDS: u8 = 3;
/// The format version if there are records of [`EVICTED`] clients.
const VERSION_WITH_EVICTED: u8 = 2;
/// The format version if there are no records of evicted clients. Earlier builds can read it as well.
const VERSION_PLAIN: u8 = 1;

const HEAD: u8 = 0;
const MEMBERS: u8 = 1;
const CLIENT: u8 = 2;
const ANSWER: u8 = 3;
const EVICTED: u8 = 4;
const IDEMPOTENCY_KEY: u8 = 5;
/// Size of everything in record 0 before the cluster's name: the version and six numbers. Later versions have more.
const HEAD_BYTES: usize = 1 + 6 * 8;

/// Which records are already stored, to skip those that have not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StoredRecordTracker {
    position: LogPosition,
    configured_at: LogPosition,
}

impl StoredRecordTracker {
    pub(crate) fn of(covered: &SnapshotMeta) -> Self {
        Self { position: covered.position, configured_at: covered.configured_at }
    }
}

/// The content of record 0, which is written with every batch of commands.
struct HeadRecord {
    owner: StateOwner,
    position: LogPosition,
    time_ms: u64,
    /// Number of clients, and total size of their answers in bytes.
    extent: (u64, u64),
    version: u8,
    /// The version of commands and the revision that the group uses.
    commands_version: Versions,
}

#[derive(Serialize, Deserialize)]
struct StoredMembers {
    configuration: Configuration,
    configured_at: LogPosition,
    /// Earlier builds skip this field, but would refuse a record of another kind.
    #[serde(default, skip_serializing_if = "AppliedVariants::is_empty")]
    variants: AppliedVariants,
    /// They change only together with the members.
    #[serde(default, skip_serializing_if = "IndexGaps::is_empty")]
    gaps: IndexGaps,
    #[serde(default, skip_serializing_if = "HistoryId::is_unnamed")]
    history: HistoryId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    calendar: Option<Arc<Calendar>>,
    #[serde(default, skip_serializing_if = "Charge::is_unset")]
    charge: Charge,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    loaded_by: Option<u64>,
}

/// Returns the records that have to be written with the entries applied since `stored`.
pub(super) fn changed_records(
    owner: &StateOwner,
    covered: &SnapshotMeta,
    sessions: &mut Sessions,
    stored: Option<StoredRecordTracker>,
) -> Result<RecordChanges, MachineError> {
    let SnapshotMeta { position, configuration, configured_at } = covered;
    let owner = owner.clone();
    let position = *position;
    let time_ms = sessions.time_ms();
    let extent = sessions.usage();
    let commands_version = sessions.versions();
    let version = match (commands_version, sessions.has_evicted()) {
        _ if sessions.charge.since > LogIndex::ZERO => VERSION,
        _ if sessions.has_keys() => VERSION_WITH_KEYS,
        (Versions { revision: 1.., .. }, _) => VERSION_WITH_REVISION,
        (Versions { commands: 1.., .. }, _) => VERSION_WITH_COMMANDS,
        (_, true) => VERSION_WITH_EVICTED,
        (_, false) => VERSION_PLAIN,
    };
    let head = HeadRecord { owner, position, time_ms, extent, version, commands_version };
    let mut changes = vec![(vec![HEAD], Some(head.encode()))];
    let switched_at = sessions.charge.since;
    let is_outdated =
        |stored: StoredRecordTracker| stored.configured_at != *configured_at || stored.position.index < switched_at;
    if sessions.variants.note_stored() || stored.is_none_or(is_outdated) {
        let variants = sessions.variants.clone();
        let gaps = sessions.gaps.clone();
        let history = sessions.history;
        let members = StoredMembers {
            configuration: configuration.clone(),
            configured_at: *configured_at,
            variants,
            gaps,
            history,
            calendar: sessions.calendar.clone(),
            charge: sessions.charge.clone(),
            loaded_by: sessions.loaded_by,
        };
        let members = encode_to_vec(&members).map_err(|error| MachineError::Failed {
            action: "be given the list of the members",
            source: std::io::Error::other(error),
        })?;
        changes.push((vec![MEMBERS], Some(members.into())));
    }
    let of_sessions = sessions.take_changes().into_iter();
    changes.extend(of_sessions.map(|(key, value)| (encode_key(&key), value.map(encode_value))));
    Ok(changes)
}

/// Decodes the complete set of records. Returns `None` if there are none.
pub(super) fn read(records: Vec<(Vec<u8>, Vec<u8>)>, owner: &StateOwner) -> Result<Option<StoredState>, MachineError> {
    if records.is_empty() {
        return Ok(None);
    }
    let damaged = |what| MachineError::Records { what };
    // Check record 0 first, because a later version may have other kinds of records.
    let head = records.iter().find(|(key, _)| *key == [HEAD]);
    let head = HeadRecord::decode(&head.ok_or(damaged("the first one is missing"))?.1)?;
    if head.owner != *owner {
        return Err(MachineError::OtherGroup { found: head.owner, expected: owner.clone() });
    }
    let mut members = None;
    let mut sessions = BTreeMap::new();
    for (key, value) in records {
        match key.split_first() {
            Some((&HEAD, [])) => {}
            Some((&MEMBERS, [])) => {
                let decoded = decode_record::<StoredMembers>(&value);
                members = Some(decoded.map_err(|_| damaged("the list of the members cannot be decoded"))?);
            }
            Some((&kind, rest)) => {
                let session = decode_session(kind, rest, value.into());
                let (key, value) = session.ok_or(damaged("one is of no known form"))?;
                sessions.insert(key, value);
            }
            None => return Err(damaged("one has no key")),
        }
    }
    let sessions = Sessions::from_records(head.time_ms, sessions);
    let mut sessions = sessions.ok_or(damaged("an answer belongs to no client"))?;
    sessions.raise_versions(head.commands_version);
    if sessions.usage() != head.extent {
        return Err(damaged("there are more or fewer sessions than there were"));
    }
    let StoredMembers { configuration, configured_at, variants, gaps, history, calendar, charge, loaded_by } =
        members.ok_or(damaged("the list of the members is missing"))?;
    sessions.variants = variants;
    sessions.gaps = gaps;
    sessions.history = history;
    sessions.calendar = calendar;
    sessions.charge = charge;
    sessions.loaded_by = loaded_by;
    let covered = SnapshotMeta { position: head.position, configuration, configured_at };
    if configured_at > covered.position || covered.position == LogPosition::ZERO {
        return Err(damaged("they contradict each other"));
    }
    Ok(Some(StoredState { covered, sessions }))
}

impl HeadRecord {
    fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(HEAD_BYTES);
        let Self { owner, position, time_ms, extent: (clients, bytes), version, commands_version } = self;
        out.put_u8(*version);
        for number in [owner.group.get(), position.term.get(), position.index.get(), *time_ms, *clients, *bytes] {
            out.put_u64_le(number);
        }
        if *version >= VERSION_WITH_COMMANDS {
            out.put_u32_le(commands_version.commands);
        }
        if *version >= VERSION_WITH_REVISION {
            out.put_u32_le(commands_version.revision);
        }
        out.put_slice(owner.cluster.as_bytes());
        out.into()
    }

    fn decode(mut bytes: &[u8]) -> Result<Self, MachineError> {
        let Some((&version, rest)) = bytes.split_first() else {
            return Err(MachineError::Records { what: "the first one is empty" });
        };
        if !(VERSION_PLAIN..=VERSION).contains(&version) {
            return Err(MachineError::Version { found: version, supported: VERSION });
        }
        let too_short = || MachineError::Records { what: "the first one is too short" };
        let Some((numbers, mut name)) = rest.split_at_checked(HEAD_BYTES - 1) else { return Err(too_short()) };
        let mut since = |first| if version >= first { name.try_get_u32_le().map_err(|_| too_short()) } else { Ok(0) };
        let commands_version =
            Versions { commands: since(VERSION_WITH_COMMANDS)?, revision: since(VERSION_WITH_REVISION)? };
        let cluster = std::str::from_utf8(name)
            .map_err(|_| MachineError::Records { what: "the name of the cluster cannot be decoded" })?;
        bytes = numbers;
        let mut number = || bytes.get_u64_le();
        Ok(Self {
            owner: StateOwner { group: GroupId::new(number()), cluster: cluster.into() },
            position: LogPosition::new(Term::new(number()), LogIndex::new(number())),
            time_ms: number(),
            extent: (number(), number()),
            version,
            commands_version,
        })
    }
}

fn encode_key(key: &SessionKey) -> Vec<u8> {
    match key {
        SessionKey::Client(name) => [&[CLIENT], name.as_bytes()].concat(),
        SessionKey::Answer(name, sequence) => {
            let length = u8::try_from(name.len()).expect("names of clients are no longer than CLIENT_BYTES_MAX");
            [&[ANSWER, length], name.as_bytes(), &sequence.to_be_bytes()].concat()
        }
        SessionKey::Evicted(hash) => [&[EVICTED][..], &hash.to_be_bytes()].concat(),
        SessionKey::Idempotency(key) => [&[IDEMPOTENCY_KEY][..], key].concat(),
    }
}

fn encode_value(value: SessionValue) -> Bytes {
    match value {
        SessionValue::Client { ends_ms, forgotten } => [ends_ms.to_le_bytes(), forgotten.to_le_bytes()].concat().into(),
        SessionValue::Answer(answer) => answer,
        SessionValue::Evicted(ends_ms) => Bytes::copy_from_slice(&ends_ms.to_le_bytes()),
        SessionValue::Idempotency(first) => first,
    }
}

/// Decodes a record of the sessions. Returns `None` if it is malformed.
fn decode_session(kind: u8, mut key: &[u8], mut value: Bytes) -> Option<(SessionKey, SessionValue)> {
    let name = |bytes: &[u8]| std::str::from_utf8(bytes).ok().map(str::to_owned);
    match kind {
        CLIENT if value.len() == 16 => {
            let ends_ms = value.get_u64_le();
            let forgotten = value.get_u64_le();
            Some((SessionKey::Client(name(key)?), SessionValue::Client { ends_ms, forgotten }))
        }
        ANSWER => {
            let length = usize::from(key.try_get_u8().ok()?);
            let (of, mut sequence) = key.split_at_checked(length).filter(|(_, rest)| rest.len() == 8)?;
            Some((SessionKey::Answer(name(of)?, sequence.get_u64()), SessionValue::Answer(value)))
        }
        EVICTED if (key.len(), value.len()) == (8, 8) => {
            Some((SessionKey::Evicted(key.get_u64()), SessionValue::Evicted(value.get_u64_le())))
        }
        IDEMPOTENCY_KEY if value.len() >= 16 => {
            Some((SessionKey::Idempotency(key.try_into().ok()?), SessionValue::Idempotency(value)))
        }
        _ => None,
    }
}
