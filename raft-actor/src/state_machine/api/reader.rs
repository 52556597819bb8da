//! Lets a state machine answer queries on threads of their own, beside later commands.

use std::fmt;
use std::sync::Arc;

use super::machine::StateMachine;

type Answer<S> = dyn Fn(<S as StateMachine>::Query, &ReadCaller) -> <S as StateMachine>::Answer + Send + Sync;

/// Answers the queries of a state machine on several threads; see [`StateMachine::reader`].
pub struct Reader<S: StateMachine>(pub(crate) Arc<Answer<S>>);

impl<S: StateMachine> Reader<S> {
    /// Returns a reader that answers with this function. It must see all batches that were committed before its call, and no batch
    /// in part. It may block, but should end soon after its caller [has gone](ReadCaller::is_waiting).
    pub fn new(answer: impl Fn(S::Query, &ReadCaller) -> S::Answer + Send + Sync + 'static) -> Self {
        Self(Arc::new(answer))
    }

    /// Answers a query, for the reader of a state machine that contains this one.
    pub fn query(&self, query: S::Query, caller: &ReadCaller) -> S::Answer {
        (self.0)(query, caller)
    }
}

impl<S: StateMachine> fmt::Debug for Reader<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reader").finish_non_exhaustive()
    }
}

/// The caller of a query that a [`Reader`] answers.
#[derive(Clone)]
pub struct ReadCaller(pub(crate) Arc<dyn Fn() -> bool + Send + Sync>);

impl ReadCaller {
    /// Returns false once the caller's deadline has passed, the caller has dropped its future, or the member has stopped.
    pub fn is_waiting(&self) -> bool {
        (self.0)()
    }
}

impl fmt::Debug for ReadCaller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadCaller").field("is_waiting", &self.is_waiting()).finish()
    }
}
