//! Counts the snapshots that a quiet node takes, and starts another build after a crash.

use raft_actor::Settings;
use raft_actor::internal::mark_snapshot_every_as_default;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// Returns how many snapshots the node takes in this many seconds. `each_second` gets the number of the second.
async fn count(site: &Site, node: &RaftHandle<Till>, seconds: u64, each_second: impl AsyncFn(u64)) -> u64 {
    let mut count = 0;
    for second in 0..seconds {
        let before = node.status().snapshot_index;
        each_second(second).await;
        site.clock.sleep(SECOND).await;
        count += u64::from(node.status().snapshot_index != before);
    }
    count
}

async fn count_while_idle(site: &Site, node: &RaftHandle<Till>, seconds: u64) -> u64 {
    count(site, node, seconds, async |_| {}).await
}

async fn count_with_payments(site: &Site, node: &RaftHandle<Till>, seconds: u64, pause_s: u64) -> u64 {
    let pay = async |second: u64| {
        if second.is_multiple_of(pause_s) {
            node.pay().await.expect("it serves");
        }
    };
    count(site, node, seconds, pay).await
}

/// Kills all nodes, and returns the sum that the new build serves.
async fn sum_after_crash(site: &Site, nodes: &[RaftHandle<Till>]) -> u64 {
    join_all(nodes.iter().map(|node| site.kill(node))).await;
    let rebuilt = join_all(nodes.iter().map(|node| start(site.host(id_of(node), NEW)))).await;
    rebuilt[0].sum().await.expect("the new build serves")
}

#[test]
fn none_under_load_and_one_after_it() {
    in_virtual_time(async {
        let site = Site::new(1);
        let nodes = site.found(|host| host).await;
        assert_eq!(count_with_payments(&site, &nodes[0], 120, 4).await, 0);
        assert_eq!(count_while_idle(&site, &nodes[0], 2).await, 1);
        assert_eq!(sum_after_crash(&site, &nodes).await, 30);
    });
}

/// The checks come so late that the date has expired.
#[test]
fn checks_and_elections_cause_none_and_keep_no_build_out() {
    in_virtual_time(async {
        let site = Site::new(3);
        let nodes = site.found(|host| host).await;
        nodes[0].pay().await.expect("it serves");
        site.clock.sleep(SETTLING).await;
        let last = nodes[0].status().last_log_index;
        let stir = async |second: u64| {
            let node = &nodes[(second / 70) as usize];
            if second.is_multiple_of(70) {
                node.admin().transfer_leadership(node.status().node_id).await.expect("it is up to date");
            } else if second.is_multiple_of(5) {
                node.admin().check_state().await.expect("all nodes run");
            }
        };
        assert_eq!(count(&site, &nodes[0], 140, stir).await, 0);
        assert!(nodes[0].status().last_log_index.since(last) > 20);
        assert_eq!(sum_after_crash(&site, &nodes).await, 1);
    });
}

#[test]
fn each_member_of_a_quiescent_group_takes_one_and_keeps_its_log() {
    in_virtual_time(async {
        let site = Site::new(3);
        let nodes = site.found(|host| host.quiesce_after(2 * SECOND)).await;
        let first_indexes = || Vec::from_iter(nodes.iter().map(|node| node.status().first_log_index));
        let before = first_indexes();
        nodes[0].pay().await.expect("it serves");
        assert_eq!(join_all(nodes.iter().map(|node| count_while_idle(&site, node, 7))).await, [1; 3]);
        assert_eq!(count_while_idle(&site, &nodes[0], 600).await, 0);
        assert_eq!(first_indexes(), before, "a follower that is down needs no snapshot");
        assert_eq!(sum_after_crash(&site, &nodes).await, 1);
    });
}

#[test]
fn replayed_command_and_fired_timer_each_get_one() {
    in_virtual_time(async {
        let site = Site::new(1);
        let nodes = site.found(|host| host).await;
        nodes[0].pay_later(60 * SECOND).await.expect("it serves");
        site.kill(&nodes[0]).await;
        let restarted = start(site.host(1, OLD)).await;
        assert_eq!(count_while_idle(&site, &restarted, 30).await, 1);
        assert_eq!(count_while_idle(&site, &restarted, 60).await, 1);
        assert_eq!(sum_after_crash(&site, &[restarted]).await, 1);
    });
}

#[test]
fn trickle_of_writes_keeps_the_budget() {
    const BYTES: u64 = 2_000_000;
    in_virtual_time(async {
        let site = Site::new(1);
        let nodes = site.found(|host| host.check_state_every(Duration::ZERO)).await;
        nodes[0].resize(BYTES as usize).await.expect("it serves");
        let written = BYTES * count_with_payments(&site, &nodes[0], 3_600, 10).await;
        assert!((80_000_000..=100_000_000).contains(&written), "{written}");
    });
}

/// Neither the last snapshot nor the log shows the size of this state.
#[test]
fn state_gets_none_while_it_is_large() {
    in_virtual_time(async {
        let site = Site::new(1);
        let nodes = site.found(|host| host.check_state_every(Duration::ZERO)).await;
        nodes[0].resize(5 << 20).await.expect("it serves");
        assert_eq!(count_with_payments(&site, &nodes[0], 60, 10).await, 0);
        nodes[0].resize(0).await.expect("it serves");
        assert_eq!(count_while_idle(&site, &nodes[0], 600).await, 1);
    });
}

#[test]
fn only_a_program_with_one_build_and_without_its_own_interval_takes_them() {
    type Options = fn(HostBuilder) -> HostBuilder;
    let cases: [(Options, u64); 6] = [
        (|host| mark_snapshot_every_as_default(host.snapshot_every(100_000)), 1),
        (|host| mark_snapshot_every_as_default(host).snapshot_every(100_000), 0),
        (|host| host.snapshot_every(0), 0),
        (|host| host.settings(Settings { snapshot_entries: 500, ..Settings::default() }), 0),
        (|host| host.allow_mixed_builds(), 0),
        (|host| host, 1),
    ];
    for (number, (options, expected)) in cases.into_iter().enumerate() {
        in_virtual_time(async {
            let site = Site::new(1);
            let node = start(options(site.host(1, OLD))).await;
            site.clock.sleep(SETTLING).await;
            assert_eq!(count_with_payments(&site, &node, 30, 30).await, expected, "case {number}");
        });
    }
}
