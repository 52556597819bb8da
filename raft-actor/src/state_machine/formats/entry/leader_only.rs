//! The entries of a version, a purge, a repair and a switch. Only a leader writes them, and it takes none of them from a client.
//!
//! A build that does not know one of these kinds stops applying at it, so it cannot apply later commands in another way than the others
//! do. Builds up to version 0.1.1 stop at a version with a revision in the same way, because the entry is too long for them.

use bytes::{Buf, BufMut};
use raft_actor_core::{LogIndex, NodeId};

use super::tags::{PURGE, REPAIR, SWITCH, VERSION};
use crate::builds::Switch;
use crate::encoding::encode_to_vec;
use crate::history::HistoryId;
use crate::revision;
use crate::state_machine::formats::versions::Versions;

/// Creates an entry from which on the group uses this version of commands and this revision.
pub(crate) fn version_entry(versions: Versions, history: HistoryId) -> Vec<u8> {
    let mut framed = vec![VERSION];
    framed.put_u32_le(versions.commands);
    if versions.revision > 0 {
        framed.put_u32_le(versions.revision);
    }
    if versions.revision >= revision::HISTORIES {
        framed.put_u64_le(history.get());
    }
    framed
}

/// Reads what follows the first byte of an entry with a version.
pub(super) fn read_versions(mut numbers: &[u8]) -> Option<(Versions, HistoryId)> {
    let commands = numbers.try_get_u32_le().ok()?;
    let revision = if numbers.is_empty() { 0 } else { numbers.try_get_u32_le().ok().filter(|number| *number > 0)? };
    let history = if revision < revision::HISTORIES { 0 } else { numbers.try_get_u64_le().unwrap_or(0) };
    numbers.is_empty().then_some((Versions { commands, revision }, HistoryId::new(history)))
}

pub(crate) fn purge_entry(through: LogIndex) -> Vec<u8> {
    [&[PURGE][..], &through.get().to_le_bytes()].concat()
}

pub(crate) fn repair_entry(source: NodeId) -> Vec<u8> {
    [&[REPAIR][..], &source.get().to_le_bytes()].concat()
}

pub(crate) fn switch_entry(switch: &Switch) -> Vec<u8> {
    [vec![SWITCH], encode_to_vec(switch).expect("a switch has only what MessagePack can hold")].concat()
}

/// Reads what follows the first byte of a purge or a repair.
pub(super) fn read_number(rest: &[u8]) -> Option<u64> {
    rest.try_into().ok().map(u64::from_le_bytes)
}
