//! The file of a backup. `docs/internals/SHARDING.md` describes its format.

use bytes::{Buf, Bytes, BytesMut};
use raft_actor::NodeId;
use raft_actor::internal::remote;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::protocol::{AdminError, encode};
use crate::shard::salvage::MessagesInDoubt;

const MAGIC: &[u8; 8] = b"raft-en\n";
const VERSION: u32 = 1;
/// Size of the magic bytes and the version.
const PREAMBLE_BYTES: usize = 12;
/// Size of a record's length and checksum.
const HEADER_BYTES: usize = 12;
/// Maximum size of a record, and so of an entity.
const RECORD_BYTES_MAX: usize = 1 << 30;

#[derive(Serialize, Deserialize)]
pub(super) enum Record {
    /// `id` differs between all backups.
    Begin {
        cluster: String,
        shards: u32,
        id: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        salvage: Option<SalvageReport>,
        /// See `BackupCheck::hash_of_histories`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        history: Option<u64>,
    },
    Page {
        shard: u32,
        page: Bytes,
    },
    End {
        entities: u64,
    },
}

/// What a backup of entities holds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupSummary {
    /// The name of the cluster.
    pub cluster: String,
    /// The number of its shards.
    pub shards: u32,
    /// The number of entities in all shards.
    pub entities: u64,
    /// The size of the backup.
    pub size_bytes: u64,
    /// What the backup may lack, if it was [salvaged](crate::EntityAdmin::salvage).
    pub salvage: Option<SalvageReport>,
}

/// Encodes records. Each checksum is the seed of the next one, so no record can be left out, repeated or moved.
#[derive(Default)]
pub(super) struct RecordWriter {
    checksum: u64,
    offset: u64,
}

impl RecordWriter {
    pub(super) fn encode(&mut self, record: Record) -> Result<Bytes, AdminError> {
        let body = encode(record);
        if body.len() > RECORD_BYTES_MAX {
            return Err(AdminError::BadBackup { what: "an entity is larger than 1 GiB", offset: self.offset });
        }
        self.checksum = xxh3_64_with_seed(&body, self.checksum);
        let preamble = if self.offset == 0 { [&MAGIC[..], &VERSION.to_le_bytes()].concat() } else { Vec::new() };
        let bytes = [&preamble[..], &(body.len() as u32).to_le_bytes(), &self.checksum.to_le_bytes(), &body].concat();
        self.offset += bytes.len() as u64;
        Ok(bytes.into())
    }
}

/// Checks every byte of a backup of entities while it is stored or read. It needs no cluster.
#[derive(Debug, Default)]
pub struct BackupCheck {
    unread: BytesMut,
    checksum: u64,
    summary: BackupSummary,
    history: Option<u64>,
    /// The number of shards whose pages have begun.
    shards_seen: u32,
    has_ended: bool,
}

impl BackupCheck {
    /// Returns whether a file with these first eight bytes is a backup of entities, and not of a single group.
    pub fn recognizes(beginning: &[u8]) -> bool {
        beginning.starts_with(MAGIC)
    }

    /// Checks the next bytes.
    ///
    /// # Errors
    /// [`AdminError::BadBackup`].
    pub fn push(&mut self, bytes: &[u8]) -> Result<(), AdminError> {
        self.append(bytes);
        while self.next_record()?.is_some() {}
        Ok(())
    }

    /// Returns a hash of the histories of all shards, once the first record is checked. Each founding, restore and recovery has another
    /// one. A salvaged backup has none, nor has one of an earlier build.
    #[doc(hidden)]
    pub fn hash_of_histories(&self) -> Option<u64> {
        self.history
    }

    /// Checks that the backup is complete, and returns what it holds.
    ///
    /// # Errors
    /// [`AdminError::BadBackup`].
    pub fn finish(self) -> Result<BackupSummary, AdminError> {
        if self.has_ended && self.unread.is_empty() {
            Ok(self.summary)
        } else {
            Err(self.fault("it is cut short or damaged"))
        }
    }

    pub(super) fn fault(&self, what: &'static str) -> AdminError {
        AdminError::BadBackup { what, offset: self.summary.size_bytes }
    }

    pub(super) fn append(&mut self, bytes: &[u8]) {
        self.unread.extend_from_slice(bytes);
    }

    fn advance(&mut self, bytes: usize) {
        self.unread.advance(bytes);
        self.summary.size_bytes += bytes as u64;
    }

    /// Returns `None` if more bytes are needed.
    pub(super) fn next_record(&mut self) -> Result<Option<Record>, AdminError> {
        if self.summary.size_bytes == 0 {
            match self.unread.get(..PREAMBLE_BYTES).map(|preamble| preamble.strip_prefix(MAGIC)) {
                None => return Ok(None),
                Some(None) => return Err(self.fault("it is no backup of entities")),
                Some(Some(version)) if version != VERSION.to_le_bytes() => {
                    return Err(self.fault("it has a later format; use the build that has written it"));
                }
                Some(Some(_)) => self.advance(PREAMBLE_BYTES),
            }
        }
        let Some((mut header, rest)) = self.unread.split_at_checked(HEADER_BYTES) else { return Ok(None) };
        let length = header.get_u32_le() as usize;
        let checksum = header.get_u64_le();
        if length > RECORD_BYTES_MAX || self.has_ended {
            return Err(self.fault("it is damaged"));
        }
        let Some(body) = rest.get(..length) else { return Ok(None) };
        let record =
            (xxh3_64_with_seed(body, self.checksum) == checksum).then(|| remote::decode_answer(body).ok()).flatten();
        match record.as_ref().ok_or(self.fault("a checksum does not match"))? {
            Record::Begin { cluster, shards, salvage, history, .. } if self.summary.shards == 0 => {
                self.history = *history;
                self.summary.cluster = cluster.clone();
                self.summary.shards = *shards;
                self.summary.salvage = salvage.clone();
            }
            Record::Page { shard, .. }
                if *shard < self.summary.shards && (*shard..=shard + 1).contains(&self.shards_seen) =>
            {
                self.shards_seen = shard + 1
            }
            Record::End { entities } if self.shards_seen == self.summary.shards.max(1) => {
                self.summary.entities = *entities;
                self.has_ended = true;
            }
            Record::Begin { .. } | Record::Page { .. } | Record::End { .. } => {
                return Err(self.fault("its records are out of order"));
            }
        }
        self.checksum = checksum;
        self.advance(HEADER_BYTES + length);
        Ok(record)
    }
}

/// What a [salvaged](crate::EntityAdmin::salvage) backup may lack.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct SalvageReport {
    /// The shards that come from one replica, without a leader. They may lack their last acknowledged calls.
    pub shards_possibly_old: Vec<u32>,
    /// The shards of which no usable replica was found. They are empty in the backup.
    pub shards_lost: Vec<u32>,
    /// The number of messages about which the sending and the receiving shard may disagree.
    pub messages_in_doubt: u64,
    /// Those messages for each pair of shards, up to 10 000 pairs.
    pub doubts: Vec<MessagesInDoubt>,
    /// The hosts that have not answered. Their disks may hold better replicas.
    pub silent_hosts: Vec<NodeId>,
    /// The hosts that have answered. If a running host is not among them, the asked host was removed while it was down, and has missed
    /// later replicas.
    pub answering_hosts: Vec<NodeId>,
    /// Says which replicas were taken, and why others could not be used.
    pub notes: Vec<String>,
}
