//! Uses the public items that d442502c added to `raft_actor`.

use std::fmt::Debug;
use std::time::{Duration, SystemTime};

use raft_actor::clock::TimeSource;
use raft_actor::collections::{Delivery, Retry, RetryTime};
use raft_actor::host::{GroupOptions, HostExtension};
use raft_actor::remote::ClientNotice;
use raft_actor::revision::{DATE_AND_RANDOM, FAILED_FUNCTIONS, ONE_BUILD};
use raft_actor::state_machine::MachineStart;
use raft_actor::transport::{LinkMonitor, Transport};
use raft_actor::{HostBuilder, LocalClusterBuilder, ReadError, StateMachine};
use raft_actor_core::NodeId;
use serde::de::DeserializeOwned;

use super::super::any;

fn host_builder_api() {
    let _: HostBuilder = HostBuilder::one_build_at_a_time(any::<HostBuilder>());
    let _: HostBuilder = HostBuilder::allow_mixed_builds(any::<HostBuilder>());
    let _: HostBuilder = HostBuilder::release_name(any::<HostBuilder>(), any::<&str>());
    let _: HostBuilder = HostBuilder::hold_switch(any::<HostBuilder>());
    let _: HostBuilder = HostBuilder::switch_pause_max(any::<HostBuilder>(), any::<Duration>());
    let _: HostBuilder = HostBuilder::only_hand_over(any::<HostBuilder>());
    let _: HostBuilder = HostBuilder::stop_timeout(any::<HostBuilder>(), any::<Duration>());
    let _: HostBuilder = HostBuilder::set_date_back(any::<HostBuilder>(), any::<SystemTime>());
    let _: HostBuilder = HostBuilder::pass_panics_to_hook(any::<HostBuilder>());
}

fn local_cluster_builder_api() {
    let _: LocalClusterBuilder = LocalClusterBuilder::pass_panics_to_hook(any::<LocalClusterBuilder>());
}

fn group_options_api() {
    let _: GroupOptions = GroupOptions::pass_panics_to_hook(any::<GroupOptions>());
}

fn host_extension_api() {
    let _: HostBuilder = HostExtension::with_dates_for_followers(any::<HostBuilder>());
}

fn read_error_api() {
    let _ = matches!(any::<ReadError>(), ReadError::UnknownToLeader { .. });
    let _ = matches!(any::<ReadError>(), ReadError::Standby { .. });
}

fn state_machine_api<This: StateMachine>() {
    let _: bool = <This as StateMachine>::needs_date_and_random();
}

fn time_source_api<This: TimeSource>() {
    let _: Duration = <This as TimeSource>::calendar_since_1970(any::<&This>());
}

fn delivery_api<M>() {
    let _: String = Delivery::<M>::named_key(any::<&Delivery<M>>());
}

fn retry_time_api() {
    let _: Retry = RetryTime::all_after(any::<&RetryTime>(), any::<Duration>());
}

fn client_notice_api() {
    let _: ClientNotice = ClientNotice::UnknownToBuild(any::<u64>());
}

fn revisions_api() {
    let _: u32 = DATE_AND_RANDOM;
    let _: u32 = FAILED_FUNCTIONS;
    let _: u32 = ONE_BUILD;
}

fn machine_start_api<C: DeserializeOwned + Send + 'static, A1: Fn(&C, u32) -> bool + Send + Sync + 'static>() {
    let _: bool = MachineStart::offer_to_undo_panics(any::<&mut MachineStart>());
    MachineStart::set_note_beside_older_builds(any::<&mut MachineStart>(), any::<Vec<u8>>());
    MachineStart::refuse_early_keys::<C>(any::<&mut MachineStart>(), any::<A1>());
}

fn link_monitor_api() {
    let _: Duration = LinkMonitor::dead_after(any::<&LinkMonitor>());
    LinkMonitor::record_arrival(any::<&LinkMonitor>(), any::<NodeId>());
    implements!(LinkMonitor: Clone + Debug + Send + Sync);
}

fn transport_api<This: Transport>() {
    let _: bool = <This as Transport>::monitor_links(any::<&mut This>(), any::<LinkMonitor>());
}
