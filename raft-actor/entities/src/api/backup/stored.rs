//! Reads the entities in a backup, without their types.

use std::io::Read;

use bytes::Bytes;
use raft_actor::internal::remote::split_form;

use super::file::{BackupCheck, Record};
use crate::protocol::{AdminError, Key};
use crate::shard::cut::PageReader;

/// Number of bytes that are read at once.
const PIECE_BYTES: u64 = 64 << 10;

/// An entity in a backup.
#[derive(Debug, Clone)]
pub struct StoredEntity {
    entity_type: Key,
    key: Key,
    /// The key and the state, as a pair.
    encoded: Bytes,
    state_offset: usize,
}

impl StoredEntity {
    fn new(entity_type: Key, encoded: Bytes) -> Option<Self> {
        const PAIR: u8 = 0x92;
        let pair = split_form(&encoded).1.strip_prefix(&[PAIR])?;
        let (key, state) = rmp::decode::read_str_from_slice(pair).ok()?;
        let key = key.into();
        let state_offset = encoded.len() - state.len();
        Some(Self { entity_type, key, encoded, state_offset })
    }

    /// Returns the name of its type, which is a field of the `#[sharded]` struct.
    pub fn entity_type(&self) -> &str {
        &self.entity_type
    }

    /// Returns its key.
    pub fn key(&self) -> &str {
        &self.key
    }

    pub(super) fn encoded(&self) -> &[u8] {
        &self.encoded
    }

    /// Returns its state as an [encoded value](raft_actor::manual::internals::disk_format).
    pub fn state(&self) -> Vec<u8> {
        [split_form(&self.encoded).0, &self.encoded[self.state_offset..]].concat()
    }
}

/// An iterator over the entities in a backup, shard after shard. It needs neither a cluster nor their types, and keeps one page in memory.
///
/// It leaves out deleted entities. If the backup is damaged or cut short, its last item is an error.
#[derive(Debug)]
pub struct StoredEntities<R> {
    backup: R,
    /// `None` after the last record, or an error.
    records: Option<BackupCheck>,
    pages: PageReader,
    /// The type of the entities in `page`.
    entity_type: Key,
    page: std::vec::IntoIter<Bytes>,
}

impl<R: Read> StoredEntities<R> {
    /// Begins to read a backup at its first byte.
    pub fn new(backup: R) -> Self {
        let records = Some(BackupCheck::default());
        Self { backup, records, pages: PageReader::default(), entity_type: Key::default(), page: Default::default() }
    }

    fn next_entity(&mut self) -> Result<Option<StoredEntity>, AdminError> {
        while let Some(records) = &mut self.records {
            if let Some(encoded) = self.page.next() {
                let entity = StoredEntity::new(self.entity_type.clone(), encoded);
                return entity.map(Some).ok_or_else(|| records.fault("an entity has no key"));
            }
            match records.next_record()? {
                Some(Record::Page { page, .. }) => {
                    let unknown = || records.fault("it has a later format; use the build that has written it");
                    let (entity_type, entities) = self.pages.entities_in(&page).ok_or_else(unknown)?;
                    self.entity_type = entity_type;
                    self.page = entities.into_iter();
                }
                Some(Record::Begin { .. } | Record::End { .. }) => {}
                None => {
                    let mut piece = Vec::with_capacity(PIECE_BYTES as usize);
                    self.backup.by_ref().take(PIECE_BYTES).read_to_end(&mut piece)?;
                    records.append(&piece);
                    if piece.is_empty() {
                        self.records.take().map(BackupCheck::finish).transpose()?;
                    }
                }
            }
        }
        Ok(None)
    }
}

impl<R: Read> Iterator for StoredEntities<R> {
    type Item = Result<StoredEntity, AdminError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_entity().inspect_err(|_| self.records = None).transpose()
    }
}
