//! Reads on the caller's thread, from the latest [`View`] that the state machine has published.
//!
//! While callers read, the state machine's actor publishes a view after each batch of commands, and after it has loaded a
//! snapshot. It answers the callers of a batch only after that. So a caller that has the answer to its write, or to a
//! query, finds at least that state in the view, and reads at one node never go back in time. If no caller has read yet, or
//! for a while, there is no view, because each one makes the next changes of the state more expensive. The node then answers the
//! first read, and the actor publishes views again.
//!
//! A stale read needs nothing else, unless the member has yet to catch up (`node/requests/local_reads.rs`).
//!
//! A lease read needs a moment between its call and its answer at which (1) this leader held its lease, and (2) the view
//! contained everything committed. [`SharedLease`] shows both: the core decides after each step until when the lease
//! holds, and the node publishes that, with its commit index, before any message of the step leaves. A reader proceeds as
//! follows:
//!
//! 1. It takes the latest view.
//! 2. It reads the end of the lease, and then the commit index. The commit index never decreases. So it covers everything
//!    that was committed when the reader saw the end of the lease, and everything that any node had answered by then.
//! 3. It refuses the view if that lacks one of these entries.
//! 4. It reads the clock last. If the lease has not ended yet, it also held in step 2, however long the thread was paused
//!    in between. This clock also runs while the computer is suspended. The node converts the end of the lease to it, so
//!    that a suspension at any moment can only end the lease earlier (`node/time/suspension.rs`).
//!
//! If the lease was revoked after step 2, the read is still correct: it was in progress while the lease held, and what
//! was committed later may or may not be seen. If any step fails, the read takes the usual way through the node.
//!
//! A linearizable read always takes that way. It reaches the state machine's actor after all entries that it must see, so
//! the latest view contains them. The actor then gives the query back, and the caller answers it from that view or a later
//! one. Each of them holds only committed entries, and the caller takes it before the read ends. Before the actor
//! withdraws the last view, it answers the queries that their callers have not taken yet. So a confirmed read has its
//! answer even after a shutdown, and a caller that does not poll keeps no view alive.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwapOption;
use tokio::sync::watch;

use super::handler_times::HandlerTimes;
use super::queries::run_query;
use super::requests::ReadRequests;
use crate::callers::slots::Outcome;
use crate::clock::Clock;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::query_context::QueryContext;
use crate::state_machine::api::view::View;

mod lease;
mod publisher;

#[cfg(test)]
mod tests;

pub(crate) use lease::SharedLease;
pub(crate) use publisher::ViewPublisher;

/// The kinds of reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Consistency {
    Linearizable,
    /// Like linearizable reads, but the leader may rely on its lease, if it has one, instead of asking a majority.
    Lease,
    Local,
}

/// The latest view of a group's state machine, and what callers need to read from it.
pub(crate) struct Views<S: StateMachine> {
    latest: ArcSwapOption<PublishedView<S>>,
    /// Whether a caller has looked for a view since the state machine's actor asked last.
    pub(super) is_read: AtomicBool,
    /// Whether the node accepts requests. If not, reads go to the node's queue, which refuses them with the reason.
    is_open: AtomicBool,
    /// Whether the member has yet to catch up after its start, or with the answers that the leader has given for it.
    pub(crate) is_state_behind: AtomicBool,
    lease: SharedLease,
    /// Set when the state machine starts.
    pub(crate) handler_times: OnceLock<Arc<HandlerTimes>>,
}

struct PublishedView<S: StateMachine> {
    view: View<S>,
    /// The last entry that is part of the view.
    ctx: QueryContext,
    /// Keeps a channel open as long as the state machine or one of its views exists. Declared after `view`, so that it
    /// is dropped later.
    _exists: Arc<watch::Sender<()>>,
}

impl<S: StateMachine> Views<S> {
    pub(crate) fn new() -> Self {
        Self {
            latest: ArcSwapOption::empty(),
            is_read: AtomicBool::new(false),
            is_open: AtomicBool::new(true),
            is_state_behind: AtomicBool::new(false),
            lease: SharedLease::default(),
            handler_times: OnceLock::new(),
        }
    }

    /// Returns whether a caller has looked for a view since the last call.
    fn take_was_read(&self) -> bool {
        self.is_read.load(Ordering::Relaxed) && self.is_read.swap(false, Ordering::Relaxed)
    }

    /// Answers a query on this thread. Gives the query back if the node has to answer it.
    pub(crate) fn answer(
        &self,
        query: S::Query,
        consistency: Consistency,
        clock: &Clock,
    ) -> Result<Outcome<ReadRequests<S>>, S::Query> {
        if !self.is_read.load(Ordering::Relaxed) {
            self.is_read.store(true, Ordering::Relaxed);
        }
        if consistency == Consistency::Linearizable || !self.is_open.load(Ordering::Acquire) {
            return Err(query);
        }
        // Take the view after this, because an earlier one could be behind.
        if consistency == Consistency::Local && self.is_state_behind.load(Ordering::Acquire) {
            return Err(query);
        }
        let latest = self.latest.load();
        let Some(PublishedView { view, ctx, .. }) = latest.as_deref() else { return Err(query) };
        if consistency == Consistency::Lease && !self.lease.allows_read(ctx.index(), clock) {
            return Err(query);
        }
        Ok(self.run(view, ctx, query))
    }

    /// Answers a query that the state machine's actor has given back to its caller. `take` takes it out of its slot.
    pub(crate) fn answer_returned_query(&self, take: impl FnOnce() -> S::Query) -> Outcome<ReadRequests<S>> {
        // Take the view first, because it is not withdrawn while the query is in its slot.
        let latest = self.latest.load();
        let query = take();
        let PublishedView { view, ctx, .. } =
            latest.as_deref().expect("returned queries are answered before a withdrawal");
        self.run(view, ctx, query)
    }

    fn run(&self, view: &View<S>, ctx: &QueryContext, query: S::Query) -> Outcome<ReadRequests<S>> {
        let _recording = self.handler_times.get().map(HandlerTimes::record_on_this_thread);
        run_query(|| view.query_at(ctx, query)).map_err(Into::into)
    }

    /// Answers no more reads, because the node refuses requests from now on.
    pub(crate) fn close(&self) {
        self.is_open.store(false, Ordering::Release);
    }

    pub(crate) fn lease(&self) -> &SharedLease {
        &self.lease
    }
}
