//! The content of one file, in the page cache and on the disk.

use std::ops::Range;

/// Size of a sector. A disk writes each sector completely or not at all.
pub(super) const SECTOR_BYTES: usize = 512;

/// A set of sector numbers: a bitmap that remembers which part of it is in use.
#[derive(Debug, Clone, Default)]
pub(super) struct SectorSet {
    words: Vec<u64>,
    /// All words of the bitmap outside of this range are zero.
    touched: Range<usize>,
}

impl SectorSet {
    fn insert(&mut self, sectors: Range<usize>) {
        if sectors.is_empty() {
            return;
        }
        let words = sectors.start / 64..sectors.end.div_ceil(64);
        if self.words.len() < words.end {
            self.words.resize(words.end, 0);
        }
        self.touched = if self.touched.is_empty() {
            words
        } else {
            self.touched.start.min(words.start)..self.touched.end.max(words.end)
        };
        for sector in sectors {
            self.words[sector / 64] |= 1 << (sector % 64);
        }
    }

    fn remove(&mut self, sector: usize) {
        if let Some(word) = self.words.get_mut(sector / 64) {
            *word &= !(1 << (sector % 64));
        }
    }

    fn contains(&self, sector: usize) -> bool {
        self.words.get(sector / 64).is_some_and(|word| word >> (sector % 64) & 1 == 1)
    }

    /// Removes all sectors, in ascending order, and passes each to `take`.
    fn drain(&mut self, mut take: impl FnMut(usize)) {
        for at in std::mem::take(&mut self.touched) {
            let mut word = std::mem::take(&mut self.words[at]);
            while word != 0 {
                take(at * 64 + word.trailing_zeros() as usize);
                word &= word - 1;
            }
        }
    }
}

/// The content of a file.
#[derive(Debug, Clone, Default)]
pub(super) struct FileContent {
    /// The content that programs see, in the page cache.
    cached: Vec<u8>,
    /// The content on the disk. It is never longer than `cached`.
    durable: Vec<u8>,
    /// Sectors that were written and not synced.
    dirty: SectorSet,
    /// Sectors that a failed sync has marked as clean although they are not on the disk.
    stray: SectorSet,
}

impl FileContent {
    pub(super) fn length(&self) -> usize {
        self.cached.len()
    }

    pub(super) fn durable(&self) -> &[u8] {
        &self.durable
    }

    pub(super) fn read(&self, buffer: &mut [u8], offset: u64) -> usize {
        let start = usize::try_from(offset).unwrap_or(usize::MAX).min(self.cached.len());
        let count = buffer.len().min(self.cached.len() - start);
        buffer[..count].copy_from_slice(&self.cached[start..start + count]);
        count
    }

    pub(super) fn write(&mut self, bytes: &[u8], offset: u64) {
        let start = usize::try_from(offset).expect("a simulated file fits into memory");
        let end = start + bytes.len();
        if self.cached.len() < end {
            // If the write leaves a hole before the new bytes, the zeros that fill the hole have to reach the disk as
            // well.
            resize_with_zeros(&mut self.cached, end);
        }
        self.cached[start..end].copy_from_slice(bytes);
        self.dirty.insert(start / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES));
    }

    /// Removes everything after `length`, on the disk as well.
    pub(super) fn truncate(&mut self, length: u64) {
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        for sector in length.div_ceil(SECTOR_BYTES)..self.cached.len().div_ceil(SECTOR_BYTES) {
            self.dirty.remove(sector);
            self.stray.remove(sector);
        }
        self.cached.truncate(length);
        self.durable.truncate(length);
    }

    /// Writes everything to the disk that was written since the last sync. Sectors that an earlier, failed sync has
    /// marked as clean are skipped, unless they were written again.
    pub(super) fn sync(&mut self) {
        let Self { cached, durable, dirty, stray } = self;
        dirty.drain(|sector| {
            persist_sector(cached, durable, sector);
            stray.remove(sector);
        });
        resize_with_zeros(durable, cached.len());
    }

    /// Fails a sync. The page cache still marks its pages as clean, as Linux does.
    pub(super) fn fail_sync(&mut self) {
        let Self { dirty, stray, .. } = self;
        dirty.drain(|sector| stray.insert(sector..sector + 1));
    }

    /// Crashes the machine. `keeps` decides for each unsynced sector whether it reaches the disk. The page cache is
    /// lost. Returns the number of sectors lost and kept.
    pub(super) fn crash(&mut self, mut keeps: impl FnMut() -> bool) -> (u64, u64) {
        let Self { cached, durable, dirty, stray } = self;
        let mut lost = Vec::new();
        let mut kept = 0;
        dirty.drain(|sector| {
            if keeps() {
                persist_sector(cached, durable, sector);
                stray.remove(sector);
                kept += 1;
            } else {
                lost.push(sector);
            }
        });
        stray.drain(|sector| lost.push(sector));
        // Handle the lost sectors last. The kept sectors determine the new length of the file, and so which of the lost
        // ones still belong to it.
        let mut losses = 0;
        lost.sort_unstable();
        lost.dedup();
        for sector in lost {
            losses += u64::from(revert_sector(cached, durable, sector));
        }
        cached.truncate(durable.len());
        (losses, kept)
    }

    /// Flips a bit on the disk, and in the page cache unless a program has written newer data there. Returns whether
    /// the byte exists.
    pub(super) fn flip_bit(&mut self, offset: u64, bit: u8) -> bool {
        let Ok(at) = usize::try_from(offset) else { return false };
        let Some(byte) = self.durable.get_mut(at) else { return false };
        *byte ^= 1 << (bit % 8);
        let sector = at / SECTOR_BYTES;
        // If the sector was written and not synced, the page cache holds what the program wrote, and not what was read
        // from the disk. So leave it as it is.
        if !self.dirty.contains(sector) && !self.stray.contains(sector) {
            self.cached[at] ^= 1 << (bit % 8);
        }
        true
    }
}

/// Does what `Vec::resize` does. That function takes several calls for each byte in tests without optimisation.
fn resize_with_zeros(bytes: &mut Vec<u8>, length: usize) {
    bytes.truncate(length);
    bytes.extend_from_slice(&vec![0; length - bytes.len()]);
}

/// Writes a sector to the disk.
fn persist_sector(cached: &[u8], durable: &mut Vec<u8>, sector: usize) {
    let range = sector * SECTOR_BYTES..((sector + 1) * SECTOR_BYTES).min(cached.len());
    if durable.len() < range.end {
        resize_with_zeros(durable, range.end);
    }
    durable[range.clone()].copy_from_slice(&cached[range]);
}

/// Restores a sector to its content on the disk. Returns whether that differs from the page cache.
fn revert_sector(cached: &mut [u8], durable: &[u8], sector: usize) -> bool {
    let start = sector * SECTOR_BYTES;
    let written = &mut cached[start..];
    let stored = durable.get(start..).unwrap_or_default();
    let count = SECTOR_BYTES.min(stored.len());
    let is_lost = written[..SECTOR_BYTES.min(written.len())] != stored[..count];
    written[..count].copy_from_slice(&stored[..count]);
    is_lost
}
