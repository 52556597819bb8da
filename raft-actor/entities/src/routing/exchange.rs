//! Sends requests to the hosts that their senders choose, and returns the replies. Requests for one member travel together.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use raft_actor::NodeId;
use raft_actor::envelope::{Forward, ForwardError, ForwardKind, ForwardReply};
use raft_actor::internal::clock::Clock;
use raft_actor::internal::remote::ClientNotice;
use raft_actor::internal::{ExtensionListener, HostExtension};
use raft_actor::transport::ClientRequest;
use tokio::sync::{Notify, mpsc, oneshot};

pub(crate) use super::attempt::{Attempt, AttemptError, Outcome};
use super::backlog::Backlog;
use super::links::Links;
use crate::protocol::batch::batch_length;
use crate::protocol::{HostRequest, encode};

/// Maximum number of requests that are taken at once, before other work gets the host's thread.
const TURN_REQUESTS_MAX: usize = 1_024;
/// Maximum size of a request to a host itself that does not wait for a full link.
const SMALL_HOST_REQUEST_BYTES: usize = 256;

impl Attempt {
    /// Returns whether the request waits while its link is full. Pings and the like do not, because they examine that link. Nor does a
    /// notice, which has no receiver for its outcome, and would look like a request that was given up.
    fn needs_window(&self, own: NodeId) -> bool {
        let is_small_for_host = self.group == HostExtension::HOST && self.request.len() <= SMALL_HOST_REQUEST_BYTES;
        self.host != own && !is_small_for_host && !self.outcome.is_closed()
    }
}

pub(crate) struct Exchange {
    /// The messages that wait for replies, by their host and id.
    sent: Mutex<BTreeMap<(NodeId, u64), SentMessage>>,
    links: Arc<Links>,
    /// Notified when a reply has made room on a link for which requests wait.
    has_room: Notify,
    /// Set when the exchange begins to run.
    clock: OnceLock<Clock>,
    /// Takes the [requests to this host](super::host_requests).
    received: mpsc::Sender<ClientRequest>,
}

struct SentMessage {
    outcomes: Vec<Option<oneshot::Sender<Outcome>>>,
    notice: Option<ClientNotice>,
    /// The kind of its requests, if they use the window of the link.
    kind_in_window: Option<ForwardKind>,
}

impl SentMessage {
    fn is_awaited(&self) -> bool {
        self.outcomes.iter().flatten().any(|outcome| !outcome.is_closed())
    }
}

impl Exchange {
    pub(crate) fn new(links: Arc<Links>, received: mpsc::Sender<ClientRequest>) -> Self {
        Self { sent: Mutex::default(), links, has_room: Notify::new(), clock: OnceLock::new(), received }
    }

    fn sent(&self) -> MutexGuard<'_, BTreeMap<(NodeId, u64), SentMessage>> {
        self.sent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) async fn run(&self, node: NodeId, own: &HostExtension, mut queue: mpsc::Receiver<Attempt>) {
        self.clock.get_or_init(|| own.clock().clone());
        // Ids begin at a random number, so that no late reply to an earlier run fits. The highest ones are those of notices.
        let mut id = xxhash_rust::xxh3::xxh3_64(&own.seed().to_le_bytes()) >> 5;
        let mut came = Vec::new();
        let mut leaving = Vec::new();
        let mut purge_at = 0;
        let mut sweep = pin!(own.clock().sleep(Duration::ZERO));
        let mut has_waiting = false;
        loop {
            tokio::select! {
                biased;
                () = &mut sweep, if has_waiting => {
                    self.links.backlogs().values_mut().for_each(Backlog::sweep);
                    sweep.set(own.clock().sleep(own.settings().election_timeout_min() / 4));
                }
                count = queue.recv_many(&mut came, TURN_REQUESTS_MAX) => if count == 0 { return },
                () = self.has_room.notified(), if has_waiting => {}
            }
            self.choose_leaving(node, own, &mut came, &mut leaving);
            self.send(node, own, &mut leaving, &mut id);
            has_waiting = self.ping_full_links(own, &mut id);
            let mut sent = self.sent();
            if sent.len() > purge_at {
                sent.retain(|_, message| message.is_awaited());
                purge_at = 2 * sent.len() + 64;
            }
        }
    }

    /// Moves the requests that may leave now to `leaving`, and the others to the [backlogs](super::backlog) of their links.
    fn choose_leaving(&self, node: NodeId, own: &HostExtension, came: &mut Vec<Attempt>, leaving: &mut Vec<Attempt>) {
        let now = own.clock().now();
        let mut backlogs = self.links.backlogs();
        for attempt in came.drain(..) {
            if attempt.needs_window(node) {
                let new = || Backlog::new(own.settings().election_timeout_min());
                backlogs.entry(attempt.host).or_insert_with(new).push(attempt, now);
            } else {
                leaving.push(attempt);
            }
        }
        backlogs.values_mut().filter(|backlog| backlog.has_waiting()).for_each(|backlog| backlog.release(now, leaving));
    }

    /// `id`: that of the last message.
    fn send(&self, node: NodeId, own: &HostExtension, leaving: &mut Vec<Attempt>, id: &mut u64) {
        let now = own.clock().now();
        let destination = |attempt: &Attempt| (attempt.host, attempt.group, attempt.kind as u8);
        leaving.sort_by_key(destination);
        let mut rest = leaving.drain(..);
        while let Some(first) = rest.as_slice().first() {
            let alike = rest.as_slice().iter().take_while(|other| destination(other) == destination(first));
            let timeout = alike.clone().map(|attempt| attempt.timeout).max().unwrap_or_default();
            let to = first.host;
            let group = first.group;
            let kind = first.kind;
            let length = batch_length(alike.map(|attempt| attempt.request.len()));
            *id += 1;
            let counted = rest.as_slice()[..length].iter().filter(|attempt| attempt.needs_window(node));
            let kind_in_window = counted.clone().next().map(|attempt| attempt.kind);
            if let Some(backlog) = self.links.backlogs().get_mut(&to) {
                backlog.record_sent(*id, counted, now);
            }
            let (requests, outcomes) =
                rest.by_ref().take(length).map(|attempt| (attempt.request, Some(attempt.outcome))).unzip();
            self.sent().insert((to, *id), SentMessage { outcomes, notice: None, kind_in_window });
            let timeout_ms = u32::try_from(timeout.as_millis() + 1).unwrap_or(u32::MAX);
            own.send(to, group, Forward { id: *id, timeout_ms, kind, term: None, requests });
        }
    }

    /// Returns whether any request waits for its link.
    fn ping_full_links(&self, own: &HostExtension, id: &mut u64) -> bool {
        let now = own.clock().now();
        let mut backlogs = self.links.backlogs();
        let mut pings = Vec::new();
        for (host, backlog) in backlogs.iter_mut().filter(|(_, backlog)| backlog.needs_ping(now)) {
            *id += 1;
            backlog.record_ping(*id, now);
            pings.push((*host, to_host(*id, HostRequest::Ping)));
        }
        let has_waiting = backlogs.values().any(Backlog::has_waiting);
        // A loss is reported during the call, and needs the lock.
        drop(backlogs);
        pings.into_iter().for_each(|(host, ping)| own.send(host, HostExtension::HOST, ping));
        has_waiting
    }
}

/// Returns the message for a request that the other host answers at once, and whose outcome no task waits for.
pub(crate) fn to_host(id: u64, request: HostRequest) -> Forward {
    Forward { id, timeout_ms: 1, kind: ForwardKind::ReadLocal, term: None, requests: vec![encode(request)] }
}

impl ExtensionListener for Exchange {
    fn on_reply(&self, from: NodeId, reply: ForwardReply) {
        let kind_in_window = self.sent().get(&(from, reply.id)).and_then(|message| message.kind_in_window);
        if let Some(backlog) = self.links.backlogs().get_mut(&from)
            && let Some(clock) = self.clock.get()
        {
            let answers = reply.outcomes.iter().flatten().map(|answer| answer.len());
            if let Some(kind) = kind_in_window {
                answers.clone().for_each(|bytes| backlog.record_answer(kind, bytes));
            }
            backlog.record_reply(reply.id, reply.outcomes.len(), answers.sum(), clock.now());
            if backlog.has_waiting() {
                self.has_room.notify_one();
            }
        }
        let mut sent = self.sent();
        if let Some(
            notice @ (ClientNotice::DiskFull(id) | ClientNotice::CannotApply(id) | ClientNotice::UnknownToBuild(id)),
        ) = ClientNotice::from_reply(&reply)
        {
            sent.entry((from, id)).and_modify(|message| message.notice = Some(notice));
        }
        let Some(message) = sent.get_mut(&(from, reply.id)) else { return };
        for (waiting, outcome) in message.outcomes.iter_mut().skip(reply.first as usize).zip(reply.outcomes) {
            let explain = |error| match (error, &message.notice) {
                (ForwardError::Overloaded, Some(ClientNotice::DiskFull(_))) => AttemptError::DiskFull,
                (ForwardError::NotLeader { .. }, Some(ClientNotice::CannotApply(_))) => AttemptError::CannotApply,
                (ForwardError::BadRequest, Some(ClientNotice::UnknownToBuild(_))) => AttemptError::UnknownToBuild,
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
        self.links.backlogs().remove(&host);
        self.links.has_trouble.notify_one();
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
