//! Busy polling: threads that look for more work for a short time before they sleep.
//!
//! Waking a thread on an idle processor takes about 20 us, which is longer than replicating a command in memory. A
//! busy-polling thread is already awake when a message arrives, but it keeps a processor busy while it waits.

use std::cell::RefCell;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Poll, RawWakerVTable, Waker};
use std::time::Duration;

use tokio::runtime::{self, Handle};
use tokio::task::yield_now;
use tokio::time::Instant;

mod cpu_yield;
pub(crate) mod gathering;
mod waker_inbox;

pub(crate) use cpu_yield::CpuYielder;
pub(crate) use waker_inbox::WakerInbox;

/// The state of busy polling on one thread.
#[derive(Default)]
struct BusyPollState {
    /// How long the thread stays awake after the last request. `None` if the thread does not busy-poll.
    limit: Option<Duration>,
    /// Whether a request was made on this thread since the busy-polling task last checked.
    has_new_request: bool,
    /// Wakes the busy-polling task. Set while that task waits and the thread may sleep.
    asleep: Option<Waker>,
    /// Other threads leave the wakers of this thread's tasks here.
    post: Arc<WakerInbox>,
    /// Nodes that this thread will wake when its other tasks have had their turns, or after `gathers` further requests.
    gathering: Vec<Waker>,
    /// Number of further requests after which the nodes in `gathering` are woken.
    gathers: u64,
    /// Number of tasks that the busy-polling task has woken in its last turn, because their answers had arrived.
    answered_tasks: u64,
    /// Identifies the wakers of this runtime's tasks. A future with another kind of waker may not be a task of this
    /// runtime, and may block it.
    wakes_by: Option<&'static RawWakerVTable>,
    /// The runtime that polls the busy-polling task. That task gets no turns while another runtime runs on this thread.
    runtime: Option<runtime::Id>,
}

/// Returns the runtime that is running on this thread.
fn current_runtime() -> Option<runtime::Id> {
    Handle::try_current().ok().map(|handle| handle.id())
}

impl BusyPollState {
    /// Returns whether the thread is busy-polling now. If so, nodes and tasks that have to be woken can be left for the
    /// busy-polling task.
    fn is_awake(&self) -> bool {
        self.limit.is_some() && self.asleep.is_none() && self.is_on_current_runtime()
    }

    /// Returns whether the busy-polling task belongs to the runtime that is running now, so that it gets turns between
    /// the other tasks.
    fn is_on_current_runtime(&self) -> bool {
        self.runtime == current_runtime()
    }
}

thread_local! {
    static WATCH: RefCell<BusyPollState> = RefCell::default();
}

/// Notes that a request was made or accepted on this thread.
pub(crate) fn note_activity() {
    let is_gathered = WATCH.with_borrow_mut(|watch| {
        if watch.limit.is_some() {
            watch.has_new_request = true;
            if let Some(asleep) = watch.asleep.take() {
                asleep.wake();
            }
        }
        watch.gathers = watch.gathers.saturating_sub(1);
        watch.gathers == 0 && !watch.gathering.is_empty()
    });
    if is_gathered {
        wake_nodes();
    }
}

/// Wakes an idle node for the first of perhaps many requests. On a busy-polling thread, the node is woken only after
/// the other tasks have had their turns, or after `gathers` more requests have been made. Otherwise, the node would
/// process this request alone, which costs as much as a whole batch, while the others arrive.
pub(crate) fn wake_node(node: Waker, gathers: u64) {
    let now = WATCH.with_borrow_mut(|watch| {
        if gathers == 0 || !watch.is_awake() {
            return Some(node);
        }
        watch.gathers = if watch.gathering.is_empty() { gathers } else { watch.gathers.min(gathers) };
        watch.gathering.push(node);
        None
    });
    now.into_iter().for_each(Waker::wake);
}

/// A thread that is busy-polling. It can delay waking a node until more requests have been made.
#[derive(Clone, Copy)]
pub(crate) struct PollingThread {
    pub(crate) id: usize,
    /// Number of its tasks that have just got answers from other threads, and so will probably make requests.
    pub(crate) answered_tasks: u64,
}

/// Returns this thread if it is busy-polling.
pub(crate) fn polling_thread() -> Option<PollingThread> {
    WATCH.with_borrow(|watch| {
        let id = Arc::as_ptr(&watch.post).addr();
        watch.is_awake().then_some(PollingThread { id, answered_tasks: watch.answered_tasks })
    })
}

/// Wakes the nodes that are still waiting for more requests. Also called when a caller may block this thread until it
/// has its answer.
pub(crate) fn wake_nodes() {
    let nodes = WATCH.with_borrow_mut(|watch| std::mem::take(&mut watch.gathering));
    nodes.into_iter().for_each(Waker::wake);
}

/// If this thread uses busy polling, returns its `WakerInbox`: the list in which other threads leave wakers for it.
pub(crate) fn waker_inbox() -> Option<Arc<WakerInbox>> {
    WATCH.with_borrow(|watch| watch.limit.is_some().then(|| Arc::clone(&watch.post)))
}

/// Returns whether the task of `waker` can be woken by leaving its waker in the list `post`. The list has to belong to
/// this thread, and the task to the runtime of the busy-polling task.
pub(crate) fn can_wake_through_inbox(post: &Arc<WakerInbox>, waker: &Waker) -> bool {
    WATCH.with_borrow(|watch| {
        let is_task = watch.wakes_by.is_some_and(|vtable| std::ptr::eq(vtable, waker.vtable()));
        is_task && Arc::ptr_eq(&watch.post, post) && watch.is_on_current_runtime()
    })
}

/// Wakes a task of the thread that owns the waker list `post`. If possible, leaves the waker in that list, so that the
/// thread wakes the task itself.
pub(crate) fn wake_through_inbox(post: &Arc<WakerInbox>, waker: Waker) {
    if WATCH.with_borrow(|watch| Arc::ptr_eq(&watch.post, post)) {
        // The task belongs to the current thread, so wake it directly.
        waker.wake();
    } else {
        post.push(waker);
    }
}

/// The task that busy-polls on this thread. There is only one.
struct PollLoopGuard {
    post: Arc<WakerInbox>,
    /// Makes the type `!Send`, because it belongs to its thread.
    _stays: PhantomData<Rc<()>>,
}

impl Drop for PollLoopGuard {
    fn drop(&mut self) {
        WATCH.take().gathering.into_iter().for_each(Waker::wake);
        self.post.close();
    }
}

/// Keeps its thread from sleeping until `limit` has passed since the last request that the thread made through a
/// [`RaftHandle`](crate::RaftHandle). The future never ends. Spawn it in the same runtime as the tasks that make
/// requests.
///
/// Other tasks on the thread get their turns as usual, and other threads get the processor if they need it. The cost is
/// one processor that is never idle while requests come more often than `limit`. So use some tens of microseconds, and
/// only if there are more processors than threads that have to answer quickly. For the threads of nodes, use
/// [`Placement::busy_poll`](crate::Placement::busy_poll) instead.
///
/// Meanwhile, the future also wakes the other tasks of this thread when their answers arrive from other threads, which
/// saves those threads the work. So as long as the future exists, keep running the `LocalSet` or runtime that polls it.
/// If the runtime runs something else, these tasks may not be woken.
///
/// ```
/// use std::time::Duration;
///
/// # let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
/// # runtime.block_on(tokio::task::LocalSet::new().run_until(async {
/// tokio::task::spawn_local(raft_actor::busy_poll(Duration::from_micros(50)));
/// # tokio::task::yield_now().await;
/// # }));
/// ```
pub async fn busy_poll(limit: Duration) {
    let mut yielder = CpuYielder::default();
    run_poll_loop(limit, || yielder.try_yield()).await;
}

/// Busy-polls, and calls `give_way` whenever there is nothing to do. If that returns `false`, the thread may sleep.
#[expect(clippy::disallowed_methods, reason = "it is about this thread, not about the time of nodes")]
async fn run_poll_loop(limit: Duration, mut give_way: impl FnMut() -> bool) {
    if WATCH.with_borrow_mut(|watch| watch.limit.replace(limit)).is_some() {
        // Another task already busy-polls on this thread, and now uses the new limit. So this one has nothing to do.
        return std::future::pending().await;
    }
    let post = WATCH.with_borrow(|watch| Arc::clone(&watch.post));
    let _awake = PollLoopGuard { post: Arc::clone(&post), _stays: PhantomData };
    let mut spare = Vec::new();
    loop {
        poll_fn(|cx| {
            WATCH.with_borrow_mut(|watch| {
                watch.wakes_by = Some(cx.waker().vtable());
                watch.runtime = current_runtime();
                if watch.has_new_request {
                    return Poll::Ready(());
                }
                watch.asleep = Some(cx.waker().clone());
                Poll::Pending
            })
        })
        .await;
        post.open();
        let mut last = Instant::now();
        loop {
            wake_nodes();
            let answered_tasks = post.wake_all(&mut spare);
            let now = Instant::now();
            let (has_new_request, limit) = WATCH.with_borrow_mut(|watch| {
                watch.answered_tasks = answered_tasks;
                (std::mem::take(&mut watch.has_new_request), watch.limit.unwrap_or_default())
            });
            if has_new_request {
                last = now;
            }
            if now - last >= limit {
                break;
            }
            // If tasks were woken, let them run at once. Otherwise let other threads use this processor.
            if answered_tasks == 0 && !give_way() {
                break;
            }
            yield_now().await;
        }
        post.close();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::{Pin, pin};
    use std::sync::Arc;
    use std::task::Context;

    use super::*;
    use crate::tests::CountingWaker;

    /// Busy-polls as on an idle machine, so that the tests do not depend on other programs.
    fn busy_poll(limit: Duration) -> impl Future<Output = ()> {
        run_poll_loop(limit, || true)
    }

    /// Polls the future once, and returns whether it wants another turn.
    fn poll_once(turns: &Arc<CountingWaker>, polling: Pin<&mut impl Future<Output = ()>>) -> bool {
        let before = turns.count();
        assert!(polling.poll(&mut Context::from_waker(&Waker::from(Arc::clone(turns)))).is_pending());
        turns.count() > before
    }

    #[test]
    fn request_keeps_polling_thread_awake() {
        let turns = Arc::<CountingWaker>::default();
        let mut polling = pin!(busy_poll(Duration::from_secs(3600)));
        assert!(!poll_once(&turns, polling.as_mut()), "nothing was requested yet");
        note_activity();
        assert_eq!(turns.count(), 1, "a request ends the sleep");
        assert!((0..100).all(|_| poll_once(&turns, polling.as_mut())), "it looks again and again");
    }

    #[test]
    fn poller_sleeps_if_another_thread_needs_the_cpu() {
        let turns = Arc::<CountingWaker>::default();
        let mut polling = pin!(run_poll_loop(Duration::from_secs(3600), || false));
        poll_once(&turns, polling.as_mut());
        note_activity();
        assert!(!poll_once(&turns, polling.as_mut()));
    }

    #[test]
    fn poller_sleeps_after_limit_until_next_request() {
        let turns = Arc::<CountingWaker>::default();
        let mut polling = pin!(busy_poll(Duration::ZERO));
        for _ in 0..3 {
            assert!(!poll_once(&turns, polling.as_mut()));
            note_activity();
        }
        assert_eq!(turns.count(), 3);
    }

    /// After a poller is dropped, the thread sleeps as before, and another poller can begin.
    #[test]
    fn dropped_poller_lets_thread_sleep() {
        let turns = Arc::<CountingWaker>::default();
        for _ in 0..2 {
            let mut polling = Box::pin(busy_poll(Duration::from_secs(3600)));
            assert!(!poll_once(&turns, polling.as_mut()));
            note_activity();
            assert!(poll_once(&turns, polling.as_mut()));
            drop(polling);
            note_activity();
        }
    }

    #[test]
    fn second_poller_on_same_thread_is_idle() {
        let turns = Arc::<CountingWaker>::default();
        let mut first = pin!(busy_poll(Duration::ZERO));
        let mut second = pin!(busy_poll(Duration::ZERO));
        assert!(!poll_once(&turns, first.as_mut()));
        assert!(!poll_once(&turns, second.as_mut()));
        note_activity();
        assert_eq!(turns.count(), 1);
    }

    /// The node is woken when the other tasks have had their turns, or when enough of them have sent a request.
    #[test]
    fn node_wakes_after_other_ready_tasks() {
        let turns = Arc::<CountingWaker>::default();
        let node = Arc::<CountingWaker>::default();
        let waker = || Waker::from(Arc::clone(&node));
        let woken = || node.count();
        wake_node(waker(), 3);
        assert_eq!(woken(), 1, "nobody would come back to it");
        let mut polling = Box::pin(busy_poll(Duration::from_secs(3600)));
        poll_once(&turns, polling.as_mut());
        note_activity();
        poll_once(&turns, polling.as_mut());
        wake_node(waker(), 3);
        assert_eq!(woken(), 1, "others may ask as well");
        poll_once(&turns, polling.as_mut());
        assert_eq!(woken(), 2, "they had their turns");
        wake_node(waker(), 3);
        (0..2).for_each(|_| note_activity());
        assert_eq!(woken(), 2);
        note_activity();
        assert_eq!(woken(), 3, "enough have asked");
        wake_node(waker(), 0);
        assert_eq!(woken(), 4, "nobody else is there who might ask");
        wake_node(waker(), 3);
        drop(polling);
        assert_eq!(woken(), 5, "nobody is forgotten in the end");
    }

    /// Calls `wake_through_inbox` with this waker on another thread.
    fn queue_waker_from_other_thread(post: &Arc<WakerInbox>, waker: Waker) {
        std::thread::scope(|scope| {
            scope.spawn(|| wake_through_inbox(post, waker));
        });
    }

    #[test]
    fn polling_thread_wakes_its_own_tasks() {
        let turns = Arc::<CountingWaker>::default();
        let task = Arc::<CountingWaker>::default();
        let mut polling = Box::pin(busy_poll(Duration::from_secs(3600)));
        assert!(waker_inbox().is_none(), "nobody would fetch it");
        poll_once(&turns, polling.as_mut());
        let post = waker_inbox().expect("it looks for work");
        let woken = || task.count();
        queue_waker_from_other_thread(&post, Waker::from(Arc::clone(&task)));
        assert_eq!(woken(), 1, "it sleeps yet");
        note_activity();
        poll_once(&turns, polling.as_mut());
        queue_waker_from_other_thread(&post, Waker::from(Arc::clone(&task)));
        assert_eq!(woken(), 1, "left for the thread");
        poll_once(&turns, polling.as_mut());
        assert_eq!(woken(), 2, "and done by it");
        assert_eq!(polling_thread().map(|thread| thread.answered_tasks), Some(1));
        poll_once(&turns, polling.as_mut());
        assert_eq!(polling_thread().map(|thread| thread.answered_tasks), Some(0), "the task has had its turn");
        wake_through_inbox(&post, Waker::from(Arc::clone(&task)));
        assert_eq!(woken(), 3, "what this thread itself has to say is not left anywhere");
        queue_waker_from_other_thread(&post, Waker::from(Arc::clone(&task)));
        drop(polling);
        assert_eq!(woken(), 4, "nobody is forgotten in the end");
        queue_waker_from_other_thread(&post, Waker::from(Arc::clone(&task)));
        assert_eq!(woken(), 5);
    }

    /// The first runtime does not run meanwhile, so wakers that are left for it would be lost.
    #[test]
    fn wakers_are_not_left_for_inactive_runtime() {
        let runtime = || runtime::Builder::new_current_thread().build().expect("a runtime");
        let first = runtime();
        let second = runtime();
        let turns = Arc::<CountingWaker>::default();
        let node = Arc::<CountingWaker>::default();
        let task = Waker::from(Arc::clone(&turns));
        let mut polling = Box::pin(busy_poll(Duration::from_secs(3600)));
        first.block_on(async {
            poll_once(&turns, polling.as_mut());
            note_activity();
            poll_once(&turns, polling.as_mut());
            assert!(
                polling_thread().is_some() && can_wake_through_inbox(&waker_inbox().expect("it looks for work"), &task)
            );
        });
        second.block_on(async {
            assert!(
                polling_thread().is_none()
                    && !can_wake_through_inbox(&waker_inbox().expect("it looked for work"), &task)
            );
            wake_node(Waker::from(Arc::clone(&node)), 3);
            assert_eq!(node.count(), 1, "woken at once");
        });
    }

    /// A caller may block its thread until it has its answer. Then no task on that thread could wake the caller.
    #[test]
    fn poller_wakes_only_tasks_of_its_runtime() {
        let waker = Waker::from(Arc::<CountingWaker>::default());
        let mut polling = pin!(busy_poll(Duration::from_secs(3600)));
        assert!(polling.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
        let post = waker_inbox().expect("it looks for work");
        assert!(can_wake_through_inbox(&post, &waker));
        assert!(!can_wake_through_inbox(&post, Waker::noop()), "of something else");
        assert!(!can_wake_through_inbox(&Arc::default(), &waker), "of another thread");
    }
}
