//! How the state machine's actor publishes views for callers on other threads.

use std::sync::Arc;

use raft_actor_core::prefetch;
use tokio::sync::watch;

use super::{PublishedView, Views};
use crate::callers::AnswerSink;
use crate::callers::slots::PagesWithReturnedQueries;
use crate::contained_panics::contain_panic;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::panics::panic_message;
use crate::state_machine::api::query_context::QueryContext;
use crate::state_machine::parts::requests::ReadRequests;

/// Number of consecutive unread views after which the state machine's actor stops publishing views.
const UNREAD_MAX: u32 = 256;

/// Publishes the views of one state machine. Dropping it withdraws the last one.
pub(crate) struct ViewPublisher<S: StateMachine> {
    views: Arc<Views<S>>,
    /// Keeps a channel open until neither the state machine nor a view of it exists any more. A view may keep a
    /// database open that the next state machine needs.
    exists: Arc<watch::Sender<()>>,
    /// Whether callers can read from a view now.
    has_view: bool,
    /// Number of consecutive views that no caller has read.
    unread: u32,
    /// The queries that were given back to their callers since the last withdrawal.
    returned: PagesWithReturnedQueries,
}

impl<S: StateMachine> ViewPublisher<S> {
    pub(crate) fn new(views: Arc<Views<S>>, exists: watch::Sender<()>) -> Self {
        Self {
            views,
            exists: Arc::new(exists),
            has_view: false,
            unread: UNREAD_MAX,
            returned: PagesWithReturnedQueries::default(),
        }
    }

    /// Returns whether callers can read from a view now. If so, the answers to later commands must wait until a view
    /// contains those commands.
    pub(crate) fn has_view(&self) -> bool {
        self.has_view
    }

    /// Asks the processor for the memory that each batch reads.
    pub(crate) fn prefetch(&self) {
        prefetch::value(&self.views.is_read);
    }

    pub(crate) fn existence_guard(&self) -> Arc<watch::Sender<()>> {
        Arc::clone(&self.exists)
    }

    /// Lets the next caller answer its confirmed read from the view, if that is possible. Returns whether it is.
    pub(crate) fn return_query(&mut self, callers: &mut AnswerSink) -> bool {
        self.has_view && callers.return_query::<ReadRequests<S>>(&mut self.returned)
    }

    /// Publishes the present state of the machine, if it has views and callers read them.
    pub(crate) fn publish(&mut self, machine: &S, ctx: QueryContext) {
        self.unread = if self.views.take_was_read() { 0 } else { (self.unread + 1).min(UNREAD_MAX) };
        if self.unread == UNREAD_MAX {
            return self.withdraw();
        }
        // `view` borrows the state machine immutably, so a panic in it cannot have changed the state.
        let view = contain_panic(|| machine.view()).unwrap_or_else(|panic| {
            let message = panic_message(&*panic);
            crate::log::error!(%message, "the state machine panicked in view; without one, its actor answers all reads");
            None
        });
        let Some(view) = view else { return self.withdraw() };
        let published = PublishedView { view, ctx, _exists: Arc::clone(&self.exists) };
        self.views.latest.store(Some(Arc::new(published)));
        if !std::mem::replace(&mut self.has_view, true) {
            self.views.lease.request_publishing();
        }
    }

    /// Removes the published view, so that the state machine's actor answers all reads.
    pub(crate) fn withdraw(&mut self) {
        if std::mem::take(&mut self.has_view) {
            self.returned.answer::<ReadRequests<S>>(&|query| self.views.answer_returned_query(|| query));
            self.views.latest.store(None);
        }
    }
}

impl<S: StateMachine> Drop for ViewPublisher<S> {
    fn drop(&mut self) {
        self.withdraw();
    }
}
