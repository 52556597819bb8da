//! Uses the public items that a7a3dc3d added to `raft_simulator`.

use std::fmt::Debug;
use std::hash::Hash;
use std::time::Duration;

use actix::Message;
use raft_actor::RaftClient;
use raft_actor::collections::{AskOutbox, FeedPage, OutboxStep};
use raft_actor::consensus::{DesiredMembership, GroupId, LogIndex, LogPosition, NodeId, Time};
use raft_actor::envelope::Envelope;
use raft_actor::log_storage::sim_disk::DiskFaultCounts;
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_simulator::checker::{Checker, Disks, DurableData, Verdict};
use raft_simulator::oracle::Oracle;
use raft_simulator::responses::RecentResponses;
use raft_simulator::trace::{DeliveryStage, Trace};
use raft_simulator::{
    Failure, Fault, Faults, LifecycleEvent, Notification, ObservedState, RareSituationCounts, Report, ScriptRequestId,
    Sim, SimClient, SimCluster, Violation,
};
use serde::Serialize;

use super::{Machine, any, iterator, take};

fn faults_api() {
    let _: Faults = Faults::with(any::<Faults>(), any::<LifecycleEvent>());
    iterator::<LifecycleEvent>(Faults::life(any::<&Faults>()));
    let _: Faults = Faults::on_small_disks(any::<Faults>());
    let _: bool = Faults::has_small_disks(any::<&Faults>());
}

fn lifecycle_event_api() {
    let _ = LifecycleEvent::Growth;
    let _ = LifecycleEvent::DifferentHosts;
    let _ = LifecycleEvent::NewDisks;
    let _ = LifecycleEvent::SecondFounding;
    let _ = LifecycleEvent::Restore;
    let _ = LifecycleEvent::Recovery;
    let _: &'static [LifecycleEvent] = LifecycleEvent::ALL;
    let _: &'static str = LifecycleEvent::name(any::<LifecycleEvent>());
    implements!(LifecycleEvent: Copy + Debug + Hash + Ord + Send + Sync);
}

fn notification_api() {
    if let Notification::FaultBegins { fault, node, links, lasts, .. } = any::<Notification<'_>>() {
        take::<(&Fault, Option<NodeId>, &[(NodeId, NodeId)], bool)>((fault, node, links, lasts))
    }
    let _ = Notification::<'_>::FaultEnds(any::<usize>());
}

fn rare_situation_counts_api() {
    let _: u64 = any::<RareSituationCounts>().automatic_replacements_in_a_row;
    let _: u64 = any::<RareSituationCounts>().leader_changed_in_automatic_change;
    let _: u64 = any::<RareSituationCounts>().change_that_needs_a_dead_voter;
    let _: u64 = any::<RareSituationCounts>().idle_with_restarts;
    let _: u64 = any::<RareSituationCounts>().grown_from_one_node;
    let _: u64 = any::<RareSituationCounts>().group_on_some_hosts;
    let _: u64 = any::<RareSituationCounts>().disk_replaced;
    let _: u64 = any::<RareSituationCounts>().new_disk_in_only_some_groups;
    let _: u64 = any::<RareSituationCounts>().new_disk_got_its_votes;
    let _: u64 = any::<RareSituationCounts>().groups_created_again;
    let _: u64 = any::<RareSituationCounts>().first_node_founded_again;
    let _: u64 = any::<RareSituationCounts>().second_founder_stopped;
    let _: u64 = any::<RareSituationCounts>().second_founding;
    let _: u64 = any::<RareSituationCounts>().old_volume_added;
    let _: u64 = any::<RareSituationCounts>().restored_amid_faults;
    let _: u64 = any::<RareSituationCounts>().recovered_amid_faults;
    let _: u64 = any::<RareSituationCounts>().old_member_reached_new_cluster;
    let _: u64 = any::<RareSituationCounts>().disk_lost_after_restore_or_recovery;
    let _: u64 = any::<RareSituationCounts>().disk_filled_under_load;
    let _: u64 = any::<RareSituationCounts>().full_disk_freed;
    let _: u64 = any::<RareSituationCounts>().message_delivered_again;
    let _: u64 = any::<RareSituationCounts>().feed_compacted;
}

fn sim_api<A: Into<GroupId>, B: Into<NodeId>, C: FnMut(&Envelope) -> bool>() {
    Sim::<Machine>::stop_new_requests(any::<&mut Sim<Machine>>());
    Sim::<Machine>::heal_all(any::<&mut Sim<Machine>>());
    Sim::<Machine>::select_group(any::<&mut Sim<Machine>>(), any::<A>());
    let _: bool = Sim::<Machine>::force_membership(any::<&mut Sim<Machine>>(), any::<B>(), any::<DesiredMembership>());
    Sim::<Machine>::send_held(any::<&mut Sim<Machine>>());
    Sim::<Machine>::send_held_if(any::<&mut Sim<Machine>>(), any::<C>());
    Sim::<Machine>::send_newest_held(any::<&mut Sim<Machine>>());
    Sim::<Machine>::discard_held(any::<&mut Sim<Machine>>());
    let _: bool = Sim::<Machine>::retry_sequenced(any::<&mut Sim<Machine>>(), any::<ScriptRequestId>(), any::<B>());
    let _: bool = Sim::<Machine>::is_done(any::<&Sim<Machine>>(), any::<ScriptRequestId>());
    Sim::<Machine>::heal(any::<&mut Sim<Machine>>(), any::<B>(), any::<B>());
    Sim::<Machine>::close_connections(any::<&mut Sim<Machine>>(), any::<B>(), any::<B>());
    Sim::<Machine>::heal_network(any::<&mut Sim<Machine>>());
    let _: Option<ObservedState> = Sim::<Machine>::observed_state(any::<&Sim<Machine>>(), any::<B>());
    Sim::<Machine>::set_disk_size(any::<&mut Sim<Machine>>(), any::<B>(), any::<Option<u64>>());
    Sim::<Machine>::heal_disk(any::<&mut Sim<Machine>>(), any::<B>());
    let _: bool = Sim::<Machine>::corrupt_log_entry(any::<&mut Sim<Machine>>(), any::<B>(), any::<usize>());
    let _: bool = Sim::<Machine>::corrupt_snapshot(any::<&mut Sim<Machine>>(), any::<B>());
    let _: DiskFaultCounts = Sim::<Machine>::disk_fault_counts(any::<&Sim<Machine>>(), any::<B>());
    let _: Option<&str> = Sim::<Machine>::exit_reason(any::<&Sim<Machine>>(), any::<B>());
}

fn sim_client_api() {
    let _: NodeId = SimClient::<Machine>::node(any::<&SimClient<Machine>>());
    let _: GroupId = SimClient::<Machine>::group(any::<&SimClient<Machine>>());
    implements!(SimClient<Machine>: Clone + RaftClient<Machine> + Send + Sync);
}

fn sim_cluster_api<A: FnOnce(&mut Sim<Machine>) -> Result<(), Violation> + Send>() {
    let _: SimCluster<Machine> = SimCluster::<Machine>::fault_duration(any::<SimCluster<Machine>>(), any::<Duration>());
    let _: Result<Report, Box<Failure>> =
        SimCluster::<Machine>::run_script(any::<&SimCluster<Machine>>(), any::<u64>(), any::<A>());
    let _: Result<Report, Box<Failure>> =
        SimCluster::<Machine>::script(any::<&SimCluster<Machine>>(), any::<u64>(), any::<A>());
}

fn sim_cluster_server_task_api<T, D: Fn(SimClient<Machine>) -> T + Clone + Send + Sync + 'static>()
where
    T: Future<Output = Result<(), String>> + 'static,
{
    let _: SimCluster<Machine> = SimCluster::<Machine>::server_task::<T>(any::<SimCluster<Machine>>(), any::<D>());
}

fn sim_cluster_outbox_api<M: Serialize + Send + 'static>()
where
    Machine: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
{
    let _: SimCluster<Machine> = SimCluster::<Machine>::outbox::<M>(any::<SimCluster<Machine>>());
}

fn sim_cluster_feed_api<Q, E>()
where
    Machine: HandlesQuery<Q>,
    Q: Message<Result = FeedPage<E>> + 'static,
    E: Serialize + Send + 'static,
{
    let _: SimCluster<Machine> =
        SimCluster::<Machine>::feed::<Q, E>(any::<SimCluster<Machine>>(), any::<fn(LogIndex) -> Q>());
}

fn checker_api() {
    let _: Verdict =
        Checker::begin_new_history(any::<&mut Checker>(), any::<NodeId>(), any::<&dyn DurableData>(), any::<bool>());
    let _: Verdict = Checker::begin_new_history_with_state(
        any::<&mut Checker>(),
        any::<NodeId>(),
        any::<&dyn DurableData>(),
        any::<bool>(),
        any::<LogIndex>(),
    );
    Checker::record_destroy_order(any::<&mut Checker>(), any::<NodeId>());
    let _: Verdict = Checker::check_destroyed(any::<&mut Checker>(), any::<NodeId>(), any::<&dyn DurableData>());
    let _: bool = Checker::participates(any::<&Checker>(), any::<NodeId>());
    let _: bool = Checker::is_intact(any::<&Checker>(), any::<NodeId>());
    let _: bool = Checker::is_quiescent(any::<&Checker>(), any::<NodeId>());
    let _: Verdict = Checker::check_sent_message(any::<&mut Checker>(), any::<&Envelope>(), any::<&dyn Disks>());
    let _: Verdict = Checker::check_session_expired(any::<&Checker>(), any::<&str>(), any::<u64>());
    Checker::record_opened_state(any::<&mut Checker>(), any::<NodeId>(), any::<LogIndex>());
}

fn oracle_api<A: Fn(LogPosition) -> bool>() {
    let _: Verdict =
        Oracle::record_apply_time(any::<&mut Oracle>(), any::<NodeId>(), any::<LogIndex>(), any::<Duration>());
    let _: Verdict =
        Oracle::record_apply_version(any::<&mut Oracle>(), any::<NodeId>(), any::<LogIndex>(), any::<u32>());
    let _: Verdict = Oracle::check_not_applied(any::<&Oracle>(), any::<u64>());
    Oracle::begin_new_history(any::<&mut Oracle>(), any::<A>());
}

fn recent_responses_api() {
    implements!(RecentResponses: Debug + Default + Send + Sync);
}

fn trace_api() {
    let _: Trace = Trace::with_capacity(any::<usize>());
    Trace::set_group(any::<&mut Trace>(), any::<GroupId>());
    Trace::record_message(any::<&mut Trace>(), any::<Time>(), any::<DeliveryStage>(), any::<&Envelope>());
    Trace::record_apply(any::<&mut Trace>(), any::<Time>(), any::<NodeId>(), any::<LogPosition>(), any::<u64>());
}
