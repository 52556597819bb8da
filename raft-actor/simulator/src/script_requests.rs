//! What scripts do besides causing faults: they send requests and inspect servers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::consensus::NodeId;
use raft_actor::remote::Sequence;
use raft_actor::transport::Refusal;
use raft_actor::{StateMachine, Status};

use super::checker::{RareSituationCounts, Violation};
use super::client_sessions::SessionCommand;
use super::clients::{ClientOutcome, Outcome, Request};
use super::disk_readers::WAL_DIRECTORY;
use super::durable::{DiskFormatError, DurableReader};
use super::event_loop::Sim;
use super::invariant_checks::ObservedState;

/// Identifies a request of a script.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScriptRequestId {
    request: u64,
}

/// The client that sends the requests of scripts. Many of them may be in progress.
pub(super) struct ScriptClient<S: StateMachine> {
    pub(super) clients: Vec<usize>,
    pub(super) answers: BTreeMap<u64, ClientOutcome<S>>,
    /// For each request that is a command of a session: its client and its sequence number.
    numbers: BTreeMap<u64, (usize, SessionCommand)>,
}

impl<S: StateMachine> Sim<S> {
    /// Sends a request to a server. Returns `None` if no process runs there.
    pub fn send(&mut self, node: impl Into<NodeId>, what: Request<S::Command, S::Query>) -> Option<ScriptRequestId> {
        let client = self.add_script_client();
        self.request(client, node.into(), what).map(|request| ScriptRequestId { request })
    }

    /// Sets how long requests may take from now on. The default is two seconds.
    pub fn set_request_timeout(&mut self, timeout: Duration) {
        self.setup.request_timeout = timeout;
    }

    fn add_script_client(&mut self) -> usize {
        let client = self.clients.add(self.selected);
        let nothing = || ScriptClient { clients: Vec::new(), answers: BTreeMap::new(), numbers: BTreeMap::new() };
        self.scripted.get_or_insert_with(nothing).clients.push(client);
        client
    }

    /// Sends a command of a session to a server. Returns `None` if no process runs there.
    pub fn write_sequenced(
        &mut self,
        node: impl Into<NodeId>,
        sequence: Sequence<'_>,
        command: S::Command,
    ) -> Option<ScriptRequestId> {
        let client = self.add_script_client();
        let number = SessionCommand::scripted(sequence, self.now_us());
        let request = self.request_in_session(client, node.into(), Request::Write(command), Some(number.clone()))?;
        self.scripted.as_mut()?.numbers.insert(request, (client, number));
        Some(ScriptRequestId { request })
    }

    /// Sends a [command of a session](Self::write_sequenced) to this server again, under the same sequence number. The
    /// outcome of the previous attempt is discarded. Returns whether the server is running.
    pub fn retry_sequenced(&mut self, ticket: ScriptRequestId, node: impl Into<NodeId>) -> bool {
        let Some(what) = self.group().replay.pending_request(ticket.request) else { return false };
        let Some(scripted) = &mut self.scripted else { return false };
        let Some((client, number)) = scripted.numbers.get(&ticket.request).cloned() else { return false };
        scripted.answers.remove(&ticket.request);
        self.send_attempt(client, node.into(), ticket.request, what, Some(number))
    }

    /// Returns whether a client belongs to the script.
    pub(super) fn is_scripted(&self, client: usize) -> bool {
        self.scripted.as_ref().is_some_and(|scripted| scripted.clients.contains(&client))
    }

    /// Records the outcome of an attempt to send a numbered command. Only an answer ends the command. After any other
    /// outcome, the script can send it again.
    pub(super) fn on_script_attempt(&mut self, request: u64, outcome: ClientOutcome<S>) -> Option<ClientOutcome<S>> {
        if matches!(outcome, Outcome::Applied(_)) {
            return Some(outcome);
        }
        self.scripted.as_mut()?.answers.insert(request, outcome);
        None
    }

    /// Sends a command to a server. Returns `None` if no process runs there.
    pub fn write(&mut self, node: impl Into<NodeId>, command: S::Command) -> Option<ScriptRequestId> {
        self.send(node, Request::Write(command))
    }

    /// Sends a query to a server, for a linearizable answer. Returns `None` if no process runs there.
    pub fn read(&mut self, node: impl Into<NodeId>, query: S::Query) -> Option<ScriptRequestId> {
        self.send(node, Request::Read(query))
    }

    /// Sends a query to a server. The leader answers by its lease, if it has one.
    pub fn read_lease(&mut self, node: impl Into<NodeId>, query: S::Query) -> Option<ScriptRequestId> {
        self.send(node, Request::ReadLease(query))
    }

    /// Returns the outcome of a request, or `None` while it is in progress.
    pub fn outcome(&self, ticket: ScriptRequestId) -> Option<Outcome<&S::Response, &S::Answer>> {
        let told = self.scripted.as_ref()?.answers.get(&ticket.request)?;
        Some(match told {
            Outcome::Applied(at) => Outcome::Applied(&at.value),
            Outcome::Answered(at) => Outcome::Answered(&at.value),
            Outcome::Failed => Outcome::Failed,
            Outcome::Unknown => Outcome::Unknown,
        })
    }

    /// Returns whether a request has ended.
    pub fn is_done(&self, ticket: ScriptRequestId) -> bool {
        self.outcome(ticket).is_some()
    }

    /// Drops everything that `from` sends to `to`. If a link was cut several times, it works again after as many calls
    /// of [`heal`](Self::heal).
    pub fn cut(&mut self, from: impl Into<NodeId>, to: impl Into<NodeId>) {
        self.network.cut((from.into(), to.into()));
    }

    /// Undoes one [`cut`](Self::cut).
    pub fn heal(&mut self, from: impl Into<NodeId>, to: impl Into<NodeId>) {
        self.network.heal((from.into(), to.into()));
    }

    /// Closes the connections between two servers, which then connect again.
    pub fn close_connections(&mut self, one: impl Into<NodeId>, other: impl Into<NodeId>) {
        let (one, other) = (one.into(), other.into());
        self.network.reset((one, other));
        self.network.reset((other, one));
    }

    /// Cuts all links from and to a server.
    pub fn isolate(&mut self, node: impl Into<NodeId>) {
        let node = node.into();
        for other in self.ids().into_iter().filter(|other| *other != node) {
            self.cut(node, other);
            self.cut(other, node);
        }
    }

    /// Restores all links.
    pub fn heal_network(&mut self) {
        self.network.heal_all();
    }

    /// Returns the state of the group's members on all running servers.
    pub fn running(&self) -> Vec<ObservedState> {
        self.checks.running(self.group().id)
    }

    /// Returns the state of the group's member on a server, or `None` if it does not run.
    pub fn observed_state(&self, node: impl Into<NodeId>) -> Option<ObservedState> {
        let node = node.into();
        self.running().into_iter().find(|seen| seen.node == node)
    }

    /// Returns the status that a server reports, or `None` if it does not run.
    pub fn status(&self, node: impl Into<NodeId>) -> Option<Arc<Status>> {
        self.handle(node.into()).map(|handle| handle.status())
    }

    /// Returns how often each rare situation has occurred so far.
    pub fn situations(&self) -> RareSituationCounts {
        let mut all = self.checks.situations();
        all.add(&self.situations);
        self.groups
            .iter()
            .flat_map(|group| &group.applications.all)
            .for_each(|application| application.count(&mut all));
        all
    }

    /// Returns what is durable on a server's disk now, so that it would survive any crash.
    ///
    /// # Errors
    /// If the disk holds data that a correct log could not have left there.
    pub fn durable(&self, node: impl Into<NodeId>) -> Result<DurableReader, DiskFormatError> {
        let mut reader = DurableReader::new(self.node(node.into()).disk.clone(), WAL_DIRECTORY);
        reader.reread()?;
        Ok(reader)
    }

    /// Returns why `to` refused the connection of `from`, if that was its last answer.
    pub fn refusal(&self, from: impl Into<NodeId>, to: impl Into<NodeId>) -> Option<Refusal> {
        self.network.refusal((from.into(), to.into()))
    }

    /// Waits for a leader that a majority follows, and returns it.
    ///
    /// # Errors
    /// If there is none after a minute of virtual time, or a check fails meanwhile.
    pub fn await_leader(&mut self) -> Result<NodeId, Violation> {
        self.expect("a leader emerges", |sim| sim.leader().is_some())?;
        Ok(self.leader().expect("it was just found"))
    }

    /// Runs the simulation until `wanted` holds.
    ///
    /// # Errors
    /// If it does not hold within a minute of virtual time, or a check fails meanwhile.
    pub fn expect(&mut self, claim: &str, wanted: impl FnMut(&mut Self) -> bool) -> Result<(), Violation> {
        self.check(Duration::from_secs(60), claim, wanted)
    }

    /// Checks a condition of the script.
    ///
    /// # Errors
    /// If the condition is false.
    pub fn require(&self, holds: bool, claim: &str) -> Result<(), Violation> {
        if holds {
            return Ok(());
        }
        Err(Violation { invariant: "script", node: None, what: format!("it does not hold that {claim}") })
    }
}
