//! The events that a listener receives from a running cluster.

use raft_actor::events::{Event, EventKind, Events, MessageSummary};
use raft_actor::internal::test_counter::Counter;
use raft_actor::{DesiredMembership, LocalCluster, Role};

/// Waits for the first event for which `pick` returns a value, and returns that value.
async fn find_event<T>(events: &mut Events, mut pick: impl FnMut(&Event) -> Option<T>) -> T {
    loop {
        let event = events.next().await.expect("it runs on until it was heard");
        if let Some(found) = pick(&event) {
            return found;
        }
    }
}

/// Waits for a certain event.
async fn events_until(events: &mut Events, mut is_it: impl FnMut(&Event) -> bool) {
    find_event(events, |event| is_it(event).then_some(())).await;
}

#[tokio::test]
async fn write_emits_events_on_leader_and_follower() {
    let cluster = LocalCluster::<Counter>::start(3).await.expect("starts");
    let leader = cluster.leader().await;
    leader.write(1).await.expect("a majority runs");
    let follower =
        cluster.running().find(|node| node.status().node_id != leader.status().node_id).expect("there are two");
    // A follower that lags would get the next write together with earlier entries.
    follower.read(()).await.expect("a majority runs");
    let at_leader = &mut leader.events();
    let at_follower = &mut follower.events();
    let leader_id = leader.status().node_id;
    let follower_id = follower.status().node_id;
    leader.write(1).await.expect("a majority runs");

    // The leader may put a timestamp before the command.
    let written = find_event(at_leader, |event| match event.kind {
        EventKind::Appended { last, .. } => Some(last),
        _ => None,
    })
    .await;
    let carries_it = |message: &MessageSummary| matches!(message, MessageSummary::AppendEntries { last, entries: 1..=2, .. } if *last == written);
    events_until(at_leader, |event| match &event.kind {
        EventKind::MessageSent { from, to, message, .. } => {
            *from == leader_id && *to == follower_id && carries_it(message)
        }
        _ => false,
    })
    .await;
    events_until(at_follower, |event| match &event.kind {
        EventKind::MessageReceived { from, to, message, .. } => {
            *from == leader_id && *to == follower_id && carries_it(message)
        }
        _ => false,
    })
    .await;
    events_until(at_follower, |event| matches!(event.kind, EventKind::Appended { last, .. } if last == written)).await;
    events_until(at_follower, |event| matches!(event.kind, EventKind::Durable { index, .. } if index == written.index))
        .await;
    events_until(at_leader, |event| matches!(event.kind, EventKind::Committed { index, .. } if index >= written.index))
        .await;
    events_until(at_leader, |event| matches!(event.kind, EventKind::Applied { index, .. } if index >= written.index))
        .await;
    events_until(at_follower, |event| matches!(event.kind, EventKind::Applied { index, .. } if index >= written.index))
        .await;
    cluster.shutdown().await;
}

/// A node publishes its status up to ten milliseconds late. If the events began only when the listener asks, those of
/// the last ten milliseconds would be missing.
#[tokio::test]
async fn no_event_is_lost_between_status_and_stream() {
    let cluster = LocalCluster::<Counter>::start(1).await.expect("starts");
    let node = cluster.leader().await.clone();
    let load = tokio::spawn({
        let node = node.clone();
        async move {
            loop {
                node.write(1).await.expect("it runs");
            }
        }
    });
    for _ in 0..50 {
        let (status, mut events) = node.admin().status_and_events().await;
        let first = find_event(&mut events, |event| match event.kind {
            EventKind::Appended { first, .. } => Some(first.index),
            _ => None,
        })
        .await;
        assert_eq!(first, status.last_log_index.next());
    }
    load.abort();
    cluster.shutdown().await;
    let (last, mut events) = node.admin().status_and_events().await;
    assert!(last.last_applied.get() > 1 && events.next().await.is_none(), "it has stopped");
}

#[tokio::test]
async fn election_membership_and_stop_emit_events() {
    let mut cluster = LocalCluster::<Counter>::start(3).await.expect("starts");
    let old = cluster.leader().await.status().node_id;
    cluster.node(old).write(1).await.expect("a majority runs");
    let other = cluster.ids().into_iter().find(|id| *id != old).expect("there are three");
    let events = &mut cluster.node(other).events();
    cluster.stop(old).await;
    let leads = |event: &Event| match event.kind {
        EventKind::RoleChanged { leader_id: Some(leader), .. } => leader != old,
        _ => false,
    };
    events_until(events, leads).await;

    let rest: Vec<_> = cluster.ids().into_iter().filter(|id| *id != old).collect();
    cluster.node(other).change_membership(DesiredMembership::of_voters(rest.clone())).await.expect("both run");
    events_until(events, |event| match &event.kind {
        EventKind::ConfigurationChanged(now) => now.committed && now.voters.iter().eq(&rest),
        _ => false,
    })
    .await;

    let snapshot = cluster.node(other).snapshot();
    events_until(events, |event| matches!(event.kind, EventKind::SnapshotStarted {})).await;
    let taken = find_event(events, |event| match event.kind {
        EventKind::SnapshotTaken { through, .. } => Some(through.index),
        _ => None,
    })
    .await;
    assert_eq!(snapshot.await.ok(), Some(taken));

    let shutdown = cluster.node(other).shutdown();
    events_until(events, |event| matches!(event.kind, EventKind::Stopped { .. })).await;
    assert!(events.next().await.is_none(), "and that was all");
    shutdown.await;
}

/// A late listener begins with the status. Every later event is then either new or already contained in the status.
#[tokio::test]
async fn status_and_events_show_every_leader_change() {
    let cluster = LocalCluster::<Counter>::start(3).await.expect("starts");
    let leader = cluster.leader().await;
    let events = &mut leader.events();
    assert_eq!(leader.status().role, Role::Leader);
    let to = cluster.ids().into_iter().find(|id| *id != leader.status().node_id).expect("there are three");
    leader.transfer_leadership(to).await.expect("it runs");
    events_until(events, |event| match &event.kind {
        EventKind::MessageSent { to: told, message: MessageSummary::TimeoutNow { .. }, .. } => *told == to,
        _ => false,
    })
    .await;
    events_until(events, |event| match event.kind {
        EventKind::RoleChanged { from: Role::Leader, role, .. } => role == Role::Follower,
        _ => false,
    })
    .await;
    cluster.shutdown().await;
}
