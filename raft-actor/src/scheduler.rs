//! Wakes Raft groups with new requests, and groups whose log has become durable, a few at a time.
//!
//! To serve a request, a thread runs several short tasks: the leader's, those of its followers, and the leader's again.
//! If a thousand groups started at once, each would run its second task after all others had run their first. By then
//! its data would have left the processor's caches. So a host wakes a few groups, lets all tasks on the thread run, and
//! then wakes the next few. It does the same when one sync has made the logs of a thousand groups durable.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, Wake, Waker};

use actix::prelude::{Message, Recipient};
use raft_actor_core::WriteSeq;

/// Number of groups woken per round. The memory that the groups of six rounds touch fits into 1 MiB of cache.
const WOKEN_PER_ROUND: usize = 8;

/// Maximum number of rounds for which the log waits for more writes before it syncs. A sync takes as much processor
/// time as a handful of writes, so the groups that are about to write should share it.
const ROUNDS_BEFORE_SYNC: usize = 16;

/// While at most this many groups wait, one that is woken by a message takes its requests before its turn, because its
/// data is in the cache then. In a longer queue, some groups would get turn after turn in this way, and delay the others.
const SHORT_QUEUE_MAX: usize = 64;

/// Asks the log to perform all writes that the nodes have queued.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Flush;

/// Tells a node that all writes it has ordered, up to number `seq`, are durable.
#[derive(Debug, Clone, Copy, Message)]
#[rtype(result = "()")]
pub(crate) struct Persisted {
    pub(crate) seq: WriteSeq,
}

/// The queue in which the groups of a host wait until they are woken, a few at a time. Clones share one queue.
#[derive(Clone, Default)]
pub(crate) struct WakeScheduler {
    queue: Arc<Mutex<WakeQueue>>,
}

#[derive(Default)]
struct WakeQueue {
    /// Nodes to be told that their writes are durable. They go first, so that requests in progress are completed before
    /// new ones begin.
    confirmations: VecDeque<WritesDurableNotice>,
    /// Nodes with new requests.
    waiting: VecDeque<Arc<NodeWaker>>,
    /// The log that has to be told about new writes, and the number of rounds until it is told. It is told earlier if
    /// no node waits to be woken. `None` if there are no new writes.
    log: Option<(Recipient<Flush>, usize)>,
    /// How many nodes were woken in this round.
    woken: usize,
    /// The waker of the task that wakes the nodes in rounds. Set while that task sleeps, because no node waits.
    asleep: Option<Waker>,
    /// Whether the task that wakes the nodes in rounds has ended. Nodes are then woken at once and never wait.
    is_closed: bool,
}

/// Tells a node that its writes are durable.
pub(crate) type WritesDurableNotice = (Arc<Recipient<Persisted>>, Persisted);

/// The waker of one node. It queues the node instead of waking it if other nodes wait, or if enough were woken in this
/// round.
struct NodeWaker {
    queue: Weak<Mutex<WakeQueue>>,
    /// The waker of the node's task.
    task: Mutex<Option<Waker>>,
    /// Whether the node waits in the queue. It only changes under the queue's lock.
    is_queued: AtomicBool,
}

/// One node's access to the host's queue of nodes that wait to be woken.
pub(crate) struct WakeHandle {
    node: Arc<NodeWaker>,
    /// The field `node`, converted to a [`Waker`].
    waker: Waker,
}

impl WakeScheduler {
    /// Returns a handle with which one more node can wait in this queue until it is woken.
    pub(crate) fn register(&self) -> WakeHandle {
        let node = Arc::new(NodeWaker {
            queue: Arc::downgrade(&self.queue),
            task: Mutex::default(),
            is_queued: AtomicBool::new(false),
        });
        WakeHandle { waker: Waker::from(Arc::clone(&node)), node }
    }

    /// Returns whether more nodes wait than the next round will wake.
    pub(crate) fn is_behind(&self) -> bool {
        let queue = lock(&self.queue);
        queue.confirmations.len() + queue.waiting.len() > WOKEN_PER_ROUND
    }

    /// Tells the nodes that one sync has made their writes durable. The thread of the log calls this. It only has to
    /// wake the node thread once, instead of sending a message to each node.
    pub(crate) fn confirm(&self, confirmations: Vec<WritesDurableNotice>) {
        let mut queue = lock(&self.queue);
        if queue.is_closed || (queue.confirmations.is_empty() && confirmations.len() <= WOKEN_PER_ROUND) {
            // Send under the lock, as `wake_next_round` does, so that a node learns of its writes in their order.
            return confirmations.into_iter().for_each(send_confirmation);
        }
        queue.confirmations.extend(confirmations);
        let asleep = queue.asleep.take();
        drop(queue);
        if let Some(asleep) = asleep {
            asleep.wake();
        }
    }

    /// Tells the log that there are new writes: at once if no node waits to be woken, otherwise after a few rounds at
    /// most.
    pub(crate) fn request_flush(&self, log: &Recipient<Flush>) {
        let mut queue = lock(&self.queue);
        if queue.is_closed || queue.is_empty() {
            drop(queue);
            return log.do_send(Flush);
        }
        queue.log = Some((log.clone(), ROUNDS_BEFORE_SYNC));
    }

    /// Wakes the queued nodes, a few at a time. Never returns.
    pub(crate) async fn run(self) {
        let guard = CloseOnDrop(self);
        poll_fn(|cx| guard.0.wake_next_round(cx)).await
    }

    /// Wakes the next few nodes. Then this task queues up behind them, so that they run before the next round.
    fn wake_next_round(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut queue = lock(&self.queue);
        let confirmed = queue.confirmations.len().min(WOKEN_PER_ROUND);
        queue.confirmations.drain(..confirmed).for_each(send_confirmation);
        let woken = queue.waiting.len().min(WOKEN_PER_ROUND - confirmed);
        queue.woken = confirmed + woken;
        let first: Vec<Arc<NodeWaker>> = queue.waiting.drain(..woken).collect();
        first.iter().for_each(|node| node.is_queued.store(false, Ordering::Relaxed));
        let is_done = queue.is_empty();
        if is_done {
            queue.asleep = Some(cx.waker().clone());
        }
        if let Some((log, rounds)) = queue.log.take() {
            match rounds.checked_sub(1) {
                Some(rounds) if !is_done => queue.log = Some((log, rounds)),
                Some(_) | None => log.do_send(Flush),
            }
        }
        drop(queue);
        first.iter().for_each(|node| node.wake_now());
        if !is_done {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }
}

impl WakeQueue {
    /// Returns whether no node waits to be woken.
    fn is_empty(&self) -> bool {
        self.confirmations.is_empty() && self.waiting.is_empty()
    }
}

fn send_confirmation((node, persisted): WritesDurableNotice) {
    node.do_send(persisted);
}

fn lock(queue: &Mutex<WakeQueue>) -> MutexGuard<'_, WakeQueue> {
    // No panic can leave the queue inconsistent, so continue with a poisoned mutex.
    queue.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A guard held by the task that wakes the queued nodes. Dropping it wakes all queued nodes, and later ones are woken
/// at once.
struct CloseOnDrop(WakeScheduler);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        let mut queue = lock(&self.0.queue);
        queue.is_closed = true;
        std::mem::take(&mut queue.confirmations).into_iter().for_each(send_confirmation);
        let (waiting, log) = (std::mem::take(&mut queue.waiting), queue.log.take());
        waiting.iter().for_each(|node| node.is_queued.store(false, Ordering::Relaxed));
        drop(queue);
        if let Some((log, _)) = log {
            log.do_send(Flush);
        }
        waiting.iter().for_each(|node| node.wake_now());
    }
}

impl WakeHandle {
    /// Returns whether the node has to wait for its turn before it takes requests. It is then woken without another
    /// request.
    pub(crate) fn must_wait(&self) -> bool {
        self.node.is_queued.load(Ordering::Relaxed)
            && self.node.queue.upgrade().is_some_and(|queue| lock(&queue).waiting.len() > SHORT_QUEUE_MAX)
    }

    /// Returns a waker for the task of `cx` that may queue the task behind other nodes instead of waking it at once. It
    /// is the same waker each time.
    pub(crate) fn waker(&self, cx: &Context<'_>) -> &Waker {
        let mut task = self.node.task.lock().unwrap_or_else(PoisonError::into_inner);
        match &mut *task {
            Some(task) => task.clone_from(cx.waker()),
            None => *task = Some(cx.waker().clone()),
        }
        &self.waker
    }
}

impl NodeWaker {
    fn wake_now(&self) {
        let task = self.task.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some(task) = task {
            task.wake();
        }
    }
}

impl Wake for NodeWaker {
    fn wake(self: Arc<Self>) {
        let Some(queue) = self.queue.upgrade() else { return self.wake_now() };
        let mut queue = lock(&queue);
        if queue.is_closed || (queue.woken < WOKEN_PER_ROUND && queue.waiting.is_empty()) {
            queue.woken += 1;
            drop(queue);
            return self.wake_now();
        }
        if self.is_queued.swap(true, Ordering::Relaxed) {
            return;
        }
        queue.waiting.push_back(Arc::clone(&self));
        let asleep = queue.asleep.take();
        drop(queue);
        if let Some(asleep) = asleep {
            asleep.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use actix::prelude::{Actor, Addr, Handler, MessageResult};

    use super::*;
    use crate::tests::CountingWaker;

    /// Returns `count` fake nodes, each with a waker that goes through the host's queue.
    fn nodes(scheduler: &WakeScheduler, count: usize) -> Vec<(Arc<CountingWaker>, Waker)> {
        let node = |_| {
            let (node, handle) = (Arc::<CountingWaker>::default(), scheduler.register());
            let waker = handle.waker(&Context::from_waker(&Waker::from(Arc::clone(&node)))).clone();
            (node, waker)
        };
        (0..count).map(node).collect()
    }

    fn wake_count(nodes: &[(Arc<CountingWaker>, Waker)]) -> usize {
        nodes.iter().map(|(node, _)| node.count()).sum()
    }

    #[test]
    fn all_nodes_are_woken_a_few_per_round() {
        let scheduler = WakeScheduler::default();
        let host = Arc::<CountingWaker>::default();
        let host_waker = Waker::from(Arc::clone(&host));
        let mut cx = Context::from_waker(&host_waker);
        let mut queue = pin!(scheduler.clone().run());
        assert!(queue.as_mut().poll(&mut cx).is_pending());
        let nodes = nodes(&scheduler, 2 * WOKEN_PER_ROUND + 3);
        nodes.iter().for_each(|(_, handle)| handle.wake_by_ref());
        assert_eq!(wake_count(&nodes), WOKEN_PER_ROUND);
        assert_eq!(host.count(), 1, "the first node that has to wait wakes the line");
        assert!(queue.as_mut().poll(&mut cx).is_pending());
        assert_eq!(wake_count(&nodes), 2 * WOKEN_PER_ROUND);
        assert_eq!(host.count(), 2, "the line continues after all tasks on the thread had a turn");
        assert!(queue.as_mut().poll(&mut cx).is_pending());
        assert_eq!(wake_count(&nodes), nodes.len());
        assert_eq!(host.count(), 2, "the line is empty");
    }

    #[test]
    fn waiting_node_gets_no_second_place() {
        let scheduler = WakeScheduler::default();
        let mut cx = Context::from_waker(Waker::noop());
        let (node, waker) = nodes(&scheduler, 1).remove(0);
        for turns in 1..=2 {
            lock(&scheduler.queue).woken = WOKEN_PER_ROUND;
            (0..3).for_each(|_| waker.wake_by_ref());
            assert!(scheduler.wake_next_round(&mut cx).is_pending());
            assert_eq!(node.count(), turns);
        }
    }

    #[test]
    fn node_must_wait_only_in_long_queue() {
        let (scheduler, cx) = (WakeScheduler::default(), Context::from_waker(Waker::noop()));
        let (queued, idle) = (scheduler.register(), scheduler.register());
        lock(&scheduler.queue).woken = WOKEN_PER_ROUND;
        queued.waker(&cx).wake_by_ref();
        for (_, waker) in nodes(&scheduler, SHORT_QUEUE_MAX) {
            assert!(!queued.must_wait());
            waker.wake();
        }
        assert!(queued.must_wait() && !idle.must_wait());
    }

    /// A node or a log that records what it is told.
    #[derive(Clone, Default)]
    struct Recorder {
        confirmed: Vec<u64>,
        flushes: usize,
    }

    impl Actor for Recorder {
        type Context = actix::Context<Self>;
    }

    impl Handler<Persisted> for Recorder {
        type Result = ();
        fn handle(&mut self, persisted: Persisted, _: &mut Self::Context) {
            self.confirmed.push(persisted.seq.get());
        }
    }

    impl Handler<Flush> for Recorder {
        type Result = ();
        fn handle(&mut self, _: Flush, _: &mut Self::Context) {
            self.flushes += 1;
        }
    }

    #[derive(Message)]
    #[rtype(result = "Recorder")]
    struct GetRecord;

    impl Handler<GetRecord> for Recorder {
        type Result = MessageResult<GetRecord>;
        fn handle(&mut self, _: GetRecord, _: &mut Self::Context) -> Self::Result {
            MessageResult(self.clone())
        }
    }

    /// Returns what each of the nodes was told so far.
    async fn received_confirmations(nodes: &[Addr<Recorder>]) -> Vec<Vec<u64>> {
        let mut all = Vec::new();
        for node in nodes {
            all.push(node.send(GetRecord).await.expect("it lives").confirmed);
        }
        all
    }

    #[actix_rt::test]
    async fn sync_completions_are_paced_in_write_order() {
        let scheduler = WakeScheduler::default();
        let host = Arc::<CountingWaker>::default();
        let host_waker = Waker::from(Arc::clone(&host));
        let mut cx = Context::from_waker(&host_waker);
        let mut queue = pin!(scheduler.clone().run());
        assert!(queue.as_mut().poll(&mut cx).is_pending());
        let nodes: Vec<Addr<Recorder>> = (0..WOKEN_PER_ROUND + 1).map(|_| Recorder::default().start()).collect();
        let sync = |seq, count| {
            let confirmation =
                |node: &Addr<Recorder>| (Arc::new(node.clone().recipient()), Persisted { seq: WriteSeq::new(seq) });
            scheduler.confirm(nodes[..count].iter().map(confirmation).collect());
        };
        sync(1, 2);
        assert_eq!(received_confirmations(&nodes).await[..3], [vec![1], vec![1], vec![]], "few are told at once");
        sync(2, nodes.len());
        sync(3, 1);
        assert_eq!(received_confirmations(&nodes).await[0], [1], "a later sync does not overtake earlier ones");
        assert_eq!(host.count(), 1, "one word from the log for all of them");
        assert!(queue.as_mut().poll(&mut cx).is_pending());
        let after_one_round = received_confirmations(&nodes).await;
        assert_eq!((&after_one_round[0], &after_one_round[WOKEN_PER_ROUND]), (&vec![1, 2], &vec![]));
        assert!(queue.as_mut().poll(&mut cx).is_pending());
        let after_two = received_confirmations(&nodes).await;
        assert_eq!((&after_two[0], &after_two[WOKEN_PER_ROUND]), (&vec![1, 2, 3], &vec![2]));
    }

    #[actix_rt::test]
    async fn log_flush_waits_bounded_rounds_for_queued_nodes() {
        let scheduler = WakeScheduler::default();
        let mut cx = Context::from_waker(Waker::noop());
        let mut queue = pin!(scheduler.clone().run());
        assert!(queue.as_mut().poll(&mut cx).is_pending());
        let log = Recorder::default().start();
        let flush = log.clone().recipient();
        let told = async || log.send(GetRecord).await.expect("it lives").flushes;
        scheduler.request_flush(&flush);
        assert_eq!(told().await, 1, "the line is empty, so the log is told at once");
        let nodes = nodes(&scheduler, 3 * WOKEN_PER_ROUND);
        nodes.iter().for_each(|(_, handle)| handle.wake_by_ref());
        scheduler.request_flush(&flush);
        assert!(queue.as_mut().poll(&mut cx).is_pending());
        assert_eq!(told().await, 1, "nodes wait");
        assert!(queue.as_mut().poll(&mut cx).is_pending());
        assert_eq!(told().await, 2, "all have begun");
        scheduler.request_flush(&flush);
        assert_eq!(told().await, 3);
        for (_, handle) in self::nodes(&scheduler, WOKEN_PER_ROUND * (ROUNDS_BEFORE_SYNC + 3)) {
            handle.wake_by_ref();
        }
        scheduler.request_flush(&flush);
        for _ in 0..=ROUNDS_BEFORE_SYNC {
            assert_eq!(told().await, 3);
            assert!(queue.as_mut().poll(&mut cx).is_pending());
        }
        assert_eq!(told().await, 4, "nodes wait, but the log has waited for long enough");
    }

    #[test]
    fn queued_nodes_are_woken_when_scheduler_ends() {
        let scheduler = WakeScheduler::default();
        let mut queue = Box::pin(scheduler.clone().run());
        assert!(queue.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        let nodes = nodes(&scheduler, WOKEN_PER_ROUND + 2);
        nodes.iter().for_each(|(_, handle)| handle.wake_by_ref());
        drop(queue);
        assert_eq!(wake_count(&nodes), nodes.len());
        nodes[0].1.wake_by_ref();
        drop(scheduler);
        nodes[1].1.wake_by_ref();
        assert_eq!(wake_count(&nodes), nodes.len() + 2);
    }
}
