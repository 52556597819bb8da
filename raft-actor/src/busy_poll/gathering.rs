//! Lets a thread that serves many clients wake the node once for all requests that have arrived together.

use std::cell::RefCell;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Poll, Waker};

use tokio::runtime;

use super::current_runtime;

/// The task that wakes the nodes for one thread.
struct Gatherer {
    task: Waker,
    /// The task gets no turns while another runtime runs on its thread.
    runtime: Option<runtime::Id>,
    nodes: Arc<GatheredNodes>,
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
    });
    if is_gathered.is_none() {
        node.wake();
    }
}

/// Makes the requests of this thread's tasks wake their node only after the other ready tasks have run. So the requests that have
/// arrived together share a sync and a message to each follower. The thread never waits for further requests.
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
    GATHERING.set(Gathering::On(Gatherer { task, runtime: current_runtime(), nodes: Arc::clone(&guard.nodes) }));
    poll_fn(|_| {
        guard.nodes.wake();
        Poll::<()>::Pending
    })
    .await;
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
}
