//! Decides whether a group has other voters that can repair a damaged log.
//!
//! **The rule:** only the last configuration of the whole log says who the voters are now. A log that is cut in front
//! of a damage does not: the first node of a cluster that has grown would find itself alone there. So the question is
//! answered before the cut, from all records that can be read. In doubt, the log is cut and waits for its peers. That is
//! safe, because a marked member does not campaign, and `recover` can still use what was set aside. A wrong refusal is
//! not: its advice would make the operator begin a second cluster.

use litemap::LiteMap;
use raft_actor_core::{DamageId, GroupId};

use super::files::WalDirectory;
use super::salvage::SalvagedLog;
use super::salvaged_group::SalvagedGroup;
use crate::log_storage::directory::read_identity;
use crate::log_storage::{Identity, LogError};

/// The bit of a [`DamageId`] that stands for [`RepairSources::InSnapshot`]. The number of a segment is below it.
const IN_SNAPSHOT: u64 = 1 << 32;

/// The members that could repair the log of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RepairSources {
    /// There are other voters, or there may be.
    Others,
    /// This node is the only voter.
    None,
    /// The log had no configuration, so that of the snapshot is the last one.
    InSnapshot,
}

/// Reads a damaged log, and returns who could repair each of its groups.
pub(super) fn repair_sources_of_groups(files: &WalDirectory) -> Result<LiteMap<GroupId, RepairSources>, LogError> {
    let log = SalvagedLog::read(files.disk(), files.directory())?;
    // A log that is opened outside of a data directory has no owner.
    let owner = files.directory().parent().and_then(|path| read_identity(files.disk(), path).ok().flatten());
    let mut all = LiteMap::new();
    for (id, remains) in &log.groups {
        all.insert(*id, sources_of_group(remains, owner.as_ref()));
    }
    Ok(all)
}

fn sources_of_group(remains: &SalvagedGroup, owner: Option<&Identity>) -> RepairSources {
    let (configuration, is_last) = remains.last_configuration();
    let knows_others = configuration.members().len() > 1 || owner.is_some_and(|owner| !owner.peers.is_empty());
    let was_cut =
        remains.hard_state.damage.is_some_and(|id| id != DamageId::GIVEN_UP && !is_configured_in_snapshot(id));
    let mut single_voters = configuration.voter_sets().filter(|set| set.len() == 1);
    if remains.is_destroyed() || was_cut || (!is_last && knows_others) {
        RepairSources::Others
    } else if configuration.voters.is_empty() {
        RepairSources::InSnapshot
    } else if single_voters.any(|set| owner.is_none_or(|owner| set.contains(&owner.node))) {
        RepairSources::None
    } else {
        RepairSources::Others
    }
}

/// Returns the id of the damage after which the log begins again in the segment `number`.
pub(super) fn damage_id(number: u32, repairers: Option<RepairSources>) -> DamageId {
    DamageId(u64::from(number) | if repairers == Some(RepairSources::InSnapshot) { IN_SNAPSHOT } else { 0 })
}

/// Returns whether the log had no configuration when it was cut because of this damage.
pub(crate) fn is_configured_in_snapshot(damage: DamageId) -> bool {
    damage.0 >> 32 == IN_SNAPSHOT >> 32
}
