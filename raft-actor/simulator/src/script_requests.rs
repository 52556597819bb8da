//! What scripts do besides causing faults: they send requests and inspect servers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::Status;
use raft_actor::consensus::NodeId;
use raft_actor::remote::Sequence;
use raft_actor::transport::Refusal;

use super::any_types::AnyRequest;
use super::checker::{RareSituationCounts, Violation};
use super::client_sessions::SessionCommand;
use super::clients::{ClientOutcome, Outcome};
use super::disk_readers::WAL_DIRECTORY;
use super::durable::{DiskFormatError, DurableReader};
use super::event_loop::Engine;
use super::invariant_checks::ObservedState;

/// Identifies a request of a script.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScriptRequestId {
    request: u64,
}

/// The client that sends the requests of scripts. Many of them may be in progress.
pub(super) struct ScriptClient {
    pub(super) clients: Vec<usize>,
    pub(super) answers: BTreeMap<u64, ClientOutcome>,
    /// For each request that is a command of a session: its client and its sequence number.
    numbers: BTreeMap<u64, (usize, SessionCommand)>,
}

/// How long a script waits for what it expects.
pub(super) const EXPECTED_WITHIN: Duration = Duration::from_secs(60);

impl Engine {
    pub(super) fn send(&mut self, node: NodeId, what: AnyRequest) -> Option<ScriptRequestId> {
        let client = self.add_script_client();
        self.request(client, node, what).map(|request| ScriptRequestId { request })
    }

    pub(super) fn write_sequenced(
        &mut self,
        node: NodeId,
        sequence: Sequence<'_>,
        what: AnyRequest,
    ) -> Option<ScriptRequestId> {
        let client = self.add_script_client();
        let number = SessionCommand::scripted(sequence, self.now_us());
        let request = self.request_in_session(client, node, what, Some(number.clone()))?;
        self.scripted.as_mut()?.numbers.insert(request, (client, number));
        Some(ScriptRequestId { request })
    }

    pub(super) fn outcome(&self, ticket: ScriptRequestId) -> Option<&ClientOutcome> {
        self.scripted.as_ref()?.answers.get(&ticket.request)
    }

    pub(crate) fn set_request_timeout(&mut self, timeout: Duration) {
        self.setup.request_timeout = timeout;
    }

    fn add_script_client(&mut self) -> usize {
        let client = self.clients.add(self.selected);
        let nothing = || ScriptClient { clients: Vec::new(), answers: BTreeMap::new(), numbers: BTreeMap::new() };
        self.scripted.get_or_insert_with(nothing).clients.push(client);
        client
    }

    pub(crate) fn retry_sequenced(&mut self, ticket: ScriptRequestId, node: impl Into<NodeId>) -> bool {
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
    pub(super) fn on_script_attempt(&mut self, request: u64, outcome: ClientOutcome) -> Option<ClientOutcome> {
        if matches!(outcome, Outcome::Applied(_)) {
            return Some(outcome);
        }
        self.scripted.as_mut()?.answers.insert(request, outcome);
        None
    }

    pub(crate) fn is_done(&self, ticket: ScriptRequestId) -> bool {
        self.outcome(ticket).is_some()
    }

    pub(crate) fn cut(&mut self, from: impl Into<NodeId>, to: impl Into<NodeId>) {
        self.network.cut((from.into(), to.into()));
    }

    pub(crate) fn heal(&mut self, from: impl Into<NodeId>, to: impl Into<NodeId>) {
        self.network.heal((from.into(), to.into()));
    }

    pub(crate) fn close_connections(&mut self, one: impl Into<NodeId>, other: impl Into<NodeId>) {
        let one = one.into();
        let other = other.into();
        self.network.reset((one, other));
        self.network.reset((other, one));
    }

    pub(crate) fn isolate(&mut self, node: impl Into<NodeId>) {
        let node = node.into();
        for other in self.ids().into_iter().filter(|other| *other != node) {
            self.cut(node, other);
            self.cut(other, node);
        }
    }

    pub(crate) fn heal_network(&mut self) {
        self.network.heal_all();
    }

    pub(crate) fn running(&self) -> Vec<ObservedState> {
        self.checks.running(self.group().id)
    }

    pub(crate) fn observed_state(&self, node: impl Into<NodeId>) -> Option<ObservedState> {
        let node = node.into();
        self.running().into_iter().find(|seen| seen.node == node)
    }

    pub(crate) fn status(&self, node: impl Into<NodeId>) -> Option<Arc<Status>> {
        self.handle(node.into()).map(|handle| handle.status())
    }

    pub(crate) fn situations(&self) -> RareSituationCounts {
        let mut all = self.checks.situations();
        all.add(&self.situations);
        self.groups
            .iter()
            .flat_map(|group| &group.applications.all)
            .for_each(|application| application.count(&mut all));
        all
    }

    pub(crate) fn durable(&self, node: impl Into<NodeId>) -> Result<DurableReader, DiskFormatError> {
        let mut reader = DurableReader::new(self.node(node.into()).disk.clone(), WAL_DIRECTORY);
        reader.reread()?;
        Ok(reader)
    }

    pub(crate) fn refusal(&self, from: impl Into<NodeId>, to: impl Into<NodeId>) -> Option<Refusal> {
        self.network.refusal((from.into(), to.into()))
    }

    pub(crate) fn await_leader(&mut self) -> Result<NodeId, Violation> {
        self.expect("a leader emerges", |sim| sim.leader().is_some())?;
        Ok(self.leader().expect("it was just found"))
    }

    pub(crate) fn expect(&mut self, claim: &str, wanted: impl FnMut(&mut Self) -> bool) -> Result<(), Violation> {
        self.check(EXPECTED_WITHIN, claim, wanted)
    }

    pub(crate) fn require(&self, holds: bool, claim: &str) -> Result<(), Violation> {
        if holds {
            return Ok(());
        }
        Err(Violation { invariant: "script", node: None, what: format!("it does not hold that {claim}") })
    }
}
