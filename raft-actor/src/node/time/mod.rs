//! Timers, the log time and leases.

pub(super) mod lease;
pub(super) mod log_time;
pub(super) mod suspension;
pub(super) mod timer;
