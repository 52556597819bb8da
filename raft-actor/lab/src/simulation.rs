//! The simulated world: servers, network, clients and virtual time.
//!
//! Events at the same time have a fixed order: messages by number, then servers, then clients. So the events depend
//! only on the run, and not on the steps in which time is advanced.

use raft_actor_core::{
    Commands, Configuration, IdentityInput, Input, NodeId, PeerInput, ProposalId, Raft, ReadId, ReadKind, Role,
    SnapshotInput, Term,
};

use crate::checker::SafetyChecker;
use crate::clients::{ClientAction, Clients, Reply, RequestId};
use crate::core_driver::ServerEnvironment;
use crate::disk::DiskImage;
use crate::events::{EventKind, EventLog};
use crate::kv_machine::{Command, LoggedCommand};
use crate::network::{LossReason, Network, Packet};
use crate::random::Random;
use crate::run_config::{Run, RunOptions, Settings};
use crate::scenes::ScenePlayback;
use crate::server::{CoreInput, Server, disk_id};
use crate::small_map::SmallMap;

/// The whole state of the simulation. A clone continues in exactly the same way as the original.
#[derive(Debug, Clone)]
pub(crate) struct Simulation {
    pub(crate) now_us: u64,
    pub(crate) seed: u64,
    pub(crate) settings: Settings,
    pub(crate) options: RunOptions,
    pub(crate) servers: SmallMap<NodeId, Server>,
    pub(crate) network: Network,
    pub(crate) clients: Clients,
    pub(crate) judge: SafetyChecker,
    pub(crate) events: EventLog,
    /// The current scene, if any.
    pub(crate) scene: Option<ScenePlayback>,
    /// How many actions of the run were applied.
    pub(crate) actions_done: usize,
    pub(crate) random: Random,
    /// The number of the last proposal, read or other request to a core.
    last_question: u64,
}

/// The part of the simulation in which the next event happens: the network, a server or a client.
#[derive(Debug, Clone, Copy)]
enum EventSource {
    /// A message arrives or vanishes.
    Message,
    Server(NodeId),
    Client,
}

impl Simulation {
    /// Returns the world at the beginning of a run.
    pub(crate) fn new(run: &Run, options: RunOptions) -> Result<Self, String> {
        let settings = Settings::default().changed(&run.settings)?;
        let mut world = Self {
            now_us: 0,
            seed: run.seed,
            settings,
            options,
            servers: SmallMap::default(),
            network: Network::default(),
            clients: Clients::default(),
            judge: SafetyChecker::default(),
            events: EventLog::default(),
            scene: None,
            actions_done: 0,
            random: Random::new(run.seed),
            last_question: 0,
        };
        world.reset_servers(run.servers, |_| DiskImage::default());
        Ok(world)
    }

    /// Replaces all servers by new ones with these disks.
    pub(crate) fn reset_servers(&mut self, servers: u64, image: impl Fn(NodeId) -> DiskImage) {
        let ids = || (1..=servers).map(NodeId::new);
        let first = Configuration {
            directories: ids().map(|id| (id, disk_id(id, 0))).collect(),
            ..Configuration::of_voters(ids().map(|id| (id, address(id))))
        };
        self.servers = SmallMap::default();
        for id in ids() {
            self.servers.insert(id, Server::new(id, first.clone(), image(id)));
        }
        self.network = self.network.without_packets();
        self.clients = Clients::new(self.options.client_us);
        self.judge = SafetyChecker::default();
        ids().for_each(|id| self.start(id));
    }

    /// Returns the ids of all servers.
    pub(crate) fn ids(&self) -> Vec<NodeId> {
        self.servers.iter().map(|(id, _)| *id).collect()
    }

    /// Returns the core of a server, if it runs.
    pub(crate) fn core(&self, id: NodeId) -> Option<&Raft> {
        self.servers.get(&id)?.core.as_deref()
    }

    /// Returns the leader of the latest term.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        let running = self.servers.iter().filter(|(_, server)| server.paused_inputs.is_none());
        let leaders =
            running.filter_map(|(_, server)| server.core.as_deref()).filter(|core| core.role() == Role::Leader);
        leaders.max_by_key(|core| core.term()).map(Raft::id)
    }

    // ---- time ----

    /// Returns when the next event happens.
    pub(crate) fn next_event_us(&self) -> Option<u64> {
        self.next_event_source().map(|(due_us, _)| due_us.max(self.now_us))
    }

    /// Returns when and where the next event happens.
    fn next_event_source(&self) -> Option<(u64, EventSource)> {
        let mut next = self.network.due_us().map(|due_us| (due_us, EventSource::Message));
        let mut offer = |due_us: Option<u64>, turn| {
            if let Some(due_us) = due_us.filter(|due_us| next.is_none_or(|(next_us, _)| *due_us < next_us)) {
                next = Some((due_us, turn));
            }
        };
        self.servers.iter().for_each(|(id, server)| offer(server.due_us(), EventSource::Server(*id)));
        offer(self.clients.due_us(), EventSource::Client);
        next
    }

    /// Advances the virtual time to `to_us`, and handles all events on the way.
    pub(crate) fn advance(&mut self, to_us: u64) {
        let mut next_us = self.next_event_us();
        while let Some(at_us) = next_us.filter(|next_us| *next_us <= to_us) {
            self.now_us = at_us;
            next_us = self.run_due_events();
        }
        self.now_us = self.now_us.max(to_us);
    }

    /// Handles all events that are due now. Returns when the next event happens.
    pub(crate) fn run_due_events(&mut self) -> Option<u64> {
        loop {
            let next = self.next_event_source();
            match next.filter(|(due_us, _)| *due_us <= self.now_us) {
                Some((_, EventSource::Message)) => {
                    self.network.take_due(self.now_us).into_iter().for_each(|packet| self.deliver_packet(*packet));
                }
                Some((_, EventSource::Server(id))) => self.run_server_event(id),
                Some((_, EventSource::Client)) => self.run_next_client(),
                None if self.play_scene_step() => {}
                None => return next.map(|(due_us, _)| due_us),
            }
        }
    }

    /// Lets the next client act.
    fn run_next_client(&mut self) {
        let ids = self.ids();
        match self.clients.next_step(self.now_us, &self.settings, &mut self.random, &ids) {
            Some(ClientAction::Ask(request, server, command)) => self.send_command(request, server, &command),
            Some(ClientAction::GiveUp(request, server)) => {
                let error = "There is no answer. The command may still be applied.".to_owned();
                self.reply_to_client(request, server, Reply::Refused { error, leader: None });
            }
            None => {}
        }
    }

    /// Handles the next event of a server: those of its disk first, its deadline last.
    fn run_server_event(&mut self, id: NodeId) {
        let now_us = self.now_us;
        let Some(server) = self.servers.get_mut(&id) else { return };
        let is_due = |due_us: u64| due_us <= now_us;
        let is_running = server.paused_inputs.is_none();
        if server.disk.due_us().is_some_and(is_due) {
            if let Some(seq) = server.disk.end_sync() {
                self.deliver_input(id, Input::Persisted(seq));
            }
        } else if let Some((_, snapshot)) = server.saving.take_if(|(ends_us, _)| is_running && is_due(*ends_us)) {
            let meta = snapshot.meta.clone();
            server.store_snapshot(snapshot);
            self.deliver_input(id, Input::Snapshot(SnapshotInput::Taken(meta)));
        } else if let Some((_, snapshot)) = server.installing.take_if(|(ends_us, _)| is_running && is_due(*ends_us)) {
            let position = snapshot.meta.position;
            server.machine = snapshot.machine.clone();
            server.store_snapshot(snapshot);
            self.deliver_input(id, Input::Snapshot(SnapshotInput::Installed(position)));
        } else if server.deadline_us().is_some_and(is_due) {
            let deadline = server.deadline(now_us);
            self.deliver_input(id, deadline);
        }
    }

    // ---- servers ----

    pub(crate) fn emit(&mut self, id: NodeId, event: EventKind) {
        let term = self.servers.get(&id).map_or(Term::ZERO, |server| match &server.core {
            Some(core) => core.term(),
            None => server.disk.durable().hard_state.term,
        });
        self.events.emit(id, term, self.now_us, event);
    }

    /// Gives a server an input. Returns why the server refused a change of the membership or a transfer, if it did.
    pub(crate) fn deliver_input(&mut self, id: NodeId, input: impl Into<CoreInput>) -> Option<String> {
        let server = self.servers.get_mut(&id)?;
        let mut env = ServerEnvironment {
            now_us: self.now_us,
            settings: &self.settings,
            rules: self.options.rules,
            network: &mut self.network,
            random: &mut self.random,
            judge: &mut self.judge,
            events: &mut self.events,
            replies: Vec::new(),
            refusal: None,
        };
        server.handle_input(input.into(), &mut env);
        let ServerEnvironment { replies, refusal, .. } = env;
        replies.into_iter().for_each(|(request, reply)| self.reply_to_client(request, id, reply));
        refusal
    }

    /// Starts a server that does not run.
    pub(crate) fn start(&mut self, id: NodeId) {
        let seed = self.random.next();
        if let Some(server) = self.servers.get_mut(&id) {
            server.start(self.now_us, &self.settings, seed);
            self.emit(id, EventKind::Started {});
        }
    }

    /// Stops a server as a power failure does.
    pub(crate) fn stop(&mut self, id: NodeId) {
        self.emit(id, EventKind::Stopped { reason: "crash" });
        if let Some(server) = self.servers.get_mut(&id) {
            server.crash();
        }
        // The connection breaks, so a server that was sending it a snapshot notices.
        self.ids().into_iter().for_each(|sender| self.fail_snapshot_send(sender, id));
    }

    /// Tells a server that the snapshot it was sending has failed.
    fn fail_snapshot_send(&mut self, from: NodeId, to: NodeId) {
        if self.servers.get(&from).is_some_and(|server| server.sends_snapshot_to(to)) {
            self.deliver_input(from, Input::Peer(PeerInput::Unreachable(to)));
        }
    }

    // ---- messages ----

    fn deliver_packet(&mut self, packet: Packet) {
        let Packet { id: message_id, from, to, message, snapshot, loss, .. } = packet;
        let runs = self.core(to).is_some();
        if let Some(loss) = loss.or_else(|| (!runs).then_some(LossReason::Stopped)) {
            self.emit(from, EventKind::MessageLost { message_id, from, to, reason: loss.name() });
            if snapshot.is_some() {
                self.fail_snapshot_send(from, to);
            }
            return;
        }
        self.announce_disk_id(from, to);
        if let (Some(server), Some(snapshot)) = (self.servers.get_mut(&to), snapshot) {
            server.received.insert(snapshot.meta.position, snapshot);
        }
        self.deliver_input(to, CoreInput { input: Input::Received { from, message }, message_id });
    }

    /// Tells a server the id of the sender's disk, before it handles the first message from that disk.
    fn announce_disk_id(&mut self, from: NodeId, to: NodeId) {
        let Some(directory) = self.servers.get(&from).map(|server| server.disk.directory) else { return };
        if let Some(server) = self.servers.get_mut(&to)
            && server.met.insert(from, directory) != Some(directory)
        {
            self.deliver_input(to, Input::Identity(IdentityInput::Met { peer: from, directory }));
        }
    }

    // ---- clients ----

    /// Sends a command of a client to a server.
    fn send_command(&mut self, request: RequestId, id: NodeId, command: &Command) {
        self.emit(id, EventKind::ClientRequest { client: request.client, command: command.clone() });
        self.last_question += 1;
        let question = self.last_question;
        let Some(server) = self.servers.get_mut(&id).filter(|server| server.core.is_some()) else {
            return self.reply_to_client(
                request,
                id,
                Reply::Refused { error: format!("S{id} does not run."), leader: None },
            );
        };
        let input = match command {
            Command::Set(key, value) => {
                server.requests.at_core.insert(question, (request, String::new()));
                let RequestId { client, sequence } = request;
                let commands = Commands::from(vec![LoggedCommand { client, sequence, key, value }.encode()]);
                Input::Propose { id: ProposalId(question), commands }
            }
            Command::Get(key) => {
                server.requests.at_core.insert(question, (request, key.clone()));
                Input::Read { id: ReadId(question), kind: ReadKind::AskAll }
            }
        };
        self.deliver_input(id, input);
    }

    /// Gives a client the reply of a server.
    fn reply_to_client(&mut self, request: RequestId, from: NodeId, reply: Reply) {
        let ids = self.ids();
        let done = self.clients.on_reply(self.now_us, &self.settings, &ids, (request, from), reply);
        if let Some(last) = done {
            let (answer, error) = last.outcome.map_or_else(|error| (None, Some(error)), |answer| (Some(answer), None));
            self.emit(from, EventKind::ClientAnswer { client: request.client, command: last.command, answer, error });
        }
    }

    /// Returns a new id for a request to a core.
    pub(crate) fn next_request_id(&mut self) -> ProposalId {
        self.last_question += 1;
        ProposalId(self.last_question)
    }
}

/// Returns the address of a server, which every configuration contains.
pub(crate) fn address(id: NodeId) -> String {
    format!("s{id}")
}
