//! An actor with timers at dates, on [three hosts](super::three_hosts): as one group, and as entities. Released builds have written data
//! with these types and calls, so they must never change.
//!
//! Host 2 has a snapshot with the first loans, and the other hosts replay their logs. Dates differ from run to run, so the disk of
//! host 1 has a file with what the writing build has answered.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::task::Waker;
use std::time::{Duration, SystemTime};

use futures_util::future::join_all;
use raft_actor::date_and_random::{DateAndRandom, DateTimers};
use raft_actor::internal::clock::{Clock, SimulatedWork, TimeSource};
use raft_actor_core::Time;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{EntityHost, EntityRef};
use raft_test_clusters::eventually_async;
use serde::{Deserialize, Serialize};

use super::Disks;
use super::client_answers::WAIT_MAX;
use super::disk_archive::write_file;
use super::shared_groups_fixture::HOSTS;
use super::three_hosts::{Ending, ThreeHosts, reader_of};

const ANSWERS_FILE: &str = "/answers/date_timers.json";
const BRANCHES: [&str; 4] = ["north", "east", "south", "west"];
/// The years after 1970 in which the books of a reader are due. The first is over, and the second is over by the [`LateClock`].
const DUE_YEARS: [u32; 3] = [1, 200, 400];
const LATE_YEAR: u32 = 300;
const YEAR: Duration = Duration::from_secs(365 * 86_400);

#[replicated(date_timers)]
#[derive(Default)]
struct Loans {
    lent: BTreeMap<String, SystemTime>,
    recalls: DateTimers<loans::Recall>,
    recalled: Vec<String>,
}

#[handlers]
impl Loans {
    fn lend(&mut self, book: String, year: u32, ctx: &mut ApplyContext<'_>) -> SystemTime {
        self.recalls.set(loans::Recall { book: book.clone() }, SystemTime::UNIX_EPOCH + YEAR * year);
        self.lent.insert(book, ctx.now());
        ctx.now()
    }

    fn recall(&mut self, book: String) {
        self.recalled.push(book);
    }

    fn view(&self) -> LoansView {
        let due = self.recalls.iter().map(|(recall, date)| (recall.book.clone(), date)).collect();
        LoansView { lent: self.lent.clone(), due, recalled: self.recalled.clone() }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct LoansView {
    lent: BTreeMap<String, SystemTime>,
    due: Vec<(String, SystemTime)>,
    recalled: Vec<String>,
}

#[sharded]
struct Library {
    branch: Loans,
}

/// The machine's clock, with a calendar that begins in [`LATE_YEAR`].
struct LateClock(Clock);

impl TimeSource for LateClock {
    fn now(&self) -> Time {
        self.0.now()
    }

    fn wake_at(&self, time: Time, waker: &Waker) {
        let clock = self.0.clone();
        let waker = waker.clone();
        tokio::spawn(async move {
            clock.sleep_until(time).await;
            waker.wake();
        });
    }

    fn duration_of(&self, _: SimulatedWork) -> Duration {
        Duration::ZERO
    }

    fn calendar_since_1970(&self) -> Duration {
        YEAR * LATE_YEAR + self.now().since(Time::ZERO)
    }
}

/// How the hosts run the actor.
#[derive(Debug, Clone, Copy)]
pub enum LoansKind {
    /// As one group, without one build at a time.
    Actor,
    /// As entities in two shards.
    Entities,
}

enum Running {
    Actor(Vec<RaftHandle<Loans>>),
    Entities(Vec<EntityHost<Library>>),
}

fn branch(host: &EntityHost<Library>, key: &str) -> EntityRef<Loans> {
    host.entities().with_timeout(WAIT_MAX).entity(key)
}

fn book(reader: &str, year: u32) -> String {
    format!("book {year} of {reader}")
}

impl Running {
    async fn start(kind: LoansKind, builder: impl Fn(u64) -> HostBuilder) -> Self {
        match kind {
            LoansKind::Actor => Self::Actor(ThreeHosts::start(|host| (builder(host), Loans::default())).await),
            LoansKind::Entities => {
                let start = async |host| EntityHost::start(builder(host), EntityOptions::new(2)).await;
                let hosts = join_all(HOSTS.map(start)).await.into_iter().map(|host| host.expect("the host starts"));
                let hosts = Vec::from_iter(hosts);
                hosts[0].admin().wait_until_balanced().await.expect("the shards are founded");
                Self::Entities(hosts)
            }
        }
    }

    /// Lends a book in each branch, with an idempotency key. Returns the responses.
    async fn lend(&self, book: &str, year: u32) -> Vec<SystemTime> {
        match self {
            Self::Actor(nodes) => {
                vec![nodes[0].once(Some(book)).lend(book.into(), year).await.expect("it is answered")]
            }
            Self::Entities(hosts) => {
                let lend = async |key| {
                    let keyed = branch(&hosts[0], key).once(Some(format!("{book} in {key}")));
                    keyed.lend(book.into(), year).await.expect("it is answered")
                };
                join_all(BRANCHES.map(lend)).await
            }
        }
    }

    async fn serve(&self, reader: &str) {
        for year in DUE_YEARS {
            self.lend(&book(reader, year), year).await;
        }
        self.await_recall(&book(reader, DUE_YEARS[0])).await;
    }

    async fn await_recall(&self, book: &String) {
        let is_recalled = async || self.views().await.iter().all(|view| view.recalled.contains(book)).then_some(());
        eventually_async("the timers fire", is_recalled).await;
    }

    /// Returns the state of each branch, as each host answers it.
    async fn views(&self) -> Vec<LoansView> {
        let mut views = Vec::new();
        match self {
            Self::Actor(nodes) => {
                for node in nodes {
                    views.push(node.view().await.expect("it is answered"));
                }
            }
            Self::Entities(hosts) => {
                for branch in hosts.iter().flat_map(|host| BRANCHES.map(|key| branch(host, key))) {
                    views.push(branch.view().await.expect("it is answered"));
                }
            }
        }
        views
    }

    async fn snapshot_on_host_2(&self) {
        let groups = match self {
            Self::Actor(nodes) => vec![nodes[1].admin().clone()],
            Self::Entities(hosts) => Vec::from_iter(hosts[1].admin().host().admins()),
        };
        for group in groups {
            group.with_timeout(WAIT_MAX).read_barrier().await.expect("it has a leader");
            group.with_timeout(WAIT_MAX).snapshot().await.expect("there is space");
        }
    }

    async fn end(self, cluster: &ThreeHosts, ending: Ending) {
        match self {
            Self::Actor(nodes) => cluster.end(ending, nodes.iter().map(RaftHandle::shutdown)).await,
            Self::Entities(hosts) => cluster.end(ending, hosts.iter().map(EntityHost::shutdown)).await,
        }
    }
}

pub(super) async fn write(kind: LoansKind) -> Disks {
    let mut disks = Disks::new();
    for ending in Ending::BOTH {
        let cluster = ThreeHosts::empty();
        let running = Running::start(kind, |host| cluster.mixed_writer(host)).await;
        running.serve("ada").await;
        running.snapshot_on_host_2().await;
        running.serve("bob").await;
        let answers = serde_json::to_vec(&running.views().await).expect("it is JSON");
        running.end(&cluster, ending).await;
        write_file(&cluster.disks[&1], Path::new(ANSWERS_FILE), &answers);
        cluster.add_to(&mut disks, ending);
    }
    disks
}

/// Opens both clusters of a scenario with timers at dates, and opens them again when more of the timers are due.
///
/// # Panics
/// If a state or a response differs from that of the writing build, a timer does not fire exactly once, or a request fails.
pub async fn continue_date_timers(disks: &Disks, kind: LoansKind) {
    let executable = reader_of(disks.values());
    for ending in Ending::BOTH {
        let cluster = ThreeHosts::copy_of(disks, ending);
        let answers = cluster.disks[&1].with_durable(Path::new(ANSWERS_FILE), |bytes| serde_json::from_slice(bytes));
        let views: Vec<LoansView> = answers.expect("it was written").expect("it is JSON");
        let running = Running::start(kind, |host| cluster.builder(host, executable)).await;
        assert_eq!(running.views().await, views, "{ending:?}");
        for book in ["ada", "bob"].map(|reader| book(reader, DUE_YEARS[1])) {
            for (repeated, view) in running.lend(&book, DUE_YEARS[1]).await.into_iter().zip(&views) {
                assert_eq!(repeated, view.lent[&book], "{ending:?}: the first response for {book}");
            }
        }
        running.serve("cy").await;
        running.end(&cluster, Ending::Stopped).await;

        let late_clock = || Clock::of(Arc::new(LateClock(Clock::start())));
        let running = Running::start(kind, |host| cluster.builder(host, executable).clock(late_clock())).await;
        let books_of = |year| ["ada", "bob", "cy"].map(|reader| book(reader, year));
        running.await_recall(&book("cy", DUE_YEARS[1])).await;
        for view in running.views().await {
            assert_eq!(view.recalled, [books_of(DUE_YEARS[0]), books_of(DUE_YEARS[1])].concat(), "{ending:?}");
            assert_eq!(Vec::from_iter(view.due.into_iter().map(|(book, _)| book)), books_of(DUE_YEARS[2]));
        }
        running.end(&cluster, Ending::Stopped).await;
    }
}
