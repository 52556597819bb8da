//! Wakes Raft groups with new requests, and groups whose log has become durable, a few at a time.
//!
//! To serve a request, a thread runs several short tasks: the leader's, those of its followers, and the leader's again.
//! If a thousand groups started at once, each would run its second task after all others had run their first. By then
//! its data would have left the processor's caches. So a host wakes a few groups, lets all tasks on the thread run, and
//! then wakes the next few. It does the same when one sync has made the logs of a thousand groups durable.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, Wake, Waker};

use actix::prelude::{Message, Recipient};
use raft_actor_core::WriteSeq;

/// Number of groups woken per round. The memory that the groups of six rounds touch fits into 1 MiB of cache.
const BEGIN_TOGETHER: usize = 8;

/// Maximum number of rounds for which the log waits for more writes before it syncs. A sync takes as much processor
/// time as a handful of writes, so the groups that are about to write should share it.
const ROUNDS_BEFORE_SYNC: usize = 4;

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
pub(crate) struct Turns {
    line: Arc<Mutex<Line>>,
}

#[derive(Default)]
struct Line {
    /// Nodes to be told that their writes are durable. They go first, so that requests in progress are completed before
    /// new ones begin.
    answers: VecDeque<Answer>,
    /// Nodes with new requests.
    waiting: VecDeque<Arc<NodeWaker>>,
    /// The log that has to be told about new writes, and the number of rounds until it is told. It is told earlier if
    /// no node waits to be woken. `None` if there are no new writes.
    log: Option<(Recipient<Flush>, usize)>,
    /// How many nodes were woken in this round.
    begun: usize,
    /// The waker of the task that wakes the nodes in rounds. Set while that task sleeps, because no node waits.
    asleep: Option<Waker>,
    /// Whether the task that wakes the nodes in rounds has ended. Nodes are then woken at once and never wait.
    is_closed: bool,
}

/// Tells a node that its writes are durable.
pub(crate) type Answer = (Arc<Recipient<Persisted>>, Persisted);

/// The waker of one node. It queues the node instead of waking it if other nodes wait, or if enough were woken in this
/// round.
struct NodeWaker {
    line: Weak<Mutex<Line>>,
    /// The waker of the node's task.
    task: Mutex<Option<Waker>>,
}

/// One node's access to the host's queue of nodes that wait to be woken.
pub(crate) struct Turn {
    node: Arc<NodeWaker>,
    /// The field `node`, converted to a [`Waker`].
    waker: Waker,
}

impl Turns {
    /// Returns a handle with which one more node can wait in this queue until it is woken.
    pub(crate) fn turn(&self) -> Turn {
        let node = Arc::new(NodeWaker { line: Arc::downgrade(&self.line), task: Mutex::default() });
        Turn { waker: Waker::from(Arc::clone(&node)), node }
    }

    /// Tells the nodes that one sync has made their writes durable. The thread of the log calls this. It only has to
    /// wake the node thread once, instead of sending a message to each node.
    pub(crate) fn answer(&self, answers: Vec<Answer>) {
        let mut line = lock(&self.line);
        if line.is_closed || (line.answers.is_empty() && answers.len() <= BEGIN_TOGETHER) {
            // Send under the lock, as `next_round` does, so that a node learns of its writes in their order.
            return answers.into_iter().for_each(tell);
        }
        line.answers.extend(answers);
        let asleep = line.asleep.take();
        drop(line);
        if let Some(asleep) = asleep {
            asleep.wake();
        }
    }

    /// Tells the log that there are new writes: at once if no node waits to be woken, otherwise after a few rounds at
    /// most.
    pub(crate) fn tell_log(&self, log: &Recipient<Flush>) {
        let mut line = lock(&self.line);
        if line.is_closed || line.is_empty() {
            drop(line);
            return log.do_send(Flush);
        }
        line.log = Some((log.clone(), ROUNDS_BEFORE_SYNC));
    }

    /// Wakes the queued nodes, a few at a time. Never returns.
    pub(crate) async fn run(self) {
        let open = Open(self);
        poll_fn(|cx| open.0.next_round(cx)).await
    }

    /// Wakes the next few nodes. Then this task queues up behind them, so that they run before the next round.
    fn next_round(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut line = lock(&self.line);
        let told = line.answers.len().min(BEGIN_TOGETHER);
        line.answers.drain(..told).for_each(tell);
        let begun = line.waiting.len().min(BEGIN_TOGETHER - told);
        line.begun = told + begun;
        let first: Vec<Arc<NodeWaker>> = line.waiting.drain(..begun).collect();
        let is_done = line.is_empty();
        if is_done {
            line.asleep = Some(cx.waker().clone());
        }
        if let Some((log, rounds)) = line.log.take() {
            match rounds.checked_sub(1) {
                Some(rounds) if !is_done => line.log = Some((log, rounds)),
                Some(_) | None => log.do_send(Flush),
            }
        }
        drop(line);
        first.iter().for_each(|node| node.begin());
        if !is_done {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }
}

impl Line {
    /// Returns whether no node waits to be woken.
    fn is_empty(&self) -> bool {
        self.answers.is_empty() && self.waiting.is_empty()
    }
}

fn tell((node, persisted): Answer) {
    node.do_send(persisted);
}

fn lock(line: &Mutex<Line>) -> MutexGuard<'_, Line> {
    // No panic can leave the queue inconsistent, so continue with a poisoned mutex.
    line.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A guard held by the task that wakes the queued nodes. Dropping it wakes all queued nodes, and later ones are woken
/// at once.
struct Open(Turns);

impl Drop for Open {
    fn drop(&mut self) {
        let mut line = lock(&self.0.line);
        line.is_closed = true;
        std::mem::take(&mut line.answers).into_iter().for_each(tell);
        let (waiting, log) = (std::mem::take(&mut line.waiting), line.log.take());
        drop(line);
        if let Some((log, _)) = log {
            log.do_send(Flush);
        }
        waiting.iter().for_each(|node| node.begin());
    }
}

impl Turn {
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
    fn begin(&self) {
        let task = self.task.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some(task) = task {
            task.wake();
        }
    }
}

impl Wake for NodeWaker {
    fn wake(self: Arc<Self>) {
        let Some(line) = self.line.upgrade() else { return self.begin() };
        let mut line = lock(&line);
        if line.is_closed || (line.begun < BEGIN_TOGETHER && line.waiting.is_empty()) {
            line.begun += 1;
            drop(line);
            return self.begin();
        }
        line.waiting.push_back(Arc::clone(&self));
        let asleep = line.asleep.take();
        drop(line);
        if let Some(asleep) = asleep {
            asleep.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use actix::prelude::{Actor, Addr, Handler, MessageResult};

    use super::*;

    /// A task that counts how often it is woken.
    #[derive(Default)]
    struct Node(AtomicUsize);

    impl Wake for Node {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns `count` fake nodes, each with a waker that goes through the host's queue.
    fn nodes(turns: &Turns, count: usize) -> Vec<(Arc<Node>, Waker)> {
        let node = |_| {
            let (node, turn) = (Arc::<Node>::default(), turns.turn());
            let waker = turn.waker(&Context::from_waker(&Waker::from(Arc::clone(&node)))).clone();
            (node, waker)
        };
        (0..count).map(node).collect()
    }

    fn woken(nodes: &[(Arc<Node>, Waker)]) -> usize {
        nodes.iter().map(|(node, _)| node.0.load(Ordering::Relaxed)).sum()
    }

    #[test]
    fn a_few_nodes_are_woken_per_round_and_none_is_forgotten() {
        let turns = Turns::default();
        let host = Arc::<Node>::default();
        let host_waker = Waker::from(Arc::clone(&host));
        let mut cx = Context::from_waker(&host_waker);
        let mut line = pin!(turns.clone().run());
        assert!(line.as_mut().poll(&mut cx).is_pending());
        let nodes = nodes(&turns, 2 * BEGIN_TOGETHER + 3);
        nodes.iter().for_each(|(_, turn)| turn.wake_by_ref());
        assert_eq!(woken(&nodes), BEGIN_TOGETHER);
        assert_eq!(host.0.load(Ordering::Relaxed), 1, "the first node that has to wait wakes the line");
        assert!(line.as_mut().poll(&mut cx).is_pending());
        assert_eq!(woken(&nodes), 2 * BEGIN_TOGETHER);
        assert_eq!(host.0.load(Ordering::Relaxed), 2, "the line continues after all tasks on the thread had a turn");
        assert!(line.as_mut().poll(&mut cx).is_pending());
        assert_eq!(woken(&nodes), nodes.len());
        assert_eq!(host.0.load(Ordering::Relaxed), 2, "the line is empty");
    }

    /// A node that records what it is told.
    #[derive(Default)]
    struct Told(Vec<u64>);

    impl Actor for Told {
        type Context = actix::Context<Self>;
    }

    impl Handler<Persisted> for Told {
        type Result = ();
        fn handle(&mut self, persisted: Persisted, _: &mut Self::Context) {
            self.0.push(persisted.seq.get());
        }
    }

    #[derive(Message)]
    #[rtype(result = "Vec<u64>")]
    struct WhatYouWereTold;

    impl Handler<WhatYouWereTold> for Told {
        type Result = MessageResult<WhatYouWereTold>;
        fn handle(&mut self, _: WhatYouWereTold, _: &mut Self::Context) -> Self::Result {
            MessageResult(self.0.clone())
        }
    }

    /// Returns what each of the nodes was told so far.
    async fn told(nodes: &[Addr<Told>]) -> Vec<Vec<u64>> {
        let mut all = Vec::new();
        for node in nodes {
            all.push(node.send(WhatYouWereTold).await.expect("it lives"));
        }
        all
    }

    #[actix_rt::test]
    async fn a_few_at_a_time_are_told_what_a_sync_made_durable_in_the_order_of_their_writes() {
        let turns = Turns::default();
        let host = Arc::<Node>::default();
        let host_waker = Waker::from(Arc::clone(&host));
        let mut cx = Context::from_waker(&host_waker);
        let mut line = pin!(turns.clone().run());
        assert!(line.as_mut().poll(&mut cx).is_pending());
        let nodes: Vec<Addr<Told>> = (0..BEGIN_TOGETHER + 1).map(|_| Told::default().start()).collect();
        let sync = |seq, count| {
            let answer =
                |node: &Addr<Told>| (Arc::new(node.clone().recipient()), Persisted { seq: WriteSeq::new(seq) });
            turns.answer(nodes[..count].iter().map(answer).collect());
        };
        sync(1, 2);
        assert_eq!(told(&nodes).await[..3], [vec![1], vec![1], vec![]], "few are told at once");
        sync(2, nodes.len());
        sync(3, 1);
        assert_eq!(told(&nodes).await[0], [1], "a later sync does not overtake earlier ones");
        assert_eq!(host.0.load(Ordering::Relaxed), 1, "one word from the log for all of them");
        assert!(line.as_mut().poll(&mut cx).is_pending());
        let after_one_round = told(&nodes).await;
        assert_eq!((&after_one_round[0], &after_one_round[BEGIN_TOGETHER]), (&vec![1, 2], &vec![]));
        assert!(line.as_mut().poll(&mut cx).is_pending());
        let after_two = told(&nodes).await;
        assert_eq!((&after_two[0], &after_two[BEGIN_TOGETHER]), (&vec![1, 2, 3], &vec![2]));
    }

    /// A log that counts how often it is told of writes.
    #[derive(Default)]
    struct Log(usize);

    #[derive(Message)]
    #[rtype(result = "usize")]
    struct HowOften;

    impl Handler<HowOften> for Log {
        type Result = usize;
        fn handle(&mut self, _: HowOften, _: &mut Self::Context) -> usize {
            self.0
        }
    }

    impl Actor for Log {
        type Context = actix::Context<Self>;
    }

    impl Handler<Flush> for Log {
        type Result = ();
        fn handle(&mut self, _: Flush, _: &mut Self::Context) {
            self.0 += 1;
        }
    }

    #[actix_rt::test]
    async fn the_log_waits_for_those_in_line_but_for_a_few_rounds_at_most() {
        let turns = Turns::default();
        let mut cx = Context::from_waker(Waker::noop());
        let mut line = pin!(turns.clone().run());
        assert!(line.as_mut().poll(&mut cx).is_pending());
        let log = Log::default().start();
        let flush = log.clone().recipient();
        let told = async || log.send(HowOften).await.expect("it lives");
        turns.tell_log(&flush);
        assert_eq!(told().await, 1, "the line is empty, so the log is told at once");
        let nodes = nodes(&turns, 3 * BEGIN_TOGETHER);
        nodes.iter().for_each(|(_, turn)| turn.wake_by_ref());
        turns.tell_log(&flush);
        assert!(line.as_mut().poll(&mut cx).is_pending());
        assert_eq!(told().await, 1, "nodes wait");
        assert!(line.as_mut().poll(&mut cx).is_pending());
        assert_eq!(told().await, 2, "all have begun");
        turns.tell_log(&flush);
        assert_eq!(told().await, 3);
        for (_, turn) in nodes.iter().cycle().take(BEGIN_TOGETHER * (ROUNDS_BEFORE_SYNC + 3)) {
            turn.wake_by_ref();
        }
        turns.tell_log(&flush);
        for _ in 0..=ROUNDS_BEFORE_SYNC {
            assert_eq!(told().await, 3);
            assert!(line.as_mut().poll(&mut cx).is_pending());
        }
        assert_eq!(told().await, 4, "nodes wait, but the log has waited for long enough");
    }

    #[test]
    fn no_node_waits_when_the_task_that_wakes_them_has_ended() {
        let turns = Turns::default();
        let mut line = Box::pin(turns.clone().run());
        assert!(line.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        let nodes = nodes(&turns, BEGIN_TOGETHER + 2);
        nodes.iter().for_each(|(_, turn)| turn.wake_by_ref());
        drop(line);
        assert_eq!(woken(&nodes), nodes.len());
        nodes[0].1.wake_by_ref();
        drop(turns);
        nodes[1].1.wake_by_ref();
        assert_eq!(woken(&nodes), nodes.len() + 2);
    }
}
