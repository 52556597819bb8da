//! Replication sends each entry once, and few messages besides. MIT's course on distributed systems checks the same.

use raft_actor_core::{Message, Payload};

use crate::support::Cluster;

/// Lets time pass in steps of 10 ms. Returns all messages that were sent, each of which has arrived.
fn messages_within(cluster: &mut Cluster, ms: u64) -> Vec<Message> {
    let mut sent = Vec::new();
    for _ in 0..ms / 10 {
        cluster.advance_time(10, false);
        while let packets @ [_, ..] = &cluster.network.take_matching(|_| true)[..] {
            sent.extend(packets.iter().map(|packet| packet.message.clone()));
            packets.iter().for_each(|packet| cluster.deliver_packet(packet.clone()));
        }
    }
    sent
}

fn command_bytes(message: &Message) -> usize {
    let Message::AppendEntries(append) = message else { return 0 };
    let bytes = |payload| match payload {
        Payload::Command(command) => command.len(),
        Payload::Noop | Payload::Configuration(_) => 0,
    };
    append.entries.iter().map(|entry| bytes(entry.payload)).sum()
}

#[test]
fn each_command_travels_once_to_each_follower() {
    let mut cluster = Cluster::led_by_1(3);
    let command = "x".repeat(5_000);
    let mut bytes = 0;
    for _ in 0..10 {
        cluster.propose(1, &command);
        bytes += messages_within(&mut cluster, 250).iter().map(command_bytes).sum::<usize>();
    }
    assert_eq!(cluster.status(3).commit, cluster.status(1).last.index);
    assert_eq!(bytes, 10 * 5_000 * 2);
}

/// Each follower gets ten heartbeats a second, and answers them.
#[test]
fn idle_cluster_sends_only_heartbeats() {
    let mut cluster = Cluster::led_by_1(3);
    let heartbeats = 1_000 / cluster.member(1).settings.heartbeat_ms;
    assert_eq!(u64::try_from(messages_within(&mut cluster, 1_000).len()), Ok(heartbeats * 2 * 2));
}

/// Entries count as heartbeats, so a write costs one message to each follower and one reply, and nothing else is sent.
#[test]
fn busy_cluster_sends_four_messages_for_each_write() {
    let mut cluster = Cluster::led_by_1(3);
    let mut messages = 0;
    for _ in 0..100 {
        cluster.propose(1, "x");
        messages += messages_within(&mut cluster, 10).len();
    }
    assert_eq!(cluster.status(1).commit, cluster.status(1).last.index);
    assert_eq!(messages, 100 * 2 * 2);
}
