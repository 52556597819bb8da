//! Tests how the state machine's actor takes and loads snapshots.

use super::super::Versions;
use super::super::snapshots::{ReceivedSnapshot, SnapshotFile};
use super::*;
use crate::state_machine::parts::saving::load;

/// Returns the next message about a snapshot.
#[derive(Message)]
#[rtype(result = "Option<SnapshotDone>")]
struct NextSnapshotMessage;

impl Handler<NextSnapshotMessage> for FakeNode {
    type Result = Option<SnapshotDone>;
    fn handle(&mut self, _: NextSnapshotMessage, _: &mut Context<Self>) -> Self::Result {
        (!self.snapshots.is_empty()).then(|| self.snapshots.remove(0))
    }
}

impl Fixture {
    async fn next_snapshot_message(&self) -> SnapshotDone {
        loop {
            if let Some(news) = self.node.send(NextSnapshotMessage).await.expect("the node runs") {
                return news;
            }
            tokio::task::yield_now().await;
        }
    }

    /// Receives a complete snapshot of another state machine.
    fn received(&self, file: &SnapshotFile) -> ReceivedSnapshot {
        let mut partial = self.snapshots.receive(file.id()).expect("nobody else receives");
        partial.append(0, &file.read_at(0, usize::MAX).expect("in memory")).expect("in memory");
        partial.finish().expect("all of it is there")
    }

    async fn take_snapshot(&self) -> SnapshotFile {
        self.machine.do_send(TakeSnapshot::ForLog);
        let news = self.next_snapshot_message().await;
        assert!(matches!(news, SnapshotDone::Taken(_)), "{news:?}");
        self.snapshots.newest().expect("it was taken")
    }
}

#[actix_rt::test]
async fn snapshot_has_state_and_members_at_request() {
    let bench = start(FailingList::default());
    let members = Configuration::of_voters([(1.into(), "a"), (2.into(), "b")]);
    let configuration = entry(1, Payload::Configuration(Box::new(members.clone())));
    bench.machine.do_send(Apply { entries: [configuration].into_iter().collect(), answers: Default::default() });
    bench.apply(2, &["a", "b"]);
    bench.machine.do_send(TakeSnapshot::ForLog);
    bench.apply(4, &["c"]);
    let SnapshotDone::Taken(meta) = bench.next_snapshot_message().await else { panic!("no snapshot") };
    let at = |index| LogPosition::new(Term::new(3), LogIndex::new(index));
    assert_eq!(*meta, SnapshotMeta { position: at(3), configuration: members, configured_at: at(1) });
    let file = bench.snapshots.newest().expect("durable before it is reported");
    assert_eq!(file.meta(), &*meta);
    let mut loaded = FailingList::default();
    load(&mut loaded, 0, &mut file.body()).expect("it was saved like this");
    assert_eq!(loaded.items.iter().map(|(index, ..)| *index).collect::<Vec<_>>(), [2, 3]);
    assert_eq!(bench.ask(2).await.expect("answered").as_deref(), Some("c 4@3"), "applying went on");
}

#[actix_rt::test]
async fn machine_resumes_after_loaded_snapshot() {
    let other = start(FailingList::default());
    other.apply(1, &["a", "b", "c"]);
    let file = other.take_snapshot().await;
    let bench = start(FailingList::default());
    bench.apply(1, &["x"]);
    bench.machine.do_send(RestoreSnapshot { snapshot: bench.received(&file) });
    // The snapshot already covers two of these entries.
    bench.apply(2, &["b", "c", "d"]);
    let news = bench.next_snapshot_message().await;
    assert!(matches!(news, SnapshotDone::Restored(position) if position == file.meta().position), "{news:?}");
    assert_eq!(bench.ask(0).await.expect("answered").as_deref(), Some("a 1@3"), "the state was replaced");
    assert_eq!(bench.ask(3).await.expect("answered").as_deref(), Some("d 4@3"));
    assert_eq!(bench.ask(4).await.expect("answered"), None);
    assert_eq!(bench.snapshots.newest().expect("adopted").id(), file.id());
    assert_eq!(bench.take_snapshot().await.meta().position.index.get(), 4);
}

#[actix_rt::test]
async fn snapshot_gets_machine_past_undecodable_command() {
    let other = start(FailingList::default());
    other.apply(1, &["a", "b"]);
    let file = other.take_snapshot().await;
    let bench = start(FailingList::default());
    let unknown = Bytes::from_static(b"\xc1from a newer build");
    bench.machine.do_send(Apply { entries: commands(1, vec![unknown]), answers: Default::default() });
    assert!(matches!(bench.ask(0).await, Err(ReadError::CannotApply { .. })));
    bench.machine.do_send(RestoreSnapshot { snapshot: bench.received(&file) });
    bench.apply(3, &["c"]);
    assert_eq!(bench.ask(2).await.expect("answered").as_deref(), Some("c 3@3"));
}

#[actix_rt::test]
async fn machine_continues_after_failed_freeze_or_save() {
    for (n, word) in ["no freeze", "no save", "bad save"].into_iter().enumerate() {
        let bench = start(FailingList::default());
        bench.apply(1, &[word]);
        bench.machine.do_send(TakeSnapshot::ForLog);
        let SnapshotDone::Failed(error) = bench.next_snapshot_message().await else { panic!("{word}") };
        assert!(error.to_string().contains("asked to"), "{n}: {error}");
        assert!(bench.snapshots.newest().is_none());
        bench.apply(2, &["b"]);
        assert_eq!(bench.ask(1).await.expect("answered").as_deref(), Some("b 2@3"));
        assert!(bench.take_messages().await.1.is_empty());
    }
}

#[actix_rt::test]
async fn machine_that_cannot_load_snapshot_stops_its_group() {
    let other = start(FailingList::default());
    other.apply(1, &["no load"]);
    let file = other.take_snapshot().await;
    let bench = start(FailingList::default());
    bench.machine.do_send(RestoreSnapshot { snapshot: bench.received(&file) });
    let (_, stopped) = bench.take_messages().await;
    let [StateMachineStopped::Failed(reason @ StopReason::Snapshot(_))] = &stopped[..] else { panic!("{stopped:?}") };
    assert!(reason.to_string().contains("cannot load its state: it panicked: asked to"), "{reason}");
    assert!(matches!(bench.ask(0).await, Err(ReadError::NodeStopped { .. })), "the state may be half changed");
}

#[actix_rt::test]
async fn panicked_machine_takes_no_snapshot() {
    let bench = start(FailingList::default());
    bench.apply(1, &["panic"]);
    bench.machine.do_send(TakeSnapshot::ForLog);
    let news = bench.next_snapshot_message().await;
    assert!(matches!(news, SnapshotDone::Failed(_)), "{news:?}");
}

/// A build that does not know versions of commands refuses the file because of its format version.
#[test]
fn snapshot_of_later_command_version_is_refused() {
    let snapshots = SnapshotStore::in_memory(GroupId::new(1));
    let position = LogPosition::new(Term::new(3), LogIndex::new(7));
    let meta = SnapshotMeta { position, configuration: Configuration::default(), configured_at: LogPosition::ZERO };
    let mut sessions = Sessions::default();
    for (version, format) in [(0, 1), (1, 2)] {
        sessions.raise_versions(Versions { commands: version, revision: 0 });
        save::<FailingList>(&snapshots, meta.clone(), &sessions, Vec::new()).expect("there is room");
        let file = snapshots.newest().expect("it was taken");
        assert_eq!(file.read_at(8, 4).expect("in memory")[..], u32::to_le_bytes(format));
        let loaded = load(&mut FailingList::default(), 0, &mut file.body()).map_err(|error| error.to_string());
        match version {
            0 => assert_eq!(loaded, Ok(Sessions::default())),
            _ => assert!(loaded.is_err_and(|why| {
                why.contains("uses version 1 of its commands, and this build knows them up to version 0")
            })),
        }
    }
}

/// Version 0.1.1 refuses the file because of its format version, and this build because of the revision in it.
#[test]
fn snapshot_keeps_its_revision_and_a_later_one_is_refused() {
    let snapshots = SnapshotStore::in_memory(GroupId::new(1));
    let position = LogPosition::new(Term::new(3), LogIndex::new(7));
    let meta = SnapshotMeta { position, configuration: Configuration::default(), configured_at: LogPosition::ZERO };
    let [known, later] = [crate::revision::NEWEST, 99].map(|revision| {
        let mut sessions = Sessions::default();
        sessions.raise_versions(Versions { commands: 0, revision });
        save::<FailingList>(&snapshots, meta.clone(), &sessions, Vec::new()).expect("there is room");
        let file = snapshots.newest().expect("it was taken");
        assert_eq!(file.format().expect("in memory"), 3);
        load(&mut FailingList::default(), 0, &mut file.body()).map(|loaded| loaded.versions().revision)
    });
    assert_eq!(known.expect("this build knows it"), crate::revision::NEWEST);
    let error = later.expect_err("this build does not know it").to_string();
    assert!(error.contains("uses revision 99 of the rules of raft-actor"), "{error}");
}
