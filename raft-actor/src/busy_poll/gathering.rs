//! Lets a thread that serves many clients wake the node once for all requests that have arrived together.
//!
//! A task may block its thread after it has made a request, and the request has to be sent all the same. So a second thread, the
//! *watchdog*, wakes the nodes that the gathering thread has not woken within a few milliseconds.

use std::cell::RefCell;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::rc::Rc;
use std::sync::mpsc::{self, SyncSender};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;

use tokio::runtime;

use super::current_runtime;
use crate::tasks::spawn_detached;

/// How long the watchdog leaves a request to the gathering thread. Under load, it wakes once in this time, however many requests come.
const GATHERING_TIME_MAX: Duration = Duration::from_millis(5);

/// The task that wakes the nodes for one thread.
struct Gatherer {
    task: Waker,
    /// The task gets no turns while another runtime runs on its thread.
    runtime: Option<runtime::Id>,
    nodes: Arc<GatheredNodes>,
    /// Makes the watchdog wake the nodes. The watchdog ends when this is dropped.
    watchdog: SyncSender<()>,
}

#[derive(Default)]
enum Gathering {
    #[default]
    Off,
    Spawned,
    On(Gatherer),
}

thread_local! {
    static GATHERING: RefCell<Gathering> = RefCell::default();
}

/// The nodes that one thread will wake when its other tasks have had their turns.
#[derive(Default)]
pub(crate) struct GatheredNodes(Mutex<Vec<Waker>>);

impl GatheredNodes {
    /// Returns those of this thread, if it gathers.
    #[inline]
    pub(crate) fn of_this_thread() -> Option<Arc<Self>> {
        with_gatherer(|gatherer| Arc::clone(&gatherer.nodes))
    }

    /// Wakes the nodes at once, unless `caller` is a task of their thread. Any other caller may block that thread until it has its answer.
    pub(crate) fn wake_unless_task(self: &Arc<Self>, caller: &Waker) {
        let is_task = |gatherer: &Gatherer| {
            Arc::ptr_eq(&gatherer.nodes, self) && std::ptr::eq(gatherer.task.vtable(), caller.vtable())
        };
        if with_gatherer(is_task) != Some(true) {
            self.wake();
        }
    }

    fn wake(&self) {
        let nodes = std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
        nodes.into_iter().for_each(Waker::wake);
    }
}

#[inline]
fn with_gatherer<T>(work: impl FnOnce(&Gatherer) -> T) -> Option<T> {
    // A request may be made while the thread's values are destroyed.
    let result = GATHERING.try_with(|gathering| match &*gathering.borrow() {
        Gathering::On(gatherer) if gatherer.runtime == current_runtime() => Some(work(gatherer)),
        Gathering::On(_) | Gathering::Off | Gathering::Spawned => None,
    });
    result.ok().flatten()
}

/// Returns a number for this thread, if it gathers.
#[inline]
pub(crate) fn gathering_thread() -> Option<usize> {
    with_gatherer(|gatherer| Arc::as_ptr(&gatherer.nodes).addr())
}

/// Wakes a node when the other ready tasks of this thread have run, or at once if the thread does not gather.
pub(crate) fn wake_after_other_tasks(node: Waker) {
    let is_gathered = with_gatherer(|gatherer| {
        gatherer.nodes.0.lock().unwrap_or_else(PoisonError::into_inner).push(node.clone());
        gatherer.task.wake_by_ref();
        // If the channel is full, a round of the watchdog is still to begin, and will find this node.
        _ = gatherer.watchdog.try_send(());
    });
    if is_gathered.is_none() {
        node.wake();
    }
}

/// Makes the requests of this thread's tasks wake their node only after the other ready tasks have run. So the requests that have
/// arrived together share a sync and a message to each follower. The thread never waits for further requests. If a task blocks the
/// thread, a further thread wakes the node after at most 10 ms.
///
/// Call this within a tokio `LocalSet` that is the thread's only one, and runs until the thread ends. Further calls do nothing. If
/// another executor or thread polls the future of a request, the node is woken at once.
pub fn gather_requests() {
    if GATHERING.with_borrow(|gathering| matches!(gathering, Gathering::Off)) {
        GATHERING.set(Gathering::Spawned);
        tokio::task::spawn_local(run(GatheringGuard { nodes: Arc::default(), _stays: PhantomData }));
    }
}

/// Ends the gathering when its task is dropped.
struct GatheringGuard {
    nodes: Arc<GatheredNodes>,
    /// Makes the type `!Send`, because it belongs to its thread.
    _stays: PhantomData<Rc<()>>,
}

impl Drop for GatheringGuard {
    fn drop(&mut self) {
        let _ = GATHERING.try_with(RefCell::take);
        self.nodes.wake();
    }
}

async fn run(guard: GatheringGuard) {
    let task = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
    let nodes = Arc::clone(&guard.nodes);
    match start_watchdog(Arc::clone(&nodes)) {
        Ok(watchdog) => GATHERING.set(Gathering::On(Gatherer { task, runtime: current_runtime(), nodes, watchdog })),
        Err(error) => {
            crate::log::warn!(%error, "each request wakes its node at once, because no thread could be started")
        }
    }
    poll_fn(|_| {
        guard.nodes.wake();
        Poll::<()>::Pending
    })
    .await;
}

fn start_watchdog(nodes: Arc<GatheredNodes>) -> std::io::Result<SyncSender<()>> {
    let (watchdog, rounds) = mpsc::sync_channel(1);
    let watch = move || {
        for () in rounds {
            std::thread::sleep(GATHERING_TIME_MAX);
            nodes.wake();
        }
    };
    spawn_detached("raft-gathering", Box::new(watch))?;
    Ok(watchdog)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LocalCluster;
    use crate::test_counter::Counter;
    use crate::tests::CountingWaker;

    async fn let_other_tasks_run() {
        actix_rt::spawn(async {}).await.expect("it ends");
    }

    #[actix_rt::test]
    async fn node_wakes_after_the_ready_tasks() {
        gather_requests();
        let_other_tasks_run().await;
        GATHERING.with_borrow_mut(|gathering| {
            let Gathering::On(gatherer) = gathering else { panic!("the thread gathers") };
            // End the watchdog, which would wake the node if this thread were slow.
            gatherer.watchdog = mpsc::sync_channel(1).0;
        });
        let node = Arc::<CountingWaker>::default();
        let request = |node: Arc<CountingWaker>| {
            actix_rt::spawn(poll_fn(move |cx| {
                wake_after_other_tasks(Waker::from(Arc::clone(&node)));
                GatheredNodes::of_this_thread().expect("it gathers").wake_unless_task(cx.waker());
                Poll::Ready(node.count())
            }))
        };
        let tasks = [request(Arc::clone(&node)), request(Arc::clone(&node))];
        assert_eq!(futures_util::future::try_join_all(tasks).await.expect("they end"), [0, 0]);
        let_other_tasks_run().await;
        assert_eq!(node.count(), 2);
    }

    #[actix_rt::test]
    async fn task_that_blocks_its_thread_on_a_write_gets_the_answer() {
        let cluster = LocalCluster::<Counter>::start(1).await.expect("it starts");
        let raft = cluster.node(1).clone();
        gather_requests();
        let_other_tasks_run().await;
        let blocked = actix_rt::spawn(async move {
            let write = raft.write(5);
            let runtime = || runtime::Builder::new_current_thread().build().expect("a runtime");
            std::thread::spawn(move || runtime().block_on(write)).join().expect("it ends")
        });
        assert_eq!(blocked.await.expect("it ends").expect("it is applied"), 5);
    }

    #[actix_rt::test]
    async fn node_wakes_while_a_task_blocks_the_thread() {
        gather_requests();
        let_other_tasks_run().await;
        let node = Arc::<CountingWaker>::default();
        for requests in 1..=3 {
            assert!(gathering_thread().is_some());
            wake_after_other_tasks(Waker::from(Arc::clone(&node)));
            raft_test_support::wait::eventually("the node wakes", || (node.count() == requests).then_some(()));
        }
    }
}
