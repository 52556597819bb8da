//! Several groups on the hosts of one process: they are created, opened and ended while others serve requests.

use std::collections::BTreeMap;
use std::pin::pin;
use std::task::{Context, Waker};

use raft_actor::internal::founded_by_majority;
use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::LocalNetwork;
use raft_actor::{
    ApplyContext, DesiredMembership, GroupError, GroupId, GroupOptions, LeaseReadSettings, LeaseReadsChange,
    NodeThread, Placement, RaftHandle, RaftHost, Role, Settings, StateMachine,
};
use raft_test_support::wait::wait_until;
use serde::{Deserialize, Serialize};

use crate::length::scaled;
use crate::support::LONG_TIMEOUT;

/// A second type of state machine besides [`Counter`]. It remembers the last word.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct LastWordMachine(String);

impl StateMachine for LastWordMachine {
    type Command = String;
    type Response = String;
    type Query = ();
    type Answer = String;

    fn apply(&mut self, _: &mut ApplyContext<'_>, word: String) -> String {
        std::mem::replace(&mut self.0, word)
    }

    fn query(&self, (): ()) -> String {
        self.0.clone()
    }
}

/// Three hosts, with their network, threads and directory. Each host spreads its groups over the same two threads.
struct MultiGroupCluster {
    network: LocalNetwork,
    threads: [NodeThread; 2],
    place: tempfile::TempDir,
    is_durable: bool,
    hosts: BTreeMap<u64, RaftHost>,
}

impl MultiGroupCluster {
    async fn start() -> Self {
        Self::start_hosts(true).await
    }

    async fn in_memory() -> Self {
        Self::start_hosts(false).await
    }

    async fn start_hosts(is_durable: bool) -> Self {
        let threads = ["raft-hosts", "raft-groups"].map(|name| NodeThread::spawn(name).expect("a thread"));
        let place = tempfile::tempdir().expect("a directory");
        let network = LocalNetwork::default();
        let mut hosts = Self { network, threads, place, is_durable, hosts: BTreeMap::new() };
        for id in 1..=3 {
            hosts.restart(id).await;
        }
        hosts
    }

    async fn restart(&mut self, id: u64) {
        if let Some(host) = self.hosts.remove(&id) {
            host.shutdown().await;
        }
        let builder = RaftHost::builder()
            .node(id)
            .transport(self.network.transport(id))
            .peers((1..=3).map(|peer| (peer, format!("local:{peer}"))))
            .found_if_empty()
            .settings(Settings { election_timeout_ms_min: 300, heartbeat_ms: 50, ..Settings::default() })
            .placement(Placement::on_threads(&self.threads));
        let builder = if id > 3 { builder.join() } else { builder };
        let builder = if self.is_durable {
            builder.data_dir(self.place.path().join(id.to_string())).log_segment_bytes(256 << 10)
        } else {
            builder.in_memory()
        };
        self.hosts.insert(id, builder.start_host().await.expect("starts"));
    }

    fn host(&self, id: u64) -> &RaftHost {
        &self.hosts[&id]
    }

    /// Creates the group on the hosts 1 to 3.
    async fn create_on_all_hosts<S: StateMachine + Default>(&self, group: u64) -> Vec<RaftHandle<S>> {
        self.create_with(group, GroupOptions::default()).await
    }

    async fn create_with<S: StateMachine + Default>(&self, group: u64, options: GroupOptions) -> Vec<RaftHandle<S>> {
        let options = founded_by_majority(options, crate::support::local_peers(1..=3));
        let mut members = Vec::new();
        for id in 1..=3 {
            let member = self.host(id).create_group(group, S::default(), options.clone()).await;
            members.push(member.expect("a new group"));
        }
        members
    }

    async fn open<S: StateMachine + Default>(&self, group: u64, ids: &[u64]) -> Vec<RaftHandle<S>> {
        let mut members = Vec::new();
        for id in ids {
            let member = self.host(*id).open_group(group, S::default(), GroupOptions::default()).await;
            members.push(member.expect("a group that is there"));
        }
        members
    }
}

fn ids(groups: &BTreeMap<GroupId, bool>) -> Vec<(u64, bool)> {
    groups.iter().map(|(group, runs)| (group.get(), *runs)).collect()
}

#[actix_rt::test]
async fn groups_are_created_and_destroyed_at_run_time() {
    let hosts = MultiGroupCluster::start().await;
    let counters = hosts.create_on_all_hosts::<Counter>(7).await;
    assert_eq!(counters[0].write(5).await.expect("a majority is there"), 5);
    let words = hosts.create_on_all_hosts::<LastWordMachine>(9).await;
    assert_eq!(words[1].write("first".to_owned()).await.expect("a majority is there"), "");
    assert_eq!(counters[2].read(()).await.expect("a majority is there"), 5);
    assert_eq!(ids(&hosts.host(2).groups()), [(7, true), (9, true)]);
    for id in 1..=3 {
        hosts.host(id).destroy_group(7).await.expect("it is there");
    }
    assert_eq!(ids(&hosts.host(2).groups()), [(9, true)]);
    assert!(counters[0].write(1).await.is_err(), "it is no more");
    assert_eq!(words[2].write("second".to_owned()).await.expect("others are not touched"), "first");
}

#[actix_rt::test]
async fn groups_and_their_data_survive_restart() {
    let mut hosts = MultiGroupCluster::start().await;
    let counters = hosts.create_on_all_hosts::<Counter>(7).await;
    let words = hosts.create_on_all_hosts::<LastWordMachine>(9).await;
    for round in 1..=20 {
        counters[0].write(1).await.expect("a majority is there");
        words[0].write(format!("word {round}")).await.expect("a majority is there");
    }
    counters[1].snapshot().await.expect("a disk that works");
    drop((counters, words));
    for id in 1..=3 {
        hosts.restart(id).await;
        assert_eq!(ids(&hosts.host(id).groups()), [(7, false), (9, false)], "found, and not begun by itself");
    }
    let unknown = hosts.host(1).open_group(8, Counter::default(), GroupOptions::default()).await;
    assert!(matches!(unknown, Err(GroupError::Unknown { .. })));
    let again = hosts.host(1).create_group(7, Counter::default(), GroupOptions::default()).await;
    assert!(matches!(again, Err(GroupError::Exists { .. })), "what it voted there counts");
    let counters = hosts.open::<Counter>(7, &[1, 2, 3]).await;
    let words = hosts.open::<LastWordMachine>(9, &[1, 2, 3]).await;
    assert_eq!(counters[0].read(()).await.expect("a majority is there"), 20);
    assert_eq!(words[2].read(()).await.expect("a majority is there"), "word 20");
}

#[actix_rt::test]
async fn group_stops_and_reopens_on_running_host() {
    let hosts = MultiGroupCluster::start().await;
    let counters = hosts.create_on_all_hosts::<Counter>(7).await;
    let words = hosts.create_on_all_hosts::<LastWordMachine>(9).await;
    counters[0].write(5).await.expect("a majority is there");
    let mut members = counters;
    for round in 1..=5 {
        for member in &members {
            member.shutdown().await;
        }
        assert_eq!(ids(&hosts.host(1).groups()), [(7, false), (9, true)]);
        members = hosts.open::<Counter>(7, &[1, 2, 3]).await;
        assert_eq!(members[1].write(1).await.expect("a majority is there"), 5 + round);
        words[0].write(round.to_string()).await.expect("others are not touched");
    }
}

/// Neither messages of other hosts nor restarts revive it.
#[actix_rt::test]
async fn destroyed_group_stays_destroyed() {
    let mut hosts = MultiGroupCluster::start().await;
    let counters = hosts.create_on_all_hosts::<Counter>(7).await;
    counters[0].write(5).await.expect("a majority is there");
    hosts.host(3).destroy_group(7).await.expect("it is there");
    for run in 0..3 {
        // The other members still send messages to host 3, where the group was destroyed.
        assert_eq!(counters[0].write(1).await.expect("two of three are there"), 6 + run);
        assert_eq!(ids(&hosts.host(3).groups()), []);
        let blank = hosts.host(3).create_group(7, Counter::default(), GroupOptions::default()).await;
        assert!(matches!(blank, Err(GroupError::Destroyed { .. })), "it may have voted there");
        let blank = hosts.host(3).create_group(7, Counter::default(), GroupOptions::default().join()).await;
        assert!(matches!(blank, Err(GroupError::Destroyed { .. })));
        let opened = hosts.host(3).open_group(7, Counter::default(), GroupOptions::default()).await;
        assert!(matches!(opened, Err(GroupError::Destroyed { .. })));
        assert!(matches!(hosts.host(3).destroy_group(7).await, Err(GroupError::Destroyed { .. })));
        hosts.restart(3).await;
    }
}

#[actix_rt::test]
async fn host_leaves_and_joins_groups_independently() {
    let mut hosts = MultiGroupCluster::start().await;
    hosts.restart(4).await;
    let counters = hosts.create_on_all_hosts::<Counter>(7).await;
    let words = hosts.create_on_all_hosts::<LastWordMachine>(9).await;
    counters[0].write(5).await.expect("a majority is there");
    let joined = hosts.host(4).create_group(7, Counter::default(), GroupOptions::default().join()).await;
    let joined = joined.expect("a new group");
    let membership = DesiredMembership::of_voters([1, 2, 4]).address(4, "local:4");
    counters[0].change_membership(membership).await.expect("it catches up");
    assert_eq!(joined.read(()).await.expect("a majority is there"), 5);
    hosts.host(3).destroy_group(7).await.expect("it is no member any more");
    assert_eq!(joined.write(1).await.expect("a majority is there"), 6);
    assert_eq!(words[2].write("still here".to_owned()).await.expect("a majority is there"), "");
}

/// Switching lease reads on when they are already on adds nothing to the log.
#[actix_rt::test]
async fn group_options_enable_lease_reads_from_start() {
    let hosts = MultiGroupCluster::in_memory().await;
    let lease_reads = LeaseReadSettings { election_timeout_ms_min: 300, drift_percent_max: 10 };
    for (group, drift_percent) in [(7, Some(10)), (9, None)] {
        let members = hosts.create_with::<Counter>(group, GroupOptions::default().lease_reads(drift_percent)).await;
        assert_eq!(members[0].write(5).await.expect("a majority is there"), 5);
        assert_eq!(members[1].read_lease(()).await.expect("a majority is there"), 5);
        let wanted = DesiredMembership::of_voters([1, 2, 3]).lease_reads(LeaseReadsChange::On(lease_reads));
        // After these reads, the leader has recorded all disks.
        for member in &members {
            member.read(()).await.expect("all run");
        }
        let before = members[2].change_membership(DesiredMembership::of_voters([1, 2, 3])).await.expect("all run");
        let configured = members[2].change_membership(wanted).await.expect("a majority is there");
        assert_eq!(configured == before, drift_percent.is_some(), "{group}: {configured}");
    }
}

#[actix_rt::test]
async fn invalid_lease_options_create_no_group() {
    let hosts = MultiGroupCluster::in_memory().await;
    let options = GroupOptions::default().founders([(1, "local:1")]).lease_reads(50);
    let error = hosts.host(1).create_group(7, Counter::default(), options).await.map(|_| ()).expect_err("too much");
    assert!(matches!(error, GroupError::Start(_)), "{error}");
    assert_eq!(ids(&hosts.host(1).groups()), [], "nothing is left of it");
}

#[actix_rt::test]
async fn non_initial_member_cannot_found_group() {
    let hosts = MultiGroupCluster::start().await;
    // With `founders`, this host would join.
    let options = founded_by_majority(GroupOptions::default(), [(2, "local:2"), (3, "local:3")]);
    let error = hosts.host(1).create_group(7, Counter::default(), options).await.map(|_| ()).expect_err("not listed");
    assert!(matches!(error, GroupError::Start(_)), "{error}");
    assert_eq!(ids(&hosts.host(1).groups()), [], "nothing is left of it");
}

#[actix_rt::test]
async fn host_runs_while_any_handle_exists() {
    let mut hosts = MultiGroupCluster::start().await;
    let counters = hosts.create_on_all_hosts::<Counter>(7).await;
    let stopped = hosts.host(1).stopped();
    hosts.hosts.clear();
    assert_eq!(counters[0].write(5).await.expect("a majority is there"), 5);
    drop(counters);
    stopped.await;
}

/// Waits until the group is quiescent on all of these members.
async fn wait_until_quiescent<S: StateMachine>(members: &[RaftHandle<S>]) {
    for member in members {
        member.watch().wait_for(|status| status.rests).await.expect("it runs");
    }
}

/// Returns the host of the group's leader.
async fn leader_of<S: StateMachine>(members: &[RaftHandle<S>]) -> u64 {
    let mut watch = members[0].watch();
    let status = watch.wait_for(|status| status.leader_id.is_some()).await.expect("it runs");
    status.leader_id.expect("it was waited for").get()
}

#[actix_rt::test]
async fn thousand_groups_elect_quiesce_and_serve() {
    let hosts = MultiGroupCluster::in_memory().await;
    let mut groups = Vec::new();
    for group in 1..=scaled(1000) {
        groups.push(hosts.create_on_all_hosts::<Counter>(group).await);
    }
    for round in 1..=2 {
        for (group, members) in (1_u64..).zip(&groups) {
            let member = &members[usize::try_from(group % 3).expect("small")];
            assert_eq!(member.write(group).await.expect("a majority is there"), group * round);
        }
        for members in &groups {
            wait_until_quiescent(members).await;
        }
    }
}

#[actix_rt::test]
async fn quiescent_groups_fail_over_on_host_loss() {
    let hosts = MultiGroupCluster::in_memory().await;
    let mut groups = Vec::new();
    for group in 1..=30 {
        groups.push(hosts.create_on_all_hosts::<Counter>(group).await);
    }
    for members in &groups {
        members[0].write(1).await.expect("a majority is there");
    }
    for members in &groups {
        wait_until_quiescent(members).await;
    }
    let lost = leader_of(&groups[0]).await;
    hosts.network.isolate(lost);
    for members in &groups {
        let other = members.iter().find(|member| member.status().node_id.get() != lost).expect("there are three");
        let elected = |status: &raft_actor::Status| status.leader_id.is_some_and(|leader| leader.get() != lost);
        // No client sends a request. The members notice the loss themselves.
        other.watch().wait_for(elected).await.expect("it runs");
        assert_eq!(
            other.with_timeout(std::time::Duration::from_secs(60)).write(1).await.expect("two of three are there"),
            2
        );
    }
}

/// A quiescent group elects another leader if its leader stops on a host that keeps running.
#[actix_rt::test]
async fn quiescent_group_replaces_stopped_leader() {
    let hosts = MultiGroupCluster::in_memory().await;
    let counters = hosts.create_on_all_hosts::<Counter>(7).await;
    let words = hosts.create_on_all_hosts::<LastWordMachine>(9).await;
    counters[0].write(5).await.expect("a majority is there");
    words[0].write("there".to_owned()).await.expect("a majority is there");
    wait_until_quiescent(&counters).await;
    let leader = leader_of(&counters).await;
    let (lost, rest): (Vec<_>, Vec<_>) =
        counters.into_iter().partition(|member| member.status().node_id.get() == leader);
    drop(lost); // at once, without a message to the others
    for member in &rest {
        let elected = |status: &raft_actor::Status| status.leader_id.is_some_and(|id| id.get() != leader);
        member.watch().wait_for(elected).await.expect("it runs");
    }
    assert_eq!(rest[0].read(()).await.expect("two of three are there"), 5);
    wait_until_quiescent(&words).await;
}

/// The ids are all multiples of the number of hosts. A host that was away gets its share back.
#[actix_rt::test]
async fn leaders_spread_evenly_on_request() {
    let hosts = MultiGroupCluster::in_memory().await;
    let mut groups = Vec::new();
    for group in 1..=12 {
        groups.push(hosts.create_with::<Counter>(3 * group, GroupOptions::default().spread_leaders(true)).await);
    }
    let led_by = |host: usize| groups.iter().filter(|members| members[host].status().role == Role::Leader).count();
    let is_even = || (0..3).all(|host| (3..=5).contains(&led_by(host)));
    wait_until(is_even).await;
    hosts.network.isolate(1);
    wait_until(|| led_by(0) == 0 && led_by(1) + led_by(2) == 12).await;
    hosts.network.rejoin(1);
    wait_until(is_even).await;
    for members in &groups {
        assert_eq!(members[0].with_timeout(LONG_TIMEOUT).session().write(1).await.expect("all hosts run"), 1);
    }
}

/// A state machine that is slow.
#[derive(Clone, Default, Serialize, Deserialize)]
struct SlowMachine(u64);

impl StateMachine for SlowMachine {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, ms: u64) -> u64 {
        std::thread::sleep(std::time::Duration::from_millis(ms));
        self.0 += 1;
        self.0
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

#[actix_rt::test]
async fn slow_state_machine_causes_no_election_in_other_group() {
    let hosts = MultiGroupCluster::in_memory().await;
    let slow = hosts.create_on_all_hosts::<SlowMachine>(7).await;
    let counters = hosts.create_on_all_hosts::<Counter>(9).await;
    slow[0].write(0).await.expect("a majority is there");
    counters[0].write(1).await.expect("a majority is there");
    let terms = |members: &[RaftHandle<Counter>]| members.iter().map(|raft| raft.status().term).collect::<Vec<_>>();
    let before = terms(&counters);
    // Applying this command takes several election timeouts, on the thread that runs all state machines of a host.
    assert_eq!(slow[0].write(1500).await.expect("a majority is there"), 2);
    assert_eq!(counters[0].write(1).await.expect("a majority is there"), 2);
    assert_eq!(terms(&counters), before, "nobody had to be elected");
}

/// Runs an operation until it has sent its request to the log, and then drops it, as a caller does that gives up.
fn poll_once_and_drop(begun: impl Future) {
    let mut cx = Context::from_waker(Waker::noop());
    assert!(pin!(begun).poll(&mut cx).is_pending());
}

/// If a caller gives up creating or destroying a group, the host must still know correctly whether its log contains the
/// group.
#[tokio::test]
async fn cancelled_create_or_destroy_stays_consistent() {
    let hosts = MultiGroupCluster::start().await;
    let host = hosts.host(1);
    let alone = || GroupOptions::default().founders([(1, "local:1")]);
    for group in 10..30_u64 {
        poll_once_and_drop(host.create_group(group, Counter::default(), alone()));
        let counter = match host.open_group(group, Counter::default(), alone()).await {
            Ok(counter) => counter,
            Err(GroupError::Unknown { .. }) => {
                host.create_group(group, Counter::default(), alone()).await.expect("there is none")
            }
            Err(error) => panic!("{error}"),
        };
        assert_eq!(counter.write(5).await.expect("it decides alone"), 5);
        counter.shutdown().await;
        poll_once_and_drop(host.destroy_group(group));
        match host.open_group(group, Counter::default(), alone()).await {
            Ok(counter) => {
                assert_eq!(counter.read(()).await.expect("it decides alone"), 5, "it is as it was");
                assert_eq!(host.groups().get(&group.into()), Some(&true));
            }
            Err(GroupError::Destroyed { .. }) => assert_eq!(host.groups().get(&group.into()), None),
            Err(error) => panic!("{error}"),
        }
    }
}
