//! Why a command in the log gets no response.

use bytes::Bytes;

use crate::encoding::NOT_PLAIN;

/// Stands in the place of the form of an encoded value. No value has this form.
const NO_VALUE: u8 = 0xff;

/// Stands for the response of a command whose handler has panicked, in a session and on the way to another node.
pub(crate) const PANICKED: &[u8] = &[NOT_PLAIN, NO_VALUE, 4];

/// [`ForwardError`](crate::envelope::ForwardError) cannot grow, so a refusal travels to another node as an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyRefusal {
    Reused = 1,
    TooMany = 2,
    ResultErased = 3,
}

impl KeyRefusal {
    pub(super) fn to_answer(self) -> Bytes {
        Bytes::copy_from_slice(&[NOT_PLAIN, NO_VALUE, self as u8])
    }

    pub(crate) fn from_answer(answer: &[u8]) -> Option<Self> {
        [Self::Reused, Self::TooMany, Self::ResultErased].into_iter().find(|refusal| refusal.to_answer() == answer)
    }
}
