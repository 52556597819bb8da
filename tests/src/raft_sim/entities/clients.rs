//! The requests of `--entities`, amid the faults and after them.

use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::try_join_all;
use raft_actor_entities::prelude::*;
use raft_actor_entities::shard_of;
use raft_actor_entities::sim::{CheckResult, EntityWorkload, SimCaller};

use super::history::{History, require};
use super::post::{ADDRESSES, CountTimers, Dispatch, GetJournal, OFFICES, Office, Post, Punch, Relay, Ticket, key_of};

const TICKETS: u64 = 2;
/// Maximum that one handler adds to a queue: two letters, each with its overhead.
const HANDLER_BYTES_MAX: u64 = 2 * (64 + 40);
/// How long a request or a timer may take after the faults.
const PATIENCE: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

type Caller = SimCaller<Post>;

#[derive(Clone)]
pub(super) struct Clients {
    pub(super) shards: u32,
    pub(super) queue_bytes_max: u64,
    /// Maximum number of letters on a route. With one, only calls and timers send.
    pub(super) hops_max: u64,
    /// Whether moves are the only faults.
    pub(super) only_moves: bool,
    pub(super) history: Arc<Mutex<History>>,
}

impl EntityWorkload<Post> for Clients {
    async fn request(&self, caller: &Caller) -> CheckResult {
        // A host that is removed while the shards are founded never learns where they are.
        let shards = caller.admin().shards();
        if self.only_moves && (shards.is_empty() || shards.iter().any(|shard| shard.members.is_empty())) {
            return Ok(());
        }
        // Requests at the same moment travel in one batch.
        let burst = if caller.between(0..=9) == 0 { 4 } else { 1 };
        try_join_all((0..burst).map(|_| self.send_random_request(caller))).await.map(drop)
    }

    async fn check(&self, caller: &Caller) -> CheckResult {
        self.audit(caller).await?;
        if caller.restored_from().is_none() {
            self.check_stalled_group(caller).await?;
            self.audit(caller).await?;
        }
        Ok(())
    }
}

impl Clients {
    pub(super) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn send_random_request(&self, caller: &Caller) -> CheckResult {
        let timeout = Duration::from_millis(if self.only_moves { 5_000 } else { caller.between(50..=2_500) });
        let (entities, office) = (caller.with_timeout(timeout), caller.between(0..=OFFICES - 1));
        let error = match caller.between(0..=9) {
            0..=4 => {
                let route = |_| {
                    [office]
                        .into_iter()
                        .chain((0..caller.between(1..=self.hops_max)).map(|_| caller.between(0..=ADDRESSES - 1)))
                        .collect()
                };
                let delay = (caller.between(0..=4) == 0).then(|| Duration::from_millis(caller.between(0..=1_000)));
                self.dispatch(caller, timeout, (0..caller.between(1..=2)).map(route).collect(), delay).await?
            }
            5 => {
                let id = self.history().begin_call(Vec::new());
                let result = entities.entity::<Ticket>(key_of(office % TICKETS)).call(Punch(id)).await;
                self.history().end_call(id, result.clone().map(|()| caller.now()));
                result.err()
            }
            // The handlers of letters may exceed the limit, to end a deadlock.
            6 if self.hops_max == 1 => {
                let activity = caller.admin().with_timeout(timeout).activity(self.shard(office)).await;
                let is_bounded =
                    activity.iter().all(|shard| shard.longest_queue_bytes < self.queue_bytes_max + HANDLER_BYTES_MAX);
                require(
                    is_bounded,
                    "queues_are_bounded",
                    format_args!("the limit is {}: {activity:?}", self.queue_bytes_max),
                )?;
                activity.err()
            }
            _ => {
                let length = self.history().length(office);
                let answer = entities.entity::<Office>(key_of(office)).ask(GetJournal).await;
                answer.iter().try_for_each(|journal| self.history().record_read(office, length, journal))?;
                answer.err()
            }
        };
        let Some(error) = error.filter(|error| !matches!(error, EntityError::QueueFull { .. })) else { return Ok(()) };
        require(!self.only_moves, "a_move_fails_no_call", format_args!("{error}"))?;
        let is_explained = matches!(
            error,
            EntityError::TimedOut { .. }
                | EntityError::NoShards { .. }
                | EntityError::HostStopped { .. }
                | EntityError::DiskFull { .. }
        );
        Ok(require(is_explained, "a_fault_explains_each_error", format_args!("{error}"))?)
    }

    fn shard(&self, address: u64) -> u32 {
        shard_of(&key_of(address), self.shards)
    }

    /// Calls the office at which the routes begin. Returns the error of the call, if it has failed.
    async fn dispatch(
        &self,
        caller: &Caller,
        timeout: Duration,
        routes: Vec<Vec<u64>>,
        delay: Option<Duration>,
    ) -> Result<Option<EntityError>, Box<dyn Error>> {
        let (office, id) = (routes[0][0], self.history().begin_call(routes.clone()));
        let length = self.history().length(office);
        let result =
            caller.with_timeout(timeout).entity::<Office>(key_of(office)).call(Dispatch { id, routes, delay }).await;
        self.history().end_call(id, result.clone().map(|_| caller.now()));
        if let Ok(place) = result {
            require(
                place > length,
                "linearizable_call",
                format_args!("office {office} had {length} calls before its number {place}"),
            )?;
            self.history().record_place(office, place, id)?;
        }
        Ok(result.err())
    }

    async fn audit(&self, caller: &Caller) -> CheckResult {
        let (entities, deadline) = (caller.with_timeout(PATIENCE), caller.now() + PATIENCE);
        for key in (0..OFFICES).map(key_of) {
            while entities.entity::<Office>(&key).ask(CountTimers).await?
                + entities.entity::<Ticket>(&key).ask(CountTimers).await?
                > 0
            {
                require(caller.now() < deadline, "alarm_ends", format_args!("a timer of {key} does not fire"))?;
                caller.sleep(POLL_INTERVAL).await;
            }
        }
        caller.admin().wait_until_delivered().await?;
        let offices = (0..OFFICES).map(|address| entities.entity::<Office>(key_of(address)).ask(GetJournal));
        let relays = (OFFICES..ADDRESSES).map(|address| entities.entity::<Relay>(key_of(address)).ask(GetJournal));
        let journals = try_join_all(offices.chain(relays)).await?;
        self.history().audit(&journals, caller.restored_from())?;

        let used = journals
            .iter()
            .filter(|journal| journal.calls.len() + journal.tickets.len() + journal.received.len() > 0)
            .count() as u64;
        let shards = try_join_all((0..self.shards).map(|shard| caller.admin().activity(shard))).await?;
        let stored: u64 = shards.iter().map(|shard| shard.entities).sum();
        Ok(require(
            stored == used,
            "only_used_entities_exist",
            format_args!("{stored} entities exist in place of {used}"),
        )?)
    }

    /// Checks that calls, reads and letters go on while the directory is down, or a shard for which a letter waits.
    async fn check_stalled_group(&self, caller: &Caller) -> CheckResult {
        let [from, to, other] = [(); 3].map(|()| caller.between(0..=OFFICES - 1));
        let (invariant, group, receivers) = if [from, to].iter().all(|office| self.shard(*office) != self.shard(other))
        {
            (
                "only_messages_to_a_down_shard_wait",
                caller.admin().shards()[self.shard(other) as usize].group,
                vec![other, to],
            )
        } else {
            ("requests_need_no_directory", caller.admin().directory().group(), vec![to])
        };
        let receiver = caller.with_timeout(PATIENCE).entity::<Office>(key_of(to));
        let before = receiver.ask(GetJournal).await?.received;
        caller.stall(Some(group));
        caller.sleep(Duration::from_secs(1)).await;
        for to in receivers {
            let error = self.dispatch(caller, PATIENCE, vec![vec![from, to]], None).await?;
            require(error.is_none(), invariant, format_args!("group {group} is down, and a call fails: {error:?}"))?;
            caller.sleep(POLL_INTERVAL).await;
        }
        let deadline = caller.now() + PATIENCE;
        while !receiver.ask(GetJournal).await.is_ok_and(|journal| journal.received != before) {
            require(
                caller.now() < deadline,
                invariant,
                format_args!("group {group} is down, and office {to} gets no letter"),
            )?;
            caller.sleep(POLL_INTERVAL).await;
        }
        caller.stall(None);
        Ok(())
    }
}
