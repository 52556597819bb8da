//! A position in a feed, and the id of a message, belong to one history.

use std::path::Path;
use std::time::Duration;

use actix::Message;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, TryStreamExt};
use raft_actor::backup::{BackupFile, NewCluster, restore};
use raft_actor::collections::HistoryId;
use raft_actor::prelude::*;
use raft_actor::remote::{LastSeenAnswer, ObservedAnswer};
use raft_actor::transport::LocalNetwork;
use raft_actor::{Bytes, DesiredMembership, HostBuilder};
use serde::{Deserialize, Serialize};

use crate::support::{LONG_TIMEOUT, host_on_disk, local_peers, single_host};

/// Each note becomes an event and a message.
#[derive(Clone, Serialize, Deserialize)]
struct Notes {
    events: Feed<u64>,
    messages: Outbox<u64>,
}

/// Returns the id of its message.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
struct Note(u64);

/// Pushes so many zeros as events.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Noise(u64);

/// Lets events stay for so many milliseconds.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct KeepFor(u64);

/// The notes that are not zero.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "FeedPage<u64>")]
struct After(LogIndex);

impl Update<Note> for Notes {
    fn update(&mut self, Note(note): Note, ctx: &mut ApplyContext<'_>) -> u64 {
        self.events.push(note, ctx);
        self.messages.push(note, ctx).expect("these tests write few notes")
    }
}

impl Update<Noise> for Notes {
    fn update(&mut self, Noise(count): Noise, ctx: &mut ApplyContext<'_>) {
        (0..count).for_each(|_| self.events.push(0, ctx));
    }
}

impl Update<KeepFor> for Notes {
    fn update(&mut self, KeepFor(ms): KeepFor, ctx: &mut ApplyContext<'_>) {
        self.events.set_age_max(Some(Duration::from_millis(ms)), ctx);
    }
}

impl Answer<After> for Notes {
    fn answer(&self, After(after): After, _: &QueryContext) -> FeedPage<u64> {
        self.events.after(after, |note| *note > 0)
    }
}

replicated_actor!(Notes { commands { note: Note, noise: Noise, keep_for: KeepFor } queries { after: After } feeds { events } });

async fn start(host: HostBuilder) -> RaftHandle<Notes> {
    let notes = Notes { events: Feed::with_limits(100, 1 << 20), messages: Outbox::default() };
    host.start(notes).await.expect("starts").with_timeout(LONG_TIMEOUT)
}

/// Returns the index of the note, and the id of its message.
async fn write(raft: &RaftHandle<Notes>, note: u64) -> (LogIndex, u64) {
    let written = raft.call_stamped(Note(note)).await.expect("served");
    (written.index, written.value)
}

/// Returns the notes that a consumer gets at once when it resumes, or `None` if it is told "compacted".
async fn resume(raft: &RaftHandle<Notes>, after: LogIndex) -> Option<Vec<u64>> {
    match raft.follow_batches(after, After).next().await.expect("a batch or an error") {
        Ok(batch) => Some(batch.events.iter().map(|event| event.event).collect()),
        Err(FollowError::Compacted(_)) => None,
        Err(FollowError::Read(error)) => panic!("{error}"),
    }
}

/// Adds node 9 to the cluster of node 1. It gets the state by a snapshot.
async fn add_node(first: &RaftHandle<Notes>, network: &LocalNetwork, place: &Path) -> RaftHandle<Notes> {
    let added = start(host_on_disk(network, place, 9).join()).await;
    first.change_membership(DesiredMembership::of_voters([1, 9]).address(9, "local:9")).await.expect("grows");
    added
}

#[tokio::test]
async fn index_that_the_cluster_never_had_is_compacted() {
    let raft = start(single_host(&LocalNetwork::default()).in_memory()).await;
    let (index, _) = write(&raft, 1).await;
    assert_eq!(resume(&raft, index).await, Some(Vec::new()));
    assert_eq!(resume(&raft, LogIndex::new(index.get() + 100)).await, None);
    assert_eq!(resume(&raft, LogIndex::new(u64::MAX)).await, None);
    raft.shutdown().await;
}

/// Writes a note, makes a backup, writes another note, and restores the backup as node 1. Returns the index of the first
/// note, and the index and the id of the second.
async fn lose_a_note(network: &LocalNetwork, place: &Path, cluster: NewCluster) -> (LogIndex, (LogIndex, u64)) {
    let old = start(single_host(network).data_dir(place.join("old"))).await;
    let (kept, _) = write(&old, 1).await;
    let mut backup = old.admin().backup().await.expect("saved");
    let file = place.join("backup");
    std::io::copy(&mut backup, &mut std::fs::File::create(&file).expect("a file")).expect("written");
    drop(backup);
    for _ in 0..10 {
        old.call(Noise(1)).await.expect("served");
    }
    let lost = write(&old, 2).await;
    old.shutdown().await;
    restore(&[BackupFile::open(&file).expect("intact")], place.join("1"), &cluster).expect("restored");
    (kept, lost)
}

#[tokio::test]
async fn restore_that_keeps_indexes_uses_no_id_again() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let (_, (lost, lost_id)) = lose_a_note(&network, place.path(), NewCluster::of(1).keep_indexes()).await;
    let raft = start(host_on_disk(&network, place.path(), 1).peers(local_peers([1])).found_if_empty()).await;
    let (new, new_id) = write(&raft, 3).await;
    assert!(new < lost && new_id > lost_id, "{new} after {lost}, {new_id} after {lost_id}");
    raft.shutdown().await;
}

#[tokio::test]
async fn listed_feed_forgets_old_events_without_a_write() {
    let raft = start(single_host(&LocalNetwork::default()).in_memory()).await;
    raft.call(KeepFor(100)).await.expect("served");
    let (index, _) = write(&raft, 1).await;
    let is_compacted = |page: &FeedPage<u64>| page.clone().into_events().is_err();
    raft.ask_until(After(LogIndex::ZERO), is_compacted).await.expect("served");
    assert_eq!(resume(&raft, index).await, Some(Vec::new()));
    raft.shutdown().await;
}

#[tokio::test]
async fn restore_refuses_the_positions_that_it_cuts_off() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let (kept, (lost, lost_id)) = lose_a_note(&network, place.path(), NewCluster::of(1)).await;
    let first = start(host_on_disk(&network, place.path(), 1).peers(local_peers([1])).found_if_empty()).await;
    let (new, new_id) = write(&first, 3).await;
    assert!(new_id > lost_id, "{new_id} after {lost_id}");
    first.snapshot().await.expect("saved");
    let added = add_node(&first, &network, place.path()).await;
    for raft in [&first, &added] {
        assert_eq!(resume(raft, lost).await, None);
        assert_eq!([resume(raft, kept).await, resume(raft, new).await], [Some(vec![3]), Some(Vec::new())]);
    }
    tokio::join!(first.shutdown(), added.shutdown());
}

/// The node that is recovered has led, and was cut off with a write that the others have replaced.
#[tokio::test]
async fn recovery_refuses_the_positions_that_it_cannot_vouch_for() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let host = |id| host_on_disk(&network, place.path(), id).peers(local_peers(1..=3)).found_if_empty();
    let (one, two, three) = tokio::join!(start(host(1)), start(host(2)), start(host(3)));
    let (kept, _) = write(&one, 1).await;
    while one.transfer_leadership(raft_actor::NodeId::new(1)).await.is_err() {}
    write(&one, 2).await;
    network.isolate(1);
    let unheard: Vec<_> = (10..30).map(|note| one.with_timeout(Duration::from_millis(300)).call(Note(note))).collect();
    assert!(futures_util::future::join_all(unheard).await.iter().all(Result::is_err));
    one.shutdown().await;
    let (replaced, _) = write(&two, 3).await;
    for note in 4..=20 {
        write(&two, note).await;
    }
    let (lost, lost_id) = write(&two, 21).await;
    tokio::join!(two.shutdown(), three.shutdown());
    network.rejoin(1);
    raft_actor::recovery::recover(place.path().join("1")).expect("recovers");

    // The second start finds the snapshot of the first.
    start(host(1)).await.shutdown().await;
    let first = start(host(1)).await;
    let (new, new_id) = write(&first, 99).await;
    assert!(new > lost && new_id > lost_id, "{new} after {lost}, {new_id} after {lost_id}");
    let added = add_node(&first, &network, place.path()).await;
    for raft in [&first, &added] {
        assert_eq!([resume(raft, replaced).await, resume(raft, lost).await], [None, None]);
        let notes = resume(raft, kept).await.expect("it was committed before the node was cut off");
        assert_eq!((notes.first(), notes.last()), (Some(&2), Some(&99)));
    }
    tokio::join!(first.shutdown(), added.shutdown());
}

/// The consumer is not even polled during the burst, which is fifty times as long as the feed.
#[tokio::test]
async fn burst_of_unwanted_events_compacts_no_connected_consumer() {
    let raft = start(single_host(&LocalNetwork::default()).in_memory()).await;
    let mut batches = raft.follow_batches(LogIndex::ZERO, After);
    assert_eq!(batches.try_next().await.expect("served").expect("a first batch").events, []);
    write(&raft, 7).await;
    for _ in 0..50 {
        raft.call(Noise(100)).await.expect("served");
    }
    let last = raft.call_stamped(Noise(1)).await.expect("served").index;
    let batch = batches.try_next().await.expect("it has kept up").expect("a batch");
    assert_eq!((batch.events.len(), batch.events[0].event, batch.position), (1, 7, last));
    raft.shutdown().await;
}

/// Both clusters have the index, so only the history tells them apart.
#[tokio::test]
async fn position_of_another_cluster_is_compacted() {
    let new_cluster = || start(single_host(&LocalNetwork::default()).in_memory());
    let own = new_cluster().await;
    let other = new_cluster().await;
    write(&own, 1).await;
    let stored = own.follow_batches(LogIndex::ZERO, After).try_next().await.expect("served").expect("a batch");
    write(&own, 2).await;
    while write(&other, 7).await.0 <= stored.position {}
    assert_eq!(resume(&other, stored.position).await, Some(vec![7]), "the index alone is accepted");
    let first_note = async |raft: &RaftHandle<Notes>, after| {
        let batch = raft.follow_from(stored.history, after, After).next().await.expect("a batch or an error");
        batch.map(|batch| (batch.events[0].event, batch.history == stored.history))
    };
    assert_eq!(first_note(&own, stored.position).await.expect("it is its own"), (2, true));
    assert!(matches!(first_note(&other, stored.position).await, Err(FollowError::Compacted(_))));
    assert_eq!(first_note(&other, LogIndex::ZERO).await.expect("each history has it"), (7, false));
    tokio::join!(own.shutdown(), other.shutdown());
}

/// A client whose address leads to another cluster after the first answer.
#[derive(Clone)]
struct Redirected<C>([C; 2]);

impl<S: StateMachine, C: RaftClient<S>> RaftClient<S> for Redirected<C> {
    type WriteError = C::WriteError;
    type ReadError = C::ReadError;

    fn apply_once(&self, command: S::Command) -> BoxFuture<'static, Result<S::Response, C::WriteError>> {
        self.0[0].apply_once(command)
    }

    fn read(&self, query: S::Query) -> BoxFuture<'static, Result<S::Answer, C::ReadError>> {
        self.0[0].read(query)
    }

    fn observe(
        &self,
        query: Bytes,
        seen: Option<LastSeenAnswer>,
    ) -> BoxFuture<'static, Result<ObservedAnswer, C::ReadError>> {
        self.0[usize::from(seen.is_some())].observe(query, None)
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.0[0].sleep(duration)
    }
}

#[tokio::test]
async fn consumer_without_a_history_keeps_to_the_first_one() {
    let new_cluster = || start(single_host(&LocalNetwork::default()).in_memory());
    let own = new_cluster().await;
    let other = new_cluster().await;
    let (index, _) = write(&own, 1).await;
    while write(&other, 7).await.0 <= index.plus(20) {}
    let client = Redirected([own.clone(), other.clone()]);
    let checked = client.follow_from(HistoryId::default(), LogIndex::ZERO, After).skip(1).next().await;
    assert!(matches!(checked, Some(Err(FollowError::Compacted(_)))), "{checked:?}");
    let unchecked = client.follow(LogIndex::ZERO, After).skip(1).next().await;
    assert_eq!(unchecked.expect("it goes on").expect("the index alone is accepted").event, 7);
    tokio::join!(own.shutdown(), other.shutdown());
}
