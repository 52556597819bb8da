//! Lets a layer on top of a host's groups be a client of any group in the cluster, over the connections between the hosts.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use actix::Addr;
use raft_actor_core::{DirectoryId, GroupId, NodeId, Settings};

use super::actor::{HostActor, RunOnHost, run_probe};
use super::inbound::HostInbound;
use super::outbound::Relay;
use super::{GroupError, GroupOptions, HostBuilder, RaftHost};
use crate::client::Workers;
use crate::clock::Clock;
use crate::envelope::{Body, Carried, Envelope, Forward, ForwardError, ForwardReply, released_forms};
use crate::handle::{DirectRequest, RaftAdmin};
use crate::host_build::HostBuild;
use crate::state_machine::{KeyLimits, Versions};
use crate::transport::{ClientRequest, FlowControlCredit, Inbound, LargePackets, Outbound};

/// Receives what happens to the requests of a [`HostExtension`]. Any thread may call it, and it must not block.
pub trait ExtensionListener: Send + Sync + 'static {
    /// A host has answered some requests, or has sent a [notice](crate::remote::ClientNotice).
    fn on_reply(&self, from: NodeId, reply: ForwardReply);

    /// Messages to or from this host may have been lost. Not every loss is reported.
    fn on_loss(&self, host: NodeId);

    /// The process of this host has probably ended. The default treats that like any other loss.
    fn on_exit(&self, host: NodeId) {
        self.on_loss(host);
    }

    /// A host has sent requests to [`HostExtension::HOST`]. The default refuses them, as a build without this function does.
    fn on_request(&self, request: ClientRequest) {
        request.refuse(ForwardError::ShuttingDown);
    }
}

/// What a layer such as `raft-actor-entities` needs of its host: requests to the groups of other hosts, and a thread, a clock and a
/// seed with which it also runs in a simulation. It does not keep the host running. Applications do not need it.
pub struct HostExtension {
    host: Addr<HostActor>,
    inbound: Arc<HostInbound>,
    relay: Relay,
    pub(super) listener: Arc<dyn ExtensionListener>,
    clock: Clock,
    settings: Settings,
    seed: u64,
    workers: Arc<Workers>,
    key_limits: KeyLimits,
    is_on_one_thread: bool,
    build: Option<HostBuild>,
}

impl RaftHost {
    /// Attaches the host's one extension. While that exists, the host serves the extensions of other hosts, and its groups must
    /// have ids below 2^63.
    ///
    /// # Errors
    /// [`GroupError::HostStopped`].
    #[doc(hidden)]
    pub async fn extend(&self, listener: Arc<dyn ExtensionListener>) -> Result<Arc<HostExtension>, GroupError> {
        let host = self.shared.hold.host.clone();
        let defaults = &self.shared.defaults;
        let config = defaults.member.for_only_group();
        let seed = defaults.seed;
        let workers = Arc::new(Workers::new(config.stop_grace, config.pauses_jobs));
        let executable = if config.builds.is_wanted() { self.shared.executable } else { None };
        let build = executable.map(|executable| HostBuild(config.builds.build_id(executable, 0)));
        let settings = config.settings;
        let key_limits = config.key_limits;
        self.run_on_host(move |actor, _| {
            let inbound = Arc::clone(&actor.inbound);
            let relay = actor.relay.clone();
            let clock = actor.resources.clock.clone();
            let is_on_one_thread = actor.resources.is_on_one_thread;
            actor.workers_of_extension = Some(Arc::clone(&workers));
            let extension = Arc::new(HostExtension {
                host,
                inbound,
                relay,
                listener,
                clock,
                settings,
                seed,
                workers,
                key_limits,
                is_on_one_thread,
                build,
            });
            *actor.inbound.extension.lock().unwrap_or_else(PoisonError::into_inner) = Arc::downgrade(&extension);
            extension
        })
        .await
    }
}

impl HostExtension {
    /// Requests to this group go to the [listener](ExtensionListener::on_request) of the other host's extension.
    pub const HOST: GroupId = GroupId::new(u64::MAX >> 1);

    /// Sends requests to a group's member on any host, as a [remote client](crate::internal::remote) does. That host has to be this one, or to
    /// share a group with it. Unlike those of a remote client, the requests may arrive twice or out of order.
    pub fn send(&self, to: NodeId, group: GroupId, forward: Forward) {
        let from = self.inbound.gate.hello().node;
        if to == from {
            let listener = Arc::clone(&self.listener);
            let replies = Arc::new(move |reply| listener.on_reply(to, reply));
            self.serve(ClientRequest { group, forward, replies }, FlowControlCredit::none());
        } else {
            self.relay.send(Envelope { from, to, group, body: Carried::ClientRequest(forward).encode() });
        }
    }

    /// Like [`send`](Self::send), for a small notice to another host. It passes the messages that wait for that host.
    pub fn send_urgent(&self, to: NodeId, group: GroupId, forward: Forward) {
        let from = self.inbound.gate.hello().node;
        self.relay.send_urgent(Envelope { from, to, group, body: Carried::ClientRequest(forward).encode() });
    }

    /// Finds out [whether large packets reach a host](Outbound::probe_large_packets).
    pub async fn probe_large_packets(&self, peer: NodeId, patience: Duration) -> LargePackets {
        let probe = run_probe(&self.host, move |outbound| outbound.probe_large_packets(peer, patience));
        probe.await.unwrap_or(LargePackets::Unknown)
    }

    fn serve(&self, request: ClientRequest, credit: FlowControlCredit) {
        if request.group == Self::HOST {
            self.listener.on_request(request)
        } else {
            self.inbound.asked(request, credit)
        }
    }

    pub(super) fn receive(&self, sender: NodeId, group: GroupId, message: Carried, credit: FlowControlCredit) {
        if let Carried::ClientRequest(forward) = message {
            let relay = self.relay.clone();
            let from = self.inbound.gate.hello().node;
            let replies = Arc::new(move |reply| {
                relay.send(Envelope { from, to: sender, group, body: Carried::ClientReply(reply).encode() });
            });
            self.serve(ClientRequest { group, forward, replies }, credit);
        } else if let Carried::ClientReply(reply) = message {
            self.listener.on_reply(sender, reply);
        }
    }

    pub(super) fn receive_released_form(&self, sender: NodeId, marked: GroupId, body: Body, credit: FlowControlCredit) {
        match released_forms::decode_for_client(marked, body) {
            Some((group, message)) => self.receive(sender, group, message, credit),
            None => crate::log::debug!(%sender, "dropped a message that no client sends"),
        }
    }

    /// Starts a task on the host's thread, unless the host is stopping. The task must not block, because that delays heartbeats.
    pub fn spawn<F: Future<Output = ()> + 'static>(&self, task: impl FnOnce() -> F + Send + 'static) {
        self.host.do_send(RunOnHost(Box::new(|_, _| drop(actix_rt::spawn(task())))));
    }

    /// Says that the host's first group is the extension's own, and that other groups [follow its versions](Self::following_versions). Keep
    /// the returned value until the stored ones are open. The host offers a new version only when they have checked their replays,
    /// and no clone of that value is left.
    pub fn with_directory(mut builder: HostBuilder) -> (HostBuilder, Arc<()>) {
        let opening = Arc::new(());
        builder.member.version_holders = Some(Arc::downgrade(&opening));
        (builder, opening)
    }

    /// Says that the groups that follow the directory [need dates](crate::StateMachine::needs_date_and_random), so that it rises to their
    /// revision.
    pub fn with_dates_for_followers(mut builder: HostBuilder) -> HostBuilder {
        builder.member.dates.are_needed = true;
        builder
    }

    /// Returns the options of a group whose version of commands and revision rise only by [`pass_on_versions`](Self::pass_on_versions).
    pub fn following_versions(mut options: GroupOptions) -> GroupOptions {
        options.member.follows_versions = true;
        options.commands_version_max(u32::MAX)
    }

    /// Lets a member raise its group to the versions of another one, whenever it leads. All hosts that may ever hold the group must be
    /// members of that other one.
    pub fn pass_on_versions(from: &RaftAdmin, to: &RaftAdmin) {
        let [passed, own] = [from.status(), to.status()]
            .map(|status| Versions { commands: status.commands_version, revision: status.revision });
        if passed.exceeds(own) {
            to.node.requests.do_send(DirectRequest::FollowVersions(passed));
        }
    }

    /// Lets the leader of a new group raise the revision without waiting for silent members. Returns whether that is done.
    pub async fn settle_revision(leader: &RaftAdmin) -> bool {
        let (answer, answered) = tokio::sync::oneshot::channel();
        leader.node.requests.do_send(DirectRequest::SettleRevision(answer));
        answered.await.unwrap_or(false)
    }

    /// Returns the size of a member's snapshot and of the entries that it has applied, or `None` if it has stopped.
    pub async fn stored_bytes(member: &RaftAdmin) -> Option<u64> {
        let (answer, answered) = tokio::sync::oneshot::channel();
        member.node.requests.do_send(DirectRequest::StoredBytes(answer));
        answered.await.ok()
    }

    /// Returns whether the host may start no thread, as in a simulation.
    pub fn is_on_one_thread(&self) -> bool {
        self.is_on_one_thread
    }

    /// Returns the build of this host, unless it allows mixed builds.
    pub fn build(&self) -> Option<&HostBuild> {
        self.build.as_ref()
    }

    /// Returns the workers of the extension, for which the host's shutdown waits.
    pub fn workers(&self) -> &Arc<Workers> {
        &self.workers
    }

    /// Returns the limits of idempotency keys that the host's groups have by default.
    pub fn key_limits(&self) -> KeyLimits {
        self.key_limits
    }

    /// Returns the host's clock.
    pub fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Returns the settings that the host's groups have by default.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the host's [seed](super::HostBuilder::seed), which differs for each of its starts.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns the id of the host's data directory, which changes when its disk is replaced.
    pub fn directory(&self) -> DirectoryId {
        self.inbound.gate.hello().directory
    }
}
