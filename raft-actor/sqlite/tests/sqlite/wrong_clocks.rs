//! One wrong clock does not move the date that SQL reads.

use std::sync::Arc;
use std::task::Waker;
use std::time::{Duration, SystemTime};

use raft_actor::HostBuilder;
use raft_actor::consensus::Time;
use raft_actor::internal::clock::{Clock, SimulatedWork, TimeSource};

use crate::cluster::{Cluster, text, with_schema};

const DAY_S: i64 = 86_400;

/// The machine's clock, with a calendar that is ahead by this many days.
struct Calendar(Clock, i64);

impl TimeSource for Calendar {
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
        let present = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
        Duration::new(present.as_secs().saturating_add_signed(self.1 * DAY_S), present.subsec_nanos())
    }
}

fn ahead_by<const DAYS: i64>(host: HostBuilder) -> HostBuilder {
    host.clock(Clock::of(Arc::new(Calendar(Clock::start(), DAYS))))
}

/// Returns the date of a command, in seconds since 1970.
async fn date(cluster: &Cluster) -> f64 {
    let inserted = cluster.must("INSERT INTO visits VALUES (unixepoch('subsec')) RETURNING at").await;
    text(&inserted[0]).parse().expect("a number")
}

#[actix_rt::test]
async fn date_stands_still_while_two_voters_differ_also_after_their_restart() {
    let build = with_schema("CREATE TABLE visits (at REAL)");
    let mut cluster = Cluster::new(2);
    cluster.restart_all(build).await;
    let before = date(&cluster).await;

    // Either node may lead, so neither has the right date.
    cluster.hosts.stop(2).await;
    cluster.adjust = ahead_by::<365>;
    cluster.restart(1, build).await;
    cluster.adjust = ahead_by::<-365>;
    cluster.restart(2, build).await;
    let stopped = date(&cluster).await;
    assert!((before - 1.0..before + DAY_S as f64).contains(&stopped), "{stopped} after {before}");
    assert_eq!(date(&cluster).await, stopped);

    cluster.adjust = ahead_by::<365>;
    cluster.restart(2, build).await;
    while date(&cluster).await < before + 364.0 * DAY_S as f64 {}
    cluster.assert_agreement().await;
}
