//! Sends requests to the hosts that their senders choose, and returns the replies. Requests for one member travel together.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use raft_actor::envelope::{Forward, ForwardError, ForwardKind, ForwardReply};
use raft_actor::host::{ExtensionListener, HostExtension};
use raft_actor::remote::ClientNotice;
use raft_actor::transport::ClientRequest;
use raft_actor::{GroupId, NodeId};
use tokio::sync::{mpsc, oneshot};

use super::links::Links;
use crate::protocol::batch::batch_length;

/// Maximum number of requests that are taken at once, before other work gets the host's thread.
const TURN_REQUESTS_MAX: usize = 1_024;

/// Why a host has not served a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AttemptError {
    Member(ForwardError),
    DiskFull,
    /// Its member cannot apply the log, and knows no leader.
    CannotApply,
}

pub(crate) type Outcome = Result<Bytes, AttemptError>;

/// One request to one host.
pub(crate) struct Attempt {
    pub(crate) host: NodeId,
    pub(crate) group: GroupId,
    pub(crate) kind: ForwardKind,
    pub(crate) request: Bytes,
    pub(crate) timeout: Duration,
    /// Dropped if the connection is lost.
    pub(crate) outcome: oneshot::Sender<Outcome>,
}

pub(crate) struct Exchange {
    /// The messages that wait for replies, by their host and id.
    sent: Mutex<BTreeMap<(NodeId, u64), SentMessage>>,
    links: Arc<Links>,
    /// Takes the [requests to this host](super::host_requests).
    received: mpsc::Sender<ClientRequest>,
}

struct SentMessage {
    outcomes: Vec<Option<oneshot::Sender<Outcome>>>,
    notice: Option<ClientNotice>,
}

impl SentMessage {
    fn is_awaited(&self) -> bool {
        self.outcomes.iter().flatten().any(|outcome| !outcome.is_closed())
    }
}

impl Exchange {
    pub(crate) fn new(links: Arc<Links>, received: mpsc::Sender<ClientRequest>) -> Self {
        Self { sent: Mutex::default(), links, received }
    }

    fn sent(&self) -> MutexGuard<'_, BTreeMap<(NodeId, u64), SentMessage>> {
        self.sent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) async fn run(&self, host: &HostExtension, mut queue: mpsc::Receiver<Attempt>) {
        // Ids begin at a random number, so that no late reply to an earlier run fits. The highest ones are those of notices.
        let mut id = xxhash_rust::xxh3::xxh3_64(&host.seed().to_le_bytes()) >> 5;
        let mut attempts = Vec::new();
        let mut purge_at = 0;
        let destination = |attempt: &Attempt| (attempt.host, attempt.group, attempt.kind as u8);
        while queue.recv_many(&mut attempts, TURN_REQUESTS_MAX).await > 0 {
            attempts.sort_by_key(destination);
            let mut rest = attempts.drain(..);
            while let Some(first) = rest.as_slice().first() {
                let alike = rest.as_slice().iter().take_while(|other| destination(other) == destination(first));
                let timeout = alike.clone().map(|attempt| attempt.timeout).max().unwrap_or_default();
                let to = first.host;
                let group = first.group;
                let kind = first.kind;
                let length = batch_length(alike.map(|attempt| attempt.request.len()));
                let (requests, outcomes) =
                    rest.by_ref().take(length).map(|attempt| (attempt.request, Some(attempt.outcome))).unzip();
                id += 1;
                self.sent().insert((to, id), SentMessage { outcomes, notice: None });
                let timeout_ms = u32::try_from(timeout.as_millis() + 1).unwrap_or(u32::MAX);
                host.send(to, group, Forward { id, timeout_ms, kind, term: None, requests });
            }
            let mut sent = self.sent();
            if sent.len() > purge_at {
                sent.retain(|_, message| message.is_awaited());
                purge_at = 2 * sent.len() + 64;
            }
        }
    }
}

impl ExtensionListener for Exchange {
    fn on_reply(&self, from: NodeId, reply: ForwardReply) {
        let mut sent = self.sent();
        if let Some(notice @ (ClientNotice::DiskFull(id) | ClientNotice::CannotApply(id))) =
            ClientNotice::from_reply(&reply)
        {
            sent.entry((from, id)).and_modify(|message| message.notice = Some(notice));
        }
        let Some(message) = sent.get_mut(&(from, reply.id)) else { return };
        for (waiting, outcome) in message.outcomes.iter_mut().skip(reply.first as usize).zip(reply.outcomes) {
            let explain = |error| match (error, &message.notice) {
                (ForwardError::Overloaded, Some(ClientNotice::DiskFull(_))) => AttemptError::DiskFull,
                (ForwardError::NotLeader { .. }, Some(ClientNotice::CannotApply(_))) => AttemptError::CannotApply,
                (other, _) => AttemptError::Member(other),
            };
            // The sender may have given up.
            let _ = waiting.take().map(|waiting| waiting.send(outcome.map_err(explain)));
        }
        if !message.is_awaited() {
            sent.remove(&(from, reply.id));
        }
    }

    fn on_loss(&self, host: NodeId) {
        self.sent().extract_if((host, 0)..=(host, u64::MAX), |_, _| true).for_each(drop);
    }

    fn on_exit(&self, host: NodeId) {
        self.links.record_exit(host);
        self.on_loss(host);
    }

    fn on_request(&self, request: ClientRequest) {
        if let Err(refused) = self.received.try_send(request) {
            refused.into_inner().refuse(ForwardError::Overloaded);
        }
    }
}
