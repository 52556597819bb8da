//! Keeps a member's own addresses of its peers when a leader only records disks.
//!
//! Each founder writes the group's first entry itself, with the addresses at which *it* reaches the others, for example through
//! a tunnel. Only a change of the membership may replace them with those of the leader. No rule of Raft reads an address, so
//! logs may differ in them.

use crate::{Configuration, Entries, Log, Payload};

/// Returns `entries`, which `log` already holds, with this member's addresses in each configuration that only records disks.
/// Returns `None` if they have these addresses anyway.
pub(crate) fn keep(log: &Log, entries: &Entries) -> Option<Entries> {
    let first = entries.first_index()?;
    if !log.configurations(first, log.last().index).any(|(_, next)| next.only_records()) {
        return None;
    }
    let mut addresses = log.configuration_through(first.prev())?.addresses.clone();
    let mut is_changed = false;
    let mut kept: Vec<_> = entries.iter().collect();
    for entry in &mut kept {
        let Payload::Configuration(next) = &mut entry.payload else { continue };
        if next.only_records() && next.addresses.keys().eq(addresses.keys()) {
            is_changed |= std::mem::replace(&mut next.addresses, addresses.clone()) != addresses;
        } else {
            addresses.clone_from(&next.addresses);
        }
    }
    is_changed.then(|| kept.into())
}

/// Returns whether two configurations differ at most in their addresses. A leader's snapshot has the leader's addresses, and the
/// log of the member that has installed it may keep its own.
pub(crate) fn is_same_otherwise(one: &Configuration, other: &Configuration) -> bool {
    *one == Configuration { addresses: one.addresses.clone(), ..other.clone() }
}
