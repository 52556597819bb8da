//! Calls the user's code for queries, whose panics must not stop the group.

use bytes::Bytes;

use crate::callers::Failure;
use crate::callers::observation::{ObservedAnswer, fingerprint};
use crate::contained_panics::contain_panic;
use crate::encoding::{decode, with_encoded_answer};
use crate::history::IndexGaps;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::panics::panic_message;
use crate::state_machine::api::query_context::QueryContext;

/// Runs an encoded query. Returns its encoded answer, unless that has the fingerprint `seen`.
pub(crate) fn run_encoded_query<S: StateMachine>(
    machine: &S,
    (ctx, gaps): (&QueryContext, &IndexGaps),
    query: &[u8],
    seen: u64,
) -> Result<Option<ObservedAnswer>, Failure> {
    let if_changed = |answer: &[u8]| {
        (fingerprint(answer) != seen).then(|| {
            ObservedAnswer::new(Bytes::copy_from_slice(answer), ctx.index(), ctx.time()).in_history(ctx.history, gaps)
        })
    };
    run_query(|| with_encoded_answer(&mut machine.query_at(ctx, decode(query).ok()?), if_changed).ok())?
        .ok_or(Failure::BadRequest)
}

/// Returns the topic of an encoded query.
pub(crate) fn topic_of<S: StateMachine>(machine: &S, query: &[u8]) -> Option<u64> {
    run_query(|| machine.topic(&decode(query).ok()?)).ok()?
}

/// Calls the user's code for a query. If it panics, only this query fails.
pub(crate) fn run_query<A>(query: impl FnOnce() -> A) -> Result<A, Failure> {
    // `query` borrows the state immutably, so a panic in it cannot have changed the state.
    contain_panic(query).map_err(|panic| {
        crate::log::error!(message = %panic_message(&*panic), "the state machine panicked on a query");
        Failure::QueryPanicked
    })
}
