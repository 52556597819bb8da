//! The state of a state machine in a form that any thread can read.

use std::fmt;
use std::sync::Arc;

use super::machine::StateMachine;
use super::query_context::QueryContext;

/// A function that answers queries from one state.
type QueryFn<S> = dyn Fn(&QueryContext, <S as StateMachine>::Query) -> <S as StateMachine>::Answer + Send + Sync;

/// The state of a state machine at one moment, for threads that read it while later commands are applied. A state machine
/// publishes it with [`StateMachine::view`]. Clones share one view.
///
/// ```
/// use raft_actor::{ApplyContext, LocalCluster, StateMachine, View};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, Default, Serialize, Deserialize)]
/// struct Counter(u64);
///
/// impl StateMachine for Counter {
///     type Command = u64;
///     type Response = u64;
///     type Query = ();
///     type Answer = u64;
///
///     fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) -> u64 {
///         self.0 += add;
///         self.0
///     }
///
///     fn query(&self, (): ()) -> u64 {
///         self.0
///     }
///
///     fn view(&self) -> Option<View<Self>> {
///         Some(View::of(self.clone()))
///     }
/// }
///
/// # #[actix_rt::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let cluster = LocalCluster::<Counter>::start(3).await?;
/// let leader = cluster.leader().await;
/// leader.write(5).await?;
/// assert_eq!(leader.read_local(()).await?, 5, "read on this thread, without a message to the node");
/// # Ok(())
/// # }
/// ```
pub struct View<S: StateMachine> {
    answering: Arc<QueryFn<S>>,
}

impl<S: StateMachine> View<S> {
    /// Returns a view that answers queries with this function, for example from a read transaction of a database.
    pub fn new(answer: impl Fn(S::Query) -> S::Answer + Send + Sync + 'static) -> Self {
        Self::with_context(move |_, query| answer(query))
    }

    /// Like [`new`](Self::new), for queries that need the index or the log time at which the view was taken.
    pub fn with_context(answer: impl Fn(&QueryContext, S::Query) -> S::Answer + Send + Sync + 'static) -> Self {
        Self { answering: Arc::new(answer) }
    }

    /// Returns a view that answers queries with the [`query`](StateMachine::query) of this copy of the state machine.
    pub fn of(copy: S) -> Self
    where
        S: Sync,
    {
        Self::with_context(move |ctx, query| copy.query_at(ctx, query))
    }

    /// Answers a query.
    pub fn query(&self, query: S::Query) -> S::Answer {
        self.query_at(&QueryContext::default(), query)
    }

    /// Answers a query that needs the index or the log time of the state.
    pub fn query_at(&self, ctx: &QueryContext, query: S::Query) -> S::Answer {
        (self.answering)(ctx, query)
    }
}

impl<S: StateMachine> Clone for View<S> {
    fn clone(&self) -> Self {
        Self { answering: Arc::clone(&self.answering) }
    }
}

impl<S: StateMachine> fmt::Debug for View<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("View").finish_non_exhaustive()
    }
}
