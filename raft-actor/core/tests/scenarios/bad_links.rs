//! A link that drops large packets, or carries little, does not end the reads.

use std::collections::VecDeque;

use raft_actor_core::{Input, LeaderInput, Message, Role};

use crate::support::cluster::ReadOutcome;
use crate::support::{Cluster, ClusterSetup, node};

/// Returns the role of leader n1 after its entries have reached only `near` for five seconds.
fn role_with_blocked_entries(voters: u64, near: &[u64]) -> Role {
    let mut cluster = Cluster::led_by_1(voters);
    cluster.propose(1, "large");
    for _ in 0..500 {
        while {
            cluster.network.take_matching(|packet| {
                let has_entries =
                    matches!(&packet.message, Message::AppendEntries(append) if !append.entries.is_empty());
                has_entries && !near.iter().any(|n| packet.to == node(*n))
            });
            cluster.deliver_round() > 0
        } {}
        cluster.change_locally(1, Input::Leader(LeaderInput::CheckReplication));
        if cluster.role(1) != Role::Leader {
            break;
        }
        cluster.advance_time(10, false);
    }
    cluster.role(1)
}

#[test]
fn leader_gives_way_only_to_a_majority_without_its_blocked_entries() {
    assert_eq!(role_with_blocked_entries(3, &[]), Role::Follower);
    assert_eq!(role_with_blocked_entries(4, &[]), Role::Follower);
    assert_eq!(role_with_blocked_entries(5, &[2]), Role::Follower);
    assert_eq!(role_with_blocked_entries(4, &[2]), Role::Leader);
}

/// The leader's link carries 80 messages a second, and a read begins in each millisecond.
#[test]
fn overlapping_reads_do_not_fill_a_narrow_link() {
    let setup = ClusterSetup::of(3).settings(|settings| *settings = raft_actor_core::Settings::default());
    let mut cluster = setup.start_led_by_1();
    let mut link = VecDeque::new();
    let mut reads = Vec::new();
    for millisecond in 0..6_000 {
        reads.push(cluster.read(1));
        cluster.advance_time(1, false);
        link.extend(cluster.network.take_matching(|packet| packet.from == node(1)));
        if millisecond % 12 == 0 {
            link.pop_front().into_iter().for_each(|packet| cluster.deliver_packet(packet));
        }
        let replies = cluster.network.take_matching(|packet| packet.from != node(1));
        replies.into_iter().for_each(|packet| cluster.deliver_packet(packet));
    }
    assert!(reads[..5_500].iter().all(|read| matches!(cluster.reads.get(read), Some(ReadOutcome::Ready(_)))));
}
