//! The read of a client first asks the follower that has confirmed the last one.

use raft_actor_core::{Input, ReadId, ReadKind};

use crate::support::{Cluster, term};

fn read_for_client(cluster: &mut Cluster) -> ReadId {
    let id = cluster.new_read_id();
    cluster.change_locally(1, Input::Read { id, kind: ReadKind::AskNearest });
    id
}

/// Returns a cluster whose leader n1 has had a read confirmed by n2.
fn after_one_read(members: u64) -> Cluster {
    let mut cluster = Cluster::led_by_1(members);
    read_for_client(&mut cluster);
    cluster.settle();
    cluster
}

#[test]
fn only_a_client_read_among_three_voters_asks_one_follower() {
    let mut cluster = after_one_read(3);
    let read = read_for_client(&mut cluster);
    assert_eq!([2, 3].map(|n| cluster.deliver(1, n)), [1, 0]);
    assert!(!cluster.reads.contains_key(&read));
    cluster.settle();
    assert!(cluster.reads.contains_key(&read));

    cluster.read(1);
    assert_eq!(cluster.deliver_round(), 2);

    let mut five = after_one_read(5);
    read_for_client(&mut five);
    assert_eq!(five.deliver_round(), 4);
}

#[test]
fn dead_follower_delays_only_one_read() {
    let mut cluster = after_one_read(3);
    cluster.crash(2);
    let delayed = read_for_client(&mut cluster);
    cluster.settle();
    assert!(!cluster.reads.contains_key(&delayed));
    cluster.run(2);
    assert!(cluster.reads.contains_key(&delayed));

    let next = read_for_client(&mut cluster);
    cluster.settle();
    assert!(cluster.reads.contains_key(&next));
}

#[test]
fn follower_that_no_read_asks_keeps_its_heartbeats() {
    let mut cluster = after_one_read(3);
    let heartbeat = cluster.raft(1).settings().heartbeat();
    for _ in 0..1_000 {
        read_for_client(&mut cluster);
        cluster.settle();
        cluster.run(1);
        let contacts = Vec::from_iter(cluster.raft(1).peers().map(|(_, peer)| peer.last_contact.expect("it answers")));
        assert!(contacts[0].since(contacts[1]) <= heartbeat, "{contacts:?}");
    }
    assert_eq!([1, 2, 3].map(|n| cluster.term(n)), [term(1); 3]);
}

#[test]
fn near_follower_stays_chosen_at_any_time() {
    let mut cluster = after_one_read(3);
    for _ in 0..100 {
        cluster.run(1);
        read_for_client(&mut cluster);
        assert_eq!(cluster.deliver_round(), 1);
        cluster.settle();
    }
}
