//! A change that has waited for future voters becomes joint only if enough voters are present then.

use raft_actor_core::{Input, LeaderInput, Role};

use crate::support::{Cluster, ClusterSetup, node};

/// n3 is to be replaced by n4, which is down. n2 dies in silence just before n4 starts, so the leader has heard from it
/// a moment ago.
#[test]
fn change_does_not_go_joint_after_needed_voter_dies() {
    let mut cluster: Cluster = ClusterSetup::of(3).joining(4).start();
    cluster.change_locally(1, Input::Leader(LeaderInput::CheckPresenceBeforePromotions));
    cluster.elect(1);
    cluster.run(200);
    cluster.crash(4);
    cluster.change_membership(1, &[2, 4], &[]);
    cluster.run(200);
    cluster.crash(2);
    cluster.restart(4);
    cluster.run(5000);
    cluster.propose(1, "x");
    cluster.run(200);
    let status = cluster.status(1);
    assert_eq!((status.role, status.commit), (Role::Leader, status.last.index), "n1 and n3 still commit");
    assert_eq!(status.peers[&node(4)].matched, status.last.index, "n4 has caught up");
    assert_eq!(status.configuration.voters, [1, 2, 3].map(node).into());
    cluster.restart(2);
    cluster.run(5000);
    assert_eq!(cluster.status(2).configuration.voters, [2, 4].map(node).into());
    assert!(cluster.status(2).configuration.is_settled());
}

/// n3 has been gone, and returns while the leader checks whether it can do without it.
#[test]
fn voter_that_answers_the_check_has_returned() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.run(200);
    cluster.crash(3);
    cluster.run(200);
    let check = cluster.raft(1).begin_presence_check(cluster.now).expect("n1 leads");
    let without_3 = [1, 2, 4].map(node).into();
    cluster.run(200);
    assert!(!cluster.raft(1).removes_returned_voter(&check, &without_3));
    cluster.restart(3);
    cluster.run(200);
    assert!(cluster.raft(1).removes_returned_voter(&check, &without_3));
}
