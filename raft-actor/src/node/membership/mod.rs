//! The members of the group, and its leadership.

pub(super) mod autopilot;
pub(super) mod changes;
pub(super) mod leadership;
pub(super) mod peers;
pub(super) mod presence;
pub(super) mod removal;
