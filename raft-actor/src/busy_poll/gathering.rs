//! Lets a thread that serves many clients wake the node once for all requests that have arrived together.

use std::future::poll_fn;
use std::marker::PhantomData;
use std::rc::Rc;
use std::task::Poll;

use super::{WATCH, current_runtime, wake_nodes};

/// Makes the requests of this thread's tasks wake their node only after the other ready tasks have run. So the requests that have
/// arrived together share a sync and a message to each follower. The thread never waits for further requests.
///
/// Call this within a tokio `LocalSet` that is the thread's only one, and runs until the thread ends. Further calls do nothing. A task
/// that blocks the thread on a request's future wakes the node at once.
pub fn gather_requests() {
    if !WATCH.with_borrow_mut(|watch| std::mem::replace(&mut watch.has_gathering_task, true)) {
        tokio::task::spawn_local(wake_nodes_after_other_tasks());
    }
}

/// Ends the gathering when its task is dropped.
struct GatheringGuard(PhantomData<Rc<()>>);

impl Drop for GatheringGuard {
    fn drop(&mut self) {
        WATCH.with_borrow_mut(|watch| {
            watch.has_gathering_task = false;
            watch.gathering_task = None;
        });
        wake_nodes();
    }
}

async fn wake_nodes_after_other_tasks() {
    let _guard = GatheringGuard(PhantomData);
    poll_fn(|cx| {
        wake_nodes();
        WATCH.with_borrow_mut(|watch| {
            if watch.gathering_task.is_none() {
                watch.gathering_task = Some(cx.waker().clone());
                watch.wakes_by = Some(cx.waker().vtable());
                watch.runtime = current_runtime();
            }
        });
        Poll::<()>::Pending
    })
    .await;
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::task::Waker;

    use super::super::{polling_thread, wake_node, wake_nodes_unless_task};
    use super::*;
    use crate::tests::CountingWaker;

    #[actix_rt::test]
    async fn node_wakes_after_the_ready_tasks_or_before_a_caller_blocks() {
        gather_requests();
        actix_rt::spawn(async {}).await.expect("it ends");
        let node = Arc::<CountingWaker>::default();
        let request = |node: &Arc<CountingWaker>| {
            let node = Arc::clone(node);
            actix_rt::spawn(poll_fn(move |cx| {
                assert!(polling_thread().is_some());
                wake_node(Waker::from(Arc::clone(&node)), 100);
                wake_nodes_unless_task(cx.waker());
                Poll::Ready(node.count())
            }))
        };
        let tasks = [request(&node), request(&node)];
        assert_eq!(futures_util::future::try_join_all(tasks).await.expect("they end"), [0, 0]);
        actix_rt::spawn(async {}).await.expect("it ends");
        assert_eq!(node.count(), 2);

        wake_node(Waker::from(Arc::clone(&node)), 100);
        wake_nodes_unless_task(Waker::noop());
        assert_eq!(node.count(), 3, "another executor polls the request");
    }
}
