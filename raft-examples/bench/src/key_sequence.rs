//! The keys to which clients of a key-value service write. They are the same for every system.

use std::cell::Cell;
use std::rc::Rc;

/// Number of different keys. The clients share one sequence that cycles through them.
const KEYS: u64 = 100_000;

/// Returns one key after another. Clones continue the same sequence.
#[derive(Debug, Clone, Default)]
pub(super) struct KeySequence {
    written: Rc<Cell<u64>>,
}

impl KeySequence {
    /// All reads use this key.
    pub(super) const READ: &'static str = "key-00000";

    pub(super) fn next(&self) -> String {
        let written = self.written.replace(self.written.get() + 1);
        format!("key-{:05}", written % KEYS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_cycle_keys_and_read_only_written_ones() {
        let keys = KeySequence::default();
        assert_eq!([keys.next(), keys.clone().next()], [KeySequence::READ, "key-00001"]);
    }
}
