//! Runs the groups of a host: starts a group on one of its threads, stops it, and forgets a destroyed one.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use actix::prelude::*;
use raft_actor_core::{GroupId, LogPosition, NodeId, Raft, StartState};
use tokio::sync::{Semaphore, oneshot, watch};

use super::actor::{HostActor, HostLifetimeGuard, RunningGroup};
use super::any_machine::{AnyQueue, MachineToStart, MachineTraits, StartedGroup};
use super::member_options::MemberConfig;
use super::member_wiring::{HostLinks, UnwiredMember};
use super::open_storage::StorageLocation;
use super::reconcile_group::OpenedGroup;
use super::start_decision::{
    GroupEntry, LogFacts, MachineFacts, StartDecision, StartFacts, StateFacts, SupervisionGaps, VersionHold,
    judge_start,
};
use super::start_group::GroupLifetime;
use super::threads::run_on_new_thread;
use crate::builds::LoadOutcome;
use crate::catch_up::CatchUp;
use crate::client::Workers;
use crate::events::EventPublisher;
use crate::handle::queue::TypeErasedQueue;
use crate::handle::{
    HostShutdownHandle, NodeChannels, PurgeCaller, SessionState, Status, StatusReader, StopReason, Subscriptions,
    shared_status,
};
use crate::latency::GroupLatencies;
use crate::node::{MemberAddress, MemberStart, StartMember, StopMember};
use crate::state_machine::guard::{GuardSetup, LossWatch, RecentDigests, RecordFile, StateGuard};
use crate::state_machine::waiters::WaiterLimit;
use crate::state_machine::{
    ApplyLimit, LoadedMachineProgress, MachineActorSetup, MachineReportRecipients, NoteWriter, SharedBacklog,
    SharedSessions,
};

/// A group that is about to run.
pub(super) struct GroupToStart {
    pub(super) group: GroupId,
    pub(super) opened: OpenedGroup,
    pub(super) loaded: LoadedMachineProgress,
    pub(super) past: EarlierRuns,
    pub(super) config: MemberConfig,
    pub(super) traits: MachineTraits,
    /// Seeds the group's random numbers, and distinguishes this run of the group from all others.
    pub(super) seed: u64,
    pub(super) lifetime: GroupLifetime,
    pub(super) hold: Arc<HostLifetimeGuard>,
}

/// What earlier runs of a member have left beside its log and its state, and what this build has made of their snapshot.
pub(super) struct EarlierRuns {
    pub(super) apply_limit: Option<Box<ApplyLimit>>,
    pub(super) notes: Option<Box<NoteWriter>>,
    pub(super) record: Option<RecordFile>,
    pub(super) losses: LossWatch,
    /// What this build has made of the snapshot, if another one is in charge.
    pub(super) foreign: Option<LoadOutcome>,
}

impl EarlierRuns {
    fn facts(&self, loaded: &LoadedMachineProgress, is_emptied: bool) -> StateFacts {
        let applied = loaded.covered.position.index;
        let mut facts = StateFacts {
            applied,
            has_results: !loaded.sessions.is_unused(),
            revision: loaded.sessions.versions().revision,
            charge: loaded.sessions.charge.clone(),
            foreign: self.foreign.clone(),
            is_emptied,
            record: self.record.as_ref().map(RecordFile::summary),
            loss: self.losses.in_snapshot(applied),
            stopped_at: None,
            unfinished: None,
        };
        if let Some(limit) = &self.apply_limit {
            facts.stopped_at = limit.stop_index();
        }
        if let Some(notes) = &self.notes {
            facts.unfinished = notes.unfinished();
        }
        facts
    }
}

/// A guard that was just created, and what the node shares with it.
struct StartedGuard {
    guard: Box<StateGuard>,
    digests: Option<Arc<RecentDigests>>,
    /// Has an owner for as long as the guard holds the version of its own group.
    own_version_holders: Option<Weak<()>>,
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
        let started = self.start_node(host, new, Arc::clone(&workers));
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
            group: if lifetime == GroupLifetime::OfItsOwn { Some(group) } else { None },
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
            handler_times: Arc::clone(&self.resources.handler_times),
            snapshot_bytes: Box::new(snapshots.size_of_newest()),
            backups: Arc::new(Semaphore::new(1)),
            requests: node.recipient(),
            waiter_limit: started.waiter_limit,
            address_rule: self.resources.address_rule,
            disk: self.resources.disk_check.clone(),
            file_checks: self.resources.file_checks.clone(),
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

    /// Starts a group's member on one of the host's nodes, and the actor of its state machine, as [`judge_start`] decides.
    fn start_node(&mut self, host: &Addr<Self>, new: GroupToStart, workers: Arc<Workers>) -> StartedNode {
        let GroupToStart { group, opened, loaded, past, config, traits, seed, lifetime, .. } = new;
        let OpenedGroup { machine, owner, recovered, snapshots, is_emptied } = opened;
        let resources = Arc::clone(&self.resources);
        let clock = &resources.clock;
        let is_new = loaded.covered.position == LogPosition::ZERO;
        let (mut machine, queue) = machine.prepare(config.queue_limits, clock.clone(), is_new, config.is_supervised);
        let decision = judge_start(StartFacts {
            node: resources.node,
            executable: resources.executable,
            config: &config,
            lifetime,
            traits: &traits,
            machine: machine_facts(&machine),
            log: LogFacts {
                last: recovered.log.last(),
                hard_state: recovered.hard_state,
                is_damaged: recovered.is_damaged(),
            },
            state: past.facts(&loaded, is_emptied),
        });

        let is_alone = recovered.log.configuration().members().len() == 1;
        if is_emptied && !traits.is_in_memory && is_alone && loaded.covered.position < recovered.log.last() {
            crate::log::warn!(node = %resources.node, %group,
                "this node fills its database again from the log, and no other node can compare the result. If a command was not \
                 deterministic, it may now give another result than before");
        }
        self.liveness.add_group(&config.settings, clock.now());
        self.enter_group(group, &config, decision.entry);
        let permission = self.inbound.gate.voting_permission(group);
        let raft = Raft::new(StartState {
            id: resources.node,
            settings: config.settings.clone(),
            hard_state: recovered.hard_state,
            log: recovered.log,
            snapshot: snapshots.newest().map(|file| file.meta().clone()),
            applied: loaded.covered.position.index,
            suffrage: permission.is_granted,
            directory: Some(self.inbound.gate.hello().directory),
            seed,
            now: clock.now(),
        })
        .with_introductions(decision.introductions.clone());
        debug_assert_eq!(raft.applied(), loaded.covered.position.index, "the loaded state covers the snapshot");
        // Only the hosts of entities read their directory and their shards locally, and they judge the age of those states themselves.
        let is_of_entities = config.is_directory() || config.follows_versions;
        let recorded_limit = past.apply_limit.as_deref().map(ApplyLimit::limit);
        let catch_up = if is_of_entities { None } else { CatchUp::at_start(&raft, recorded_limit) };
        machine.queue.set_state_behind(catch_up.is_some());
        let (publisher, status) = shared_status(self.first_status(&raft, &loaded, &machine, &decision.member));

        let place = self.group_threads.place_member();
        let node = place.address.clone();
        warn_of_unsupervised_handlers(resources.node, group, decision.gaps);
        let StartedGuard { guard, digests, own_version_holders } =
            self.start_guard(group, &decision, &config, &node, past.record, past.losses);
        warn_of_unsupervised_functions(resources.node, group, decision.gaps);
        if config.passes_panics_to_hook {
            crate::contained_panics::pass_all_to_hook();
        }

        let mut notes = past.notes;
        // The thread of a node writes no notes while it serves, because a write may wait for the disk.
        let has_own_thread = place.machines.is_some();
        if has_own_thread && let Some(notes) = &mut notes {
            notes.set_budget(Arc::clone(&resources.budget));
        }
        snapshots.plan_space(machine.space.take());
        snapshots.set_log_on_same_disk(self.storage.downgrade().recipient(), Arc::clone(&resources.log.counters));
        let sessions = SharedSessions::from(loaded.sessions);
        let (exists, machine_exists) = watch::channel(());
        let started = StartedNode {
            node: node.clone(),
            thread: place.thread,
            status,
            subscriptions: Subscriptions::default(),
            events: EventPublisher::new(resources.node, group),
            latencies: GroupLatencies::default(),
            waiter_limit: WaiterLimit::new(config.waiters_max),
            backlog: Arc::new(SharedBacklog::new(sessions.clone(), config.key_limits, clock.clone())),
            queues: (queue, Arc::clone(&machine.queue.queue)),
            machine: machine_exists,
        };
        let machine_setup = MachineActorSetup {
            owner,
            covered: loaded.covered,
            sessions,
            stored: loaded.stored,
            limit: past.apply_limit,
            backlog: Some(Arc::clone(&started.backlog)),
            notes,
            halts_at_panic: decision.halts_at_panic,
            failing_handlers: config.failing_handlers.clone(),
            panic_output: config.panic_output(),
            feedback: MachineReportRecipients {
                applied: node.recipient(),
                stopped: node.recipient(),
                snapshots: node.recipient(),
                duty: node.recipient(),
            },
            snapshots,
            saves_here: resources.is_on_one_thread,
            guard,
            duty: decision.duty,
            standby: decision.member.builds.standby.clone(),
            budget: Arc::clone(&resources.budget),
            clock: clock.clone(),
            apply_times: Arc::clone(&started.latencies.apply),
            handler_times: Some(Arc::clone(&resources.handler_times)),
            exists,
        };
        let member = UnwiredMember {
            group,
            config,
            start: decision.member,
            host: self.links_for(host, place.thread),
            place,
            raft,
            catch_up,
            permission,
            configured: self.inbound.gate.configuration_index(group),
            machine,
            machine_setup,
            build: decision.rules.build,
            digests,
            own_version_holders,
            status: publisher,
            subscriptions: started.subscriptions.clone(),
            events: started.events.clone(),
            commit_times: Arc::clone(&started.latencies.commit),
            waiter_limit: started.waiter_limit.clone(),
            workers,
            seed,
        };
        node.do_send(StartMember(Box::new(move |local| member.wire(local))));
        started
    }

    /// Connects to the other founders of a group, or records that its member joins.
    fn enter_group(&self, group: GroupId, config: &MemberConfig, entry: GroupEntry) {
        if entry.seeks_founders
            && let Some(first) = &config.founds
            && let Some(outbound) = &self.outbound
        {
            for (peer, address) in &first.addresses {
                let is_other = *peer != self.resources.node;
                if is_other && self.inbound.joining_hosts.connected_directory_of(*peer).is_none() {
                    outbound.set_address(*peer, address);
                }
            }
            if entry.remembers_founders {
                let founders = first.addresses.iter().map(|(peer, address)| (*peer, address.clone())).collect();
                self.inbound.forgotten_peers.record_founders(group, founders);
            }
        }
        if entry.joins {
            self.inbound.gate.record_group_join(group);
        }
    }

    /// Returns the status that the handles show until the member has taken its first step.
    fn first_status(
        &self,
        raft: &Raft,
        loaded: &LoadedMachineProgress,
        machine: &MachineToStart,
        start: &MemberStart,
    ) -> Status {
        let cluster = Arc::clone(&self.resources.cluster);
        let versions = (loaded.sessions.version(), machine.version);
        let mut status = Status::new(cluster, &raft.status(), versions, self.resources.clock.now());
        status.revision = loaded.sessions.versions().revision;
        status.builds = start.builds.first_status().map(Box::new);
        status.has_unchecked_replay = start.state.has_unchecked_replay;
        status.results_kept_through = start.state.results_kept_through;
        status.cannot_apply.clone_from(&start.cannot_apply);
        status
    }

    fn start_guard(
        &self,
        group: GroupId,
        decision: &StartDecision,
        config: &MemberConfig,
        node: &MemberAddress,
        record: Option<RecordFile>,
        losses: LossWatch,
    ) -> StartedGuard {
        // Only the guard keeps this alive after the function has returned.
        let own_hold = Arc::new(());
        let (version_holders, own_version_holders) = match decision.version_hold {
            VersionHold::Own { is_held: true } => (Some(Arc::downgrade(&own_hold)), Some(Arc::downgrade(&own_hold))),
            VersionHold::OfDirectory => (config.version_holders.clone(), None),
            VersionHold::Own { is_held: false } | VersionHold::ByShards => (None, None),
        };
        let compared = config.command_comparison.as_ref().map(|comparison| comparison.of_group(group));
        let digests = if decision.rules.has_digest { Some(Arc::new(RecentDigests::new(compared))) } else { None };
        let setup = GuardSetup {
            node: Some(self.resources.node),
            rules: decision.rules.clone(),
            digests: digests.clone(),
            version_holders,
            may_start_threads: !self.resources.is_on_one_thread,
            notices: node.recipient(),
            clock: self.resources.clock.clone(),
        };
        StartedGuard { guard: StateGuard::new(setup, &decision.guard, record, losses), digests, own_version_holders }
    }

    /// Returns what a member on this thread needs of the host.
    fn links_for(&self, host: &Addr<Self>, thread: usize) -> HostLinks {
        HostLinks {
            actor: host.clone(),
            resources: Arc::clone(&self.resources),
            inbound: Arc::clone(&self.inbound),
            storage: self.storage.clone(),
            relay: if thread > 0 { Some(self.relay.clone()) } else { None },
        }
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
                crate::log::warn!(%group, %error, "snapshots of a destroyed group may be left");
            }
            forget(host);
        }));
    }
}

fn machine_facts(machine: &MachineToStart) -> MachineFacts {
    let MachineToStart { version, revision, undoes_panics, .. } = *machine;
    MachineFacts { version, revision, needs: machine.initial.needs, undoes_panics }
}

fn warn_of_unsupervised_handlers(node: NodeId, group: GroupId, gaps: SupervisionGaps) {
    if gaps.cannot_rehearse {
        crate::log::warn!(%node, %group,
            "this state is on disk or has no Snapshot::fork, so its commands cannot be rehearsed, and a panic in apply ends the service");
    }
    if gaps.cannot_begin {
        crate::log::warn!(%node, %group, remedy = crate::remedy::Remedy::LiftVersionLimit.logged(),
            "this node limits the version of commands, so its group cannot begin supervision. While the status shows a revision \
             below 5, one panic in a handler halts all members. Lift the limit when you no longer need a rollback");
    }
}

fn warn_of_unsupervised_functions(node: NodeId, group: GroupId, gaps: SupervisionGaps) {
    if gaps.cannot_undo {
        crate::log::warn!(%node, %group, remedy = crate::remedy::Remedy::LiftVersionLimit.logged(),
            "this node limits the version of commands, so its group cannot rise to revision 6, and one panic in a function stops \
             all members. Lift the limit when you no longer need a rollback");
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

    fn identify(&self, address: String) -> tokio::sync::oneshot::Receiver<crate::transport::AddressOwner> {
        self.host.identify(address)
    }
}

impl Drop for GroupLifetimeGuard {
    fn drop(&mut self) {
        self.stop(StopReason::Dropped);
    }
}
