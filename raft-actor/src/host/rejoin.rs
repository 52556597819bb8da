//! Lets a group return to a host that has destroyed it. The module `rejoin` of the core says why that is safe.

use std::collections::BTreeMap;

use raft_actor_core::GroupId;

use super::group_table::GroupClaim;
use super::{GroupError, RaftHost, StartError};
use crate::log_storage::{LogStorage, tombstone};

impl RaftHost {
    /// Replaces a destroyed group by an empty one. Everything that is left of the old member goes first, so that no crash
    /// leaves it to the new one.
    pub(super) async fn replace_tombstone(&self, group: GroupId, claim: GroupClaim) -> Result<GroupClaim, GroupError> {
        self.shared.groups.wait_until_cleaned_up(group).await;
        let home = self.shared.home.clone();
        let may_block = !home.is_memory();
        let remove = move || home.remove_snapshots_durably(group).map(|()| claim);
        let claim = self.run_blocking(may_block, remove).await?.map_err(StartError::from)?;
        self.run_on_host(move |host, _| {
            host.reconnect(host.inbound.gate.forget_group_durably(group), &BTreeMap::new());
        })
        .await?;
        let rejoin = move |log: &mut dyn LogStorage, claim: &mut GroupClaim| {
            if tombstone::rejoin(log, group)? {
                claim.mark_created();
            }
            Ok(())
        };
        let claim = self.create_or_destroy_in_log(claim, rejoin).await?;
        if claim.is_destroyed() { Err(GroupError::CannotRejoin { group }) } else { Ok(claim) }
    }
}
