//! The table of idempotency keys, for a group and for a shard of entities.
//!
//! **No key is forgotten early.** Under pressure, the table erases large commands and responses, the oldest first. Members may differ in
//! those, because a known key applies nothing either way. If the table is still full, the leader refuses new keys.
//!
//! An allocation and a place in two trees would cost more than a small key itself. So keys are packed into pages, by ranges of their hashes.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

/// A page is split when it is larger. Each change copies its page.
const PAGE_BYTES_MAX: usize = 3 << 10;
/// A page that is filled at once ends at this size, which leaves space for further keys.
const FILLED_PAGE_BYTES: usize = PAGE_BYTES_MAX * 3 / 4;
/// A record has the key, its end (u64), and a length (u8) for each of its three parts, which follow.
const HEAD_BYTES: usize = 16 + 8 + 3;
/// A part of this length or more is kept apart, and its record has this length.
const LARGE: u8 = u8::MAX;
/// What each key and each large part take in the trees and in the allocator.
const KEY_OVERHEAD_BYTES: u64 = 10;
const LARGE_OVERHEAD_BYTES: u64 = 128;

/// How long idempotency keys are remembered, and how much memory they may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KeyLimits {
    /// See [`HostBuilder::key_lifetime`](crate::HostBuilder::key_lifetime).
    pub lifetime: Duration,
    /// See [`HostBuilder::key_bytes_max`](crate::HostBuilder::key_bytes_max).
    pub bytes_max: u64,
}

/// Logs before the [revision with settings](crate::revision::KEY_SETTINGS) have this lifetime, so it must never change.
impl Default for KeyLimits {
    fn default() -> Self {
        Self { lifetime: Duration::from_secs(86_400), bytes_max: 256 << 20 }
    }
}

/// What is remembered of the first command with a key. A part that was erased is empty.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FirstUse<'a> {
    /// The key is free again once the log time is later than this.
    pub ends_ms: u64,
    /// A short hash of the command.
    pub hash: &'a [u8],
    /// The encoded command, if the hash is not enough to recognise it.
    pub command: &'a [u8],
    /// The encoded response.
    pub response: &'a [u8],
}

/// Idempotency keys by their hashes, for a state machine that contains others. Applications do not need it. Clones share their memory.
#[derive(Debug, Clone, Default)]
pub struct KeyTable {
    /// The records in ascending order. Each page is listed under its first key.
    pages: OrdMap<[u8; 16], Arc<[u8]>>,
    /// The earliest end in each page.
    ends: OrdSet<(u64, [u8; 16])>,
    /// By the end of their key, that key, and their number in its record.
    large: OrdMap<(u64, [u8; 16], usize), Arc<[u8]>>,
    count: u64,
    lasting_bytes: u64,
    large_bytes: u64,
    response_bytes: u64,
}

#[derive(Clone, Copy)]
struct Record<'a>(&'a [u8]);

/// The number of the response among the parts of a record. It comes first, so that it is erased before its command.
const RESPONSE: usize = 0;

fn inline_length(length: u8) -> usize {
    if length == LARGE { 0 } else { length.into() }
}

impl<'a> FirstUse<'a> {
    /// Returns the parts in the order of a record.
    fn parts(&self) -> [&'a [u8]; 3] {
        [self.response, self.command, self.hash]
    }
}

/// Appends the record of a key, which lacks the large parts.
fn write_record(key: [u8; 16], first: FirstUse<'_>, out: &mut Vec<u8>) {
    let lengths = first.parts().map(|part| u8::try_from(part.len()).unwrap_or(LARGE));
    out.reserve(HEAD_BYTES + lengths.map(inline_length).iter().sum::<usize>());
    out.put_slice(&key);
    out.put_u64_le(first.ends_ms);
    out.put_slice(&lengths);
    for (part, length) in first.parts().into_iter().zip(lengths) {
        out.put_slice(&part[..inline_length(length)]);
    }
}

fn records(mut page: &[u8]) -> impl Iterator<Item = Record<'_>> {
    std::iter::from_fn(move || {
        let parts: usize = page.get(HEAD_BYTES - 3..HEAD_BYTES)?.iter().copied().map(inline_length).sum();
        page.split_off(..HEAD_BYTES + parts).map(Record)
    })
}

impl Record<'_> {
    fn key(self) -> [u8; 16] {
        *self.0.first_chunk().expect("a record has a head")
    }

    fn ends_ms(self) -> u64 {
        (&self.0[16..]).get_u64_le()
    }

    fn length(self, part: usize) -> u8 {
        self.0[HEAD_BYTES - 3 + part]
    }

    fn size(self) -> u64 {
        self.0.len() as u64 + KEY_OVERHEAD_BYTES
    }
}

/// Returns the earliest end and the first key of a page, unless it is empty.
fn listing(page: &[u8]) -> Option<(u64, [u8; 16])> {
    Some((records(page).map(Record::ends_ms).min()?, records(page).next()?.key()))
}

impl KeyTable {
    /// Maximum number of keys that one entry forgets.
    pub const FORGOTTEN_MAX: usize = 2_048;
    /// A command or a response of this size or more can be [erased](Self::erase_oldest_large).
    pub const LARGE_BYTES: usize = LARGE as usize;

    /// Returns a client's key without the quotes that the IETF's draft puts around it, or `None` unless it has 1 to 255 bytes of text.
    pub fn unquote(key: &[u8]) -> Option<&str> {
        let key = str::from_utf8(key).ok().filter(|key| key.len() <= 255)?;
        Some(
            key.strip_prefix('"')
                .and_then(|key| key.strip_suffix('"'))
                .filter(|inner| !inner.is_empty())
                .unwrap_or(key),
        )
        .filter(|key| !key.is_empty())
    }

    /// Returns the number of keys.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns the memory that only the end of keys frees.
    pub fn lasting_bytes(&self) -> u64 {
        self.lasting_bytes
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.lasting_bytes + self.large_bytes
    }

    pub(crate) fn response_bytes(&self) -> u64 {
        self.response_bytes
    }

    /// Returns what is remembered under a key, also after its end.
    pub fn get(&self, key: [u8; 16]) -> Option<FirstUse<'_>> {
        records(self.pages.get_prev(&key)?.1).find(|record| record.key() == key).map(|record| self.read(record))
    }

    fn read<'a>(&'a self, record: Record<'a>) -> FirstUse<'a> {
        let ends_ms = record.ends_ms();
        let mut rest = &record.0[HEAD_BYTES..];
        let [response, command, hash] = [0, 1, 2].map(|part| match record.length(part) {
            LARGE => self.large.get(&(ends_ms, record.key(), part)).map_or(&[][..], |bytes| bytes),
            length => rest.split_off(..length.into()).unwrap_or_default(),
        });
        FirstUse { ends_ms, hash, command, response }
    }

    /// Returns the keys from this one on, in ascending order.
    pub fn iter_from(&self, first: [u8; 16]) -> impl Iterator<Item = ([u8; 16], FirstUse<'_>)> {
        let pages = self.pages.range(self.pages.get_prev(&first).map_or(first, |(key, _)| *key)..);
        let wanted = pages.flat_map(|(_, page)| records(page)).skip_while(move |record| record.key() < first);
        wanted.map(|record| (record.key(), self.read(record)))
    }

    /// Adds or replaces a key.
    pub fn insert(&mut self, key: [u8; 16], first: FirstUse<'_>) {
        let mut record = Vec::new();
        write_record(key, first, &mut record);
        self.replace(key, &record);
        self.account_for(Record(&record), first);
    }

    /// Adds or replaces many keys. Those that follow all others fill whole pages, so keys in ascending order take little time.
    pub(crate) fn insert_all<'a>(&mut self, keys: impl IntoIterator<Item = ([u8; 16], FirstUse<'a>)>) {
        let mut greatest = self.pages.get_max().and_then(|(_, page)| records(page).last()).map(Record::key);
        let mut page = Vec::new();
        for (key, first) in keys {
            let follows_all = Some(key) > greatest;
            if !follows_all || page.len() >= FILLED_PAGE_BYTES {
                self.add_page(&page);
                page.clear();
            }
            if follows_all {
                let begin = page.len();
                write_record(key, first, &mut page);
                self.account_for(Record(&page[begin..]), first);
                greatest = Some(key);
            } else {
                self.insert(key, first);
            }
        }
        self.add_page(&page);
    }

    /// Counts a new record, and keeps its large parts.
    fn account_for(&mut self, record: Record<'_>, first: FirstUse<'_>) {
        for (at, part) in first.parts().into_iter().enumerate().filter(|(at, _)| record.length(*at) == LARGE) {
            self.large.insert((first.ends_ms, record.key(), at), part.into());
            self.large_bytes += part.len() as u64 + LARGE_OVERHEAD_BYTES;
        }
        self.count += 1;
        self.lasting_bytes += record.size();
        self.response_bytes += first.response.len() as u64;
    }

    /// Adds a page, unless it is empty.
    fn add_page(&mut self, page: &[u8]) {
        let Some(listed) = listing(page) else { return };
        self.ends.insert(listed);
        self.pages.insert(listed.1, page.into());
    }

    /// Removes a key, if the table has it.
    pub fn remove(&mut self, key: [u8; 16]) {
        self.replace(key, &[]);
    }

    /// Puts `new` into the place of a key. The caller accounts for it.
    fn replace(&mut self, key: [u8; 16], new: &[u8]) {
        let page =
            self.pages.get_prev(&key).map(|(_, page)| page).or(self.pages.values().next()).cloned().unwrap_or_default();
        let (before, mut after) =
            page.split_at(records(&page).take_while(|other| other.key() < key).map(|other| other.0.len()).sum());
        if let Some(old) = records(after).next().filter(|old| old.key() == key) {
            after = &after[old.0.len()..];
            (0..3).filter(|part| old.length(*part) == LARGE).for_each(|part| self.erase((old.ends_ms(), key, part)));
            self.count -= 1;
            self.lasting_bytes -= old.size();
            self.response_bytes -= inline_length(old.length(RESPONSE)) as u64;
        }
        let joined = [before, new, after].concat();
        let first_half = if joined.len() > PAGE_BYTES_MAX { records(&joined).count() / 2 } else { 0 };
        let halves = joined.split_at(records(&joined).take(first_half).map(|record| record.0.len()).sum());
        if let Some(listed) = listing(&page) {
            self.ends.remove(&listed);
            self.pages.remove(&listed.1);
        }
        self.add_page(halves.0);
        self.add_page(halves.1);
    }

    fn erase(&mut self, part: (u64, [u8; 16], usize)) {
        let Some(bytes) = self.large.remove(&part).map(|bytes| bytes.len() as u64) else { return };
        self.large_bytes -= bytes + LARGE_OVERHEAD_BYTES;
        self.response_bytes -= if part.2 == RESPONSE { bytes } else { 0 };
    }

    /// Erases one large part if the table takes more than this memory. Returns its key.
    pub fn erase_oldest_large(&mut self, bytes_max: u64) -> Option<[u8; 16]> {
        let (part, _) = *self.large.get_min()?;
        if self.bytes() <= bytes_max {
            return None;
        }
        self.erase(part);
        Some(part.1)
    }

    /// Returns when the first key ends.
    pub fn earliest_end_ms(&self) -> Option<u64> {
        Some(self.ends.get_min()?.0)
    }

    /// Returns keys that have ended before this time, each with its [lasting bytes](Self::lasting_bytes). If there are more than
    /// [`FORGOTTEN_MAX`](Self::FORGOTTEN_MAX), members may choose other ones.
    pub fn ended(&self, time_ms: u64) -> impl Iterator<Item = ([u8; 16], u64)> {
        self.ended_records(time_ms).take(Self::FORGOTTEN_MAX).map(|record| (record.key(), record.size()))
    }

    fn ended_records(&self, time_ms: u64) -> impl Iterator<Item = Record<'_>> {
        let pages = self.ends.iter().take_while(move |(ends_ms, _)| *ends_ms < time_ms);
        pages.flat_map(|(_, page)| records(&self.pages[page])).filter(move |it| it.ends_ms() < time_ms)
    }

    /// Returns the number, the lasting bytes and the other bytes of the keys that have not ended before this time.
    pub(crate) fn usage_at(&self, time_ms: u64) -> (u64, u64, u64) {
        let mut count = self.count;
        let mut lasting_bytes = self.lasting_bytes;
        let mut large_bytes = self.large_bytes;
        if self.earliest_end_ms().is_some_and(|ends_ms| ends_ms < time_ms) {
            for record in self.ended_records(time_ms) {
                count -= 1;
                lasting_bytes -= record.size();
            }
            for (_, part) in self.large.iter().take_while(|((ends_ms, ..), _)| *ends_ms < time_ms) {
                large_bytes -= part.len() as u64 + LARGE_OVERHEAD_BYTES;
            }
        }
        (count, lasting_bytes, large_bytes)
    }

    /// Returns about this many bytes of the keys from `first` on, and the key after them. Each key is followed by its end (u64), and by its
    /// hash, command and response, each behind its length in MessagePack.
    pub fn export(&self, first: [u8; 16], bytes: usize) -> (Bytes, Option<[u8; 16]>) {
        let mut out = Vec::new();
        let mut keys = self.iter_from(first);
        while out.len() < bytes
            && let Some((key, FirstUse { ends_ms, hash, command, response })) = keys.next()
        {
            out.put_slice(&key);
            out.put_u64_le(ends_ms);
            for part in [hash, command, response] {
                rmp::encode::write_uint(&mut out, part.len() as u64).expect("a vector takes all bytes");
                out.put_slice(part);
            }
        }
        (out.into_boxed_slice().into(), keys.next().map(|(key, _)| key))
    }

    /// Adds [exported](Self::export) keys. Returns `None` if they are malformed.
    #[must_use]
    pub fn import(&mut self, mut exported: &[u8]) -> Option<()> {
        let mut keys = Vec::new();
        while !exported.is_empty() {
            let key = exported.split_off(..16)?.try_into().ok()?;
            let ends_ms = exported.try_get_u64_le().ok()?;
            let [hash, command, response] = [(); 3].map(|()| {
                rmp::decode::read_int(&mut exported).ok().and_then(|length: usize| exported.split_off(..length))
            });
            keys.push((key, FirstUse { ends_ms, hash: hash?, command: command?, response: response? }));
        }
        self.insert_all(keys);
        Some(())
    }
}

/// Equal tables can have other pages.
impl PartialEq for KeyTable {
    fn eq(&self, other: &Self) -> bool {
        self.iter_from([0; 16]).eq(other.iter_from([0; 16]))
    }
}

impl Eq for KeyTable {}

#[cfg(test)]
mod tests;
