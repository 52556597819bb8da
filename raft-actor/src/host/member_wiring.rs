//! Connects a new member to its transport, its log and its state machine, on the thread of its node.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::{Arc, Weak};

use actix::prelude::*;
use raft_actor_core::{GroupId, LogIndex, Raft};

use super::actor::{HostActor, SharedHostResources};
use super::any_machine::MachineToStart;
use super::group_threads::MemberPlace;
use super::inbound::HostInbound;
use super::member_options::MemberConfig;
use super::outbound::{GroupOutbound, Relay};
use crate::events::EventPublisher;
use crate::executable::Build;
use crate::handle::{StatusWriter, Subscriptions};
use crate::latency::Histogram;
use crate::log_storage::{LogCache, LogReplyRecipients, LogStorageActor};
use crate::node::{
    HandleChannels, MachineAddresses, MemberAddress, MemberLinks, MemberSetup, MemberStart, VotingPermission,
};
use crate::replication::{SnapshotSendLimits, StreamContext};
use crate::state_machine::guard::RecentDigests;
use crate::state_machine::snapshots::SnapshotStore;
use crate::state_machine::waiters::WaiterLimit;
use crate::state_machine::{Digest, MachineActorSetup, StateMachineActor, entry};
use crate::transport::Outbound;

/// The parts of the host that a member talks to.
pub(super) struct HostLinks {
    pub(super) actor: Addr<HostActor>,
    pub(super) resources: Arc<SharedHostResources>,
    pub(super) inbound: Arc<HostInbound>,
    pub(super) storage: Addr<LogStorageActor>,
    /// `None` if the member runs on the thread of the transport.
    pub(super) relay: Option<Relay>,
}

/// A member on the way from the host's thread to that of its node.
pub(super) struct UnwiredMember {
    pub(super) group: GroupId,
    pub(super) config: MemberConfig,
    pub(super) start: MemberStart,
    pub(super) host: HostLinks,
    pub(super) place: MemberPlace,
    pub(super) raft: Raft,
    pub(super) catch_up: Option<crate::catch_up::CatchUp>,
    pub(super) permission: VotingPermission,
    pub(super) configured: LogIndex,
    pub(super) machine: MachineToStart,
    pub(super) machine_setup: MachineActorSetup,
    pub(super) build: Option<Build>,
    pub(super) digests: Option<Arc<RecentDigests>>,
    pub(super) own_version_holders: Option<Weak<()>>,
    pub(super) status: StatusWriter,
    pub(super) subscriptions: Subscriptions,
    pub(super) events: EventPublisher,
    pub(super) commit_times: Arc<Histogram>,
    pub(super) waiter_limit: WaiterLimit,
    pub(super) workers: Arc<crate::client::Workers>,
    pub(super) seed: u64,
}

impl UnwiredMember {
    /// Starts the actor of the state machine, and returns what the node needs. `local`: the transport, if it runs on this thread.
    pub(super) fn wire(self, local: Option<Rc<dyn Outbound>>) -> Option<MemberSetup> {
        let Self { group, config, machine, machine_setup, .. } = self;
        let HostLinks { actor: host, resources, inbound, storage, relay } = self.host;
        let MemberPlace { address: node, machines, .. } = self.place;
        let outbound: Rc<dyn Outbound> = match relay {
            Some(relay) => Rc::new(relay),
            None => local?,
        };
        let observer = resources.observer.clone();
        let outbound = Rc::new(GroupOutbound { group, outbound, inbound: Arc::clone(&inbound), observer });
        let streams = stream_context(&resources, group, &node, outbound, machine_setup.snapshots.clone(), &config);
        let initial_digest = whole_hash(machine.initial_digest);
        let initial_state_entry = entry::initial_state_entry(machine.initial, self.build, initial_digest);
        let sessions = machine_setup.sessions.clone();
        let backlog = machine_setup.backlog.clone();
        let addresses = start_machine(Box::new(|| (machine.into_actor)(machine_setup)), machines.as_ref());
        storage.do_send(LogReplyRecipients { group, failed: node.recipient(), space_notices: node.recipient() });
        let links = MemberLinks {
            message_bytes_max: resources.message_bytes_max,
            address: node,
            observer: resources.observer.clone(),
            streams,
            handles: HandleChannels { queue: machine.queue, subscriptions: self.subscriptions, events: self.events },
            on_stop: host.clone().recipient(),
            on_members_change: host.recipient(),
        };
        Some(MemberSetup {
            start: self.start,
            link_monitor: resources.link_monitor.clone(),
            raft: self.raft,
            catch_up: self.catch_up,
            links,
            machine: addresses,
            log_counters: Arc::clone(&resources.log.counters),
            status: self.status,
            cluster: Arc::clone(&resources.cluster),
            host: Arc::clone(&inbound) as _,
            permission: self.permission,
            addresses: resources.peers.clone(),
            configured: self.configured,
            commit_times: self.commit_times,
            upkeep: config.upkeep,
            executables: Arc::clone(&inbound.executables),
            joining: Rc::new(move || inbound.joining(group)),
            follows_versions: config.follows_versions,
            version_holders: if config.is_directory() { config.version_holders.clone() } else { None },
            own_version_holders: self.own_version_holders,
            budget: Arc::clone(&resources.budget),
            initial_state_entry: initial_state_entry.map(Into::into),
            preamble_note: machine.preamble_note,
            dates: config.dates,
            backlog,
            migration_hooks: Rc::new(machine.migration_hooks),
            machine_version: machine.version,
            sessions,
            waiter_limit: self.waiter_limit,
            session_lifetime: config.session_lifetime,
            key_limits: config.key_limits,
            snapshot_expansion: config.snapshot_expansion,
            staggers_snapshots_from_bytes: config.staggers_snapshots_from_bytes,
            spreads_leaders: config.spreads_leaders,
            digests: self.digests,
            check_state_every: config.check_state_every,
            data_dir: resources.data_dir.clone(),
            file_checks: resources.file_checks.clone(),
            workers: self.workers,
            run: self.seed,
        })
    }
}

/// Returns the hash of a digest, if there is one and it can be computed.
fn whole_hash(digest: Option<Digest>) -> Option<u64> {
    let hash = digest?.compute(&|| true).ok()?;
    Some(hash.whole)
}

/// Returns the context that the replication streams to the group's other members need.
fn stream_context(
    resources: &SharedHostResources,
    group: GroupId,
    node: &MemberAddress,
    outbound: Rc<dyn Outbound>,
    snapshots: SnapshotStore,
    config: &MemberConfig,
) -> StreamContext {
    StreamContext {
        node: resources.node,
        group,
        cache: Rc::new(RefCell::new(LogCache::new(config.log_cache_bytes))),
        reader: Arc::clone(&resources.log.reader),
        reader_is_fast: resources.log.is_inline,
        outbound,
        unreadable: node.recipient(),
        unreachable: node.recipient(),
        snapshots,
        snapshot_limits: SnapshotSendLimits::of(&config.settings, resources.snapshot_message_bytes_max),
        clock: resources.clock.clone(),
    }
}

/// Starts the actor of a state machine, on the given thread or on this one.
fn start_machine(
    new: Box<dyn FnOnce() -> StateMachineActor + Send>,
    arbiter: Option<&ArbiterHandle>,
) -> MachineAddresses {
    match arbiter {
        Some(arbiter) => {
            MachineAddresses { inline: None, actor: StateMachineActor::start_in_arbiter(arbiter, |_| new()) }
        }
        None => {
            let actor = new();
            MachineAddresses { inline: actor.inline_handle(), actor: actor.start() }
        }
    }
}
