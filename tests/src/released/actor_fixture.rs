//! One host with a [`Shop`]: writes its data, and checks that a later build continues where that data ends.

use std::collections::BTreeMap;
use std::io::Read;
use std::time::SystemTime;

use actix::{Actor, Context, Handler};
use futures_util::{StreamExt, TryStreamExt};
use raft_actor::RaftHost;
use raft_actor::backup::NewCluster;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::Disks;
use super::client_answers::WAIT_MAX;
use super::data_dir_contents::DATA;
use super::grown_cluster_fixtures::{restore_backup_as, save_backup};
use super::shop::{AskJournal, JournalLine, NewsAfter, NoteMail, Publish, SendMail, SetTimers, Shop, worker_step};

/// A delay that ends while the data is written.
const SHORT_MS: u64 = 50;
/// A delay that is still running when the snapshot is taken, or the host stops. On a slow machine it may not be, and the
/// checks hold either way.
const LONG_MS: u64 = 1_500;

/// How the data of a replicated actor is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ActorScenario {
    /// Everything is in the log.
    Log,
    /// A snapshot has pending timers and claimed messages, and the log after it finishes them.
    Snapshot,
    /// The same state was restored from a backup as by `raftctl`, so the indexes have a gap.
    Restored,
}

impl ActorScenario {
    /// All scenarios for which data directories are written.
    pub const ALL: [Self; 3] = [Self::Log, Self::Snapshot, Self::Restored];

    /// Returns the name of the scenario's files, without `.pack` and `.json`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Log => "actor_log",
            Self::Snapshot => "actor_snapshot",
            Self::Restored => "actor_restored",
        }
    }

    /// Writes new data with this build. Returns the disk, and what the clients know of it.
    ///
    /// # Panics
    /// If a request fails.
    pub async fn write(self) -> (Disks, ActorView) {
        let mut disk = SimDisk::new(1);
        let mut shop = RunningShop::start(&disk, ActorView::default()).await;
        shop.begin_work().await;
        match self {
            Self::Log => {}
            Self::Snapshot => drop(shop.raft.snapshot().await.expect("there is space")),
            Self::Restored => {
                let mut bytes = Vec::new();
                shop.raft.admin().backup().await.expect("it serves").read_to_end(&mut bytes).expect("it can be read");
                // Only the positions that the new cluster gives out have to stay valid.
                let view = ActorView { positions: Vec::new(), ..shop.stop().await };
                save_backup(&disk, &bytes);
                disk = restore_backup_as(&disk, &NewCluster::of(1).at(SystemTime::now()));
                shop = RunningShop::start(&disk, view).await;
            }
        }
        shop.continue_work().await;
        (Disks::from([(1, disk)]), shop.stop().await)
    }
}

/// The state of a replicated actor, as its clients saw it before its host stopped.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ActorView {
    journal: Vec<JournalLine>,
    /// The name and the deadline in milliseconds of each pending timer.
    timers: Vec<(String, u64)>,
    /// Each pending message by its id, with the number of its attempts.
    mail: BTreeMap<u64, (String, u32)>,
    /// The highest id that a message has got.
    last_mail_id: u64,
    /// The lowest index from which on the feed has all events.
    oldest: u64,
    /// The events from there on, with their indexes.
    news: Vec<(u64, String)>,
    /// Indexes that clients were given, and from which they may follow the feed.
    positions: Vec<u64>,
}

impl ActorView {
    /// Starts a host on `disk`, and checks that it has this state and finishes what is pending. Then writes more, and
    /// returns the new state.
    ///
    /// # Panics
    /// If the state differs, or a request fails.
    pub async fn check_and_continue(self, disk: &SimDisk) -> Self {
        let mut shop = RunningShop::start(disk, self).await;
        shop.check_journal_and_timers().await;
        shop.check_feed().await;
        shop.check_outbox().await;
        shop.begin_work().await;
        shop.stop().await
    }
}

struct RunningShop {
    raft: RaftHandle<Shop>,
    view: ActorView,
}

impl RunningShop {
    async fn start(disk: &SimDisk, view: ActorView) -> Self {
        let builder = RaftHost::builder().node(1).cluster("released").disk(disk.process()).data_dir(DATA);
        let builder = builder.log_segment_bytes(16 << 10).transport(LocalNetwork::default().transport(1));
        let raft = builder.peers([(1, "local:1")]).found_if_empty().start(Shop::new()).await.expect("the host starts");
        Self { raft: raft.with_timeout(WAIT_MAX), view }
    }

    /// Fills the outbox and the feed beyond their limits, and lets a claim end. Leaves timers and messages pending.
    async fn begin_work(&mut self) {
        self.send(8).await;
        self.publish([3, 1, 4, 1, 3]).await;
        let first = self.step(None, Some(SHORT_MS)).await;
        self.pass_time().await;
        self.step(None, Some(LONG_MS)).await;
        // The first worker answers late, with a failure and then with a success.
        self.step(first.map(|(id, attempt)| (id, attempt, Some(SHORT_MS))), None).await;
        self.step(first.map(|(id, attempt)| (id, attempt, None)), None).await;
        self.leave_work_pending().await;
    }

    /// Lets the pending work become due, and lets a message fail slowly.
    async fn continue_work(&mut self) {
        self.await_timers().await;
        self.pass_time().await;
        self.publish([1, 2]).await;
        let mut claimed = self.step(None, Some(SHORT_MS)).await;
        for _ in 0..2 {
            self.pass_time().await;
            claimed = self.step(claimed.map(|(id, attempt)| (id, attempt, Some(SHORT_MS))), Some(SHORT_MS)).await;
        }
        self.step(claimed.map(|(id, attempt)| (id, attempt, None)), None).await;
        // No worker has made this attempt.
        self.step(Some((self.view.last_mail_id, 9, None)), None).await;
        self.send(3).await;
        self.leave_work_pending().await;
    }

    /// Afterwards timers are set, one message waits for its next attempt, one is claimed, and the others are ready.
    async fn leave_work_pending(&mut self) {
        let failed = self.step(None, Some(LONG_MS)).await;
        self.step(failed.map(|(id, attempt)| (id, attempt, Some(LONG_MS))), Some(LONG_MS)).await;
        self.raft.call(SetTimers(LONG_MS)).await.expect("it is applied");
    }

    async fn send(&mut self, count: u64) {
        for (id, text) in self.raft.call(SendMail(count)).await.expect("it is applied") {
            assert!(id > self.view.last_mail_id, "{text} has the id {id}, after {}", self.view.last_mail_id);
            self.view.last_mail_id = id;
            self.view.mail.insert(id, (text, 0));
        }
    }

    async fn publish(&mut self, counts: impl IntoIterator<Item = u64>) {
        for count in counts {
            self.view.positions.push(self.raft.call_stamped(Publish(count)).await.expect("it is applied").index.get());
        }
    }

    /// Acts as a worker. Returns the id and the attempt of the message that it has claimed.
    async fn step(&mut self, finished: Option<(u64, u32, Option<u64>)>, claim_ms: Option<u64>) -> Option<(u64, u32)> {
        let claimed = self.raft.call(worker_step(finished, claim_ms)).await.expect("it is applied");
        self.raft.call(NoteMail).await.expect("it is applied");
        if let Some((id, attempt, None)) = finished
            && self.view.mail.get(&id).is_some_and(|(_, attempts)| attempt <= *attempts)
        {
            self.view.mail.remove(&id);
        }
        let Delivery { id, attempt, message, .. } = claimed?;
        self.view.mail.insert(id, (message, attempt));
        Some((id, attempt))
    }

    /// Waits for timers that outlast a short claim or delay.
    async fn pass_time(&self) {
        self.raft.call(SetTimers(2 * SHORT_MS)).await.expect("it is applied");
        self.await_timers().await;
        self.raft.call(NoteMail).await.expect("it is applied");
    }

    /// Returns the journal as soon as no timer is pending.
    async fn await_timers(&self) -> Vec<JournalLine> {
        let fired = self.raft.ask_until(AskJournal, |(_, timers)| timers.is_empty());
        timeout(WAIT_MAX, fired).await.expect("the timers fire").expect("it is answered").0
    }

    /// Returns the oldest index of the feed, and the events from there on.
    async fn read_feed(&self) -> (u64, Vec<(u64, String)>) {
        let page = async |after| self.raft.ask(NewsAfter(after)).await.expect("it is answered").into_events();
        let oldest = page(LogIndex::ZERO).await.expect_err("the feed has forgotten its first events").oldest;
        let events = page(oldest.prev()).await.expect("the feed has the others");
        (oldest.get(), events.into_iter().map(|event| (event.index.get(), event.event)).collect())
    }

    async fn stop(mut self) -> ActorView {
        (self.view.oldest, self.view.news) = self.read_feed().await;
        let state = self.raft.ask_stamped(AskJournal).await.expect("it is answered");
        self.view.positions.push(state.index.get());
        (self.view.journal, self.view.timers) = state.value;
        self.raft.shutdown().await;
        self.view
    }

    /// The journal begins as it was recorded. After that, each pending timer fires once, and not before its deadline.
    async fn check_journal_and_timers(&self) {
        let mut journal = self.await_timers().await;
        let later = journal.split_off(self.view.journal.len().min(journal.len()));
        for (found, recorded) in journal.iter().zip(&self.view.journal) {
            assert_eq!(found, recorded, "this build applies the log differently");
        }
        assert_eq!((journal.len(), later.len()), (self.view.journal.len(), self.view.timers.len()), "{later:?}");
        for (name, deadline_ms) in &self.view.timers {
            let has_fired = later.iter().any(|(_, time_ms, text)| text == name && time_ms >= deadline_ms);
            assert!(has_fired, "{name} was due at {deadline_ms} ms: {later:?}");
        }
    }

    /// A consumer at each position gets the events that it lacks and then a new one, unless the feed has forgotten some.
    async fn check_feed(&mut self) {
        assert_eq!(self.read_feed().await, (self.view.oldest, self.view.news.clone()));
        let positions = self.view.positions.clone();
        self.publish([1]).await;
        let (oldest, news) = self.read_feed().await;
        // The full feed has made room for the new event by forgetting one.
        assert!(oldest <= self.view.news[0].0 + 1, "the feed begins at {oldest}: {news:?}");
        for position in positions {
            let lacking: Vec<_> = news.iter().filter(|(index, _)| *index > position).cloned().collect();
            let events = self.raft.follow(LogIndex::new(position), NewsAfter).take(lacking.len());
            let events = events.map_ok(|event| (event.index.get(), event.event)).try_collect::<Vec<_>>();
            match timeout(WAIT_MAX, events).await.expect("the events arrive") {
                Ok(events) => assert_eq!((events, position + 1 >= oldest), (lacking, true), "after {position}"),
                Err(FollowError::Compacted(_)) if position + 1 < oldest => {}
                Err(error) => panic!("cannot follow from {position}: {error}"),
            }
        }
    }

    /// A worker gets exactly the pending messages, with their ids, and their attempts go on counting.
    async fn check_outbox(&mut self) {
        let (sender, mut deliveries) = mpsc::unbounded_channel();
        let delivering = actix::spawn(self.raft.deliver(Worker(sender).start().recipient()));
        let emptied = self.raft.ask_until(AskOutbox::<String>::default(), |status| status.pending == 0);
        timeout(WAIT_MAX, emptied).await.expect("the messages are delivered").expect("it is answered");
        delivering.abort();
        // On a slow machine, a claim may end and its message come again.
        let mut first_deliveries = BTreeMap::new();
        while let Ok(Delivery { id, attempt, message, .. }) = deliveries.try_recv() {
            first_deliveries.entry(id).or_insert((message, attempt - 1));
        }
        assert_eq!(first_deliveries, std::mem::take(&mut self.view.mail));
    }
}

/// Passes each delivery on, and reports a success.
struct Worker(mpsc::UnboundedSender<Delivery<String>>);

impl Actor for Worker {
    type Context = Context<Self>;
}

impl Handler<Delivery<String>> for Worker {
    type Result = Result<(), Retry>;

    fn handle(&mut self, delivery: Delivery<String>, _: &mut Context<Self>) -> Self::Result {
        self.0.send(delivery).map_err(|_| Retry)
    }
}
