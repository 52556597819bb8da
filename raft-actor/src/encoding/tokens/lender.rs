//! Keeps the texts and bytes of a stream that a type may borrow, until the whole value is decoded.
//!
//! A `Deserialize` implementation may read a `&str`, which a value in memory lends to it. A stream has to do the same, or the type
//! would work only while the state is small. A stream cannot be read again, and a visitor cannot be asked twice. So a type gets a
//! loan unless it has [shown](super::Wanted::Owned) that it needs none.

/// Minimum size of a block.
const BLOCK_BYTES: usize = 64 << 10;
/// Maximum size of a content that is kept only once if it repeats, as the names of fields and variants do.
const REPEATED_BYTES_MAX: usize = 64;
/// Number of short contents that are remembered for this.
const RECENT: usize = 1024;

/// Owns what a [`Lender`] has lent.
#[derive(Default)]
pub(in crate::encoding) struct Loans(Option<Box<Block>>);

struct Block {
    bytes: Vec<u8>,
    next: Option<Box<Block>>,
}

impl Loans {
    #[cfg(test)]
    pub(in crate::encoding) fn size_bytes(&self) -> usize {
        std::iter::successors(self.0.as_deref(), |block| block.next.as_deref()).map(|block| block.bytes.len()).sum()
    }
}

impl Drop for Loans {
    /// Uses a loop, because a recursion through many blocks would overflow the stack.
    fn drop(&mut self) {
        while let Some(block) = self.0.take() {
            self.0 = block.next;
        }
    }
}

pub(super) struct Lender<'de> {
    /// The place of the next block. It is `None` only while a block is added.
    end: Option<&'de mut Option<Box<Block>>>,
    /// The unused rest of a block.
    free: &'de mut [u8],
    recent: Vec<&'de [u8]>,
    /// Changes with each block, so that two names do not displace each other from `recent` for long.
    seed: u64,
}

impl<'de> Lender<'de> {
    pub(super) fn new(loans: &'de mut Loans) -> Self {
        Self { end: Some(&mut loans.0), free: &mut [], recent: vec![&[]; RECENT], seed: 0 }
    }

    /// Returns a lasting copy of `content`, which may be empty afterwards.
    pub(super) fn lend(&mut self, content: &mut Vec<u8>) -> &'de [u8] {
        if content.len() > BLOCK_BYTES / 8 {
            content.shrink_to_fit();
            return self.add_block(std::mem::take(content));
        }
        if content.len() > REPEATED_BYTES_MAX {
            return self.copy(content);
        }
        let mix = |hash: u64, byte: &u8| (hash.rotate_left(5) ^ u64::from(*byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let place = (content.iter().fold(self.seed, mix) >> 48) as usize % RECENT;
        if self.recent[place] != content.as_slice() {
            self.recent[place] = self.copy(content);
        }
        self.recent[place]
    }

    fn copy(&mut self, content: &[u8]) -> &'de [u8] {
        if self.free.len() < content.len() {
            self.free = self.add_block(vec![0; BLOCK_BYTES]);
        }
        let copy;
        (copy, self.free) = std::mem::take(&mut self.free).split_at_mut(content.len());
        copy.copy_from_slice(content);
        copy
    }

    fn add_block(&mut self, bytes: Vec<u8>) -> &'de mut [u8] {
        let end = self.end.take().expect("the last block has a place for the next one");
        let Block { bytes, next } = &mut **end.insert(Box::new(Block { bytes, next: None }));
        self.end = Some(next);
        self.seed += 1;
        bytes
    }
}
