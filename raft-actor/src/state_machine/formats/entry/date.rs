//! The entry with which a leader gives later commands their [date and random numbers](crate::date_and_random).
//!
//! Unlike a preamble, it belongs to the library and not to the state machine, so each build stores it in the same way. It does not move
//! the log time, and so may precede the group's first state. Builds before [revision](crate::revision) 6 stop at it.

use bytes::{Buf, BufMut};

use super::tags::DATE;
use crate::state_machine::api::random::Seed;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DateEntry {
    /// The log time at which the leader has read its clock.
    pub(crate) time_ms: u64,
    /// What that clock has shown, since 1970.
    pub(crate) unix_ms: u64,
    /// Whether an operator lets the date go back to this clock.
    pub(crate) sets_back: bool,
    pub(crate) seed: Seed,
}

impl DateEntry {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut framed = vec![DATE];
        framed.put_u64_le(self.time_ms);
        framed.put_u64_le(self.unix_ms);
        framed.put_u8(self.sets_back.into());
        framed.put_slice(&self.seed.0);
        framed
    }

    /// Reads what follows the first byte.
    pub(super) fn read(mut rest: &[u8]) -> Option<Self> {
        let time_ms = rest.try_get_u64_le().ok()?;
        let unix_ms = rest.try_get_u64_le().ok()?;
        let sets_back = rest.try_get_u8().ok().filter(|flag| *flag <= 1)? == 1;
        Some(Self { time_ms, unix_ms, sets_back, seed: Seed(rest.try_into().ok()?) })
    }
}
