//! The requests of `--entities`, amid the faults and after them.

use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::{join, try_join_all};
use futures_util::{StreamExt, TryStreamExt};
use raft_actor::internal::remote::HOLD_MAX;
use raft_actor_entities::prelude::*;
use raft_actor_entities::shard_of;
use raft_actor_entities::sim::{CheckResult, EntityWorkload, SimCaller};

use super::history::{History, require};
use super::post::{ADDRESSES, Build, CountTimers, Dispatch, GetJournal, OFFICES, Punch, key_of};
use super::tickets::TICKETS;
use super::trouble::Trouble;

/// How long a request or a timer may take after the faults.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone)]
pub(super) struct Clients {
    pub(super) shards: u32,
    pub(super) queue_bytes_max: u64,
    /// Maximum number of letters on a route. With one, only calls and timers send.
    pub(super) hops_max: u64,
    /// Whether moves are the only faults.
    pub(super) only_moves: bool,
    pub(super) trouble: Trouble,
    pub(super) history: Arc<Mutex<History>>,
}

impl<B: Build> EntityWorkload<B> for Clients {
    async fn request(&self, caller: &SimCaller<B>) -> CheckResult {
        // A host that is removed while the shards are founded never learns where they are.
        let shards = caller.admin().shards();
        if self.only_moves && (shards.is_empty() || shards.iter().any(|shard| shard.members.is_empty())) {
            return Ok(());
        }
        // Requests at the same moment travel in one batch.
        let burst = if caller.between(0..=9) == 0 { 4 } else { 1 };
        try_join_all((0..burst).map(|_| self.send_random_request(caller))).await.map(drop)
    }

    async fn settle(&self, caller: &SimCaller<B>) -> CheckResult {
        self.end_trouble(caller).await
    }

    async fn check(&self, caller: &SimCaller<B>) -> CheckResult {
        self.audit(caller).await?;
        if caller.restored_from().is_none() {
            self.check_stalled_group(caller).await?;
            self.check_wake_up(caller).await?;
            self.audit(caller).await?;
        }
        Ok(())
    }
}

impl Clients {
    pub(super) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn send_random_request<B: Build>(&self, caller: &SimCaller<B>) -> CheckResult {
        let timeout = Duration::from_millis(if self.only_moves { 5_000 } else { caller.between(50..=2_500) });
        let entities = caller.with_timeout(timeout);
        let office = caller.between(0..=OFFICES - 1);
        let error = match caller.between(0..=11) {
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
            5 | 10 => {
                let id = self.history().begin_call(Vec::new());
                let result = entities.entity::<B::Ticket>(key_of(office % TICKETS)).call(Punch(id)).await;
                self.history().end_call(id, result.clone().map(|_| caller.now()));
                match (&result, caller.between(0..=3)) {
                    _ if self.trouble == Trouble::OldRules => {}
                    (Ok(punch), 0) => self.follow(caller, office % TICKETS, *punch).await?,
                    (_, 1) => self.work(caller, office % TICKETS).await,
                    _ => {}
                }
                result.err()
            }
            6 => {
                let activity = caller.admin().with_timeout(timeout).activity(self.shard(office)).await;
                activity.iter().try_for_each(|shard| self.check_ceiling(shard.waiting_messages))?;
                activity.err()
            }
            7 => self.scan(&entities, caller.between(1..=3) as u32).await?,
            11 => return self.make_trouble(caller, office).await,
            _ => {
                let length = self.history().length(office);
                let answer = entities.entity::<B::Office>(key_of(office)).ask(GetJournal).await;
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

    /// Scans the offices, which are never deleted. Returns the error of the scan, if it has failed.
    async fn scan<B: Build>(
        &self,
        entities: &Entities<B>,
        page_size: u32,
    ) -> Result<Option<EntityError>, Box<dyn Error>> {
        let mut lengths = Vec::from_iter((0..OFFICES).map(|office| Some(self.history().length(office))));
        let mut offices = entities.scan::<B::Office>().page_size(page_size).ask(GetJournal);
        while let Some(next) = offices.next().await {
            let (key, journal) = match next {
                Ok(entry) => entry,
                Err(error) => return Ok(Some(error)),
            };
            let office = (0..OFFICES).find(|office| key_of(*office) == key).ok_or("the key is unknown")?;
            let length = lengths[office as usize].take().ok_or("an office appears twice, although none is deleted")?;
            self.history().record_read(office, length, &journal)?;
        }
        let missed = lengths.iter().position(|length| length.is_some_and(|length| length > 0));
        Ok(require(missed.is_none(), "scan_misses_no_entity", format_args!("office {missed:?} is missing"))
            .map(|()| None)?)
    }

    /// Checks that a call wakes a waiting read of its entity, long before that would be renewed.
    async fn check_wake_up<B: Build>(&self, caller: &SimCaller<B>) -> CheckResult {
        let number = caller.between(0..=OFFICES - 1);
        let office = caller.with_timeout(PATIENCE).entity::<B::Office>(key_of(number));
        let before = office.ask(GetJournal).await?.calls.len();
        let (woken, called) = join(
            async { office.ask_until(GetJournal, |journal| journal.calls.len() > before).await.map(|_| caller.now()) },
            async {
                caller.sleep(POLL_INTERVAL).await;
                self.dispatch(caller, PATIENCE, vec![vec![number]], None).await.map(|_| caller.now())
            },
        )
        .await;
        let delay = woken?.saturating_sub(called?);
        Ok(require(
            delay < HOLD_MAX / 2,
            "a_call_wakes_its_followers",
            format_args!("it takes {delay:?} at office {number}"),
        )?)
    }

    pub(super) fn shard(&self, address: u64) -> u32 {
        shard_of(&key_of(address), self.shards)
    }

    /// Calls the office at which the routes begin. Returns the error of the call, if it has failed.
    async fn dispatch<B: Build>(
        &self,
        caller: &SimCaller<B>,
        timeout: Duration,
        routes: Vec<Vec<u64>>,
        delay: Option<Duration>,
    ) -> Result<Option<EntityError>, Box<dyn Error>> {
        let office = routes[0][0];
        let id = self.history().begin_call(routes.clone());
        let length = self.history().length(office);
        let result =
            caller.with_timeout(timeout).entity::<B::Office>(key_of(office)).call(Dispatch { id, routes, delay }).await;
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

    async fn audit<B: Build>(&self, caller: &SimCaller<B>) -> CheckResult {
        let entities = caller.with_timeout(PATIENCE);
        let deadline = caller.now() + PATIENCE;
        for key in (0..OFFICES).map(key_of) {
            while entities.entity::<B::Office>(&key).ask(CountTimers).await?
                + entities.entity::<B::Ticket>(&key).ask(CountTimers).await?
                > 0
            {
                require(caller.now() < deadline, "alarm_ends", format_args!("a timer of {key} does not fire"))?;
                caller.sleep(POLL_INTERVAL).await;
            }
        }
        caller.admin().wait_until_delivered().await?;
        let offices = (0..OFFICES).map(|address| entities.entity::<B::Office>(key_of(address)).ask(GetJournal));
        let relays = (OFFICES..ADDRESSES).map(|address| entities.entity::<B::Relay>(key_of(address)).ask(GetJournal));
        let journals = try_join_all(offices.chain(relays)).await?;
        self.history().audit(&journals, caller.restored_from())?;
        self.finish_jobs(caller).await?;
        if self.trouble != Trouble::OldRules {
            self.history().audit_jobs(&journals)?;
        }

        let used = journals.iter().filter(|journal| journal.is_used()).count() as u64;
        let shards = try_join_all((0..self.shards).map(|shard| caller.admin().activity(shard))).await?;
        let smudged: u64 = journals.iter().map(|journal| journal.smudged).sum();
        let kept: u64 = shards.iter().map(|shard| shard.set_aside_messages).sum();
        require(
            kept == smudged,
            "unreadable_messages_are_kept",
            format_args!("{kept} are set aside in place of {smudged}"),
        )?;
        let listed = [
            entities.scan::<B::Office>().keys(),
            entities.scan::<B::Relay>().keys(),
            entities.scan::<B::Ticket>().keys(),
        ];
        let listed: Vec<String> = futures_util::stream::iter(listed).flatten().try_collect().await?;
        require(listed.len() as u64 == used, "scan_misses_no_entity", format_args!("{listed:?} are listed of {used}"))?;
        let stored: u64 = shards.iter().map(|shard| shard.entities).sum();
        Ok(require(
            stored == used,
            "only_used_entities_exist",
            format_args!("{stored} entities exist in place of {used}"),
        )?)
    }

    /// Checks that calls, reads and letters go on while the directory is down, or a shard for which a letter waits.
    async fn check_stalled_group<B: Build>(&self, caller: &SimCaller<B>) -> CheckResult {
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
        let receiver = caller.with_timeout(PATIENCE).entity::<B::Office>(key_of(to));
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
