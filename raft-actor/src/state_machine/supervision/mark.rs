//! The entry of a command with handlers that have failed.
//!
//! It has the byte 7, the number of marked handlers (u16), the number of each (u16), and then the [command](super::super::command) in its
//! usual form. Without any number, the whole command has failed. A leader writes such an entry, or an operator who
//! [drops a fatal one](crate::recovery::drop_without_proof). Older builds stop at it.

use bytes::{Buf, BufMut, Bytes};

use crate::state_machine::command;

const MARKED: u8 = 7;
/// This number alone says that the leader has refused the command as overloaded. Unlike a failure, no session remembers that.
pub(crate) const REFUSED: u16 = u16::MAX;

pub(crate) fn entry(handlers: &[u16], framed: &[u8]) -> Bytes {
    let mut entry = vec![MARKED];
    entry.put_u16_le(handlers.len() as u16);
    handlers.iter().for_each(|number| entry.put_u16_le(*number));
    entry.extend_from_slice(framed);
    entry.into()
}

/// Returns the marked handlers and the command, or `None` if the entry is of another kind.
pub(crate) fn split(entry: &[u8]) -> Option<(Vec<u16>, &[u8])> {
    let mut rest = entry.strip_prefix(&[MARKED])?;
    let handlers = (0..rest.try_get_u16_le().ok()?).map(|_| rest.try_get_u16_le().ok()).collect::<Option<_>>()?;
    command::parse(rest).map(|_| (handlers, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marked_entry_has_its_documented_bytes_and_is_no_command() {
        let marked = entry(&[1, 258], b"\0pay");
        assert_eq!(marked, b"\x07\x02\0\x01\0\x02\x01\0pay"[..]);
        assert_eq!((split(&marked), command::parse(&marked)), (Some((vec![1, 258], &b"\0pay"[..])), None));
        assert_eq!(split(&entry(&[], b"\0pay")), Some((vec![], &b"\0pay"[..])));
        assert!((0..8).all(|length| split(&marked[..length]).is_none()));
        assert_eq!(split(&entry(&[], &marked)), None);
    }
}
