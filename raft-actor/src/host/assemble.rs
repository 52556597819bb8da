//! Assembles a host from its parts, on the node's thread.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use litemap::LiteMap;
use raft_actor_core::{Configuration, GroupId, Log, LogSnapshotRelation, NodeId};
use tokio::sync::watch;

use super::actor::{HostActor, LogAccess, SharedHostResources};
use super::admission::AdmissionGate;
use super::builder::HostBuilder;
use super::connect::UnstartedTransport;
use super::forgotten_peers::ForgottenPeers;
use super::group_table::{GroupState, GroupTable};
use super::group_threads::GroupThreads;
use super::inbound::HostInbound;
use super::liveness::Liveness;
use super::open_storage::{HostStorage, StorageLocation};
use super::operator_labels::KnownLabels;
use super::outbound::Relay;
use super::purge::PurgeState;
use super::raft_host::{GroupDefaults, RaftHost};
use super::start_group::GroupLifetime;
use super::threads::{OwnedThreads, spawn_arbiter};
use super::{NodeThread, StartError};
use crate::clock::Clock;
use crate::executable::executable_hash;
use crate::log_storage::{LogStorage, LogStorageActor, LogWriter, SharedLogState, tombstone};
use crate::member_recipient::MemberRecipient;
use crate::node::{MembersChanged, Timer};
use crate::transport::{Founding, Hello, LinkMonitor};

/// Maximum delay between two attempts of other hosts to connect for which a single founder waits.
const LISTEN_MAX: Duration = Duration::from_secs(10);

/// Starts a host on this thread, without running any group, and without [connecting](HostActor::connect) it to others.
/// `own_thread` is this thread if it has to end together with the host.
pub(super) fn assemble(
    mut builder: HostBuilder,
    mut opened: HostStorage,
    only_group: Option<GroupId>,
    lifetime: GroupLifetime,
    own_thread: Option<NodeThread>,
) -> Result<RaftHost, StartError> {
    let node = builder.node.expect("validated before");
    warn_if_not_told_to_found(&builder, &opened);
    let mut transport = builder.transport.take().expect("validated before");
    let clock = builder.clock.take().unwrap_or_else(Clock::start).with_skipped(builder.skipped_time.take());
    let monitor = LinkMonitor::new(clock.clone(), builder.member.election_timeout());
    let link_monitor = transport.monitor_links(monitor.clone()).then_some(monitor);
    let seed = builder.draw_seed();
    let placement = builder.placement.clone();
    let mut gate = new_gate(&builder, transport.address(), &mut opened);
    gate.has_many_groups = lifetime == GroupLifetime::OfItsOwn;
    // Half as much again leaves time for the connection itself.
    let listens_for =
        if opened.must_listen { transport.reconnect_delay_max().min(LISTEN_MAX) * 3 / 2 } else { Duration::ZERO };
    gate.set_listening_for_cluster(!listens_for.is_zero());
    let StoredGroups { states, addresses } = find_groups(&mut opened, only_group, &gate)?;
    let labels = KnownLabels::new(std::mem::take(&mut builder.labels), Some(builder.program.clone()));
    let groups = Arc::new(GroupTable::new(states));
    let executable = builder.executable.or_else(|| executable_hash(builder.machine_code));
    // A host with a single group forgets only the peers that have left this group, so its member needs none of them.
    let searched = if gate.has_many_groups { builder.peers.keys().copied().collect() } else { BTreeSet::new() };
    let forgotten = ForgottenPeers::new(searched);
    let inbound = Arc::new(HostInbound::new(gate, clock.clone(), labels, executable, Arc::clone(&groups), forgotten));
    let mut threads = OwnedThreads::default();
    let group_threads = GroupThreads::start(&placement, node, &mut threads)?;
    threads.others.extend(own_thread);
    let poll_limit = placement.busy_poll_limit(opened.storage.is_volatile());
    let log_is_inline = opened.storage.is_volatile() || placement.is_current_thread();
    threads.log = (!log_is_inline).then(spawn_arbiter);
    let (storage, log, writers) = start_log(opened.storage, threads.log.as_ref(), clock.clone(), &group_threads);
    group_threads.start_nodes(writers, &clock, poll_limit);

    crate::state_machine::supervision::warn_if_panics_abort(builder.panics_abort);
    if builder.member.pauses_jobs {
        crate::log::warn!(%node, "this node runs no jobs, because of its option pause_jobs");
    }
    let message_bytes_max = transport.message_bytes_max();
    let defaults = GroupDefaults { member: builder.member, message_bytes_max, seed };
    // A check completes the log's sync, which must not cut a simulated one short.
    let watches_files = !opened.home.is_memory() && opened.home.disk.may_lose_files() && clock.takes_no_time();
    let resources = SharedHostResources {
        node,
        cluster: builder.cluster.into(),
        handler_times: crate::state_machine::handler_times::HandlerTimes::new(clock.clone()),
        clock,
        observer: builder.observer,
        log,
        budget: Arc::default(),
        is_on_one_thread: placement.is_current_thread(),
        peers: builder.peers,
        message_bytes_max,
        snapshot_message_bytes_max: transport.snapshot_message_bytes_max(),
        address_rule: transport.address_rule(),
        transport_metrics: transport.metrics(),
        link_monitor,
        program_name: builder.program_name,
        disk_check: opened.home.disk_check(),
        file_checks: watches_files.then(Arc::default),
        data_dir: opened.home.path.clone().map(|path| (Arc::clone(&opened.home.disk), path)),
        executable,
        groups,
    };
    let mut handle = None;
    HostActor::create(|ctx| {
        let address = ctx.address();
        inbound.set_host(address.clone());
        let host = HostActor {
            pulse_timer: Timer::new(resources.clock.clone()),
            resources: Arc::new(resources),
            relay: Relay::new(&address, Arc::clone(&inbound)),
            inbound,
            transport: Some(UnstartedTransport { transport, addresses, listens_for }),
            outbound: None,
            storage,
            groups: BTreeMap::new(),
            liveness: Liveness::new(seed),
            purges: PurgeState::new(opened.home.clone(), seed),
            workers_of_extension: None,
            is_ending: false,
            is_winding_down: false,
            group_threads,
            threads,
            stopped: watch::Sender::new(None),
            reason: None,
        };
        handle = Some(RaftHost::new(&host, &address, opened.home, defaults));
        host
    });
    Ok(handle.expect("an actor is created at once"))
}

/// Says how to go on, if an empty host was told neither to found nor to join. A service has words of its own for that.
fn warn_if_not_told_to_found(builder: &HostBuilder, opened: &HostStorage) {
    let waits = opened.founders.is_empty() && opened.origin.founding == Founding::Pending;
    if waits && !builder.join && builder.program_name.is_none() {
        crate::log::warn!(node = %opened.home.node,
            "this node has no data, and waits. If its cluster exists, check its directory, or add it through a member. Only if the \
             cluster is new, start its first members once with HostBuilder::found");
    }
}

/// Returns the gate, which admits other hosts. `address` is where the transport listens.
fn new_gate(builder: &HostBuilder, address: String, opened: &mut HostStorage) -> AdmissionGate {
    let node = opened.home.node;
    let hello = Hello {
        node,
        cluster: builder.cluster.clone(),
        incarnation: opened.identity.incarnation,
        directory: opened.identity.directory,
        // Prefer the address that the operator has configured for this host. The transport may only know one that other
        // hosts cannot use, such as `0.0.0.0`.
        address: builder.peers.get(&node).cloned().unwrap_or(address),
    };
    AdmissionGate::new(
        hello,
        opened.founders.keys().copied().collect(),
        (opened.identity.clone(), opened.origin.clone()),
        opened.directory.take(),
    )
}

/// The groups in a host's log.
struct StoredGroups {
    states: LiteMap<GroupId, GroupState>,
    /// The addresses of the members of all groups in the log.
    addresses: BTreeMap<NodeId, String>,
}

/// Reads from the log which groups the host has. Reports their members to `gate`, which decides which hosts may
/// connect.
fn find_groups(
    opened: &mut HostStorage,
    only_group: Option<GroupId>,
    gate: &AdmissionGate,
) -> Result<StoredGroups, StartError> {
    let mut states = LiteMap::new_vec();
    let mut addresses = BTreeMap::new();
    let mut groups = Vec::new();
    // If this host joins its only group, the log does not contain that group before the group's leader has sent
    // something. So add it here.
    states.extend(opened.storage.groups().into_iter().chain(only_group).map(|group| (group, GroupState::Closed)));
    for (group, state) in &mut states {
        let mut recovered = opened.storage.recover(*group)?;
        if recovered.is_destroyed() {
            tombstone::complete(opened.storage.as_mut(), *group)?;
            opened.home.remove_snapshots(*group);
            *state = GroupState::Destroyed;
            continue;
        }
        let has_all_members = add_members_of_snapshot(&mut recovered.log, *group, &opened.home);
        // Only an earlier run may have shown which configurations are committed. So include the members of all later ones.
        let committed = gate.configuration_index(*group);
        let is_damaged = recovered.is_damaged() || !has_all_members;
        let members = recovered.log.members_from(committed);
        let mut change = MembersChanged::new(*group, &recovered.log, committed, members, BTreeSet::new(), is_damaged);
        // The transport gets the addresses later, when it starts.
        addresses.append(&mut change.addresses);
        groups.push(change);
    }
    gate.load_groups(&groups);
    Ok(StoredGroups { states, addresses })
}

/// Completes a log that was reset to a snapshot, because only that snapshot has the configuration at the log's beginning.
/// Returns `false` if the snapshot cannot be read.
///
/// The gate forgets the disks of nodes that are no members. If it missed a member, that member's
/// vote would count even with a wiped disk.
fn add_members_of_snapshot(log: &mut Log, group: GroupId, home: &StorageLocation) -> bool {
    if log.configurations_from(log.base().index).next().is_some_and(|first| !first.voters.is_empty()) {
        return true;
    }
    let snapshot = home.newest_snapshot_meta(group);
    match LogSnapshotRelation::of(log, snapshot.as_ref()) {
        LogSnapshotRelation::Continues => {}
        // The stored log is reset when the group starts.
        LogSnapshotRelation::LacksSnapshot { reset_to } => *log = Log::new(reset_to, Configuration::default()),
        LogSnapshotRelation::BeginsAboveSnapshot => return false,
    }
    if let Some(snapshot) = &snapshot {
        log.adopt_snapshot_configuration(snapshot);
    }
    true
}

/// Starts the log's actor, on its own thread if there is one for it. Also returns a writer for each thread of groups.
fn start_log(
    storage: Box<dyn LogStorage>,
    thread: Option<&Arbiter>,
    clock: Clock,
    group_threads: &GroupThreads,
) -> (Addr<LogStorageActor>, LogAccess, Vec<LogWriter>) {
    let reader = storage.reader();
    let share = SharedLogState::new(group_threads.inboxes().map(|inbox| MemberRecipient::new(inbox)));
    let counters = share.counters();
    let (actor, writers) = match thread {
        Some(arbiter) => {
            let actor = LogStorageActor::start_on_own_thread(&arbiter.handle(), storage, clock, share.clone());
            let writers = share.queueing_writers(&actor.clone().recipient());
            (actor, writers)
        }
        None => LogStorageActor::new(storage, clock, share).start_on_node_thread(),
    };
    (actor, LogAccess { reader, counters, is_inline: thread.is_none() }, writers)
}
