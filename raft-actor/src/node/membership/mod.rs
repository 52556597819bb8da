//! The members of the group, and which of them leads.
//!
//! Callers ask for `changes` of the members and for transfers of the `leadership`, and the `autopilot` makes changes
//! without a caller. `peer_addresses` tells the host and the transport the outcome. `removal` knows whether this node was
//! removed. With `introductions`, the members learn whose messages count. `lost_files` asks whether a member could start again.

pub(super) mod autopilot;
pub(super) mod changes;
mod group_search;
pub(super) mod introductions;
pub(super) mod leader_spread;
pub(super) mod leadership;
pub(super) mod lost_files;
pub(super) mod peer_addresses;
pub(super) mod precedences;
pub(super) mod removal;
pub(super) mod successors;
