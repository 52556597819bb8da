//! What all kinds of requests have in common: the types of their input, their answer and their error.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Failure;

/// A kind of request, with the types of its input and its answer. It only exists as a type and has no values.
pub(crate) trait RequestKind: 'static {
    /// The input of the state machine, such as a query. It stays in the caller's slot until the state machine takes it.
    type Input: Serialize + DeserializeOwned + Send + 'static;
    /// The answer of the state machine.
    type Output: Serialize + DeserializeOwned + Send + 'static;
    /// The error that the caller gets instead of an answer.
    type Error: From<Failure> + Send + Unpin + 'static;

    /// Encodes an input for the leader, as a remote client would.
    fn encode_input(input: &mut Self::Input) -> Option<bytes::Bytes> {
        crate::encoding::encode_for_caller(input).ok()
    }
}
