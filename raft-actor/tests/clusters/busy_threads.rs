//! Groups that share a thread: more than it can serve within a heartbeat interval, or one that panics.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::try_join_all;
use raft_actor::consensus::{Effect, Input, LeaderInput, Raft, Time};
use raft_actor::envelope::{Body, Envelope};
use raft_actor::internal::clock::Clock;
use raft_actor::internal::founded_by_majority;
use raft_actor::internal::observer::Observer;
use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::LocalNetwork;
use raft_actor::{GroupId, GroupOptions, RaftHost, Settings};

use crate::support::{LONG_TIMEOUT, host_on_this_thread, in_virtual_time};

/// Records when the leader of group 1 sends a message of the protocol. That group gets no requests.
struct Heartbeats(Clock, Mutex<Vec<Time>>);

impl Observer for Heartbeats {
    fn before(&self, _: GroupId, _: &Raft, _: &Input) {}

    fn after(&self, _: GroupId, _: &Raft, _: &[Effect]) {}

    fn on_send(&self, envelope: &Envelope) {
        if (envelope.group.get(), envelope.from.get()) == (1, 1) && matches!(envelope.body, Body::Raft(_)) {
            self.1.lock().expect("no panic").push(self.0.now());
        }
    }
}

impl Heartbeats {
    /// Returns the longest time between two heartbeats since the last call, in milliseconds.
    fn take_longest_gap(&self) -> u128 {
        let times = std::mem::take(&mut *self.1.lock().expect("no panic"));
        times.windows(2).map(|pair| pair[1].since(pair[0]).as_millis()).max().expect("two heartbeats")
    }
}

#[test]
fn busy_thread_serves_groups_in_turn_and_saves_heartbeats() {
    in_virtual_time(async {
        let network = LocalNetwork::default();
        let clock = Clock::start();
        let mut hosts = Vec::new();
        let heartbeats = Arc::new(Heartbeats(clock.clone(), Mutex::default()));
        for (id, election_timeout_ms_min) in [(1, 1_000), (2, 600_000)] {
            let settings = Settings { election_timeout_ms_min, ..Settings::default() };
            let host = host_on_this_thread(&network, id, 2).settings(settings).observer(heartbeats.clone());
            hosts.push(host.start_host().await.expect("starts"));
        }
        let mut groups = Vec::new();
        for group in 1..=300 {
            let options = founded_by_majority(
                GroupOptions::default().quiesce_after(Duration::ZERO),
                [(1, "local:1"), (2, "local:2")],
            );
            let create = |host| RaftHost::create_group(host, group, Counter::default(), options.clone());
            groups.push(try_join_all(hosts.iter().map(create)).await.expect("a new group"));
        }
        let leaders: Vec<_> = groups.iter().map(|members| members[0].with_timeout(LONG_TIMEOUT)).collect();
        try_join_all(leaders.iter().map(|leader| leader.write(0))).await.expect("served");
        heartbeats.1.lock().expect("no panic").clear();

        // Each write takes half a millisecond, so a group waits for its turn for one and a half heartbeat intervals.
        let end = clock.now().after(Duration::from_secs(3));
        let written = Rc::new(Cell::new(0_u32));
        let clients = leaders[1..].iter().cloned().map(|leader| {
            let clock = clock.clone();
            let written = Rc::clone(&written);
            actix_rt::spawn(async move {
                let mut sum = 0;
                while clock.now() < end {
                    sum = leader.write(1).await.expect("served");
                    if written.replace(written.get() + 1).is_multiple_of(2) {
                        actix_rt::spawn(tokio::time::advance(Duration::from_millis(1)));
                    }
                }
                sum
            })
        });
        let mut sums = try_join_all(clients).await.expect("no panic");
        sums.sort_unstable();
        assert!(sums[sums.len() - 1] - sums[0] <= 2, "some groups got more turns: {sums:?}");
        let gap_ms = heartbeats.take_longest_gap();
        assert!((333..400).contains(&gap_ms), "a third of the election timeout, but not {gap_ms} ms");

        clock.sleep(Duration::from_secs(1)).await;
        let gap_ms = heartbeats.take_longest_gap();
        assert!((100..=101).contains(&gap_ms), "the usual interval, but not {gap_ms} ms");
    });
}

/// Records the inputs of group 1, and panics when group 2 gets commands.
#[derive(Default)]
struct PanickingObserver(Mutex<Vec<Input>>);

impl Observer for PanickingObserver {
    fn before(&self, group: GroupId, _: &Raft, input: &Input) {
        assert!(group.get() != 2 || !matches!(input, Input::Propose { .. }), "this panic is part of the test");
        self.0.lock().expect("no panic").extend((group.get() == 1).then(|| input.clone()));
    }

    fn after(&self, _: GroupId, _: &Raft, _: &[Effect]) {}
}

#[test]
fn observer_sees_inputs_and_its_panic_stops_one_group() {
    in_virtual_time(async {
        let observer = Arc::new(PanickingObserver::default());
        let host = host_on_this_thread(&LocalNetwork::default(), 1, 1).observer(observer.clone());
        let host = host.start_host().await.expect("starts");
        let create = |group| {
            host.create_group(group, Counter::default(), founded_by_majority(GroupOptions::default(), [(1, "local:1")]))
        };
        let groups = try_join_all([1, 2, 3].map(create)).await.expect("new groups");
        let written = futures_util::future::join_all(groups.iter().map(|group| group.write(5))).await;
        assert!(matches!(written[..], [Ok(5), Err(raft_actor::WriteError::NodeStopped { .. }), Ok(5)]), "{written:?}");
        assert!(
            observer.0.lock().expect("no panic").contains(&Input::Leader(LeaderInput::CheckPresenceBeforePromotions))
        );
    });
}
