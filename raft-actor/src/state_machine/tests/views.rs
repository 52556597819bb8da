//! Tests reads on the caller's thread.

use std::sync::Mutex;
use std::task::{Context, Wake, Waker};

use futures_util::FutureExt;

use super::*;
use crate::callers::Failure;
use crate::callers::slots::CallerFuture;

fn start_with_views() -> Fixture {
    start(FailingList { has_views: true, ..FailingList::default() })
}

impl Fixture {
    /// Returns the result of a stale read, if it needs neither the node nor the actor.
    fn read_from_view(&self, index: usize) -> Option<Result<Option<String>, ReadError>> {
        read_from_view(&self.queue, index)
    }

    async fn apply_words(&self, first: u64, words: &[&str]) {
        self.apply(first, words);
        self.take_messages().await;
    }
}

fn read_from_view(queue: &RequestQueue<FailingList>, index: usize) -> Option<Result<Option<String>, ReadError>> {
    queue.read(index, Consistency::Local, SECOND).now_or_never()
}

#[actix_rt::test]
async fn stale_read_uses_latest_view_without_node() {
    let bench = start_with_views();
    assert!(matches!(bench.read_from_view(0), Some(Ok(None))), "the machine had a view before its first command");
    bench.apply_words(1, &["a", "b"]).await;
    assert!(matches!(bench.read_from_view(1), Some(Ok(Some(word))) if word == "b in a view"));
    assert!(start(FailingList::default()).read_from_view(0).is_none(), "a machine without views answers itself");
}

/// Reads from the view at the moment when a writer is told that its command was applied.
struct ReadsWhenWoken(Arc<RequestQueue<FailingList>>, Mutex<Vec<Option<String>>>);

impl Wake for ReadsWhenWoken {
    fn wake(self: Arc<Self>) {
        let seen = read_from_view(&self.0, 0).expect("there is a view").expect("it is answered");
        self.1.lock().expect("no panic").push(seen);
    }
}

#[actix_rt::test]
async fn view_contains_command_before_its_response() {
    let bench = start_with_views();
    let reader = Arc::new(ReadsWhenWoken(Arc::clone(&bench.queue), Mutex::default()));
    let mut callers = ["a", "b"].map(|word| bench.queue.write(item(word), SECOND));
    for caller in &mut callers {
        let waker = Waker::from(Arc::clone(&reader));
        assert!(std::pin::Pin::new(caller).poll(&mut Context::from_waker(&waker)).is_pending());
    }
    let _waiting = bench.commit(1);
    bench.take_messages().await;
    for (n, caller) in (1..).zip(callers) {
        assert_eq!(caller.await.expect("answered").0, n);
    }
    let seen = reader.1.lock().expect("no panic").clone();
    assert_eq!(seen, vec![Some("a in a view".to_owned()); 2]);
}

impl Fixture {
    /// Returns a linearizable read of the first word, which the actor has handled while the caller waited.
    async fn confirmed_read(&self) -> CallerFuture<ReadRequests<FailingList>> {
        let mut read = self.queue.read(0, Consistency::Linearizable, SECOND);
        assert!((&mut read).now_or_never().is_none(), "a view alone answers no linearizable read");
        let mut waiting = self.clients.reads();
        self.machine.send(Query { answers: vec![waiting.answers()] }).await.expect("the actor runs");
        read
    }
}

#[actix_rt::test]
async fn confirmed_read_uses_view_during_shutdown() {
    let bench = start_with_views();
    bench.apply_words(1, &["a"]).await;
    let read = bench.confirmed_read().await;
    bench.clients.close(Failure::ShuttingDown);
    assert_eq!(read.await.expect("answered").as_deref(), Some("a in a view"));
}

/// The exit of the actor withdraws its view, but not from the reads that it has confirmed.
#[actix_rt::test]
async fn confirmed_reads_are_answered_after_actor_exit() {
    let bench = start_with_views();
    bench.apply_words(1, &["a"]).await;
    let mut reads = Vec::new();
    for _ in 0..100 {
        reads.push(bench.confirmed_read().await);
    }
    let Fixture { queue, clients: _clients, machine, .. } = bench;
    drop(machine);
    while read_from_view(&queue, 0).is_some() {
        tokio::task::yield_now().await;
    }
    for read in reads {
        assert_eq!(read.await.expect("answered").as_deref(), Some("a in a view"));
    }
}

#[actix_rt::test]
async fn withdrawn_view_costs_no_second_round() {
    let bench = start_with_views();
    bench.apply_words(1, &["a"]).await;
    let read = bench.confirmed_read().await;
    bench.apply_words(2, &["no view"]).await;
    assert!(bench.read_from_view(0).is_none());
    assert_eq!(read.await.expect("answered").as_deref(), Some("a in a view"));
}

#[actix_rt::test]
async fn panic_in_a_view_fails_this_query_alone() {
    let bench = start_with_views();
    assert!(matches!(bench.read_from_view(999), Some(Err(ReadError::QueryPanicked {}))));
    assert!(matches!(bench.read_from_view(0), Some(Ok(None))));
}

#[actix_rt::test]
async fn machine_without_view_answers_queries_itself() {
    let bench = start_with_views();
    bench.apply_words(1, &["no view"]).await;
    assert!(bench.read_from_view(0).is_none(), "the last view is older than the state");
    assert_eq!(bench.ask(0).await.expect("answered").as_deref(), Some("no view 1@3"));
}

#[actix_rt::test]
async fn views_pause_without_readers_and_resume_on_read() {
    let bench = start_with_views();
    for index in 1..=300 {
        bench.apply_words(index, &["a"]).await;
    }
    assert!(bench.read_from_view(0).is_none(), "the node answers this read");
    assert_eq!(bench.ask(0).await.expect("answered").as_deref(), Some("a 1@3"));
    for index in 301..=900 {
        assert!(matches!(bench.read_from_view(0), Some(Ok(Some(_)))), "the view of entry {}", index - 1);
        bench.apply_words(index, &["a"]).await;
    }
}

#[actix_rt::test]
async fn machine_has_no_view_before_the_first_read() {
    let (queue, _clients) = RequestQueue::new(QueueLimits::default(), Clock::start());
    let parts = parts(&FakeNode::default().start(), LogIndex::ZERO, SnapshotStore::in_memory(GroupId::new(1)));
    let machine = FailingList { has_views: true, ..FailingList::default() };
    let _machine = StateMachineActor::new(machine, Arc::clone(queue.views()), parts).start();
    assert!(read_from_view(&queue, 0).is_none());
}

#[actix_rt::test]
async fn halted_machine_has_no_view() {
    let bench = start_with_views();
    let callers = ["a", "panic"].map(|word| bench.queue.write(item(word), SECOND));
    let _waiting = bench.commit(1);
    let [first, second] = callers;
    assert_eq!(first.await.expect("applied before the panic").0, 1);
    assert!(second.await.is_err());
    assert!(bench.read_from_view(0).is_none());
    assert!(matches!(bench.ask(0).await, Err(ReadError::NodeStopped { .. })));
}

#[actix_rt::test]
async fn node_refusing_requests_also_refuses_view_reads() {
    let bench = start_with_views();
    bench.clients.close(Failure::ShuttingDown);
    assert!(matches!(bench.read_from_view(0), Some(Err(ReadError::ShuttingDown { .. }))));
}

/// Programs may call `catch_unwind` on their requests.
const _: () = {
    const fn is<T: std::panic::UnwindSafe + std::panic::RefUnwindSafe>() {}
    is::<crate::handle::PendingRead<FailingList>>();
    is::<crate::handle::PendingWrite<FailingList>>();
};
