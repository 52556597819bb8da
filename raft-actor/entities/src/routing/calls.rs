//! Collects the calls of this host into batches for each shard, and writes each batch once.
//!
//! A batch is one command of a session, so it needs one log entry and one remembered response. A session has one batch in flight, and
//! is given up after a failure. Sessions are part of the shard's state, so they move with it.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use raft_actor::consensus::Time;
use raft_actor::internal::engine::ClientSession;
use raft_actor::internal::remote;
use serde::de::DeserializeOwned;
use tokio::sync::{mpsc, oneshot};
use tokio::task::unconstrained;

use super::backlog::WINDOW_BYTES_MIN;
use super::pace::BatchPace;
use super::{NOT_YET_PAUSE, Router};
use crate::protocol::batch::{BYTES_MAX, MESSAGES_MAX, batch_length, join};
use crate::protocol::{EntityError, Key, KeyHash, Refusal, Reply, ShardCommand, ShardResponse, decode_results, encode};
use crate::shard::old_rules::OldRule;

/// Maximum timeout of a call.
pub(crate) const TIMEOUT_MAX: Duration = Duration::from_secs(600);
/// Maximum number of batches in flight to one shard, unless it is [distant](super::pace).
const BATCHES_MAX: usize = 4;
/// A further batch leaves only with this many calls for each batch in flight, because a batch costs as much as several calls.
const CALLS_PER_BATCH_IN_FLIGHT: usize = 32;
/// The size that the results of one batch should not exceed. They travel in one message, so large results make the next batches shorter.
const RESULTS_BYTES: usize = 2 << 20;
/// Maximum number of calls in a batch while no result is known.
const FIRST_BATCH_LENGTH: usize = 16;
/// Maximum memory of the calls that wait for one shard. So a shard that is down leaves room for the calls to the others.
const WAITING_BYTES_MAX: usize = 16 << 20;
const CALL_OVERHEAD_BYTES: usize = 192;
/// Maximum number of calls that are taken or answered at once, before other work gets the host's thread.
const TURN_CALLS_MAX: usize = 4_096;
/// How often the deadlines of calls are checked.
const SWEEP_INTERVAL: Duration = Duration::from_millis(50);
/// The encoded response of a shard that lets all calls wait.
const NOT_YET: &[u8] = b"\x81\xa7Refused\xa6NotYet";

pub(crate) struct Call<R> {
    pub(crate) key: KeyHash,
    pub(crate) message: Bytes,
    pub(crate) once: Option<Box<Key>>,
    pub(crate) needs_entity: bool,
    pub(crate) deadline: Time,
    /// From this time on, the call lets later ones go first on a full link, because they can still succeed.
    pub(crate) late_at: Time,
    /// `None` once the caller has its result.
    pub(crate) caller: Option<oneshot::Sender<Result<R, EntityError>>>,
}

impl<R> Call<R> {
    fn answer(&mut self, result: Result<R, EntityError>) {
        // The caller may have given up.
        let _ = self.caller.take().map(|caller| caller.send(result));
    }

    fn fail(&mut self, router: &Router, error: EntityError) {
        router.count_failed_calls(self.caller.is_some().into());
        self.answer(Err(error));
    }

    /// Fails the call if its deadline has passed. Returns whether it still waits.
    fn expire(&mut self, router: &Router, now: Time, error: &EntityError) -> bool {
        if self.deadline <= now {
            self.fail(router, error.clone());
        }
        self.caller.is_some()
    }

    fn bytes(&self) -> usize {
        self.message.len() + CALL_OVERHEAD_BYTES
    }
}

/// Calls that have not been sent.
struct WaitingCalls<R> {
    calls: VecDeque<Call<R>>,
    bytes: usize,
    /// How many of the first calls are sent one by one, because their batch was refused for one of them.
    singles: usize,
    batch_length_max: usize,
    /// The average size of a result in the last batch.
    result_bytes: usize,
}

/// What the link to a shard's leader takes.
#[derive(Clone, Copy)]
struct LinkRoom {
    /// Maximum size of a batch of several calls, with their results. A larger one could outlast its calls on a narrow link.
    batch_bytes: usize,
    is_full: bool,
}

impl LinkRoom {
    const UNLIMITED: Self = Self { batch_bytes: usize::MAX, is_full: false };
    /// Every link takes a batch of this size.
    const BYTES_MIN: usize = WINDOW_BYTES_MIN / 2;

    fn to(router: &Router, shard: u32, now: Time) -> Self {
        let leader = router.likely_leader(shard);
        if leader == router.node {
            return Self::UNLIMITED;
        }
        let next = router.links.next_hop(leader);
        match router.links.backlogs().get_mut(&next) {
            Some(link) => Self { batch_bytes: link.window_bytes(now) / 2, is_full: link.is_full_and_moves(now) },
            None => Self { batch_bytes: Self::BYTES_MIN, is_full: false },
        }
    }
}

impl<R> WaitingCalls<R> {
    fn new() -> Self {
        Self { calls: VecDeque::new(), bytes: 0, singles: 0, batch_length_max: FIRST_BATCH_LENGTH, result_bytes: 0 }
    }

    fn push(&mut self, mut call: Call<R>, router: &Router) {
        if self.bytes >= WAITING_BYTES_MAX {
            return call.fail(router, EntityError::Overloaded {});
        }
        self.bytes += call.bytes();
        self.calls.push_back(call);
    }

    fn put_back(&mut self, calls: Vec<Call<R>>, is_single: bool) {
        for call in calls.into_iter().rev().filter(|call| call.caller.is_some()) {
            self.bytes += call.bytes();
            self.singles += usize::from(is_single);
            self.calls.push_front(call);
        }
    }

    fn is_worth_sending(&self, in_flight: usize) -> bool {
        self.calls.len() > in_flight * CALLS_PER_BATCH_IN_FLIGHT || self.bytes >= BYTES_MAX
    }

    fn fits_any_link(&self) -> bool {
        self.bytes + self.calls.len() * self.result_bytes <= LinkRoom::BYTES_MIN
    }

    fn take_batch(&mut self, room: LinkRoom, now: Time) -> Vec<Call<R>> {
        let skips_late = room.is_full && self.singles == 0;
        let start = if skips_late { self.calls.iter().position(|call| now < call.late_at).unwrap_or(0) } else { 0 };
        let first = self.calls.range(start..).take(if self.singles > 0 { 1 } else { self.batch_length_max });
        let mut bytes = 0;
        let fitting = first.map(|call| call.message.len()).take_while(|message_bytes| {
            bytes += message_bytes + self.result_bytes;
            bytes <= room.batch_bytes
        });
        let length = batch_length(fitting).max(1);
        self.singles = self.singles.saturating_sub(1);
        self.calls.drain(start..start + length).inspect(|call| self.bytes -= call.bytes()).collect()
    }

    /// Adapts the next batches to the size of the results of these calls. They grow only as fast as results confirm that.
    fn record_results(&mut self, calls: usize, bytes: usize) {
        self.result_bytes = bytes / calls.max(1);
        let fitting = calls * RESULTS_BYTES / bytes.max(1);
        self.batch_length_max = self.batch_length_max.max(2 * calls).min(fitting).clamp(1, MESSAGES_MAX);
    }

    fn expire(&mut self, router: &Router, now: Time, error: &EntityError) {
        self.calls.retain_mut(|call| call.expire(router, now, error));
        self.bytes = self.calls.iter().map(Call::bytes).sum();
    }
}

/// The number of a batch, its session, and its encoded results.
type Outcome = (u64, ClientSession, Result<Bytes, EntityError>);
type Response<'a> = LocalBoxFuture<'a, Outcome>;

fn write_batch(
    router: &Router,
    mut session: ClientSession,
    (shard, number): (u32, u64),
    batch: ShardCommand,
    timeout: Duration,
) -> Response<'_> {
    let batch = encode(batch);
    Box::pin(async move {
        let response = router.write_in(&mut session, shard, batch, timeout).await;
        if response.as_ref().is_ok_and(|response| response == NOT_YET) {
            router.sleep(NOT_YET_PAUSE).await;
        }
        (number, session, response)
    })
}

/// Decodes each result of a batch alone, so that one that this build cannot read fails only its own call.
fn decode_singly<R: DeserializeOwned + Send>(response: &[u8]) -> Option<Reply<ShardResponse<R>>> {
    let decode = |result: &Vec<u8>| decode_results(result).unwrap_or(Err(Refusal::BadResult));
    Some(Reply(Ok(ShardResponse::Calls(split_results(response)?.iter().map(decode).collect()))))
}

fn split_results(response: &[u8]) -> Option<Vec<Vec<u8>>> {
    let (form, variant) = remote::split_form(response);
    let mut rest = variant.strip_prefix(b"\x81\xa5Calls")?;
    let results = (0..rmp::decode::read_array_len(&mut rest).ok()?).map(|_| {
        let (result, after) = remote::split_value(rest)?;
        rest = after;
        Some([form, result].concat())
    });
    results.collect()
}

struct ShardCalls<R> {
    waiting: WaitingCalls<R>,
    idle_sessions: Vec<ClientSession>,
    in_flight: usize,
    pace: BatchPace,
}

impl<R> ShardCalls<R> {
    /// Returns when the waiting calls may leave. `None` if there are none, or if they have to wait for a response.
    fn next_batch_at(&self) -> Option<Time> {
        if self.waiting.calls.is_empty() {
            None
        } else if self.is_due_anywhere() {
            Some(Time::ZERO)
        } else {
            let is_full = self.waiting.calls.len() >= self.waiting.batch_length_max;
            self.pace.next_batch_at(self.in_flight).map(|at| if is_full { Time::ZERO } else { at })
        }
    }

    /// Returns whether the waiting calls would also leave for a near shard.
    fn is_due_anywhere(&self) -> bool {
        self.in_flight < BATCHES_MAX && self.waiting.is_worth_sending(self.in_flight)
    }
}

struct SentBatch<R> {
    shard: u32,
    sent_at: Time,
    is_overlapping: bool,
    calls: Vec<Call<R>>,
}

struct Dispatcher<'a, R> {
    router: &'a Router,
    shards: Vec<ShardCalls<R>>,
    /// The batches in flight, by their numbers.
    sent: BTreeMap<u64, SentBatch<R>>,
    responses: FuturesUnordered<Response<'a>>,
    batch_count: u64,
    /// The shards to which another batch may be due.
    woken: Vec<u32>,
    /// The shards to which another batch is due at a later time.
    paced: BTreeSet<(Time, u32)>,
    /// How many of the batches in flight overlap only because their shards are distant. They do not make this host busy.
    overlapping: usize,
}

/// Serves calls until all handles of the entities are dropped.
pub(crate) async fn dispatch<R: DeserializeOwned + Send>(router: &Router, mut queue: mpsc::Receiver<Call<R>>) {
    let Some(mut calls) = hold_until_founded(router, &mut queue).await else { return };
    let new = |_| ShardCalls {
        waiting: WaitingCalls::new(),
        idle_sessions: Vec::new(),
        in_flight: 0,
        pace: BatchPace::default(),
    };
    let shards = (0..router.directory.latest().shard_count()).map(new).collect();
    let (sent, responses, woken, paced) = Default::default();
    let mut dispatcher = Dispatcher { router, shards, sent, responses, woken, paced, overlapping: 0, batch_count: 0 };
    let mut sweep = pin!(router.sleep(SWEEP_INTERVAL));
    let mut pause = pin!(router.sleep(Duration::ZERO));
    let mut pause_until = None;
    loop {
        dispatcher.accept(&mut calls);
        let next_batch_at = dispatcher.paced.first().map(|(at, _)| *at);
        if std::mem::replace(&mut pause_until, next_batch_at) != next_batch_at
            && let Some(at) = next_batch_at
        {
            pause.set(router.sleep(at.since(router.now())));
        }
        tokio::select! {
            biased;
            () = &mut sweep, if !dispatcher.sent.is_empty() => {
                dispatcher.expire();
                sweep.set(router.sleep(SWEEP_INTERVAL));
            }
            () = &mut pause, if pause_until.is_some() => {
                pause_until = None;
                dispatcher.woken.extend(dispatcher.paced.pop_first().map(|(_, shard)| shard));
            }
            Some(first) = dispatcher.responses.next() => {
                let mut finished = dispatcher.finish(first);
                while finished < TURN_CALLS_MAX
                    && let Some(Some(next)) = unconstrained(dispatcher.responses.next()).now_or_never()
                {
                    finished += dispatcher.finish(next);
                }
                // Many callers call again at once. If the next batches take those calls along, a busy host needs a third fewer.
                if !dispatcher.woken.is_empty() || finished >= TURN_CALLS_MAX {
                    let_woken_tasks_run().await;
                    queue.recv_many(&mut calls, TURN_CALLS_MAX).now_or_never();
                }
            }
            taken = queue.recv_many(&mut calls, TURN_CALLS_MAX) => if taken == 0 { return },
        }
    }
}

/// Unlike tokio's `yield_now`, this makes no system call.
async fn let_woken_tasks_run() {
    let mut has_yielded = false;
    poll_fn(|task| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        task.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Returns the calls that still wait when the number of shards is known. `None` if all handles were dropped.
async fn hold_until_founded<R>(router: &Router, queue: &mut mpsc::Receiver<Call<R>>) -> Option<Vec<Call<R>>> {
    let mut waiting = WaitingCalls::new();
    while let Err(error) = router.shard_count(SWEEP_INTERVAL).await {
        if queue.is_closed() {
            return None;
        }
        std::iter::from_fn(|| queue.try_recv().ok()).take(TURN_CALLS_MAX).for_each(|call| waiting.push(call, router));
        waiting.expire(router, router.now(), &error);
    }
    Some(waiting.calls.into())
}

impl<R: DeserializeOwned + Send> Dispatcher<'_, R> {
    fn accept(&mut self, calls: &mut Vec<Call<R>>) {
        let mut woken = std::mem::take(&mut self.woken);
        let router = self.router;
        let in_use = LazyCell::new(|| router.directory.raft.status().revision);
        for mut call in calls.drain(..) {
            // A member of an earlier build would stop at the entry.
            if call.once.is_some() && OldRule::NoKeys.holds_at(*in_use) {
                call.fail(self.router, EntityError::KeysNeedUpgrade {});
                continue;
            }
            if call.needs_entity && OldRule::NoGuardedCalls.holds_at(*in_use) {
                call.fail(self.router, EntityError::NeedsUpgrade {});
                continue;
            }
            let shard = call.key.shard(self.shards.len() as u32);
            let waiting = &mut self.shards[shard as usize].waiting;
            woken.extend(waiting.calls.len().is_multiple_of(CALLS_PER_BATCH_IN_FLIGHT).then_some(shard));
            waiting.push(call, self.router);
        }
        woken.into_iter().for_each(|shard| self.send(shard));
    }

    fn send(&mut self, shard: u32) {
        let router = self.router;
        while let Some(due_at) = self.shards[shard as usize].next_batch_at() {
            let now = router.now();
            if now < due_at {
                self.paced.insert((due_at, shard));
                return;
            }
            let is_overlapping = !self.shards[shard as usize].is_due_anywhere();
            self.overlapping += usize::from(is_overlapping);
            let ShardCalls { waiting, idle_sessions, in_flight, pace } = &mut self.shards[shard as usize];
            pace.record_departure(now);
            *in_flight += 1;
            self.batch_count += 1;
            let room = if waiting.fits_any_link() { LinkRoom::UNLIMITED } else { LinkRoom::to(router, shard, now) };
            let calls = waiting.take_batch(room, now);
            let number = self.batch_count;
            let session =
                idle_sessions.pop().filter(|idle| !idle.is_stale(now)).unwrap_or_else(|| router.new_session());
            let keyed = calls.iter().rposition(|call| call.once.is_some()).map_or(0, |last| last + 1);
            let keys = calls[..keyed].iter().map(|call| call.once.as_deref().cloned()).collect();
            let guarded = (0..calls.len()).filter(|at| calls[*at].needs_entity).collect();
            let batch = ShardCommand::of_calls(join(calls.iter().map(|call| &call.message)), keys, guarded);
            let timeout = calls.iter().map(|call| call.deadline).max().unwrap_or(now).since(now);
            router.departures.record(shard, self.sent.len() + 1 - self.overlapping >= router.options.busy_batches, now);
            self.responses.push(write_batch(router, session, (shard, number), batch, timeout));
            self.sent.insert(number, SentBatch { shard, sent_at: now, is_overlapping, calls });
        }
    }

    /// Returns how many calls the batch had.
    fn finish(&mut self, (number, session, response): Outcome) -> usize {
        let SentBatch { shard, sent_at, is_overlapping, mut calls } =
            self.sent.remove(&number).expect("each batch ends once");
        self.overlapping -= usize::from(is_overlapping);
        let of_shard = &mut self.shards[shard as usize];
        let count = calls.len();
        of_shard.in_flight -= 1;
        let response = response.inspect(|response| of_shard.waiting.record_results(count, response.len()));
        match response.map(|response| decode_results(&response).or_else(|| decode_singly(&response)).ok_or(())) {
            Ok(Ok(Reply(Ok(ShardResponse::Calls(results))))) if results.len() == count => {
                of_shard.pace.record_response(self.router.now().since(sent_at));
                self.router.count_failed_calls(results.iter().filter(|result| result.is_err()).count());
                calls.iter_mut().zip(results).for_each(|(call, result)| call.answer(result.map_err(Into::into)));
                of_shard.idle_sessions.push(session);
            }
            Ok(Ok(Reply(Err(Refusal::NotYet)))) => {
                // A call that left again just before its deadline could not be told that nothing was applied.
                let soon = self.router.now().after(2 * SWEEP_INTERVAL);
                calls.iter_mut().for_each(|call| _ = call.expire(self.router, soon, &EntityError::Restoring {}));
                of_shard.waiting.put_back(calls, false);
                of_shard.idle_sessions.push(session);
            }
            Ok(_) => calls
                .iter_mut()
                .for_each(|call| call.fail(self.router, EntityError::BadResponse { maybe_applied: true })),
            Err(EntityError::BadRequest {} | EntityError::UnknownToLeader {} | EntityError::DiskFull { .. })
                if count > 1 =>
            {
                of_shard.waiting.put_back(calls, true)
            }
            Err(error) => calls.iter_mut().for_each(|call| call.fail(self.router, error.clone())),
        }
        self.woken.extend((!of_shard.waiting.calls.is_empty()).then_some(shard));
        count
    }

    fn expire(&mut self) {
        let now = self.router.now();
        for SentBatch { shard, calls, .. } in self.sent.values_mut() {
            let [in_doubt, unsent] = [true, false].map(|maybe_applied| self.router.late(*shard, maybe_applied));
            calls.iter_mut().for_each(|call| _ = call.expire(self.router, now, &in_doubt));
            // Calls wait only for a shard that has batches in flight.
            self.shards[*shard as usize].waiting.expire(self.router, now, &unsent);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constant_is_the_encoded_refusal() {
        assert_eq!(encode(Reply::<ShardResponse>(Err(Refusal::NotYet))), NOT_YET);
    }
}
