//! Starts a group on its host. Every group starts this way, also a host's only one.

use std::sync::Arc;

use raft_actor_core::GroupId;

use super::GroupError;
use super::any_machine::{AnyMachine, StartedGroup};
use super::group_table::GroupClaim;
use super::member_options::MemberConfig;
use super::opening::Opening;
use super::raft_host::RaftHost;
use super::threads::run_on_new_thread;

/// Whether a group stops together with its host, or on its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GroupLifetime {
    /// The group is the host's only one, and both stop together.
    WithHost,
    /// The group is one of several. It stops when its last handle is dropped, and leaves the host running.
    OfItsOwn,
}

impl RaftHost {
    /// Starts a group that exists in the log. The group stays claimed until it runs or until all work on it has ended,
    /// even if the caller gives up.
    pub(super) async fn start_group(
        &self,
        group: GroupId,
        machine: AnyMachine,
        config: MemberConfig,
        claim: GroupClaim,
        lifetime: GroupLifetime,
    ) -> Result<StartedGroup, GroupError> {
        let opening = Opening::begin(self, group, machine, config, claim, lifetime).await?;
        let mut loaded = if opening.is_just_recovered() {
            opening.begin_new_history().await?
        } else {
            opening.save_lost_entries().await?.migrate_restored_state().await?.load().await?
        };
        loaded = loaded.judge_foreign_load().await?.clear_discarded_note().await?;
        loaded.check_options()?;
        loaded.open_apply_limit().await?.open_records().await?.run(lifetime).await
    }

    /// Runs work. If the work may block, and the host may start threads, runs it on a new thread.
    pub(super) async fn run_blocking<T: Send + 'static>(
        &self,
        may_block: bool,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, GroupError> {
        if !may_block || self.shared.is_on_one_thread {
            return Ok(work());
        }
        // The work may use the host's data directory. So `preparing` makes a shutdown of the host wait until the work
        // has ended. If the caller gives up, `hold` keeps the host running until the result is dropped as well.
        let preparing = self.shared.groups.preparation_guard();
        let hold = Arc::clone(&self.shared.hold);
        let work = move || {
            let result = work();
            drop(preparing);
            (result, hold)
        };
        let (result, _) = run_on_new_thread("raft-open", work).await?;
        Ok(result)
    }
}
