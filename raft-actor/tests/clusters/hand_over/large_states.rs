//! A state that cannot move within the pause, and the three ways to release it.

use super::*;

/// Longer than the default pause, and than the shortest default of the stop timeout.
const SAVE_TIME: Duration = Duration::from_secs(10);

/// A clock by which a snapshot takes long to write.
struct SlowSave(SlowMachine);

impl TimeSource for SlowSave {
    fn now(&self) -> Time {
        self.0.now()
    }

    fn wake_at(&self, time: Time, waker: &Waker) {
        self.0.wake_at(time, waker);
    }

    fn duration_of(&self, work: SimulatedWork) -> Duration {
        if let SimulatedWork::Save = work { SAVE_TIME } else { Duration::ZERO }
    }
}

fn slow_host(site: &Site, id: u64, executable: u64) -> HostBuilder {
    // A standby fetches each snapshot of its leader, so there must be no quiet ones.
    site.host(id, executable).snapshot_every(0).clock(Clock::of(Arc::new(SlowSave(SlowMachine(site.clock.clone())))))
}

/// Returns three voters whose state has one payment. Each has measured its snapshot in an earlier run.
async fn large_group(site: &Site) -> Vec<RaftHandle<Till>> {
    let start_all = || join_all([1, 2, 3].map(|id| start(slow_host(site, id, OLD))));
    let nodes = start_all().await;
    site.clock.sleep(SETTLING).await;
    // Only the time of a large snapshot is kept.
    nodes[0].resize(1 << 20).await.expect("all nodes run");
    nodes[0].pay().await.expect("all nodes run");
    join_all(nodes.iter().map(|node| node.shutdown())).await;
    let nodes = start_all().await;
    nodes[0].admin().transfer_leadership(nodes[0].status().node_id).await.expect("it is up to date");
    nodes
}

fn builds_of(node: &RaftHandle<Till>) -> raft_actor::handle::BuildStatus {
    *node.status().builds.clone().expect("a build is in charge")
}

/// Replaces the nodes one by one, the leader last, and gives each time to settle.
async fn roll_out(site: &Site, nodes: &mut [RaftHandle<Till>], host: impl Fn(u64) -> HostBuilder) {
    for node in nodes.iter_mut().rev() {
        node.shutdown().await;
        *node = start(host(id_of(node))).await;
        site.clock.sleep(SETTLING).await;
    }
}

#[test]
fn status_warns_after_a_restart_and_the_rollout_stalls_without_a_transfer() {
    in_virtual_time(async {
        let site = Site::new(3);
        let nodes = large_group(&site).await;
        let builds = builds_of(&nodes[0]);
        assert_eq!(builds.snapshot_time.as_secs(), SAVE_TIME.as_secs());
        let warning = builds.too_large.expect("the state is too large");
        for way in ["switch_pause_max from 4s to 64s", "stop all nodes", "allow_mixed_builds"] {
            assert!(warning.contains(way), "{warning}");
        }

        nodes[2].shutdown().await;
        nodes[0].pay().await.expect("a majority runs");
        let last_payment = nodes[0].status().last_applied;
        let standby = start(slow_host(&site, 3, NEW)).await;
        site.clock.sleep(SETTLING).await;
        assert!(builds_of(&standby).not_ready.is_some_and(|reason| reason.contains("three ways")));
        assert!(!builds_of(&standby).has_failed_trial);
        assert!(standby.status().snapshot_index < last_payment, "it has copied the state");
        assert_eq!(standby.sum().await.expect("the old build goes on"), 2);
    });
}

#[test]
fn longer_pause_lets_the_state_pass() {
    in_virtual_time(async {
        let site = Site::new(3);
        let mut nodes = large_group(&site).await;
        roll_out(&site, &mut nodes, |id| slow_host(&site, id, NEW).switch_pause_max(Duration::from_secs(64))).await;
        assert!(nodes.iter().all(|node| is_in_charge(node) && builds_of(node).too_large.is_none()));
        assert_eq!(nodes[0].sum().await.expect("the new build serves"), 1);
    });
}

#[test]
fn call_that_does_not_outlast_the_pause_learns_of_it() {
    in_virtual_time(async {
        let site = Site::new(3);
        let mut nodes = large_group(&site).await;
        let impatient = nodes[0].with_timeout(Duration::from_secs(1));
        let host = |id| slow_host(&site, id, NEW).switch_pause_max(Duration::from_secs(64));
        let first_error = async {
            for _ in 0..2_000 {
                impatient.pay().await?;
                site.clock.sleep(Duration::from_millis(100)).await;
            }
            Ok(())
        };
        let ((), outcome) = tokio::join!(roll_out(&site, &mut nodes[1..], host), first_error);
        let Err(raft_actor::WriteError::NoLeader { stalled_switch: Some(reason), .. }) = outcome else {
            panic!("{outcome:?}")
        };
        assert!(reason.starts_with("writes pause while the state moves"), "{reason}");
    });
}

#[test]
fn second_executable_is_refused_before_a_snapshot_says_that_builds_mix() {
    in_virtual_time(async {
        let site = Site::new(3);
        let nodes = large_group(&site).await;
        join_all(nodes.iter().map(|node| node.shutdown())).await;
        let mixed = join_all([1, 2, 3].map(|id| start(slow_host(&site, id, OLD).allow_mixed_builds()))).await;
        site.clock.sleep(SAVE_TIME / 2).await;
        assert!(mixed[0].status().builds.is_none());
        site.kill(&mixed[0]).await;
        let error = slow_host(&site, 1, NEW).start(Till::default()).await.expect_err("nothing protects this release");
        assert!(matches!(error, raft_actor::StartError::SecondExecutable { .. }), "{error}");
    });
}

#[test]
fn restart_together_lets_the_state_pass() {
    in_virtual_time(async {
        let site = Site::new(3);
        let nodes = large_group(&site).await;
        nodes[0].pay().await.expect("all nodes run");
        join_all(nodes.iter().map(|node| node.shutdown())).await;
        let rebuilt = join_all([1, 2, 3].map(|id| start(slow_host(&site, id, NEW)))).await;
        assert_eq!(rebuilt[0].sum().await.expect("the new build serves"), 2);
    });
}

#[test]
fn mixed_builds_on_the_build_in_charge_need_no_pause() {
    in_virtual_time(async {
        let site = Site::new(3);
        let mut nodes = large_group(&site).await;
        for executable in [OLD, NEW] {
            roll_out(&site, &mut nodes, |id| slow_host(&site, id, executable).allow_mixed_builds()).await;
            assert!(nodes.iter().all(|node| node.status().builds.is_none()));
        }
        assert_eq!(nodes[0].ask_local(till::Sum {}).await.expect("it serves"), 1);
    });
}
