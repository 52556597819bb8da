//! The first bytes and the reserved names of clients that tell the kinds of entries apart. None of them may ever change its meaning.

pub(super) const PLAIN: u8 = 0;
pub(super) const SESSION: u8 = 1;
pub(super) const VERSION: u8 = 2;
pub(super) const PREAMBLE: u8 = 3;
pub(super) const PURGE: u8 = 5;
pub(super) const REPAIR: u8 = 6;
pub(super) const MARKED: u8 = 7;
pub(super) const SWITCH: u8 = 8;
pub(super) const DATE: u8 = 9;

/// The name in an entry that carries only the log time, or also the initial state.
pub(super) const CLOCK: &str = "\0clock";
pub(super) const CHECK: &str = "\0check";
pub(super) const VERDICT: &str = "\0verdict";
pub(super) const FIRST_STATE: &str = "\0first";
pub(super) const OWN_FIRST_STATE: &str = "\0own";
pub(super) const KEY: &str = "\0key";
