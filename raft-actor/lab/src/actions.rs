//! Defines the actions of users, such as stopping a server, and applies them to the simulated cluster.

use std::collections::BTreeSet;

use raft_actor_core::{Configuration, DesiredMembership, Input, NodeId, Role, SnapshotInput, Time};
use serde::Serialize;

use crate::clients::CLIENTS_MAX;
use crate::disk::DiskImage;
use crate::events::EventKind;
use crate::json::{FromJson, ObjectFields, Value};
use crate::kv_machine::Command;
use crate::network::LossReason;
use crate::run_config::{SERVERS_MAX, SettingsChange, check_delay, check_disk_delay};
use crate::server::Server;
use crate::simulation::{Simulation, address};
use crate::small_map::SmallMap;

/// Defines [`Action`] and the names and fields that it has in JSON.
macro_rules! actions {
    ($($(#[$doc:meta])* $name:ident = $act:literal { $($(#[$of_field:meta])* $field:ident: $kind:ty),* },)*) => {
        /// An action of a user. In JSON: `{"act":"stop","server":3}`.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize)]
        #[serde(tag = "act")]
        #[allow(missing_docs, reason = "the fields are what their names say")]
        pub enum Action {
            $($(#[$doc])* #[serde(rename = $act)] $name { $($(#[$of_field])* $field: $kind),* },)*
        }

        impl FromJson for Action {
            const WHAT: &'static str = "an action";

            fn from_json(value: Value) -> Result<Self, String> {
                let mut fields = ObjectFields::from_json(value)?;
                let act: String = fields.take("act")?;
                let action = match act.as_str() {
                    $($act => Self::$name { $($field: <$kind>::take_field(&mut fields, stringify!($field))?),* },)*
                    _ => return Err(format!("There is no action \"{act}\".")),
                };
                fields.reject_unknown_fields().map(|()| action)
            }
        }
    };
}

actions! {
    /// Stops a server as a power failure does: writes that are not durable are lost.
    Stop = "stop" { server: u64 },
    /// Starts a stopped server from its disk.
    Resume = "resume" { server: u64 },
    /// Stops a server and starts it at once.
    Restart = "restart" { server: u64 },
    /// Lets the election timer of a server expire now, by setting its clock forward.
    TimeOut = "time_out" { server: u64 },
    /// Replaces the disk of a server by an empty one and restarts the server.
    LoseDisk = "lose_disk" { server: u64 },
    /// Suspends the process of a server, as SIGSTOP does.
    Pause = "pause" { server: u64 },
    /// Resumes a suspended process. It first handles everything that has arrived meanwhile.
    Unpause = "unpause" { server: u64 },
    /// Sends a command of a client. The defaults are a write, the first idle client, and the leader. If a server is
    /// given, the client asks no other server.
    Request = "request" {
        #[serde(skip_serializing_if = "Option::is_none")]
        command: Option<Command>,
        #[serde(skip_serializing_if = "Option::is_none")]
        client: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        server: Option<u64>
    },
    /// Loses a message that is on its way.
    Drop = "drop" { message: u64 },
    /// Sets how many of 1000 messages the network loses.
    Loss = "loss" { permille: u64 },
    /// Cuts one direction of a link.
    Cut = "cut" { from: u64, to: u64 },
    /// Repairs one direction of a link.
    Heal = "heal" { from: u64, to: u64 },
    /// Cuts all links between groups of servers. A server without a group is isolated.
    Partition = "partition" { groups: Vec<Vec<u64>> },
    /// Repairs all links.
    HealAll = "heal_all" {},
    /// Sets the minimum delay of one direction of a link, in microseconds.
    LinkDelay = "link_delay" { from: u64, to: u64, us: u64 },
    /// Sets how long the disk of a server takes for a sync, in microseconds.
    DiskDelay = "disk_delay" { server: u64, us: u64 },
    /// Sets the rate of the clock of a server. 1000 is the correct rate.
    ClockRate = "clock_rate" { server: u64, permille: u64 },
    /// Asks the leader to change the members. Starts new servers that do not exist yet.
    Membership = "membership" { voters: BTreeSet<u64>, learners: BTreeSet<u64> },
    /// Starts a new server and asks the leader to make it a voter.
    AddServer = "add_server" {},
    /// Asks the leader to transfer its leadership. It chooses the target if none is given.
    Transfer = "transfer" {
        #[serde(skip_serializing_if = "Option::is_none")]
        to: Option<u64>
    },
    /// Makes a server take a snapshot.
    Snapshot = "snapshot" { server: u64 },
    /// Sets how many clients send commands by themselves, and the time between two commands of a client.
    Clients = "clients" { count: u64, every_us: u64 },
    /// Changes settings. Those of elections, heartbeats, snapshots and batches apply to a server when it starts again.
    Settings = "settings" {
        #[serde(flatten)]
        change: SettingsChange
    },
    /// Replaces the simulated cluster by the beginning of a prepared scenario.
    Scene = "scene" { name: String },
    /// Moves the next two election timeouts apart, so that a split vote is unlikely.
    SpreadTimers = "spread_timers" {},
    /// Lets the next two election timeouts expire at the same time, so that a split vote is likely.
    AlignTimers = "align_timers" {},
}

/// The node id in events that belong to no server.
const NO_SERVER: NodeId = NodeId::new(0);

impl Simulation {
    /// Applies an action of the user and handles its immediate consequences. Returns an error message for the user if
    /// the action is not possible now.
    pub(crate) fn apply_action(&mut self, action: &Action) -> Result<(), String> {
        self.scene.iter_mut().for_each(|playback| playback.is_taken_over = true);
        let done = self.begin_action(action);
        self.run_due_events();
        done
    }

    /// Applies an action of the user or of a scene. The caller must call [`run_due_events`](Self::run_due_events) to handle its
    /// consequences.
    pub(crate) fn begin_action(&mut self, action: &Action) -> Result<(), String> {
        self.emit(NO_SERVER, EventKind::Action { action: action.clone() });
        let done = self.execute(action);
        if let Err(reason) = &done {
            self.emit(NO_SERVER, EventKind::ActionRefused { reason: reason.clone() });
        }
        done
    }

    fn execute(&mut self, action: &Action) -> Result<(), String> {
        match action {
            Action::Stop { server } => {
                let id = self.running_server(*server)?;
                self.stop(id);
            }
            Action::Resume { server } => {
                let id = self.existing_server(*server)?;
                if self.core(id).is_some() {
                    return Err(format!("S{id} runs already."));
                }
                self.start(id);
            }
            Action::Restart { server } => {
                let id = self.running_server(*server)?;
                self.stop(id);
                self.start(id);
            }
            Action::TimeOut { server } => {
                let id = self.unpaused_server(*server)?;
                let ends =
                    self.election_deadline(id).ok_or_else(|| format!("S{id} leads, so it has no election timer."))?;
                self.set_forward(id, ends);
            }
            Action::LoseDisk { server } => {
                let id = self.existing_server(*server)?;
                if self.core(id).is_some() {
                    self.stop(id);
                }
                self.servers.get_mut(&id).into_iter().for_each(Server::lose_disk);
                self.start(id);
            }
            Action::Pause { server } => {
                let id = self.unpaused_server(*server)?;
                self.servers.get_mut(&id).into_iter().for_each(|server| server.paused_inputs = Some(Vec::new()));
            }
            Action::Unpause { server } => {
                let id = self.existing_server(*server)?;
                let paused_inputs = self.servers.get_mut(&id).and_then(|server| server.paused_inputs.take());
                let missed = paused_inputs.ok_or_else(|| format!("S{id} does not hang."))?;
                missed.into_iter().for_each(|input| drop(self.deliver_input(id, input)));
            }
            Action::Request { command, client, server } => self.send_request(command.as_ref(), *client, *server)?,
            Action::Drop { message } => {
                if !self.network.drop_packets(LossReason::Dropped, |packet| packet.id == *message) {
                    return Err("That message is not on its way.".to_owned());
                }
            }
            Action::Loss { permille } => {
                check_at_most(*permille, 1000, "So many of 1000 messages can be lost")?;
                self.network.loss_permille = *permille;
            }
            Action::Cut { from, to } => {
                let link = self.link_ends(*from, *to)?;
                self.network.cut(link);
            }
            Action::Heal { from, to } => {
                let link = self.link_ends(*from, *to)?;
                self.network.link(link).is_cut = false;
            }
            Action::Partition { groups } => self.partition(groups)?,
            Action::HealAll {} => self.network.heal(),
            Action::LinkDelay { from, to, us } => {
                let link = self.link_ends(*from, *to)?;
                check_delay(*us)?;
                self.network.link(link).delay_us = Some(*us).filter(|us| *us != self.settings.one_way_us);
            }
            Action::DiskDelay { server, us } => {
                let id = self.existing_server(*server)?;
                check_disk_delay(*us)?;
                let delay_us = Some(*us).filter(|us| *us != self.settings.disk_us);
                self.servers.get_mut(&id).into_iter().for_each(|server| server.disk.delay_us = delay_us);
            }
            Action::ClockRate { server, permille } => {
                let id = self.existing_server(*server)?;
                let now_us = self.now_us;
                if !(100..=10_000).contains(permille) {
                    return Err("A clock runs at a tenth to ten times of its rate: 100 to 10 000.".to_owned());
                }
                self.servers.get_mut(&id).into_iter().for_each(|server| server.clock.set_rate(now_us, *permille));
            }
            Action::Membership { voters, learners } => self.change_membership(voters, learners)?,
            Action::AddServer {} => {
                let new = self.ids().last().map_or(0, |id| id.get()) + 1;
                let leader = self.leader_or_error()?;
                let members = self.core(leader).map(|core| core.log().configuration().clone()).unwrap_or_default();
                let mut voters = id_numbers(&members.voters);
                voters.insert(new);
                self.change_membership(&voters, &id_numbers(&members.learners))?;
            }
            Action::Transfer { to } => {
                let leader = self.leader_or_error()?;
                let to = to.map(|to| self.existing_server(to)).transpose()?;
                let id = self.next_request_id();
                self.deliver_input(leader, Input::TransferLeadership { id, to }).map_or(Ok(()), Err)?;
            }
            Action::Snapshot { server } => {
                let id = self.unpaused_server(*server)?;
                self.deliver_input(id, Input::Snapshot(SnapshotInput::Requested));
                if self.core(id).is_some_and(|core| !core.is_taking_snapshot()) {
                    return Err(format!("S{id} has applied nothing since its last snapshot."));
                }
            }
            Action::Clients { count, every_us } => {
                check_at_most(*count, CLIENTS_MAX, "So many clients can ask by themselves")?;
                if !(20_000..=60_000_000).contains(every_us) {
                    return Err("A client asks every 20 ms to 60 s.".to_owned());
                }
                self.clients.set_automatic_clients(self.now_us, *count, *every_us);
            }
            Action::Settings { change } => self.settings = self.settings.changed(change)?,
            Action::Scene { name } => self.begin_scene(name)?,
            Action::SpreadTimers {} => self.spread_timers()?,
            Action::AlignTimers {} => self.align_timers()?,
        }
        Ok(())
    }

    // ---- servers that an action names ----

    fn existing_server(&self, server: u64) -> Result<NodeId, String> {
        let id = NodeId::new(server);
        if self.servers.get(&id).is_some() { Ok(id) } else { Err(format!("There is no server {server}.")) }
    }

    fn running_server(&self, server: u64) -> Result<NodeId, String> {
        let id = self.existing_server(server)?;
        if self.core(id).is_some() { Ok(id) } else { Err(format!("S{id} does not run.")) }
    }

    fn unpaused_server(&self, server: u64) -> Result<NodeId, String> {
        let id = self.running_server(server)?;
        let hangs = self.servers.get(&id).is_some_and(|server| server.paused_inputs.is_some());
        if hangs { Err(format!("S{id} hangs.")) } else { Ok(id) }
    }

    fn link_ends(&self, from: u64, to: u64) -> Result<(NodeId, NodeId), String> {
        let link = (self.existing_server(from)?, self.existing_server(to)?);
        if from == to { Err("A link connects two servers.".to_owned()) } else { Ok(link) }
    }

    fn leader_or_error(&self) -> Result<NodeId, String> {
        self.leader().ok_or_else(|| "There is no leader to ask.".to_owned())
    }

    // ---- larger actions ----

    fn send_request(
        &mut self,
        command: Option<&Command>,
        client: Option<u64>,
        server: Option<u64>,
    ) -> Result<(), String> {
        let client = match client {
            Some(client) if !(1..=CLIENTS_MAX).contains(&client) => {
                return Err(format!("Clients have the numbers 1 to {CLIENTS_MAX}."));
            }
            Some(client) if self.clients.is_waiting(client) => {
                return Err(format!("Client {client} waits for an answer."));
            }
            Some(client) => client,
            None => self.clients.idle_client()?,
        };
        let command = match command {
            Some(command) => command.clone(),
            None => self.clients.next_write(),
        };
        command.check()?;
        let (asked, is_bound) = match server {
            Some(server) => (self.existing_server(server)?, true),
            None => (self.leader_or_error()?, false),
        };
        self.clients.begin_command(self.now_us, client, command, asked, is_bound);
        Ok(())
    }

    fn partition(&mut self, groups: &[Vec<u64>]) -> Result<(), String> {
        let mut group_of: SmallMap<NodeId, usize> = SmallMap::default();
        for (group, servers) in groups.iter().enumerate() {
            for server in servers {
                if group_of.insert(self.existing_server(*server)?, group).is_some() {
                    return Err(format!("S{server} stands in two groups."));
                }
            }
        }
        let ids = self.ids();
        for link in ids.iter().flat_map(|from| ids.iter().map(move |to| (*from, *to))).filter(|(from, to)| from != to) {
            let from = group_of.get(&link.0);
            let to = group_of.get(&link.1);
            if from.is_some() && from == to {
                self.network.link(link).is_cut = false;
            } else {
                self.network.cut(link);
            }
        }
        Ok(())
    }

    fn change_membership(&mut self, voters: &BTreeSet<u64>, learners: &BTreeSet<u64>) -> Result<(), String> {
        let leader = self.leader_or_error()?;
        for server in voters.iter().chain(learners) {
            if !(1..=SERVERS_MAX).contains(server) {
                return Err(format!("Servers have the numbers 1 to {SERVERS_MAX}."));
            }
            let id = NodeId::new(*server);
            if self.servers.get(&id).is_none() {
                self.servers.insert(id, Server::new(id, Configuration::default(), DiskImage::default()));
                self.start(id);
            }
        }
        let mut membership = DesiredMembership::default();
        for (members, wanted) in [(voters, &mut membership.voters), (learners, &mut membership.learners)] {
            for id in members.iter().copied().map(NodeId::new) {
                wanted.insert(id);
                membership.addresses.insert(id, address(id));
            }
        }
        let id = self.next_request_id();
        self.deliver_input(leader, Input::ChangeMembership { id, membership }).map_or(Ok(()), Err)
    }

    // ---- election timers ----

    /// Returns when the election timer of a server expires, by its clock.
    fn election_deadline(&self, id: NodeId) -> Option<Time> {
        self.core(id)?.election_timer().map(|(_, ends)| ends)
    }

    /// Sets the clock of a server forward.
    fn set_forward(&mut self, id: NodeId, to: Time) {
        let now_us = self.now_us;
        self.servers.get_mut(&id).into_iter().for_each(|server| server.clock.set_forward(now_us, to));
    }

    /// Returns the two servers whose election timers expire next, with the times.
    fn next_two_election_deadlines(&self) -> Result<[(u64, NodeId); 2], String> {
        let [mut first, mut second] = [None, None];
        for (id, server) in self.servers.iter().filter(|(_, server)| server.paused_inputs.is_none()) {
            let core = server.core.as_ref().filter(|core| core.role() != Role::Learner);
            let ends = core.and_then(|core| core.election_timer());
            let Some(at_us) = ends.and_then(|(_, ends)| server.clock.virtual_time_of(ends)) else { continue };
            if first.is_none_or(|(first_us, _)| at_us < first_us) {
                second = first;
                first = Some((at_us, *id));
            } else if second.is_none_or(|(second_us, _)| at_us < second_us) {
                second = Some((at_us, *id));
            }
        }
        let few = || "Fewer than two servers wait for an election timeout.".to_owned();
        Ok([first.ok_or_else(few)?, second.ok_or_else(few)?])
    }

    fn spread_timers(&mut self) -> Result<(), String> {
        let [(first_us, first), (second_us, _)] = self.next_two_election_deadlines()?;
        // Time for a pre-vote, a vote and the first heartbeat to arrive.
        let enough_us = 8 * self.settings.one_way_us;
        self.shorten_election_timer(first, enough_us.saturating_sub(second_us - first_us));
        Ok(())
    }

    fn align_timers(&mut self) -> Result<(), String> {
        let [(first_us, _), (second_us, second)] = self.next_two_election_deadlines()?;
        self.shorten_election_timer(second, second_us - first_us);
        Ok(())
    }

    /// Lets the election timer of a server expire `by_us` earlier, but not before now.
    fn shorten_election_timer(&mut self, id: NodeId, by_us: u64) {
        let now_us = self.now_us;
        let ends = self.election_deadline(id);
        if let (Some(server), Some(ends)) = (self.servers.get_mut(&id), ends) {
            let by_us = by_us.saturating_mul(server.clock.rate_permille()) / 1000;
            let shown_us = server.clock.read(now_us).as_micros().saturating_add(by_us);
            server.clock.set_forward(now_us, Time::from_micros(shown_us).min(ends));
        }
    }
}

fn id_numbers(ids: &BTreeSet<NodeId>) -> BTreeSet<u64> {
    let mut numbers = BTreeSet::new();
    for id in ids {
        numbers.insert(id.get());
    }
    numbers
}

fn check_at_most(number: u64, max: u64, what: &str) -> Result<(), String> {
    if number <= max { Ok(()) } else { Err(format!("{what}: 0 to {max}.")) }
}
