//! Each of several groups on a host passes its state to the next build alone.

use std::collections::BTreeMap;
use std::sync::Mutex;

use raft_actor::consensus::{Effect, Input, Raft};
use raft_actor::envelope::Envelope;
use raft_actor::internal::observer::Observer;
use raft_actor::log_storage::MemoryLog;
use raft_actor::{DesiredMembership, GroupId, GroupOptions, MembershipError};

use super::*;

const GROUPS: u64 = 12;

/// A host with its members, by their groups from 1.
struct Tills {
    host: RaftHost,
    members: Vec<RaftHandle<Till>>,
}

impl Tills {
    async fn start(host: HostBuilder, founders: u64) -> Self {
        let host = host.start_host().await.expect("it starts");
        let mut members = Vec::new();
        for group in 1..=GROUPS {
            let options = GroupOptions::default().founders(local_peers(1..=founders));
            let member = host.open_or_create_group(group, Till::default(), options).await.expect("it starts");
            members.push(member.with_timeout(LONG_TIMEOUT));
        }
        Self { host, members }
    }

    fn are_in_charge(&self) -> bool {
        self.members.iter().all(is_in_charge)
    }

    fn are_ready_standbys(&self) -> bool {
        let is_ready = |member: &RaftHandle<Till>| {
            member.status().builds.as_ref().is_some_and(|its| its.is_standby && its.not_ready.is_none())
        };
        self.members.iter().all(is_ready)
    }

    /// Pays once in each group, and checks the sums afterwards.
    async fn pay(&self, sum: u64) {
        for member in &self.members {
            member.pay().await.expect("the group serves");
            assert_eq!(member.sum().await.expect("the group serves"), sum);
        }
    }
}

async fn found(site: &Site, options: impl Fn(HostBuilder) -> HostBuilder) -> Vec<Tills> {
    let hosts = join_all((1..=3).map(|id| Tills::start(options(site.host(id, OLD)), 3))).await;
    wait_until(|| hosts.iter().all(Tills::are_in_charge)).await;
    hosts[0].pay(1).await;
    hosts
}

async fn replace(hosts: &mut [Tills], at: usize, next: HostBuilder) {
    hosts[at].host.shutdown().await;
    hosts[at] = Tills::start(next, 3).await;
}

/// A clock by which each load takes a quarter of the longest pause.
struct SlowLoads(SlowMachine);

impl TimeSource for SlowLoads {
    fn now(&self) -> Time {
        self.0.now()
    }

    fn wake_at(&self, time: Time, waker: &Waker) {
        self.0.wake_at(time, waker);
    }

    fn duration_of(&self, work: SimulatedWork) -> Duration {
        if matches!(work, SimulatedWork::Load) { Duration::from_secs(1) } else { Duration::ZERO }
    }
}

/// All trials together take longer than one may, so none would pass if its wait counted.
#[test]
fn groups_take_turns_with_their_trials_and_pauses() {
    in_virtual_time(async {
        let site = Site::new(3);
        let mut hosts = found(&site, |host| host).await;
        let slow = |id| site.host(id, NEW).clock(Clock::of(Arc::new(SlowLoads(SlowMachine(site.clock.clone())))));
        replace(&mut hosts, 2, slow(3)).await;
        let reasons = |tills: &Tills, text: &str| {
            let builds = tills.members.iter().filter_map(|member| member.status().builds.clone());
            builds.filter(|its| its.waits_for.as_ref().is_some_and(|reason| reason.contains(text))).count()
        };
        wait_until(|| {
            assert_eq!(reasons(&hosts[0], "failed its trial"), 0);
            hosts[2].are_ready_standbys()
        })
        .await;
        hosts[2].pay(2).await;

        replace(&mut hosts, 1, slow(2)).await;
        hosts[2].pay(3).await;
        wait_until(|| {
            assert!(reasons(&hosts[0], "writes are paused") <= 1 && reasons(&hosts[0], "abandoned") == 0);
            hosts[1..].iter().all(Tills::are_in_charge)
        })
        .await;
        hosts[0].pay(4).await;
    });
}

#[test]
fn stop_of_all_hosts_stores_the_state_of_each_group() {
    in_virtual_time(async {
        let site = Site::new(3);
        let hosts = found(&site, |host| host).await;
        // Half of the groups have a command after their last snapshot.
        site.clock.sleep(SETTLING).await;
        for member in hosts[0].members.iter().step_by(2) {
            member.pay().await.expect("the group serves");
        }
        join_all(hosts.iter().map(|tills| tills.host.shutdown())).await;
        let rebuilt = join_all((1..=3).map(|id| Tills::start(site.host(id, NEW), 3))).await;
        for (member, sum) in rebuilt[0].members.iter().zip([2, 1].into_iter().cycle()) {
            assert_eq!(member.sum().await.expect("the new build serves"), sum);
        }
    });
}

#[derive(Default)]
struct SentMessages(Mutex<BTreeMap<GroupId, u64>>);

impl Observer for SentMessages {
    fn before(&self, _: GroupId, _: &Raft, _: &Input) {}

    fn after(&self, _: GroupId, _: &Raft, _: &[Effect]) {}

    fn on_send(&self, envelope: &Envelope) {
        *self.0.lock().expect("no test panics with it").entry(envelope.group).or_default() += 1;
    }
}

#[test]
fn idle_groups_stay_quiescent_beside_a_canary() {
    in_virtual_time(async {
        let site = Site::new(3);
        let sent = Arc::new(SentMessages::default());
        let observed = |host: HostBuilder| host.observer(Arc::clone(&sent) as _);
        let mut hosts = found(&site, observed).await;
        replace(&mut hosts, 2, observed(site.host(3, NEW))).await;
        site.clock.sleep(10 * SETTLING).await;
        sent.0.lock().expect("no test panics with it").clear();
        for _ in 0..300 {
            site.clock.sleep(Duration::from_secs(1)).await;
            assert!(hosts[2].are_ready_standbys());
        }
        // A group that is awake sends about 90 messages a second. A quiescent one wakes for one check, and compares its clocks and its builds.
        let counts = sent.0.lock().expect("no test panics with it").clone();
        assert!(counts.values().all(|count| *count <= 300 * 5), "{counts:?}");

        hosts[2].pay(2).await;
        assert!(hosts[2].are_ready_standbys());
        replace(&mut hosts, 1, site.host(2, NEW)).await;
        wait_until(|| hosts[1..].iter().all(Tills::are_in_charge)).await;
    });
}

#[test]
fn group_moves_onto_hosts_with_another_build() {
    in_virtual_time(async {
        let site = Site::new(5);
        let founders = |host: HostBuilder| host.peers(local_peers(1..=3));
        let first = |id| {
            let host = RaftHost::builder()
                .node(id)
                .transport(site.network.transport(id))
                .placement(Placement::current_thread());
            founders(host).disk(site.disks[id as usize - 1].process()).data_dir("/data").log_segment_bytes(64 << 10)
        };
        let old = join_all((1..=3).map(|id| Tills::start(first(id).found_if_empty().executable(OLD), 3))).await;
        wait_until(|| old.iter().all(Tills::are_in_charge)).await;
        old[0].pay(1).await;
        let new = join_all([4, 5].map(|id| Tills::start(first(id).join().executable(NEW), 3))).await;
        let moved = &old[0].members[0];
        site.clock.sleep(SETTLING).await;
        let only_new = DesiredMembership::of_voters([4, 5]).address(4, "local:4").address(5, "local:5");
        let refusal = moved.change_membership(only_new).await.expect_err("no voter could serve afterwards");
        assert!(matches!(refusal, MembershipError::MajorityAtRisk { .. }), "{refusal}");
        for (voters, added) in [([1, 2, 4], 4), ([1, 4, 5], 5)] {
            let wanted = DesiredMembership::of_voters(voters).address(added, format!("local:{added}"));
            moved.change_membership(wanted).await.expect("a standby catches up");
        }
        wait_until(|| new.iter().all(|tills| is_in_charge(&tills.members[0]))).await;
        assert_eq!(new[0].members[0].sum().await.expect("the new build serves"), 1);
        assert!(is_in_charge(&old[0].members[1]), "the other groups stay with the old build");
    });
}

#[test]
fn group_in_memory_opens_again_after_its_first_switch() {
    in_virtual_time(async {
        let site = Site::new(1);
        let tills = Tills::start(site.host(1, OLD).in_memory(), 1).await;
        wait_until(|| tills.are_in_charge()).await;
        tills.pay(1).await;
        site.clock.sleep(SETTLING).await;
        tills.members[0].shutdown().await;
        let again =
            tills.host.open_group(1, Till::default(), GroupOptions::default()).await.expect("it has its snapshot");
        assert_eq!(again.sum().await.expect("it leads"), 1);
    });
}

#[test]
fn storage_without_durable_snapshots_is_refused() {
    in_virtual_time(async {
        let site = Site::new(1);
        let host = site.host(1, OLD).log_storage(MemoryLog::new());
        let refusal = host.start(Till::default()).await.expect_err("a restart would find a log without its snapshot");
        assert!(refusal.to_string().contains("Use data_dir. Or call allow_mixed_builds()"), "{refusal}");
    });
}
