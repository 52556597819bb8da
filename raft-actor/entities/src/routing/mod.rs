//! Brings requests to the leaders of shards, wherever these are.
//!
//! A request goes to the host that has answered last, follows the hints of members, and otherwise tries the shard's hosts in turn,
//! until its deadline. Every request may be repeated, so neither a failover, nor a move, nor a [cut link](links) fails one.
//! The [engine](raft_actor::internal::engine) decides what follows each attempt.

mod ages;
mod attempt;
mod backlog;
pub(crate) mod calls;
mod departures;
pub(crate) mod exchange;
pub(crate) mod host_requests;
pub(crate) mod leading;
pub(crate) mod links;
pub(crate) mod mirror_progress;
pub(crate) mod observations;
mod pace;
pub(crate) mod probes;
pub(crate) mod reader;

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{Either, select};
use raft_actor::collections::HistoryId;
use raft_actor::consensus::Time;
use raft_actor::envelope::{ForwardError, ForwardKind};
use raft_actor::internal::engine::{Attempts, ClientSession, DEFAULT_LIFETIME, LeaderSearch, Next, Repetition, Route};
use raft_actor::internal::remote::HOLD_MAX;
use raft_actor::internal::{HostExtension, remote};
use raft_actor::remote::ObservedAnswer;
use raft_actor::{GroupId, NodeId, RaftAdmin};
use tokio::sync::{mpsc, oneshot};

use crate::directory::view::DirectoryView;
use crate::directory::{Directory, Placement};
use crate::protocol::{
    EntityError, EntityOptions, HostRequest, Replied, ShardAnswer, ShardCommand, ShardQuery, ShardResponse,
    ShardSummary, UNEXPECTED, decode, decode_reply, encode,
};
use departures::Departures;
use exchange::{Attempt, AttemptError, Outcome};
use leading::Leading;
use links::{Links, Way};
use mirror_progress::RunningMirrors;
use observations::OwnHealth;

/// Maximum number of requests that wait for the host's thread.
pub(crate) const QUEUED_MAX: usize = 1 << 17;
/// The first pause in the search for a leader.
const PAUSE_MIN: Duration = Duration::from_millis(1);
/// How long a request pauses after a shard has answered [`NotYet`](crate::protocol::refusal::Refusal::NotYet).
pub(crate) const NOT_YET_PAUSE: Duration = Duration::from_millis(20);
pub(crate) const LOST: Outcome = Err(AttemptError::Member(ForwardError::Unknown));

pub(crate) struct Router {
    pub(crate) node: NodeId,
    pub(crate) host: Arc<HostExtension>,
    pub(crate) directory: DirectoryView,
    pub(crate) options: EntityOptions,
    pub(crate) links: Arc<Links>,
    pub(crate) health: OwnHealth,
    pub(crate) leading: Leading,
    pub(crate) mirrors: RunningMirrors,
    /// The number of calls and queries through this host that have failed.
    pub(crate) failed_calls: AtomicU64,
    /// How often the tasks at its leaders have failed.
    pub(crate) failed_tasks: AtomicU64,
    attempts: mpsc::Sender<Attempt>,
    pub(crate) departures: Departures,
    /// The host to ask first, for each shard.
    leaders: Mutex<BTreeMap<u32, NodeId>>,
    /// When a member of each shard has last said that it cannot apply the log, and knows no leader.
    halted_at: Mutex<BTreeMap<u32, Time>>,
    sessions: AtomicU64,
}

/// A request on its way.
struct Request {
    shard: u32,
    group: GroupId,
    kind: ForwardKind,
    bytes: Bytes,
    deadline: Time,
    attempts: Attempts,
}

impl Request {
    fn error_for_caller(&self, error: AttemptError) -> EntityError {
        match error {
            AttemptError::DiskFull => EntityError::DiskFull { shard: self.shard },
            AttemptError::Member(ForwardError::BadRequest) => EntityError::BadRequest {},
            AttemptError::UnknownToBuild => EntityError::UnknownToLeader {},
            AttemptError::Member(_) | AttemptError::CannotApply => {
                EntityError::BadResponse { maybe_applied: self.attempts.maybe_applied() }
            }
        }
    }
}

impl Router {
    pub(crate) fn new(
        node: NodeId,
        host: Arc<HostExtension>,
        directory: DirectoryView,
        options: EntityOptions,
        links: Arc<Links>,
        attempts: mpsc::Sender<Attempt>,
    ) -> Self {
        let (health, leading, failed_calls, leaders, halted_at) = Default::default();
        Self {
            node,
            host,
            directory,
            options,
            links,
            health,
            leading,
            mirrors: RunningMirrors::default(),
            failed_calls,
            failed_tasks: AtomicU64::new(0),
            attempts,
            departures: Departures::default(),
            leaders,
            halted_at,
            sessions: AtomicU64::new(1),
        }
    }

    pub(crate) fn has_stopped(&self) -> bool {
        self.attempts.is_closed()
    }

    pub(crate) async fn stopped(&self) {
        self.attempts.closed().await;
    }

    pub(crate) fn count_failed_calls(&self, count: usize) {
        if count > 0 {
            self.failed_calls.fetch_add(count as u64, Ordering::Relaxed);
        }
    }

    pub(crate) fn now(&self) -> Time {
        self.host.clock().now()
    }

    /// Returns the minimum election timeout, from which all other times follow.
    pub(crate) fn election_timeout(&self) -> Duration {
        self.host.settings().election_timeout_min()
    }

    pub(crate) async fn sleep(&self, duration: Duration) {
        self.host.clock().sleep(duration).await;
    }

    /// Runs a future for at most this long.
    pub(crate) async fn within<F: Future>(&self, limit: Duration, future: F) -> Option<F::Output> {
        match select(pin!(future), pin!(self.sleep(limit))).await {
            Either::Left((output, _)) => Some(output),
            Either::Right(_) => None,
        }
    }

    pub(crate) async fn shard_count(&self, timeout: Duration) -> Result<u32, EntityError> {
        let directory = self.within(timeout, self.directory.wait_for(|directory| directory.shard_count() > 0)).await;
        Ok(directory.ok_or(EntityError::NoShards {})?.shard_count())
    }

    /// Writes a command that may be applied more than once.
    pub(crate) async fn write(&self, shard: u32, command: ShardCommand, timeout: Duration) -> Replied<ShardResponse> {
        let framed = remote::frame(None, &encode(command)).expect("only a session can be malformed");
        decode_reply(&self.request(shard, ForwardKind::Write, framed, timeout).await?.1)
    }

    /// Writes an encoded command that is applied once, and returns the encoded response.
    pub(crate) async fn write_in(
        &self,
        session: &mut ClientSession,
        shard: u32,
        command: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, EntityError> {
        let sequence = session.begin_command();
        let now = self.now();
        let once = session.header(sequence, None, now).expect("it is not in doubt");
        let framed = remote::frame(Some(once), &command).expect("the name is short, and the numbers are in order");
        drop(command);
        // All attempts have the same header.
        let outcome = self.request(shard, ForwardKind::Write, framed, timeout.min(session.safe_time())).await;
        session.end_command(sequence);
        let (_, response) = outcome?;
        session.confirm(now);
        Ok(response)
    }

    pub(crate) async fn read(&self, shard: u32, query: ShardQuery, timeout: Duration) -> Replied<ShardAnswer> {
        decode_reply(&self.request(shard, ForwardKind::Read, encode(query), timeout).await?.1)
    }

    /// Begins a session with one shard. Shards do not inherit the lifetime of sessions from their hosts.
    pub(crate) fn new_session(&self) -> ClientSession {
        ClientSession::new(self.new_session_name().into(), Some(DEFAULT_LIFETIME))
    }

    /// Returns a name for a session that no host has used before.
    pub(crate) fn new_session_name(&self) -> String {
        format!("{}.{:x}.{:x}", self.node, self.host.seed(), self.sessions.fetch_add(1, Ordering::Relaxed))
    }

    /// Returns the leader of a shard, and its figures.
    pub(crate) async fn summary(&self, shard: u32, timeout: Duration) -> Result<(NodeId, ShardSummary), EntityError> {
        let (leader, answer) = self.request(shard, ForwardKind::Read, encode(ShardQuery::Summary), timeout).await?;
        if let ShardAnswer::Summary(summary) = decode(&answer)? { Ok((leader, summary)) } else { Err(UNEXPECTED) }
    }

    /// Returns the history of a shard, as its leader knows it.
    pub(crate) async fn history(&self, shard: u32, timeout: Duration) -> Result<HistoryId, EntityError> {
        let query = raft_actor::internal::remote::encode_observation(&encode(ShardQuery::Summary), None);
        let (_, answer) = self.request(shard, ForwardKind::Read, query, timeout).await?;
        Ok(decode::<raft_actor::remote::ObservedAnswer>(&answer)?.history())
    }

    /// Reads the state of one member. That sends no message within its group, so a quiescent group stays so.
    pub(crate) async fn read_member(
        &self,
        host: NodeId,
        group: GroupId,
        query: Bytes,
        timeout: Duration,
    ) -> Option<Bytes> {
        let attempt = self.attempt(host, group, ForwardKind::ReadLocal, query, self.now().after(timeout));
        self.within(timeout, attempt).await?.unwrap_or(LOST).ok()
    }

    /// Returns the figures of a shard that this host leads. It has none while it replays the entries of earlier terms.
    pub(crate) async fn local_summary(&self, leader: &RaftAdmin, timeout: Duration) -> Option<ShardSummary> {
        let status = leader.status();
        if status.log_terms.last().is_some_and(|first| status.last_applied.next() < first.index) {
            return None;
        }
        let answer = self.read_member(self.node, leader.group(), encode(ShardQuery::Summary), timeout).await?;
        if let Ok(ShardAnswer::Summary(summary)) = decode(&answer) { Some(summary) } else { None }
    }

    /// Returns the host that has served a request, and its answer.
    pub(crate) async fn request(
        &self,
        shard: u32,
        kind: ForwardKind,
        bytes: Bytes,
        timeout: Duration,
    ) -> Result<(NodeId, Bytes), EntityError> {
        let deadline = self.now().after(timeout);
        let founded = self.directory.wait_for(|directory| directory.shard(shard).is_some_and(Placement::is_founded));
        let group = self.within(timeout, founded).await.ok_or(EntityError::NoShards {})?.shards[shard as usize].group;
        let repetition = if kind == ForwardKind::Write { Repetition::SafeWrite } else { Repetition::Read };
        let attempts = Attempts::new(repetition, Route::BetweenHosts);
        let mut request = Request { shard, group, kind, bytes, deadline, attempts };
        let outcome = self.within(deadline.since(self.now()), self.find_leader(&mut request)).await;
        outcome.unwrap_or_else(|| Err(self.late(shard, request.attempts.maybe_applied())))
    }

    /// Returns the error for a request whose deadline has passed.
    pub(crate) fn late(&self, shard: u32, maybe_applied: bool) -> EntityError {
        let halted_at = self.halted_at.lock().unwrap_or_else(PoisonError::into_inner).get(&shard).copied();
        if halted_at.is_some_and(|at| self.now().since(at) < 2 * self.election_timeout()) {
            EntityError::CannotApply { shard, maybe_applied }
        } else {
            EntityError::TimedOut { shard, maybe_applied }
        }
    }

    async fn find_leader(&self, request: &mut Request) -> Result<(NodeId, Bytes), EntityError> {
        let shard = request.shard;
        let mut turn = 0;
        let mut search = LeaderSearch::new(PAUSE_MIN, self.election_timeout() / 20);
        while !self.has_stopped() {
            let host = self.likely_leader(shard);
            request.attempts.begin(self.now());
            let error = match self.ask_while_leading(host, request).await {
                Ok(answer) => return Ok((host, answer)),
                Err(error) => error,
            };
            if Err(error) == LOST {
                self.links.doubt(host);
            }
            let next = match error {
                AttemptError::Member(error) => request.attempts.on_error(error),
                AttemptError::UnknownToBuild => request.attempts.on_error(ForwardError::BadRequest),
                AttemptError::DiskFull => request.attempts.on_lasting_refusal(),
                AttemptError::CannotApply => {
                    self.halted_at.lock().unwrap_or_else(PoisonError::into_inner).insert(shard, self.now());
                    request.attempts.on_error(ForwardError::NotLeader { leader: None })
                }
            };
            match next {
                Next::FindLeader(hint) => {
                    if let Some(leader) = search.useful_hint(host, hint) {
                        search.on_redirect();
                        self.redirect(shard, host, leader);
                        continue;
                    }
                    self.redirect(shard, host, other_host(&self.directory.latest(), shard, host, turn));
                    turn += 1;
                }
                Next::Pause => {}
                _ => return Err(request.error_for_caller(error)),
            }
            let random = xxhash_rust::xxh3::xxh3_64_with_seed(&self.now().as_micros().to_le_bytes(), self.host.seed());
            self.sleep(search.begin_pause(random)).await;
            search.end_pause();
        }
        Err(EntityError::HostStopped { maybe_applied: request.attempts.maybe_applied() })
    }

    /// Sends a request to a host, and waits until that answers or another host leads.
    async fn ask_while_leading(&self, host: NodeId, request: &mut Request) -> Outcome {
        let mut first = self.attempt(host, request.group, request.kind, request.bytes.clone(), request.deadline);
        if let Some(outcome) = self.within(self.election_timeout() / 2, &mut first).await {
            return outcome.unwrap_or(LOST);
        }
        // From here on, an outcome may belong to a copy or a probe, and leaves the first attempt in doubt.
        request.attempts.begin(self.now());
        let repeated = Box::pin(self.repeat(host, request));
        let replaced = Box::pin(self.wait_for_other_leader(host, request));
        tokio::select! {
            biased;
            outcome = first => outcome.unwrap_or(LOST),
            outcome = repeated => outcome,
            leader = replaced => Err(AttemptError::Member(ForwardError::NotLeader { leader: Some(leader) })),
        }
    }

    /// Repeats a request less and less often, because the host may only be slow.
    async fn repeat(&self, host: NodeId, request: &Request) -> Outcome {
        let mut patience = self.election_timeout();
        self.sleep(patience).await;
        loop {
            patience *= 2;
            self.wait_while_link_is_full(host).await;
            let again = self.attempt(host, request.group, request.kind, request.bytes.clone(), request.deadline);
            if let Some(outcome) = self.within(patience, again).await {
                return outcome.unwrap_or(LOST);
            }
        }
    }

    /// Asks the other members with a small query, until one knows another leader than `silent`.
    async fn wait_for_other_leader(&self, silent: NodeId, request: &Request) -> NodeId {
        let interval = self.election_timeout() / 4;
        let mut turn = 0;
        loop {
            self.wait_while_link_is_full(silent).await;
            if turn == 0 {
                self.links.doubt(silent);
            }
            let asked = other_host(&self.directory.latest(), request.shard, silent, turn);
            let next = self.now().after(interval);
            let probe =
                self.attempt(asked, request.group, ForwardKind::Read, encode(ShardQuery::Summary), request.deadline);
            let leader = match self.within(4 * interval, probe).await.and_then(Result::ok) {
                Some(Ok(_)) => asked,
                Some(Err(AttemptError::Member(ForwardError::NotLeader { leader: Some(leader) }))) => leader,
                Some(Err(_)) | None => silent,
            };
            if leader != silent {
                return leader;
            }
            self.host.clock().sleep_until(next).await;
            turn += 1;
        }
    }

    /// Probes and repeats would only take the place of calls on a [full link](backlog).
    async fn wait_while_link_is_full(&self, host: NodeId) {
        while self.links.is_full_and_moves(host, self.now()) {
            self.sleep(self.election_timeout() / 4).await;
        }
    }

    /// Lets a member hold a waiting read until its answer changes. Returns `None` if the wait was interrupted.
    pub(crate) async fn wait_for_change(
        &self,
        shard: u32,
        request: Bytes,
    ) -> Result<Option<ObservedAnswer>, EntityError> {
        loop {
            let directory = self.directory.latest();
            let Some(Placement { group, members, .. }) = directory.shard(shard) else { return Ok(None) };
            let limit = HOLD_MAX + 2 * self.election_timeout();
            let mut outcome = LOST;
            // A member on this host notices by itself when its leader is gone.
            for host in members.get(&self.node).copied().into_iter().chain([self.likely_leader(shard)]) {
                let began = self.now();
                let held = self.attempt(host, *group, ForwardKind::ReadLocal, request.clone(), began.after(limit));
                outcome = self.within(limit, held).await.and_then(Result::ok).unwrap_or(LOST);
                if outcome.is_ok() || self.now().since(began) > self.election_timeout() / 4 {
                    break;
                }
            }
            match outcome {
                Ok(answer) => {
                    if let Some(changed) = decode(&answer)? {
                        return Ok(Some(changed));
                    }
                }
                Err(AttemptError::Member(ForwardError::Overloaded)) => return Err(EntityError::Overloaded {}),
                Err(_) => return Ok(None),
            }
        }
    }

    /// Sends a request once, on the way that is known to work.
    fn attempt(
        &self,
        host: NodeId,
        group: GroupId,
        kind: ForwardKind,
        request: Bytes,
        deadline: Time,
    ) -> oneshot::Receiver<Outcome> {
        match self.links.way(host) {
            Way::Through(relay) => {
                self.tell_host(relay, HostRequest::Relay { to: host, group, kind, request }, deadline.since(self.now()))
            }
            Way::Direct | Way::None => self.attempt_directly(host, group, kind, request, deadline),
        }
    }

    pub(crate) fn attempt_directly(
        &self,
        host: NodeId,
        group: GroupId,
        kind: ForwardKind,
        request: Bytes,
        deadline: Time,
    ) -> oneshot::Receiver<Outcome> {
        let (outcome, awaited) = oneshot::channel();
        // An attempt that finds no place counts as lost.
        let _ = self.attempts.try_send(Attempt {
            host,
            group,
            kind,
            request,
            timeout: deadline.since(self.now()),
            outcome,
        });
        awaited
    }

    fn leaders(&self) -> MutexGuard<'_, BTreeMap<u32, NodeId>> {
        self.leaders.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn likely_leader(&self, shard: u32) -> NodeId {
        *self
            .leaders()
            .entry(shard)
            .or_insert_with(|| self.directory.latest().shard(shard).map_or(self.node, |placement| placement.leader))
    }

    /// Sends the next requests to another host, unless a request has already done so.
    fn redirect(&self, shard: u32, from: NodeId, to: NodeId) {
        self.leaders().entry(shard).and_modify(|leader| *leader = if *leader == from { to } else { *leader });
    }
}

/// Returns the host to ask in this turn instead of `failed`. Every fifth turn goes to any host, because the directory may be outdated.
fn other_host(directory: &Directory, shard: u32, failed: NodeId, turn: u32) -> NodeId {
    let is_likely =
        |host: NodeId| turn % 5 == 4 || directory.shard(shard).is_some_and(|placement| placement.names(host));
    let hosts: Vec<NodeId> =
        directory.hosts.keys().copied().filter(|host| *host != failed && is_likely(*host)).collect();
    let own_turn = if turn % 5 == 4 { turn / 5 } else { turn - turn / 5 };
    (own_turn as usize).checked_rem(hosts.len()).map_or(failed, |at| hosts[at])
}

#[cfg(test)]
mod tests {
    use raft_actor::transport::DirectoryId;

    use super::*;
    use crate::directory::HostRecord;

    #[test]
    fn every_host_is_asked_for_a_shard_that_has_moved_unseen() {
        for count in 2..10 {
            let hosts = (1..=count).map(|host| (host.into(), HostRecord { disk: DirectoryId(host), zone: None }));
            let directory = Directory { hosts: hosts.collect(), ..Directory::default() };
            let asked = (0..5 * count as u32).map(|turn| other_host(&directory, 0, 1.into(), turn));
            assert!(std::collections::BTreeSet::from_iter(asked).iter().eq(directory.hosts.keys()), "{count}");
        }
    }
}
