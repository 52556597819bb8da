//! Handlers get the date and random numbers from the log.

#![expect(
    clippy::disallowed_methods,
    reason = "these tests sleep in virtual time, and compare with the machine's date"
)]

mod clocks;
mod foundings;
mod stored;
mod timers;
mod upgrades;
mod wrong_leaders;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Waker;
use std::time::{Duration, SystemTime};

use futures_util::future::join_all;
use raft_actor::Placement;
use raft_actor::consensus::Time;
use raft_actor::internal::clock::{Clock, SimulatedWork, TimeSource};
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::support::{LONG_TIMEOUT, gauge, in_virtual_time, local_peers};
use raft_test_support::warnings::Warnings;

const DAY: Duration = Duration::from_secs(86_400);
const YEAR: Duration = Duration::from_secs(365 * 86_400);
/// Virtual time in which a group does all that it wants to.
const SETTLING: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Ticket {
    index: u64,
    date: SystemTime,
    number: u64,
}

impl Ticket {
    fn draw(ctx: &mut ApplyContext<'_>) -> Self {
        Self { index: ctx.index().get(), date: ctx.now(), number: ctx.random().u64() }
    }
}

#[replicated(date_and_random)]
#[derive(Default)]
struct Lottery {
    tickets: Vec<Ticket>,
    timers: Timers<lottery::Sell>,
}

#[handlers]
impl Lottery {
    /// Panics unless the number is a multiple of `one_in`.
    fn sell(&mut self, one_in: u64, ctx: &mut ApplyContext<'_>) -> Ticket {
        let ticket = Ticket::draw(ctx);
        assert!(ticket.number.is_multiple_of(one_in), "a blank");
        self.tickets.push(ticket);
        ticket
    }

    fn sell_later(&mut self, one_in: u64, ctx: &mut ApplyContext<'_>) {
        self.timers.set(lottery::Sell { one_in }, Duration::from_secs(1), ctx);
    }

    fn tickets(&self) -> Vec<Ticket> {
        self.tickets.clone()
    }
}

/// A clock whose calendar a test can set ahead.
struct Calendar {
    clock: Clock,
    ahead_s: AtomicU64,
}

impl Calendar {
    fn set_ahead(&self, by: Duration) {
        self.ahead_s.store(by.as_secs(), Ordering::Relaxed);
    }

    fn date(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + self.calendar_since_1970()
    }

    #[track_caller]
    fn assert_shows(&self, ticket: Ticket) {
        let difference = self.date().duration_since(ticket.date).unwrap_or_else(|early| early.duration());
        assert!(difference < DAY / 2, "{ticket:?} at {:?}", self.date());
    }
}

impl TimeSource for Calendar {
    fn now(&self) -> Time {
        self.clock.now()
    }

    fn wake_at(&self, time: Time, waker: &Waker) {
        let clock = self.clock.clone();
        let waker = waker.clone();
        actix_rt::spawn(async move {
            clock.sleep_until(time).await;
            waker.wake();
        });
    }

    /// So other entries can overtake a rehearsal.
    fn duration_of(&self, work: SimulatedWork) -> Duration {
        if matches!(work, SimulatedWork::Apply { .. }) { Duration::from_millis(3) } else { Duration::ZERO }
    }

    fn calendar_since_1970(&self) -> Duration {
        YEAR * 57 + Duration::from_secs(self.ahead_s.load(Ordering::Relaxed)) + self.now().since(Time::ZERO)
    }
}

/// Three hosts on this thread, each with a calendar of its own.
struct Site {
    network: LocalNetwork,
    disks: [SimDisk; 3],
    calendars: [Arc<Calendar>; 3],
}

impl Site {
    fn new() -> Self {
        let calendars = [(); 3].map(|()| Arc::new(Calendar { clock: Clock::start(), ahead_s: AtomicU64::new(0) }));
        Self { network: LocalNetwork::default(), disks: [1, 2, 3].map(SimDisk::new), calendars }
    }

    fn host(&self, id: u64) -> HostBuilder {
        let at = id as usize - 1;
        let host = RaftHost::builder()
            .node(id)
            .transport(self.network.transport(id))
            .peers(local_peers(1..=3))
            .found_if_empty();
        let host = host.disk(self.disks[at].process()).data_dir("/data").log_segment_bytes(64 << 10);
        host.placement(Placement::current_thread()).clock(Clock::of(Arc::clone(&self.calendars[at]) as _))
    }

    async fn start<S: StateMachine + Default>(
        &self,
        options: impl Fn(HostBuilder) -> HostBuilder,
    ) -> Vec<RaftHandle<S>> {
        join_all((1..=3).map(|id| start(options(self.host(id))))).await
    }
}

async fn start<S: StateMachine + Default>(host: HostBuilder) -> RaftHandle<S> {
    host.start(S::default()).await.expect("it starts").with_timeout(LONG_TIMEOUT)
}

async fn stop<S: StateMachine>(members: Vec<RaftHandle<S>>) {
    join_all(members.iter().map(|member| member.shutdown())).await;
}

async fn let_lead<S: StateMachine>(member: &RaftHandle<S>) {
    sleep(SETTLING).await;
    member.admin().transfer_leadership(member.status().node_id).await.expect("it is up to date");
}

#[test]
fn members_rehearsals_and_replays_get_the_same_values() {
    in_virtual_time(async {
        let site = Site::new();
        let members = site.start::<Lottery>(|host| host).await;
        // If a rehearsal drew other numbers, a blank would halt the members.
        let first = join_all((0..40).map(|_| members[0].sell(2))).await;
        let mut sold = Vec::from_iter(first.into_iter().flatten());
        assert!((1..40).contains(&sold.len()), "{sold:?}");
        // This member replays from a snapshot that follows the entry of the date.
        members[1].snapshot().await.unwrap();
        sold.push(members[1].sell(1).await.unwrap());
        members[2].sell_later(1).await.unwrap();
        sleep(SETTLING).await;

        let tickets = members[0].tickets().await.unwrap();
        assert!(tickets.len() == sold.len() + 1 && sold.iter().all(|ticket| tickets.contains(ticket)));
        assert_eq!(BTreeSet::from_iter(tickets.iter().map(|ticket| ticket.number)).len(), tickets.len());
        tickets.iter().for_each(|ticket| site.calendars[0].assert_shows(*ticket));
        stop(members).await;
        for member in &site.start::<Lottery>(|host| host).await {
            assert_eq!(member.tickets().await.unwrap(), tickets);
        }
    });
}

#[test]
fn future_date_stands_still_until_it_is_set_back() {
    let warnings = Warnings::default();
    let _guard = tracing::subscriber::set_default(warnings.clone());
    in_virtual_time(async {
        let site = Site::new();
        let [wrong, right, also_wrong] = &site.calendars;
        wrong.set_ahead(YEAR);
        also_wrong.set_ahead(YEAR);
        let members = site.start::<Lottery>(|host| host).await;
        let_lead(&members[0]).await;
        let ahead = members[0].sell(1).await.unwrap();
        wrong.assert_shows(ahead);

        wrong.set_ahead(Duration::ZERO);
        also_wrong.set_ahead(Duration::ZERO);
        sleep(SETTLING).await;
        let_lead(&members[1]).await;
        let frozen = members[1].sell(1).await.unwrap();
        assert!(frozen.date >= ahead.date);
        assert!(gauge(&members[1].admin(), "raft_date_ahead_seconds") > (YEAR - DAY).as_secs());
        assert!(warnings.0.lock().unwrap().iter().any(|warning| warning.contains("set_date_back")));
        stop(members).await;

        for outside_its_day in [right.date() - DAY * 2, right.date() + DAY] {
            let members = site.start::<Lottery>(|host| host.set_date_back(outside_its_day)).await;
            assert_eq!(members[0].sell(1).await.unwrap().date, frozen.date);
            stop(members).await;
        }

        // The group gets no command while the option is set.
        let present = right.date() - Duration::from_secs(1);
        let members = site.start::<Lottery>(|host| host.set_date_back(present)).await;
        sleep(SETTLING).await;
        stop(members).await;
        let members = site.start::<Lottery>(|host| host).await;
        right.assert_shows(members[0].sell(1).await.unwrap());
        assert_eq!(gauge(&members[0].admin(), "raft_date_ahead_seconds"), 0);
    });
}

#[test]
fn date_of_an_abandoned_rehearsal_is_written_again() {
    in_virtual_time(async {
        let site = Site::new();
        let members = site.start::<Lottery>(|host| host).await;
        members[0].sell_later(u64::MAX).await.unwrap();
        site.calendars.iter().for_each(|calendar| calendar.set_ahead(DAY));
        // The timer is the first to need the new date, and panics.
        sleep(Duration::from_secs(2)).await;
        site.calendars[0].assert_shows(members[0].sell(1).await.unwrap());
    });
}

#[test]
fn first_state_of_the_leader_counts_beside_the_date() {
    in_virtual_time(async {
        let site = Site::new();
        let own = |id| Ticket { index: 0, date: SystemTime::UNIX_EPOCH, number: id };
        let start = async |id| {
            let first = Lottery { tickets: vec![own(id)], ..Lottery::default() };
            site.host(id).allow_mixed_builds().executable(id).start(first).await.unwrap().with_timeout(LONG_TIMEOUT)
        };
        let members = join_all((1..=3).map(start)).await;
        let sold = members[0].sell(1).await.unwrap();
        let leader = members[0].status().leader_id.unwrap();
        for member in &members {
            assert_eq!(member.tickets().await.unwrap(), [own(leader.get()), sold]);
        }
    });
}

mod undeclared {
    use super::*;

    #[replicated]
    #[derive(Default)]
    struct Forgetful;

    #[handlers]
    impl Forgetful {
        fn draw(&mut self, ctx: &mut ApplyContext<'_>) -> Ticket {
            Ticket::draw(ctx)
        }
    }

    /// The compiler warns if the handler itself asks.
    #[expect(deprecated)]
    mod direct {
        use super::*;

        #[replicated]
        struct Hasty;

        #[handlers]
        impl Hasty {
            fn today(&mut self, ctx: &mut ApplyContext<'_>) -> SystemTime {
                ctx.now()
            }
        }
    }

    #[test]
    fn call_fails_and_the_log_names_the_option() {
        let warnings = Warnings::default();
        let _guard = tracing::subscriber::set_default(warnings.clone());
        in_virtual_time(async {
            let members = Site::new().start::<Forgetful>(|host| host).await;
            members[0].draw().await.expect_err("it has no date");
        });
        assert!(warnings.0.lock().unwrap().iter().any(|warning| warning.contains("#[replicated(date_and_random)]")));
    }
}
