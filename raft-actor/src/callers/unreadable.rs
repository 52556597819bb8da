//! Answers that the leader has computed, but that their callers cannot read.
//!
//! The outcome of such a request is known: a command was applied, and a retry would apply it again or fail in the same way.

use bytes::Bytes;

use super::Failure;
use crate::encoding::NOT_PLAIN;

/// Takes the place of an answer that cannot be encoded, or that fits into no message. No value has this form, so its receiver reports an
/// answer that it cannot decode.
pub const UNSENDABLE_ANSWER: Bytes = Bytes::from_static(UNSENDABLE);

const UNSENDABLE: &[u8] = &[NOT_PLAIN, super::refusal::NO_VALUE, 5];

/// Returns the failure for an `answer` of the leader that this build cannot decode.
#[cold]
pub(super) fn failure_of(answer: &[u8], error: &rmp_serde::decode::Error) -> Failure {
    let reason = if answer == UNSENDABLE {
        "the leader cannot encode it, or it is too large for a message. The log of the leader says which".to_owned()
    } else {
        advise_on_decoder_error(&error.to_string())
    };
    crate::log::warn!("this node cannot read an answer of the leader: {reason}");
    Failure::Unreadable { reason: reason.into() }
}

pub(crate) fn advise_on_decoder_error(error: &str) -> String {
    format!(
        "{error}. Let each build read the results of the other, and give a field with skip_serializing_if a default; see \
         docs/guide/COMPATIBILITY.md#changing-commands-and-responses"
    )
}
