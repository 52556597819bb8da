//! Whole writes in a thousand groups: three hosts in memory on one thread, with the real actors and a paused clock.

use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use raft_actor::consensus::{Settings, Time};
use raft_actor::internal::clock::{Clock, SimulatedWork, TimeSource};
use raft_actor::internal::founded_by_majority;
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, GroupOptions, Placement, RaftHandle, RaftHost, Role, StateMachine};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::run_measured;

const GROUPS: u64 = 1000;
const CLIENTS: usize = 1024;
const WRITES_OF_CLIENT: usize = 8;
pub(crate) const WRITES: u64 = (CLIENTS * WRITES_OF_CLIENT) as u64;

/// The time that passes while each client writes once. It is so long that every write needs a new time stamp.
const ROUND: Duration = Duration::from_millis(15);

#[derive(Clone, Default, Serialize, Deserialize)]
struct ByteCounter(u64);

impl StateMachine for ByteCounter {
    type Command = Bytes;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, data: Bytes) -> u64 {
        self.0 += data.len() as u64;
        self.0
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

/// The paused clock of tokio. The machine's clock also measures suspensions, with a call that crashes under valgrind.
struct PausedClock(Instant);

impl TimeSource for PausedClock {
    fn now(&self) -> Time {
        Time::ZERO.after(self.0.elapsed())
    }

    fn wake_at(&self, time: Time, waker: &Waker) {
        let sleep = tokio::time::sleep_until(self.0 + time.since(Time::ZERO));
        let waker = waker.clone();
        actix_rt::spawn(async move {
            sleep.await;
            waker.wake();
        });
    }

    fn duration_of(&self, _: SimulatedWork) -> Duration {
        Duration::ZERO
    }

    fn takes_no_time(&self) -> bool {
        true
    }
}

/// Returns the members of all groups, once they have leaders.
async fn start_groups() -> Vec<RaftHandle<ByteCounter>> {
    let network = LocalNetwork::default();
    let mut members = Vec::new();
    let settings = Settings {
        heartbeat_ms: 100,
        election_timeout_ms_min: 1000,
        election_timeout_ms_max: 2000,
        ..Settings::DEFAULT
    };
    let clock = Clock::of(Arc::new(PausedClock(Instant::now())));
    for id in 1..=3_u64 {
        let builder = RaftHost::builder().node(id).cluster("bench").transport(network.transport(id)).in_memory();
        let builder =
            builder.peers([1, 2, 3_u64].map(|peer| (peer, format!("local:{peer}")))).found_if_empty().seed(id);
        let builder = builder.settings(settings.clone()).clock(clock.clone()).placement(Placement::current_thread());
        let host = builder.start_host().await.expect("the host starts");
        for group in 1..=GROUPS {
            let created = host.create_group(
                group,
                ByteCounter::default(),
                founded_by_majority(GroupOptions::default(), [1, 2, 3_u64].map(|peer| (peer, format!("local:{peer}")))),
            );
            members.push(created.await.expect("the group starts"));
        }
    }
    for member in &members {
        member.watch().wait_for(|status| status.leader_id.is_some()).await.expect("the member runs");
    }
    members
}

/// Lets each client write to its group, one write after another. The first client also moves the clock.
async fn write(leaders: &[RaftHandle<ByteCounter>]) {
    let client = |(number, leader): (usize, RaftHandle<ByteCounter>)| {
        actix_rt::spawn(async move {
            for _ in 0..WRITES_OF_CLIENT {
                leader.write(Bytes::from_static(&[0x5a; 16])).await.expect("the write succeeds");
                if number == 0 {
                    tokio::time::advance(ROUND).await;
                }
            }
        })
    };
    for client in leaders.iter().cloned().cycle().take(CLIENTS).enumerate().map(client).collect::<Vec<_>>() {
        client.await.expect("the client ends");
    }
}

pub(crate) fn run() {
    let paused = || tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let system = actix_rt::System::with_tokio_rt(|| paused().expect("a runtime"));
    let members = system.block_on(start_groups());
    let leaders: Vec<_> = members.iter().filter(|member| member.status().role == Role::Leader).cloned().collect();
    assert_eq!(leaders.len() as u64, GROUPS);
    // Let buffers grow before the measurement.
    system.block_on(write(&leaders));
    run_measured(|| system.block_on(write(&leaders)));
}
