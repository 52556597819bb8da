//! The *mark* says in the log that a command, or some of its handlers, must not run.
//!
//! After the first byte, a marked entry has a count (u16), that many numbers of handlers (u16 each), and then the unmarked entry. A
//! leader writes it after a rehearsal, or an operator who [drops a fatal entry](crate::recovery::drop_without_proof). Older builds stop
//! at it.

use bytes::{Buf, BufMut, Bytes};

use super::session::SessionEntry;
use super::tags::{MARKED, PLAIN};

/// This number alone stands for [`Mark::Refused`].
const REFUSED: u16 = u16::MAX;

/// Why a command, or a part of it, does not run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mark<'a> {
    /// The whole command has failed. Its session remembers that.
    Failed,
    /// The leader has refused the command as overloaded. No session remembers that, so the caller may repeat it.
    Refused,
    /// These handlers have failed, and the other handlers of the command run.
    Handlers(HandlerNumbers<'a>),
}

/// The numbers of some handlers within their command. There is at least one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HandlerNumbers<'a>(&'a [[u8; 2]]);

impl HandlerNumbers<'_> {
    pub(crate) fn to_vec(self) -> Vec<u16> {
        self.0.iter().map(|number| u16::from_le_bytes(*number)).collect()
    }
}

impl<'a> Mark<'a> {
    /// Reads what follows the first byte. Returns the mark, and the unmarked entry.
    pub(super) fn read(mut rest: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let count = usize::from(rest.try_get_u16_le().ok()?);
        let (numbers, unmarked) = rest.split_at_checked(2 * count)?;
        let mark = match numbers.as_chunks().0 {
            [] => Self::Failed,
            [number] if u16::from_le_bytes(*number) == REFUSED => Self::Refused,
            numbers => Self::Handlers(HandlerNumbers(numbers)),
        };
        let can_be_marked = unmarked.first() == Some(&PLAIN) || SessionEntry::read(unmarked).is_some();
        can_be_marked.then_some((mark, unmarked))
    }
}

/// Gives an entry the mark [`Mark::Failed`].
pub(crate) fn failed_entry(unmarked: &[u8]) -> Bytes {
    marked_entry(&[], unmarked)
}

/// Gives an entry the mark [`Mark::Refused`].
pub(crate) fn refused_entry(unmarked: &[u8]) -> Bytes {
    marked_entry(&[REFUSED], unmarked)
}

/// Gives an entry the mark [`Mark::Handlers`], with at least one number.
pub(crate) fn failed_handlers_entry(handlers: &[u16], unmarked: &[u8]) -> Bytes {
    marked_entry(handlers, unmarked)
}

fn marked_entry(numbers: &[u16], unmarked: &[u8]) -> Bytes {
    let mut entry = vec![MARKED];
    entry.put_u16_le(numbers.len() as u16);
    numbers.iter().for_each(|number| entry.put_u16_le(*number));
    entry.extend_from_slice(unmarked);
    entry.into()
}
