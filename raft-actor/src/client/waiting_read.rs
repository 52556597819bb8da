//! Turns the steps of [`RaftClient::observe`] into reads that wait for a condition.

use bytes::Bytes;
use raft_actor_core::LogIndex;

use super::{RaftClient, RequestError};
use crate::callers::observation::ObservedAnswer;
use crate::encoding::{decode, encode_request, write_to_exact_buffer};
use crate::state_machine::{Stamped, StateMachine};

/// Takes the result of a message out of an answer.
type ExtractResult<S, T> = fn(<S as StateMachine>::Answer) -> Option<T>;

pub(super) fn encode_query<S: StateMachine, E: RequestError>(query: S::Query) -> Result<Bytes, E> {
    write_to_exact_buffer(|out| encode_request(query, out)).map_err(|_| E::malformed(false))
}

pub(super) fn decode_answer<S: StateMachine, T, E: RequestError>(
    observed: &ObservedAnswer,
    unwrap: ExtractResult<S, T>,
) -> Result<T, E> {
    let answer = decode(observed.answer()).map_err(|error| E::unreadable_answer(&error.to_string()))?;
    unwrap(answer).ok_or_else(|| E::malformed(false))
}

pub(super) async fn wait_for<S: StateMachine, C: RaftClient<S>, T>(
    client: C,
    query: S::Query,
    unwrap: ExtractResult<S, T>,
    mut is_done: impl FnMut(&T) -> bool,
) -> Result<T, C::ReadError> {
    let query = encode_query::<S, C::ReadError>(query)?;
    let mut seen = None;
    loop {
        let observed = client.observe(query.clone(), seen).await?;
        if seen.replace(observed.seen()).is_some_and(|before| before.fingerprint == observed.seen().fingerprint) {
            continue;
        }
        let answer = decode_answer::<S, T, C::ReadError>(&observed, unwrap)?;
        if is_done(&answer) {
            return Ok(answer);
        }
    }
}

pub(super) async fn read_stamped<S: StateMachine, C: RaftClient<S>, T>(
    client: C,
    query: S::Query,
    unwrap: ExtractResult<S, T>,
) -> Result<Stamped<T>, C::ReadError> {
    let observed = client.observe(encode_query::<S, C::ReadError>(query)?, None).await?;
    if observed.index() == LogIndex::ZERO {
        // The node's build is too old to tell the index.
        return Err(C::ReadError::malformed(false));
    }
    Ok(Stamped::new(decode_answer::<S, T, C::ReadError>(&observed, unwrap)?, observed.index(), observed.time()))
}
