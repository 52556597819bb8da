//! Why a command in the log gets no response.

use bytes::Bytes;

use crate::encoding::NOT_PLAIN;

/// Stands in the place of the form of an encoded value. No value has this form.
pub(super) const NO_VALUE: u8 = 0xff;

/// Sessions store a refusal in the field for the response, and nodes send it there, because
/// [`ForwardError`](crate::envelope::ForwardError) cannot grow. So each reader of that field begins with [`check`](Self::check).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    KeyReused = 1,
    TooManyKeys = 2,
    ResultErased = 3,
    /// The handler of the command has panicked in its rehearsal.
    Panicked = 4,
    // 5 stands for an answer that cannot be sent.
}

impl Refusal {
    pub(crate) fn encode(self) -> Bytes {
        Bytes::copy_from_slice(&[NOT_PLAIN, NO_VALUE, self as u8])
    }

    /// Returns the encoded response, or the refusal that is in its place.
    pub(crate) fn check(outcome: &[u8]) -> Result<&[u8], Self> {
        let &[NOT_PLAIN, NO_VALUE, number] = outcome else { return Ok(outcome) };
        let all = [Self::KeyReused, Self::TooManyKeys, Self::ResultErased, Self::Panicked];
        all.into_iter().find(|refusal| *refusal as u8 == number).map_or(Ok(outcome), Err)
    }
}
