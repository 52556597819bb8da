//! The field that the new build renames, and the checks of its value. A till has one chip for each booking.
//!
//! | build | stores | reads |
//! |---|---|---|
//! | old | `chips` | `chips` |
//! | new | `tokens` | `tokens` |
//! | corrected | `chips` | both, as with an alias |
//!
//! One type plays all three, because each further state machine takes long to compile. Only runs with [`Mistake::Move`] store the field.

use std::fmt;

use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer};

use super::Mistake;
use super::observer::{NEW_BUILD, OLD_BUILD, Observer, observe};

const OLD_NAME: &str = "chips";
const NEW_NAME: &str = "tokens";

/// Returns the name under which the running build stores the chips.
pub(super) fn stored_name() -> Option<&'static str> {
    observe(|seen| {
        let name = if seen.runs_new_build_with(Mistake::Move) { NEW_NAME } else { OLD_NAME };
        (seen.plan.mistake == Mistake::Move).then_some(name)
    })
}

pub(super) fn decode_old_name<'de, D: Deserializer<'de>>(decoder: D) -> Result<usize, D::Error> {
    decode_unless(NEW_BUILD, decoder)
}

pub(super) fn decode_new_name<'de, D: Deserializer<'de>>(decoder: D) -> Result<usize, D::Error> {
    decode_unless(OLD_BUILD, decoder)
}

/// Lets this build skip the value with the call that serde makes for an unknown field.
fn decode_unless<'de, D: Deserializer<'de>>(build: u64, decoder: D) -> Result<usize, D::Error> {
    if observe(|seen| seen.running_process().build) != build {
        return usize::deserialize(decoder);
    }
    let skipped = decoder.deserialize_ignored_any(SkippedChips)?;
    observe(|seen| seen.running_process().has_skipped_chips |= skipped > 0);
    Ok(0)
}

struct SkippedChips;

impl Visitor<'_> for SkippedChips {
    type Value = u64;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a number of chips")
    }

    fn visit_u64<E: de::Error>(self, chips: u64) -> Result<u64, E> {
        Ok(chips)
    }
}

impl Observer {
    /// The running member has applied a payment. Its replay may still be refused, so only a later payment counts.
    pub(super) fn on_chip_added(&mut self, payment: u64, chips: usize, bookings: usize) {
        let till = payment % self.plan.tills;
        if self.running_process().past_replay.contains(&till) {
            self.on_chips_served(chips, bookings);
        }
    }

    /// The running member serves a till with so many chips and bookings.
    pub(super) fn on_chips_served(&mut self, chips: usize, bookings: usize) {
        let node = self.running.get();
        let must_have_all = self.plan.mistake == Mistake::Move && !self.has_accepted_loss;
        self.require(chips == bookings || !must_have_all, "lost_values_are_not_served", || {
            format!("n{node} serves {chips} of {bookings} chips")
        });
    }

    /// The running member encodes or hashes a till that lacks chips. The memo comes just before them, and tells the till from all others.
    pub(super) fn on_loss_encoded(&mut self, memo: &str, name: &str, chips: usize) {
        let list = rmp_serde::to_vec(&(memo, name, chips)).expect("texts and numbers can be encoded");
        let without_head = list[1..].to_vec();
        self.encoded_losses.insert(without_head);
    }

    /// Returns whether these bytes contain a till that lacks chips.
    pub(super) fn has_loss(&self, file: &[u8]) -> bool {
        self.encoded_losses.iter().any(|loss| file.windows(loss.len()).any(|bytes| bytes == loss))
    }
}
