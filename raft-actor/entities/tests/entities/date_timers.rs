//! The timers at dates of entities.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures_util::future::try_join_all;
use futures_util::stream;
use raft_actor::internal::clock::Clock;
use raft_actor_entities::EntityHost;
use raft_actor_entities::prelude::*;

use crate::backups::back_up;
use crate::builds::Site;
use crate::date_and_random::Calendar;
use crate::office::{Outcome, PATIENCE, in_time};

const DAY: Duration = Duration::from_secs(86_400);

#[replicated(date_timers)]
#[derive(Default)]
struct Lease {
    ends: DateTimers<lease::End>,
    /// The date of each timer that has fired, and the date that its handler has got.
    ended: Vec<(SystemTime, SystemTime)>,
}

#[handlers]
impl Lease {
    fn end_at(&mut self, date: SystemTime) {
        self.ends.set(lease::End { date }, date);
    }

    fn end(&mut self, date: SystemTime, ctx: &mut ApplyContext<'_>) {
        self.ended.push((date, ctx.now()));
    }

    fn remove(&mut self, ctx: &mut ApplyContext<'_>) {
        ctx.delete();
    }

    fn today(&mut self, ctx: &mut ApplyContext<'_>) -> SystemTime {
        ctx.now()
    }

    fn ended(&self) -> Vec<(SystemTime, SystemTime)> {
        self.ended.clone()
    }
}

#[sharded]
struct Leases {
    lease: Lease,
}

async fn start(site: &Site, calendar: &Calendar) -> Outcome<(EntityHost<Leases>, Entities<Leases>)> {
    let builder = site.host(1).clock(Clock::of(std::sync::Arc::new(calendar.clone())));
    let host = EntityHost::<Leases>::start(builder, EntityOptions::new(2)).await?;
    host.admin().wait_until_balanced().await?;
    let leases = host.entities().with_timeout(PATIENCE);
    Ok((host, leases))
}

/// Waits until each entity with an odd key has had the timers of exactly these days, and checks that none was early.
async fn expect_days(leases: &Entities<Leases>, first_day: SystemTime, days: &[u32]) -> Outcome {
    for key in (1..40).step_by(2) {
        let count = days.len();
        let ended =
            in_time(leases.lease(key.to_string()).ask_until(lease::Ended, move |all| all.len() >= count)).await?;
        assert!(ended.iter().map(|(date, _)| *date).eq(days.iter().map(|days| first_day + DAY * *days)), "{ended:?}");
        assert!(ended.iter().all(|(date, now)| now >= date), "{ended:?}");
    }
    Ok(())
}

#[actix_rt::test]
async fn timers_fire_at_their_dates_in_idle_shards_after_an_outage_and_after_a_restore() -> Outcome {
    let calendar = Calendar::at(DAY * 20_000);
    let first_day = SystemTime::UNIX_EPOCH + DAY * 20_000;
    let site = Site::of(1)?;
    let (host, leases) = start(&site, &calendar).await?;
    for days in [7, 1, 5, 3, 2] {
        try_join_all((0..40).map(|key| leases.lease(key.to_string()).end_at(first_day + DAY * days))).await?;
    }
    // Each deletion moves another entity to its place.
    try_join_all((0..40).step_by(2).map(|key| leases.lease(key.to_string()).remove())).await?;
    calendar.set(DAY * 20_001);
    expect_days(&leases, first_day, &[1]).await?;
    let backup = back_up(host.admin()).await?;
    host.shutdown().await;

    calendar.set(DAY * 20_004);
    let (host, leases) = start(&site, &calendar).await?;
    expect_days(&leases, first_day, &[1, 2, 3]).await?;
    assert_eq!(leases.lease("0").ended().await?, []);
    host.shutdown().await;

    let other = Site::of(1)?;
    calendar.set(DAY * 20_006);
    let (host, leases) = start(&other, &calendar).await?;
    host.admin().restore(stream::iter([Ok(Bytes::from(backup))]), SystemTime::now()).await?;
    expect_days(&leases, first_day, &[1, 2, 3, 5]).await?;
    host.shutdown().await;
    Ok(())
}

#[actix_rt::test]
async fn one_wrong_clock_moves_no_date_of_a_shard() -> Outcome {
    let calendars = [(); 3].map(|()| Calendar::at(DAY * 20_000));
    let first_day = SystemTime::UNIX_EPOCH + DAY * 20_000;
    let site = Site::of(3)?;
    let start = |(id, calendar): (u64, &Calendar)| {
        let builder = site.host(id).clock(Clock::of(std::sync::Arc::new(calendar.clone())));
        EntityHost::<Leases>::start(builder, EntityOptions::new(2))
    };
    let hosts = try_join_all((1..).zip(&calendars).map(start)).await?;
    hosts[0].admin().wait_until_balanced().await?;
    let leases = hosts[0].entities().with_timeout(PATIENCE);
    for days in [1, 30] {
        try_join_all((0..40).map(|key| leases.lease(key.to_string()).end_at(first_day + DAY * days))).await?;
    }
    // Whichever host leads a shard has the wrong clock in one of these turns.
    for (wrong, years) in calendars.iter().zip(1..) {
        wrong.set(DAY * (20_000 + 365 * years));
        let dates = try_join_all((0..40).map(|key| leases.lease(key.to_string()).today())).await?;
        assert!(dates.iter().all(|date| (first_day..first_day + DAY).contains(date)), "{dates:?}");
        wrong.set(DAY * 20_000);
    }
    calendars.iter().for_each(|calendar| calendar.set(DAY * 20_001));
    expect_days(&leases, first_day, &[1]).await?;
    for host in hosts {
        host.shutdown().await;
    }
    Ok(())
}
