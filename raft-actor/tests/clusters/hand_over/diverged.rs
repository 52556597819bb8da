//! A corrected release reaches a group whose members have diverged.

use raft_actor::handle::RepairOptions;

use super::*;

/// Each member adds its own fee to a payment, as different builds would.
#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
pub(super) struct Fees {
    pub(super) sum: u64,
    #[serde(skip)]
    pub(super) fee: u64,
}

impl StateMachine for Fees {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {
        self.sum += 100 - self.fee;
    }

    fn query(&self, (): ()) -> u64 {
        self.sum
    }
}

struct Diverged {
    site: Site,
    nodes: Vec<RaftHandle<Fees>>,
}

async fn start_with_fee(host: HostBuilder, fee: u64) -> RaftHandle<Fees> {
    host.start(Fees { sum: 0, fee }).await.expect("it starts").with_timeout(LONG_TIMEOUT)
}

impl Diverged {
    /// Node 1 leads, and has answered one payment. A check has followed, at which the node `absent` was down.
    async fn by(fees: [u64; 3], absent: Option<usize>) -> Self {
        let site = Site::new(3);
        let nodes = join_all((1..).zip(fees).map(|(id, fee)| start_with_fee(site.host(id, OLD), fee))).await;
        site.clock.sleep(SETTLING).await;
        nodes[0].admin().transfer_leadership(nodes[0].status().node_id).await.expect("it is up to date");
        if let Some(id) = absent {
            nodes[id - 1].shutdown().await;
        }
        nodes[0].write(()).await.expect("a majority runs");
        assert!(!nodes[0].admin().check_state().await.expect("a majority runs").agree);
        site.clock.sleep(SETTLING).await;
        Self { site, nodes }
    }

    fn stopped(&self) -> Vec<u64> {
        let stopped = self.nodes.iter().filter(|node| node.status().cannot_apply.is_some());
        stopped.map(|node| node.status().node_id.get()).collect()
    }

    /// Replaces these nodes, one after the other, with a build that takes no fee.
    async fn ship(&mut self, ids: &[usize]) {
        for &id in ids {
            self.nodes[id - 1].shutdown().await;
            self.nodes[id - 1] = start_with_fee(self.site.host(id as u64, NEW), 0).await;
            self.site.clock.sleep(SETTLING).await;
        }
    }

    async fn assert_all_serve(&self, sum: u64) {
        assert!(self.nodes.iter().all(is_in_charge));
        self.nodes[2].write(()).await.expect("all nodes run");
        for node in &self.nodes {
            assert_eq!(node.read(()).await.expect("it serves"), sum + 100);
        }
        assert!(self.nodes[0].admin().check_state().await.expect("all nodes run").agree);
    }
}

#[test]
fn release_gives_all_members_the_state_of_the_majority() {
    // The manual asks for the first order. The other one must not spread the stopped state either.
    for order in [[3, 2, 1], [1, 2, 3]] {
        in_virtual_time(async {
            let mut group = Diverged::by([0, 0, 5], None).await;
            assert_eq!(group.stopped(), [3]);
            group.ship(&order).await;
            group.assert_all_serve(100).await;
        });
    }
}

#[test]
fn release_gives_all_members_the_only_state_that_serves() {
    in_virtual_time(async {
        let mut group = Diverged::by([1, 2, 3], None).await;
        assert_eq!(group.stopped(), [2, 3]);
        group.ship(&[3, 2, 1]).await;
        group.assert_all_serve(99).await;
    });
}

#[test]
fn old_build_ends_the_stall_after_the_only_state_that_serves_was_replaced_first() {
    in_virtual_time(async {
        let mut group = Diverged::by([1, 2, 3], None).await;
        group.nodes[0].admin().can_stop(1.into()).await.expect_err("no other node serves");
        group.ship(&[1, 2, 3]).await;
        group.nodes[0].shutdown().await;
        group.nodes[0] = start_with_fee(group.site.host(1, OLD), 1).await;
        group.site.clock.sleep(SETTLING).await;
        group.ship(&[1]).await;
        group.assert_all_serve(99).await;
    });
}

#[test]
fn release_needs_no_later_check_after_one_without_a_voter() {
    in_virtual_time(async {
        let mut group = Diverged::by([1, 2, 3], Some(3)).await;
        assert_eq!(group.stopped(), [2]);
        group.ship(&[3, 2, 1]).await;
        group.assert_all_serve(99).await;
    });
}

#[test]
fn named_standby_takes_no_snapshot_of_a_member_that_has_missed_the_verdict() {
    in_virtual_time(async {
        let site = Site::new(5);
        // With a chosen interval, a quiet node takes no snapshot.
        let old = |id, fee| start_with_fee(site.host(id, OLD).snapshot_every(1_000), fee);
        let nodes = join_all((1..).zip([0, 0, 0, 2, 5]).map(|(id, fee)| old(id, fee))).await;
        site.clock.sleep(SETTLING).await;
        nodes[0].admin().transfer_leadership(nodes[0].status().node_id).await.expect("it is up to date");
        nodes[0].write(()).await.expect("all nodes run");
        assert_eq!(nodes[4].read(()).await.expect("no check has run yet"), 95);
        nodes[4].shutdown().await;
        nodes[0].admin().check_state().await.expect("a majority runs");
        site.clock.sleep(SETTLING).await;
        assert!(nodes[0].status().snapshot_index < nodes[4].status().snapshot_index);
        join_all(nodes[..4].iter().map(|node| site.kill(node))).await;

        let standbys = join_all((1..=5).map(|id| start_with_fee(site.host(id, NEW), 0))).await;
        site.clock.sleep(SETTLING).await;
        standbys[0].shutdown().await;
        assert_eq!(old(1, 0).await.read(()).await.expect("the old build serves"), 100);
    });
}

#[test]
fn release_follows_the_repair_of_a_group_that_has_stopped() {
    for (source, sum) in [(1, 99), (2, 100)] {
        in_virtual_time(async {
            let mut group = Diverged::by([1, 0, 0], None).await;
            assert_eq!(group.stopped(), [1, 2, 3]);
            group.nodes[2].admin().repair(source, RepairOptions::default().force(true)).await.expect("it is forced");
            group.ship(&[3, 2, 1]).await;
            group.assert_all_serve(sum).await;
        });
    }
}

#[test]
fn release_chooses_no_state_for_a_group_that_has_stopped() {
    in_virtual_time(async {
        let mut group = Diverged::by([1, 0, 0], None).await;
        group.ship(&[3, 2, 1]).await;
        for node in &group.nodes {
            node.read(()).await.expect_err("only a repair chooses");
        }
        for (id, fee) in [(1, 1), (2, 0), (3, 0)] {
            group.nodes[id - 1].shutdown().await;
            group.nodes[id - 1] = start_with_fee(group.site.host(id as u64, OLD), fee).await;
        }
        group.site.clock.sleep(SETTLING).await;
        group.nodes[0].admin().repair(1, RepairOptions::default().force(true)).await.expect("it is forced");
        group.ship(&[3, 2, 1]).await;
        group.assert_all_serve(99).await;
    });
}
