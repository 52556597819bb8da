//! Runs the groups of a host: starts a group on one of its threads, stops it, and forgets a destroyed one.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use raft_actor_core::{GroupId, HardState, IntroductionRules, LogPosition, Raft, StartState};
use tokio::sync::{Semaphore, oneshot, watch};

use super::actor::{HostActor, HostLifetimeGuard, RunningGroup, SharedHostResources};
use super::any_machine::{AnyQueue, MachineTraits, StartedGroup};
use super::build_options::{FoundBuild, build_setup};
use super::group_threads::MemberPlace;
use super::member_options::MemberConfig;
use super::open_storage::StorageLocation;
use super::outbound::GroupOutbound;
use super::reconcile_group::OpenedGroup;
use super::start_group::GroupLifetime;
use super::threads::run_on_new_thread;
use crate::builds::LoadOutcome;
use crate::client::Workers;
use crate::events::EventPublisher;
use crate::executable::Build;
use crate::handle::queue::TypeErasedQueue;
use crate::handle::{
    HostShutdownHandle, NodeChannels, PurgeCaller, SessionState, Status, StatusReader, StopReason, Subscriptions,
    shared_status,
};
use crate::latency::GroupLatencies;
use crate::log_storage::{LogCache, LogReplyRecipients};
use crate::node::{HandleChannels, MachineAddresses, MemberAddress, MemberLinks, MemberSetup, StartMember, StopMember};
use crate::replication::{SnapshotSendLimits, StreamContext};
use crate::state_machine::guard::{GuardSetup, LossWatch, RecentDigests, RecordFile, StateGuard};
use crate::state_machine::snapshots::SnapshotStore;
use crate::state_machine::waiters::WaiterLimit;
use crate::state_machine::{
    ApplyLimit, LoadedMachineProgress, MachineActorSetup, MachineReportRecipients, Needs, NoteWriter, OwnDuty,
    SharedBacklog, SharedSessions, StateMachineActor, entry,
};
use crate::transport::Outbound;

/// A group that is about to run.
pub(super) struct GroupToStart {
    pub(super) group: GroupId,
    pub(super) opened: OpenedGroup,
    pub(super) loaded: LoadedMachineProgress,
    pub(super) apply_limit: Option<Box<ApplyLimit>>,
    pub(super) notes: Option<Box<NoteWriter>>,
    pub(super) config: MemberConfig,
    pub(super) traits: MachineTraits,
    pub(super) record: Option<RecordFile>,
    pub(super) losses: LossWatch,
    /// What this build has made of the snapshot, if another one is in charge.
    pub(super) foreign: Option<LoadOutcome>,
    /// Seeds the group's random numbers, and distinguishes this run of the group from all others.
    pub(super) seed: u64,
    pub(super) lifetime: GroupLifetime,
    pub(super) hold: Arc<HostLifetimeGuard>,
}

/// A node that was just started, and what its handles need.
struct StartedNode {
    node: MemberAddress,
    thread: usize,
    status: StatusReader,
    subscriptions: Subscriptions,
    events: EventPublisher,
    latencies: GroupLatencies,
    waiter_limit: WaiterLimit,
    backlog: Arc<SharedBacklog>,
    /// The client queue, for the typed handle and for that of operators.
    queues: (AnyQueue, Arc<dyn TypeErasedQueue>),
    /// This channel closes when the state machine has been dropped, because the state machine's actor owns the sender.
    machine: watch::Receiver<()>,
}

impl HostActor {
    /// Starts a group, and returns its handle.
    pub(super) fn add_group(&mut self, host: &Addr<Self>, new: GroupToStart) -> StartedGroup {
        let group = new.group;
        let session = SessionState::shared(new.seed, new.config.session_lifetime);
        let snapshots = new.opened.snapshots.clone();
        let lifetime = new.lifetime;
        let hold = Arc::clone(&new.hold);
        let workers = Arc::new(Workers::new(new.config.stop_grace, new.config.pauses_jobs));
        let started = self.start_node(host, new);
        let node = started.node;
        let (typed_queue, queue) = started.queues;
        self.inbound.groups.insert(group, node.clone());
        // This host may have become allowed to vote while the node was being created, so tell it that as well.
        self.inbound.update_group(group, &node);
        self.resources.groups.mark_started(group);
        self.purges.record_member_start();
        let (control, has_stopped, stopped): (Arc<dyn HostShutdownHandle>, _, _) = match lifetime {
            GroupLifetime::WithHost => (Arc::clone(&hold) as _, hold.stopped.clone(), None),
            GroupLifetime::OfItsOwn => {
                let (stopped, has_stopped) = watch::channel(None);
                let node = node.clone();
                let workers = Arc::clone(&workers);
                let guard = GroupLifetimeGuard { node, stopped: has_stopped.clone(), group, workers, host: hold };
                (Arc::new(guard), has_stopped, Some(stopped))
            }
        };
        // Use a weak reference. A strong one would keep the groups running for as long as there is a handle.
        let inbound = Arc::downgrade(&self.inbound);
        let of_joining = inbound.clone();
        let of_labels = inbound.clone();
        let joining = move || of_joining.upgrade().map(|inbound| inbound.joining(group)).unwrap_or_default();
        let descriptions = move || of_labels.upgrade().map(|inbound| inbound.descriptions()).unwrap_or_default();
        let face = NodeChannels {
            group: (lifetime == GroupLifetime::OfItsOwn).then_some(group),
            program_name: self.resources.program_name.clone(),
            transport_metrics: self.resources.transport_metrics.clone(),
            waiting_for: Box::new(move || inbound.upgrade()?.gate.try_missing_founders()),
            joining: Box::new(joining),
            descriptions: Box::new(descriptions),
            conflicts: Arc::clone(&self.inbound.conflicts) as _,
            status: started.status,
            stopped: has_stopped,
            log: Arc::clone(&self.resources.log.counters),
            latencies: started.latencies,
            backups: Arc::new(Semaphore::new(1)),
            requests: node.recipient(),
            waiter_limit: started.waiter_limit,
            address_rule: self.resources.address_rule,
            disk: self.resources.disk_check.clone(),
            subscriptions: started.subscriptions,
            events: started.events,
            host: control,
            workers,
            failed_messages: Default::default(),
            queue,
            backlog: started.backlog,
        };
        self.groups
            .insert(group, RunningGroup { node, thread: started.thread, snapshots, machine: started.machine, stopped });
        self.update_pulse_peers(&[].into());
        self.send_pulse_if_due();
        let face = Arc::new(face);
        self.resources.groups.record_handle(group, &face);
        StartedGroup { queue: typed_queue, node: face, session }
    }

    /// Starts a group's member on one of the host's nodes, and the actor of its state machine.
    fn start_node(&mut self, host: &Addr<Self>, new: GroupToStart) -> StartedNode {
        let GroupToStart {
            group,
            opened,
            loaded,
            apply_limit,
            mut notes,
            config,
            traits,
            record,
            losses,
            foreign,
            seed,
            lifetime,
            ..
        } = new;
        let OpenedGroup { machine, owner, recovered, snapshots, is_emptied } = opened;
        let is_new = loaded.covered.position == LogPosition::ZERO;
        let (machine, queue) =
            machine.prepare(config.queue_limits, self.resources.clock.clone(), is_new, config.is_supervised);
        let queues = (queue, Arc::clone(&machine.queue.queue));
        self.liveness.add_group(&config.settings, self.resources.clock.now());
        let resources = Arc::clone(&self.resources);
        let gate = &self.inbound.gate;
        let clock = resources.clock.clone();
        let rules = self.prepare_introductions(group, &recovered, &config, lifetime);
        let may_found = rules.founds.is_some();
        let suffrage = gate.voting_permission(group);
        let raft = Raft::new(StartState {
            id: resources.node,
            settings: config.settings.clone(),
            hard_state: recovered.hard_state,
            log: recovered.log,
            snapshot: snapshots.newest().map(|file| file.meta().clone()),
            applied: loaded.covered.position.index,
            suffrage: suffrage.is_granted,
            directory: Some(gate.hello().directory),
            seed,
            now: clock.now(),
        })
        .with_introductions(rules);
        let versions = (loaded.sessions.version(), machine.version);
        let revision_max = if config.commands_version_max == u32::MAX { machine.revision } else { 0 };
        let cluster = Arc::clone(&resources.cluster);
        let mut status = Status::new(Arc::clone(&cluster), &raft.status(), versions, clock.now());
        status.revision = loaded.sessions.versions().revision;
        let MemberPlace { thread, address, machines } = self.group_threads.place_member();
        let build = resources.executable.map(|executable| Build::new(executable, traits.type_name, machine.version));
        let digests = traits.has_digest.then(|| Arc::new(RecentDigests::new(config.command_comparison_time)));
        let halts_at_panic = config.is_supervised && traits.is_in_memory;
        let is_supervised = config.is_supervised && traits.can_fork;
        if config.is_supervised && !is_supervised && !machine.undoes_panics && !config.is_directory() {
            tracing::warn!(node = %resources.node, %group,
                "this state is on disk or has no Snapshot::fork, so its commands cannot be rehearsed, and a panic in apply ends the service");
        }
        let is_limited = config.commands_version_max != u32::MAX;
        if config.is_supervised && traits.is_in_memory && is_limited && status.revision < crate::revision::SUPERVISION {
            tracing::warn!(node = %resources.node, %group, remedy = crate::remedy::Remedy::LiftVersionLimit.logged(),
                "this node limits the version of commands, so its group cannot begin supervision. While the status shows a revision \
                 below 5, one panic in a handler halts all members. Lift the limit when you no longer need a rollback");
        }
        let is_strict = config.is_strict || traits.is_strict;
        let may_take_snapshots =
            is_strict || config.settings.snapshot_entries > 0 || config.settings.snapshot_bytes > 0;
        // Shards hold the version of their directory. Any other group holds its own, for as long as its guard keeps this.
        let own_version_hold = config.version_holders.is_none().then(|| Arc::new(()));
        let own_version_holders = own_version_hold.as_ref().map(Arc::downgrade);
        let is_in_charge = foreign.is_none() && loaded.sessions.charge.release.is_some();
        let guard = GuardSetup {
            node: Some(resources.node),
            build,
            is_strict,
            accepts_replay_of: config.accepts_replay_of.clone(),
            accepts_any_replay: config.accepts_any_replay,
            replays_through: raft.log().last(),
            digests: digests.clone(),
            file: record,
            losses,
            version_holders: config
                .version_holders
                .clone()
                .filter(|_| config.follows_versions)
                .or(own_version_holders.clone()),
            is_in_memory: traits.is_in_memory,
            is_standby: foreign.is_some(),
            is_in_charge,
            is_emptied,
            may_take_snapshots,
            may_start_threads: !resources.is_on_one_thread,
            notices: address.recipient(),
            clock: clock.clone(),
        };
        let mut guard = StateGuard::new(guard, raft.applied());
        if is_in_charge {
            guard.on_switch(loaded.sessions.charge.since);
        }
        drop(own_version_hold);
        if config.passes_panics_to_hook {
            crate::contained_panics::pass_all_to_hook();
        }
        let needed_for_panics = machine.initial.needs.revision().min(crate::revision::FAILED_FUNCTIONS);
        if config.is_supervised && machine.undoes_panics && revision_max.max(status.revision) < needed_for_panics {
            tracing::warn!(node = %resources.node, %group, remedy = crate::remedy::Remedy::LiftVersionLimit.logged(),
                "this node limits the version of commands, so its group cannot rise to revision 6, and one panic in a function stops \
                 all members. Lift the limit when you no longer need a rollback");
        }
        let divergence = guard.loss().or_else(|| guard.divergence());
        let failed_at = apply_limit.as_ref().and_then(|limit| limit.stop_index());
        let found = FoundBuild {
            charge: loaded.sessions.charge.clone(),
            has_been_in_charge: guard.has_been_in_charge(),
            foreign: foreign
                .map(|load| (if divergence.is_some() { LoadOutcome::Diverged } else { load }, raft.applied())),
            failed_at: failed_at
                .or(notes.as_ref().and_then(|notes| notes.unfinished()))
                .filter(|index| *index > raft.applied()),
        };
        let executable = resources.executable.unwrap_or_default();
        let duty = OwnDuty {
            executable: Some(executable),
            node: Some(resources.node),
            has_been_in_charge: found.has_been_in_charge,
            ..OwnDuty::default()
        };
        let losses = traits.loss_rules(resources.executable, is_strict, config.accepts_replay_of.clone());
        let builds = build_setup(&config, executable, &losses, found);
        let divergence = divergence.filter(|_| builds.standby.is_none());
        status.builds = builds.first_status().map(Box::new);
        let unproven_after = guard.unproven_after(raft.applied());
        let unproven_before = guard.unproven_before();
        let is_unchecked = guard.starts_unchecked() || guard.starts_unconfirmed();
        let has_unchecked_replay = guard.has_unchecked_replay();
        let inherited_through = guard.inherited_through(raft.applied());
        status.has_unchecked_replay = has_unchecked_replay;
        let results_kept_through = guard.results_kept_through(raft.applied());
        status.results_kept_through = results_kept_through;
        // The thread of a node writes no notes while it serves, because a write may wait for the disk.
        if let Some(notes) = notes.as_mut().filter(|_| machines.is_some()) {
            notes.set_budget(Arc::clone(&resources.budget));
        }
        status.cannot_apply.clone_from(&divergence);
        let (publisher, status) = shared_status(status);
        let subscriptions = Subscriptions::default();
        let events = EventPublisher::new(resources.node, group);
        let handles =
            HandleChannels { queue: machine.queue, subscriptions: subscriptions.clone(), events: events.clone() };
        let sessions = SharedSessions::from(loaded.sessions);
        let latencies = GroupLatencies::default();
        let waiter_limit = WaiterLimit::new(config.waiters_max);
        let (exists, machine_exists) = watch::channel(());
        snapshots.plan_space(machine.space);
        snapshots.set_log_on_same_disk(self.storage.downgrade().recipient(), Arc::clone(&resources.log.counters));

        let relay = (thread > 0).then(|| self.relay.clone());
        let node = address.clone();
        let host = host.clone();
        let storage = self.storage.clone();
        let inbound = Arc::clone(&self.inbound);
        let executables = Arc::clone(&inbound.executables);
        let configured = gate.configuration_index(group);
        let apply_times = Arc::clone(&latencies.apply);
        let commit_times = Arc::clone(&latencies.commit);
        let limit = waiter_limit.clone();
        let backlog = Arc::new(SharedBacklog::new(sessions.clone(), config.key_limits, clock.clone()));
        let of_machine = Arc::clone(&backlog);
        let start = move |local: Option<Rc<dyn Outbound>>| {
            let outbound = relay.map(|relay| Rc::new(relay) as Rc<dyn Outbound>).or(local)?;
            let observer = resources.observer.clone();
            let outbound = Rc::new(GroupOutbound { group, outbound, inbound: Arc::clone(&inbound), observer });
            let streams = stream_context(&resources, group, &node, outbound, snapshots.clone(), &config);
            let applied = node.recipient();
            let stopped = node.recipient();
            let parts = MachineActorSetup {
                owner,
                covered: loaded.covered,
                sessions: sessions.clone(),
                stored: loaded.stored,
                limit: apply_limit,
                backlog: Some(of_machine),
                notes,
                halts_at_panic,
                failing_handlers: config.failing_handlers.clone(),
                panic_output: config.panic_output(),
                feedback: MachineReportRecipients {
                    applied,
                    stopped,
                    snapshots: node.recipient(),
                    duty: node.recipient(),
                },
                snapshots,
                saves_here: resources.is_on_one_thread,
                guard,
                duty,
                standby: builds.standby.clone(),
                budget: Arc::clone(&resources.budget),
                clock,
                apply_times,
                exists,
            };
            let mut needs = machine.initial.needs;
            needs.add(Needs::rules_of(config.needed_revision(is_supervised)));
            let initial_digest = machine.initial_digest.and_then(|digest| digest.compute(&|| true).ok());
            let initial_state_entry =
                entry::initial_state_entry(machine.initial, build, initial_digest.map(|hash| hash.whole));
            let preamble_note = machine.preamble_note;
            let migration_hooks = Rc::new(machine.migration_hooks);
            let machine = start_machine(Box::new(|| (machine.into_actor)(parts)), machines.as_ref());
            storage.do_send(LogReplyRecipients { group, failed: node.recipient(), space_notices: node.recipient() });
            let links = MemberLinks {
                address: node,
                observer: resources.observer.clone(),
                streams,
                carrier_readers: Arc::clone(&inbound.carrier_readers),
                handles,
                on_stop: host.clone().recipient(),
                on_members_change: host.recipient(),
            };
            Some(MemberSetup {
                link_monitor: resources.link_monitor.clone(),
                raft,
                links,
                machine,
                log_counters: Arc::clone(&resources.log.counters),
                status: publisher,
                cluster,
                host: Arc::clone(&inbound) as _,
                permission: suffrage,
                may_found,
                addresses: resources.peers.clone(),
                configured,
                commit_times,
                upkeep: config.upkeep,
                joining: Rc::new(move || inbound.joining(group)),
                commands_version_max: versions.1.min(config.commands_version_max),
                revision_max,
                needs,
                follows_versions: config.follows_versions,
                version_holders: config.version_holders.clone().filter(|_| config.is_directory()),
                own_version_holders: own_version_holders.filter(|holders| holders.strong_count() > 0),
                budget: Arc::clone(&resources.budget),
                initial_state_entry: initial_state_entry.map(Into::into),
                preamble_note,
                dates: config.dates,
                migration_hooks,
                machine_version: versions.1,
                sessions,
                waiter_limit: limit,
                session_lifetime: config.session_lifetime,
                key_limits: config.key_limits,
                snapshot_expansion: config.snapshot_expansion,
                staggers_snapshots_from_bytes: config.staggers_snapshots_from_bytes,
                spreads_leaders: config.spreads_leaders,
                digests,
                check_state_every: config.check_state_every,
                divergence,
                unproven_after,
                unproven_before,
                is_unchecked,
                has_unchecked_replay,
                inherited_through,
                may_take_snapshots,
                executables,
                results_kept_through,
                is_supervised,
                builds,
                data_dir: resources.data_dir.clone(),
                run: seed,
            })
        };
        address.do_send(StartMember(Box::new(start)));
        let node = address;
        let machine = machine_exists;
        StartedNode { node, thread, status, subscriptions, events, latencies, waiter_limit, backlog, queues, machine }
    }

    /// Connects to the other founders if a member may found its group. Any other member with a blank log joins.
    fn prepare_introductions(
        &self,
        group: GroupId,
        recovered: &crate::log_storage::RecoveredGroup,
        config: &MemberConfig,
        lifetime: GroupLifetime,
    ) -> IntroductionRules {
        let is_blank = recovered.log.last() == LogPosition::ZERO;
        let mut rules = IntroductionRules::default();
        // A host's only group is founded together with its cluster, and the gate keeps other foundings out.
        rules.trusts_founding = lifetime == GroupLifetime::WithHost;
        // A crash may have kept the term of the first entry, and lost the entry.
        let is_unused = matches!(recovered.hard_state, HardState { term, vote: None, damage: None } if term.get() <= 1);
        rules.founds = config.founds.clone().filter(|_| is_blank && is_unused);
        rules.searches_group = rules.founds.is_some();
        rules.expected_founders.extend(&config.founders);
        if let Some((first, outbound)) = config.founds.as_ref().filter(|_| is_blank).zip(self.outbound.as_ref()) {
            let is_unreached =
                |peer| peer != self.resources.node && self.inbound.joining_hosts.connected_directory_of(peer).is_none();
            first
                .addresses
                .iter()
                .filter(|(peer, _)| is_unreached(**peer))
                .for_each(|(peer, address)| outbound.set_address(*peer, address));
            if lifetime == GroupLifetime::OfItsOwn {
                let founders = first.addresses.iter().map(|(peer, address)| (*peer, address.clone())).collect();
                self.inbound.forgotten_peers.record_founders(group, founders);
            }
        }
        if is_blank && !recovered.is_damaged() && rules.founds.is_none() {
            self.inbound.gate.record_group_join(group);
        }
        rules
    }

    /// Tells a group to stop. Returns a receiver that learns when it has stopped. `None` if the group does not run.
    pub(super) fn stop_group(&mut self, group: GroupId) -> Option<watch::Receiver<Option<StopReason>>> {
        let running = self.groups.get(&group)?;
        running.node.do_send(StopMember { reason: StopReason::ShutDown });
        running.stopped.as_ref().map(watch::Sender::subscribe)
    }

    /// Deletes the snapshots of a group that was destroyed in the log, and forgets its members. Then drops `cleanup`.
    pub(super) fn forget_group(
        &mut self,
        group: GroupId,
        home: StorageLocation,
        cleanup: watch::Receiver<()>,
        done: oneshot::Sender<()>,
        ctx: &mut Context<Self>,
    ) {
        let may_block = !home.is_memory() && !self.resources.is_on_one_thread;
        let remove = move || home.remove_snapshots(group);
        let forget = move |host: &mut Self| {
            host.reconnect(host.inbound.gate.forget_group(group), &BTreeMap::new());
            host.inbound.joining_hosts.forget_group(group);
            host.inbound.update_forgotten_peers(group, false);
            drop(cleanup);
            // Sending fails only if the caller no longer waits, so ignore the error.
            let _ = done.send(());
        };
        if !may_block {
            remove();
            return forget(self);
        }
        ctx.spawn(run_on_new_thread("raft-destroy", remove).into_actor(self).map(move |removed, host, _| {
            if let Err(error) = removed {
                tracing::warn!(%group, %error, "snapshots of a destroyed group may be left");
            }
            forget(host);
        }));
    }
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

/// Keeps one of several groups running. All handles of the group share it, and dropping the last one stops the group at
/// once.
struct GroupLifetimeGuard {
    group: GroupId,
    workers: Arc<Workers>,
    node: MemberAddress,
    stopped: watch::Receiver<Option<StopReason>>,
    /// Keeps the host running for at least as long as this group.
    host: Arc<HostLifetimeGuard>,
}

impl GroupLifetimeGuard {
    fn stop(&self, reason: StopReason) {
        self.node.do_send(StopMember { reason });
    }
}

impl HostShutdownHandle for GroupLifetimeGuard {
    fn shutdown(&self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        if self.workers.close() {
            self.host.host.do_send(super::planned_stop::StopGroup(self.group));
        } else {
            self.stop(StopReason::ShutDown);
        }
        let mut stopped = self.stopped.clone();
        Box::pin(async move {
            // An error means that the whole host has stopped.
            let _ = stopped.wait_for(Option::is_some).await;
        })
    }

    fn purge(&self, timeout: Duration, caller: PurgeCaller) {
        self.host.purge(timeout, caller);
    }

    fn run(&self, task: Box<dyn FnOnce() + Send>) {
        self.host.run(task);
    }
}

impl Drop for GroupLifetimeGuard {
    fn drop(&mut self) {
        self.stop(StopReason::Dropped);
    }
}
