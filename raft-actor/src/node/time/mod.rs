//! The three uses of time in a node: the `timer` wakes it, `log_time` is the time that commands see, and a `lease` lets
//! a leader read without asking its followers, unless a `suspension` of the computer has made it void.
//! A busy thread sends `late_heartbeats`. A follower finds a wrong calendar by the `clock_check`. A leader asks for the voters' calendars
//! in the `clock_poll`, and `crate::clock_rule` says whether its own may raise the date.

pub(super) mod alarm;
pub(super) mod clock_check;
pub(super) mod clock_poll;
pub(super) mod late_heartbeats;
pub(super) mod lease;
pub(super) mod log_time;
mod suspension;
pub(super) mod timer;
