//! How sessions behave in earlier [revisions](revision). Members of two releases apply the same log, so none of this may change.

use std::sync::Arc;

use super::{BYTES_MAX, SessionKey, Sessions, record_changed_key, size};
use crate::clock::millis;
use crate::encoding::accounted_answer_size;
use crate::revision;
use crate::state_machine::api::key_table::KeyLimits;
use crate::state_machine::formats::entry::{CommandKey, KeyHash};

/// Before, a call to an address is applied even if its predecessor is missing.
pub(super) fn keeps_order_of_calls(revision: u32) -> bool {
    revision >= revision::ORDERED_CALLS
}

/// A session no longer gets shorter, because a delayed copy of the first command may arrive within the lifetime that was granted to it.
pub(super) fn end_of_session(revision: u32, granted_ms: u64, new_ms: u64) -> u64 {
    if revision >= revision::KEY_SETTINGS { new_ms.max(granted_ms) } else { new_ms }
}

pub(super) fn unquoted_key(revision: u32, keyed: &CommandKey) -> Option<KeyHash> {
    if revision >= revision::KEY_SETTINGS { keyed.unquoted } else { None }
}

pub(super) fn key_lifetime_ms(revision: u32, keyed: &CommandKey) -> u64 {
    if revision >= revision::KEY_SETTINGS { keyed.lifetime_ms.into() } else { millis(KeyLimits::default().lifetime) }
}

impl Sessions {
    /// Keeps the limits after this answer was added. Earlier revisions evict clients by the bytes of the answers.
    pub(super) fn fit_answers(&mut self, client: &str, sequence: u64) {
        if self.revision >= revision::STABLE_SIZES {
            return self.fit_without_deciding_by_bytes(client, sequence);
        }
        while self.bytes > BYTES_MAX && self.clients.len() > 1 {
            self.evict_longest_idle();
        }
        if self.bytes > BYTES_MAX {
            self.empty_oldest_answers();
        }
    }

    /// Returns the revision that the group should use before the sizes of answers begin to matter.
    pub(crate) fn wanted_revision(&self) -> u32 {
        if self.bytes > BYTES_MAX / 2 { revision::STABLE_SIZES } else { 0 }
    }

    /// Empties each answer of the only client whose later answers alone exceed [`BYTES_MAX`].
    ///
    /// Earlier builds keep these answers, and must still apply the same commands as this one:
    /// - The sequence numbers stay, and `forgotten` does not rise. Otherwise this build would refuse a delayed command
    ///   with a lower number that the others apply.
    /// - Answers are removed from the lowest number upwards. So while an emptied answer exists, its later ones do, and
    ///   all builds are above the limit. Without one, all count the same bytes. So they evict the same clients.
    fn empty_oldest_answers(&mut self) {
        let Some((name, client)) = self.clients.iter_mut().next() else { return };
        let mut later_bytes = 0;
        for (sequence, answer) in Arc::make_mut(client).answers.iter_mut().rev() {
            if later_bytes <= BYTES_MAX {
                later_bytes += size(answer);
            } else if !answer.is_empty() {
                self.bytes -= accounted_answer_size(&std::mem::take(answer));
                record_changed_key(&mut self.changed, || SessionKey::Answer(name.clone(), *sequence));
            }
        }
    }
}
