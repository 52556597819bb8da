//! Former names of public items, so that programs written against earlier releases still compile.

use std::time::Duration;

use raft_actor::consensus::{LogIndex, LogPosition, Time};
use raft_actor::envelope::Envelope;
use raft_actor::{GroupId, NodeId, StateMachine};

use crate::checker::{Checker, Disks, DurableData, Verdict};
use crate::oracle::Oracle;
use crate::trace::{DeliveryStage, Trace};
use crate::{DiskFaultCounts, Failure, ObservedState, Report, ScriptRequestId, Sim, SimCluster, Violation};

// Enums are re-exported, because a type alias would break `use Heard::*`.
#[doc(hidden)]
pub use crate::InterceptAction as Transit;
#[doc(hidden)]
pub use crate::KeepUnsynced as Keep;
#[doc(hidden)]
pub use crate::LifecycleEvent as LifeEvent;
#[doc(hidden)]
pub use crate::Notification as Heard;
#[doc(hidden)]
pub use crate::responses as words;
#[doc(hidden)]
#[deprecated = "use `DiskFaultCounts`"]
pub type Happened = DiskFaultCounts;
#[doc(hidden)]
#[deprecated = "use `ObservedState`"]
pub type Seen = ObservedState;
#[doc(hidden)]
#[deprecated = "use `RareSituationCounts`"]
pub type Situations = crate::RareSituationCounts;
#[doc(hidden)]
#[deprecated = "use `FaultTally`"]
pub type Tally = crate::FaultTally;
#[doc(hidden)]
#[deprecated = "use `ScriptRequestId`"]
pub type Ticket = ScriptRequestId;
#[doc(hidden)]
#[deprecated = "use `SimRng`"]
pub type Chance = crate::SimRng;
#[doc(hidden)]
#[deprecated = "use `StartedRequest`"]
pub type Call<'a, S> = crate::StartedRequest<'a, S>;
#[doc(hidden)]
#[deprecated = "use `EndedRequest`"]
pub type Return<'a, S> = crate::EndedRequest<'a, S>;

#[doc(hidden)]
#[rustfmt::skip]
impl<S: StateMachine> Sim<S> {
    #[deprecated = "use `stop_new_requests`"]
    pub fn quiet_clients(&mut self) { self.stop_new_requests() }
    #[deprecated = "use `send_held`"]
    pub fn let_go(&mut self) { self.send_held() }
    #[deprecated = "use `send_held_if`"]
    pub fn let_go_if(&mut self, wanted: impl FnMut(&Envelope) -> bool) { self.send_held_if(wanted) }
    #[deprecated = "use `send_newest_held`"]
    pub fn let_newest_go(&mut self) { self.send_newest_held() }
    #[deprecated = "use `discard_held`"]
    pub fn forget_held(&mut self) { self.discard_held() }
    #[deprecated = "use `close_connections`"]
    pub fn hang_up(&mut self, one: impl Into<NodeId>, other: impl Into<NodeId>) { self.close_connections(one, other) }
    #[deprecated = "use `observed_state`"]
    pub fn seen(&self, node: impl Into<NodeId>) -> Option<ObservedState> { self.observed_state(node) }
    #[deprecated = "use `retry_sequenced`"]
    pub fn try_again(&mut self, ticket: ScriptRequestId, node: impl Into<NodeId>) -> bool {
        self.retry_sequenced(ticket, node)
    }
    #[deprecated = "use `disk_fault_counts`"]
    pub fn happened_to_disk(&self, node: impl Into<NodeId>) -> DiskFaultCounts { self.disk_fault_counts(node) }
    #[deprecated = "use `corrupt_log_entry`"]
    pub fn rot_disk(&mut self, node: impl Into<NodeId>, among: usize) -> bool { self.corrupt_log_entry(node, among) }
    #[deprecated = "use `corrupt_snapshot`"]
    pub fn rot_snapshot(&mut self, node: impl Into<NodeId>) -> bool { self.corrupt_snapshot(node) }
    #[deprecated = "use `set_disk_size`"]
    pub fn size_disk(&mut self, node: impl Into<NodeId>, bytes: Option<u64>) { self.set_disk_size(node, bytes) }
    #[deprecated = "use `select_group`"]
    pub fn speak_of(&mut self, group: impl Into<GroupId>) { self.select_group(group) }
    #[deprecated = "use `is_done`"]
    pub fn is_back(&self, ticket: ScriptRequestId) -> bool { self.is_done(ticket) }
    #[deprecated = "use `exit_reason`"]
    pub fn last_words(&self, node: impl Into<NodeId>) -> Option<&str> { self.exit_reason(node) }
    #[deprecated = "use `heal`"]
    pub fn mend(&mut self, from: impl Into<NodeId>, to: impl Into<NodeId>) { self.heal(from, to) }
    #[deprecated = "use `heal_network`"]
    pub fn mend_network(&mut self) { self.heal_network() }
    #[deprecated = "use `heal_disk`"]
    pub fn mend_disk(&mut self, node: impl Into<NodeId>) { self.heal_disk(node) }
    #[deprecated = "use `heal_all`"]
    pub fn mend_all(&mut self) { self.heal_all() }
}

#[doc(hidden)]
#[rustfmt::skip]
impl Checker {
    #[deprecated = "use `begin_new_history`"]
    pub fn begins_anew(&mut self, node: NodeId, disk: &dyn DurableData, is_damaged: bool) -> Verdict {
        self.begin_new_history(node, disk, is_damaged)
    }
    #[deprecated = "use `begin_new_history_with_state`"]
    pub fn begins_anew_with_state(
        &mut self,
        node: NodeId,
        disk: &dyn DurableData,
        is_damaged: bool,
        applied: LogIndex,
    ) -> Verdict {
        self.begin_new_history_with_state(node, disk, is_damaged, applied)
    }
    #[deprecated = "use `record_destroy_order`"]
    pub fn destroys(&mut self, node: NodeId) { self.record_destroy_order(node) }
    #[deprecated = "use `check_destroyed`"]
    pub fn has_destroyed(&mut self, node: NodeId, disk: &dyn DurableData) -> Verdict {
        self.check_destroyed(node, disk)
    }
    #[deprecated = "use `participates`"]
    pub fn has_part(&self, node: NodeId) -> bool { self.participates(node) }
    #[deprecated = "use `check_session_expired`"]
    pub fn told_expired(&self, client: &str, sequence: u64) -> Verdict { self.check_session_expired(client, sequence) }
    #[deprecated = "use `check_sent_message`"]
    pub fn leaves(&mut self, envelope: &Envelope, disks: &dyn Disks) -> Verdict {
        self.check_sent_message(envelope, disks)
    }
    #[deprecated = "use `record_opened_state`"]
    pub fn holds(&mut self, node: NodeId, index: LogIndex) { self.record_opened_state(node, index) }
    #[deprecated = "use `is_quiescent`"]
    pub fn rests(&self, node: NodeId) -> bool { self.is_quiescent(node) }
    #[deprecated = "use `is_intact`"]
    pub fn is_whole(&self, node: NodeId) -> bool { self.is_intact(node) }
}

#[doc(hidden)]
#[rustfmt::skip]
impl<S: StateMachine> SimCluster<S> {
    #[deprecated = "use `run_script`"]
    pub fn direct(
        &self,
        seed: u64,
        script: impl FnOnce(&mut Sim<S>) -> Result<(), Violation> + Send,
    ) -> Result<Report, Box<Failure>>
    where
        S::Query: Default,
    {
        self.run_script(seed, script)
    }
    #[deprecated = "use `fault_duration`"]
    pub fn lasting(self, lasting: Duration) -> Self { self.fault_duration(lasting) }
}

#[doc(hidden)]
#[rustfmt::skip]
impl Oracle {
    #[deprecated = "use `begin_new_history`"]
    pub fn begins_anew(&mut self, is_kept: impl Fn(LogPosition) -> bool) { self.begin_new_history(is_kept) }
    #[deprecated = "use `record_apply_time`"]
    pub fn told_time(&mut self, node: NodeId, index: LogIndex, time: Duration) -> Verdict {
        self.record_apply_time(node, index, time)
    }
    #[deprecated = "use `record_apply_version`"]
    pub fn told_version(&mut self, node: NodeId, index: LogIndex, version: u32) -> Verdict {
        self.record_apply_version(node, index, version)
    }
    #[deprecated = "use `check_not_applied`"]
    pub fn has_failed_so_far(&self, request: u64) -> Verdict { self.check_not_applied(request) }
}

#[doc(hidden)]
#[rustfmt::skip]
impl Trace {
    #[deprecated = "use `record_message`"]
    pub fn travels(&mut self, at: Time, how: DeliveryStage, envelope: &Envelope) {
        self.record_message(at, how, envelope);
    }
    #[deprecated = "use `record_apply`"]
    pub fn applies(&mut self, at: Time, node: NodeId, position: LogPosition, response: u64) {
        self.record_apply(at, node, position, response);
    }
    #[deprecated = "use `with_capacity`"]
    pub fn keeping(kept_max: usize) -> Self { Self::with_capacity(kept_max) }
    #[deprecated = "use `set_group`"]
    pub fn about(&mut self, group: GroupId) { self.set_group(group) }
}
