//! Clients that write and read.
//!
//! A client has one command at a time. It numbers its commands, so that a write is applied once although the client
//! sends it again. It tries another server after a refusal or a timeout, unless the user has chosen the server.

use raft_actor_core::NodeId;

use crate::kv_machine::{Answer, Command};
use crate::random::Random;
use crate::run_config::Settings;
use crate::small_map::SmallMap;

/// Maximum number of clients.
pub(crate) const CLIENTS_MAX: u64 = 20;

/// The keys that clients write and read when they send commands automatically.
const KEYS: [&str; 3] = ["x", "y", "z"];

/// Identifies a command: the client and the number that it gave the command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RequestId {
    pub(crate) client: u64,
    /// Increases with each command, so that a late reply to an earlier one is ignored.
    pub(crate) sequence: u64,
}

/// A reply of a server to a client.
#[derive(Debug, Clone)]
pub(crate) enum Reply {
    Answer(Answer),
    /// The server does not execute the command. Another server may.
    Refused {
        error: String,
        leader: Option<NodeId>,
    },
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Client {
    /// The sequence number of this client's latest command.
    sequence: u64,
    pub(crate) waiting: Option<PendingCommand>,
    pub(crate) last: Option<LastCommand>,
    /// The server that answered last.
    prefers: Option<NodeId>,
    /// If the client sends commands automatically: the time between two commands, and when it sends the next one.
    busy: Option<(u64, u64)>,
}

/// A command that has no answer yet.
#[derive(Debug, Clone)]
pub(crate) struct PendingCommand {
    pub(crate) command: Command,
    /// The server that the client asks.
    pub(crate) server: NodeId,
    pub(crate) since_us: u64,
    /// Whether the user has chosen this server, so that the client asks no other one.
    is_bound: bool,
    /// Whether the command was sent and the server has not replied.
    pub(crate) is_asked: bool,
    /// When the client acts next. If the command is not sent yet, the client sends it. Otherwise it tries the next
    /// server, or gives up if the user has chosen the server.
    pub(crate) next_us: u64,
}

/// A client's last finished command, and its outcome.
#[derive(Debug, Clone)]
pub(crate) struct LastCommand {
    pub(crate) command: Command,
    pub(crate) outcome: Result<Answer, String>,
    /// The server that has replied.
    pub(crate) server: NodeId,
    pub(crate) at_us: u64,
}

/// What a client does next.
#[derive(Debug, Clone)]
pub(crate) enum ClientAction {
    Ask(RequestId, NodeId, Command),
    GiveUp(RequestId, NodeId),
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Clients {
    pub(crate) all: SmallMap<u64, Client>,
    /// How long a new command takes to reach its server, in microseconds.
    delay_us: u64,
}

impl Clients {
    pub(crate) fn new(delay_us: u64) -> Self {
        Self { all: SmallMap::default(), delay_us }
    }

    /// Returns the first client that waits for no answer, or a new one.
    pub(crate) fn idle_client(&self) -> Result<u64, String> {
        let new = (1..=CLIENTS_MAX).find(|id| self.all.get(id).is_none_or(|client| client.waiting.is_none()));
        new.ok_or_else(|| format!("All {CLIENTS_MAX} clients wait for an answer."))
    }

    /// Returns whether a client waits for an answer.
    pub(crate) fn is_waiting(&self, id: u64) -> bool {
        self.all.get(&id).is_some_and(|client| client.waiting.is_some())
    }

    /// Returns the default command: a write of a new value.
    pub(crate) fn next_write(&self) -> Command {
        let commands: u64 = self.all.iter().map(|(_, client)| client.sequence).sum();
        Command::Set("x".to_owned(), (commands + 1).to_string())
    }

    /// Gives a client a command to send.
    pub(crate) fn begin_command(&mut self, now_us: u64, id: u64, command: Command, server: NodeId, is_bound: bool) {
        let client = self.all.entry(id);
        client.sequence += 1;
        client.waiting = Some(PendingCommand::new(now_us, self.delay_us, command, server, is_bound));
    }

    /// Lets the first `count` clients send commands by themselves, and stops the others.
    pub(crate) fn set_automatic_clients(&mut self, now_us: u64, count: u64, every_us: u64) {
        for id in 1..=count {
            self.all.entry(id);
        }
        for (id, client) in self.all.iter_mut() {
            // Spread the first commands of the clients over the interval.
            let first_us = now_us + every_us / count.max(1) * (id - 1);
            client.busy = (*id <= count).then_some((every_us, first_us));
        }
    }

    /// Returns when the next client has something to do.
    pub(crate) fn due_us(&self) -> Option<u64> {
        self.all.iter().filter_map(|(_, client)| client.due_us()).min()
    }

    /// Returns the next action of a client that has something to do now.
    pub(crate) fn next_step(
        &mut self,
        now_us: u64,
        settings: &Settings,
        random: &mut Random,
        servers: &[NodeId],
    ) -> Option<ClientAction> {
        let (id, client) = self.all.iter_mut().find(|(_, client)| client.due_us().is_some_and(|due| due <= now_us))?;
        if client.waiting.is_none() {
            client.begin_automatic_command(now_us, self.delay_us, random, servers);
        }
        let request = RequestId { client: *id, sequence: client.sequence };
        let waiting = client.waiting.as_mut().filter(|waiting| waiting.next_us <= now_us)?;
        if waiting.is_asked && waiting.is_bound {
            return Some(ClientAction::GiveUp(request, waiting.server));
        }
        if waiting.is_asked {
            waiting.server = next_server(servers, waiting.server).unwrap_or(waiting.server);
        }
        waiting.is_asked = true;
        let patience_us = settings.election_ms_max * 2_000;
        // If the user has chosen the server, the client has no other one to try, so it waits longer.
        waiting.next_us = now_us + if waiting.is_bound { 5 * patience_us } else { patience_us };
        Some(ClientAction::Ask(request, waiting.server, waiting.command.clone()))
    }

    /// Handles the reply of a server. Returns the command and its outcome if the command is done.
    pub(crate) fn on_reply(
        &mut self,
        now_us: u64,
        settings: &Settings,
        servers: &[NodeId],
        (request, from): (RequestId, NodeId),
        reply: Reply,
    ) -> Option<LastCommand> {
        let client = self.all.get_mut(&request.client).filter(|client| client.sequence == request.sequence)?;
        let waiting = client.waiting.as_mut()?;
        let outcome = match reply {
            Reply::Answer(answer) => {
                client.prefers = Some(from);
                Ok(answer)
            }
            Reply::Refused { error, .. } if waiting.is_bound => Err(error),
            Reply::Refused { leader, .. } => {
                // Retry at the leader if the refusal names one. Otherwise try the next server after a heartbeat
                // interval.
                let after_us = if leader.is_some() { settings.one_way_us } else { settings.heartbeat_ms * 1_000 };
                waiting.server = leader.or_else(|| next_server(servers, waiting.server)).unwrap_or(waiting.server);
                waiting.is_asked = false;
                waiting.next_us = now_us + after_us;
                return None;
            }
        };
        let last = LastCommand { command: client.waiting.take()?.command, outcome, server: from, at_us: now_us };
        client.last = Some(last.clone());
        Some(last)
    }
}

impl PendingCommand {
    fn new(now_us: u64, delay_us: u64, command: Command, server: NodeId, is_bound: bool) -> Self {
        Self { command, server, since_us: now_us, is_bound, is_asked: false, next_us: now_us + delay_us }
    }
}

impl Client {
    fn due_us(&self) -> Option<u64> {
        match &self.waiting {
            Some(waiting) => Some(waiting.next_us),
            None => self.busy.map(|(_, next_us)| next_us),
        }
    }

    fn begin_automatic_command(&mut self, now_us: u64, delay_us: u64, random: &mut Random, servers: &[NodeId]) {
        let Some((every_us, next_us)) = &mut self.busy else { return };
        *next_us = now_us + *every_us;
        let Some(server) = self.prefers.or_else(|| servers.first().copied()) else { return };
        let at = usize::try_from(random.below(3)).unwrap_or(0);
        let key = KEYS.get(at).copied().unwrap_or("x").to_owned();
        self.sequence += 1;
        let is_read = random.chance_permille(300);
        let command = if is_read { Command::Get(key) } else { Command::Set(key, self.sequence.to_string()) };
        self.waiting = Some(PendingCommand::new(now_us, delay_us, command, server, false));
    }
}

/// Returns the server after this one, in a circle.
fn next_server(servers: &[NodeId], server: NodeId) -> Option<NodeId> {
    servers.iter().find(|other| **other > server).or(servers.first()).copied()
}
