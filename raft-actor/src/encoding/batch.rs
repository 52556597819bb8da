//! Decodes a batch of values. The deeply nested ones share a thread with a large stack, because starting one for each
//! would take much longer than decoding them.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};

use rmp_serde::decode::Error;
use serde::de::DeserializeOwned;

use super::large_stack::on_large_stack;
use super::{decode_deep, decode_shallow};

/// Encoded size of the values after which a thread decodes no more in advance. It limits their memory.
const AHEAD_BYTES_MAX: usize = 1 << 20;

/// Decodes the values of one batch. Each has a number, and they are asked for in rising order.
pub(crate) struct BatchDecoder<T> {
    /// Deeply nested values that were decoded in advance, with their numbers.
    ahead: VecDeque<(u64, Result<T, Error>)>,
}

impl<T: DeserializeOwned + Send> BatchDecoder<T> {
    pub(crate) fn new() -> Self {
        Self { ahead: VecDeque::new() }
    }

    /// Returns what [`decode`](super::decode) returns for `bytes`. `batch` lists the values with their numbers. It is
    /// only called if a thread has to be started.
    #[inline]
    pub(crate) fn decode<'a>(
        &mut self,
        number: u64,
        bytes: &[u8],
        batch: impl FnOnce() -> Vec<(u64, &'a [u8])>,
    ) -> Result<T, Error> {
        decode_shallow(bytes).unwrap_or_else(|| {
            self.take(number).unwrap_or_else(|| self.decode_with_later_ones(number, bytes, &batch()))
        })
    }

    /// Returns the value with this number if it was decoded in advance. Drops earlier ones, which the caller skipped.
    fn take(&mut self, number: u64) -> Option<Result<T, Error>> {
        let through = self.ahead.partition_point(|(ahead, _)| *ahead <= number);
        self.ahead.drain(..through).find_map(|(ahead, value)| (ahead == number).then_some(value))
    }

    #[cold]
    fn decode_with_later_ones(&mut self, number: u64, bytes: &[u8], batch: &[(u64, &[u8])]) -> Result<T, Error> {
        let work = || {
            let value = decode_deep(bytes);
            // A value that makes the user's code panic does so again in its own turn, and is reported then.
            drop(catch_unwind(AssertUnwindSafe(|| self.decode_after(number, batch))));
            value
        };
        // Without a thread, decode on this one, as `decode` does.
        on_large_stack(work).unwrap_or_else(|_| decode_deep(bytes))
    }

    fn decode_after(&mut self, number: u64, batch: &[(u64, &[u8])]) {
        let mut ahead_bytes = 0;
        for (later, bytes) in batch.iter().filter(|(later, _)| *later > number) {
            if ahead_bytes >= AHEAD_BYTES_MAX {
                return;
            }
            if decode_shallow::<T>(bytes).is_none() {
                self.ahead.push_back((*later, decode_deep(bytes)));
                ahead_bytes += bytes.len();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    /// Lists within lists, around a number. Decoding the number 13 panics.
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Tree {
        Leaf(#[serde(deserialize_with = "not_13")] u8),
        List(Vec<Tree>),
    }

    fn not_13<'de, D: serde::Deserializer<'de>>(input: D) -> Result<u8, D::Error> {
        u8::deserialize(input).inspect(|leaf| assert_ne!(*leaf, 13))
    }

    impl Tree {
        fn leaf(&self) -> u8 {
            match self {
                Self::Leaf(leaf) => *leaf,
                Self::List(trees) => trees[0].leaf(),
            }
        }
    }

    fn encoded(depth: usize, leaf: u8) -> Vec<u8> {
        [vec![0x91; depth], vec![leaf]].concat()
    }

    /// Decodes the values with these numbers. Returns their leaves, and the number of threads that were started.
    fn leaves(values: &[Vec<u8>], numbers: &[u64]) -> (Vec<Option<u8>>, usize) {
        let (mut decoder, mut threads) = (BatchDecoder::<Tree>::new(), 0);
        let leaves = numbers.iter().map(|number| {
            let batch = || {
                threads += 1;
                (0..).zip(values.iter().map(Vec::as_slice)).collect()
            };
            decoder.decode(*number, &values[usize::try_from(*number).unwrap()], batch).ok().map(|tree| tree.leaf())
        });
        (leaves.collect(), threads)
    }

    #[test]
    fn deep_values_of_a_batch_share_one_thread_and_each_has_its_own_outcome() {
        let no_tree = encoded(70, 0xc3);
        let values = [encoded(2, 0), encoded(70, 1), encoded(2, 2), encoded(70, 3), no_tree, encoded(70, 5)];
        assert_eq!(leaves(&values, &[0, 1, 2, 3, 4, 5]), (vec![Some(0), Some(1), Some(2), Some(3), None, Some(5)], 1));
        assert_eq!(leaves(&values, &[1, 5]), (vec![Some(1), Some(5)], 1), "with skipped values");
        assert_eq!(leaves(&values, &[0, 2]), (vec![Some(0), Some(2)], 0), "shallow values need no thread");
    }

    #[test]
    fn a_panic_in_decoding_in_advance_waits_for_the_turn_of_its_value() {
        let values = [encoded(70, 0), encoded(70, 1), encoded(70, 13)];
        assert_eq!(leaves(&values, &[0, 1]), (vec![Some(0), Some(1)], 1));
        assert!(catch_unwind(|| leaves(&values, &[0, 1, 2])).is_err());
    }
}
