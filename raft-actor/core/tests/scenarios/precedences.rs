//! A leader that chooses its successor prefers higher priorities.

use raft_actor_core::{Input, PeerInput, Precedence};

use crate::support::{Cluster, ClusterSetup, node};

/// Returns three members under leader 1, to which member `low` has reported a lower priority.
fn with_low_priority(low: u64) -> Cluster {
    let mut cluster = ClusterSetup::of(3).with_short_timeouts().start_led_by_1();
    cluster.run(30);
    let mut precedence = Precedence::HIGHEST;
    precedence.priority = 2;
    cluster.change_locally(1, Input::Peer(PeerInput::Precedence { from: node(low), precedence }));
    cluster
}

fn leader_after_transfer(mut cluster: Cluster, to: Option<u64>) -> Option<u64> {
    cluster.transfer(1, to);
    cluster.settle();
    cluster.leader()
}

#[test]
fn successor_has_the_highest_priority_unless_the_operator_names_one() {
    assert_eq!(leader_after_transfer(with_low_priority(2), None), Some(3));
    assert_eq!(leader_after_transfer(with_low_priority(3), None), Some(2));
    assert_eq!(leader_after_transfer(with_low_priority(3), Some(3)), Some(3));
}

#[test]
fn lower_priority_takes_over_if_the_higher_one_is_down() {
    let mut cluster = with_low_priority(3);
    cluster.crash(2);
    cluster.run(150);
    assert_eq!(leader_after_transfer(cluster, None), Some(3));
}
