//! The id of an event, which a browser returns as `Last-Event-ID`.

use std::fmt;

use raft_actor::LogIndex;

/// Says that a client has all events through the command at `index`, and `further` ones of the next command. It is written as `17`, or as
/// `17+2` within a command, so that a client that is cut off there gets no event twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EventId {
    pub(super) index: LogIndex,
    pub(super) further: usize,
}

impl EventId {
    pub(super) fn after(index: LogIndex) -> Self {
        Self { index, further: 0 }
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let (index, further) = text.split_once('+').unwrap_or((text, "0"));
        // No log gets that far, and an index of this range has a next one.
        let index = u64::try_from(index.parse::<i64>().ok()?).ok()?;
        Some(Self { index: LogIndex::new(index), further: further.parse().ok()? })
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.further == 0 { write!(f, "{}", self.index) } else { write!(f, "{}+{}", self.index, self.further) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_is_read_as_it_was_written_and_other_texts_are_refused() {
        for text in ["0", "17", "17+2"] {
            assert_eq!(EventId::parse(text).map(|id| id.to_string()).as_deref(), Some(text));
        }
        for text in ["", "-1", "17+", "17+-1", "x", "18446744073709551615"] {
            assert_eq!(EventId::parse(text), None, "{text}");
        }
        for text in crate::fuzz::mutations(&[b"17+2"]) {
            let id = EventId::parse(&String::from_utf8_lossy(&text));
            assert_eq!(id.and_then(|id| EventId::parse(&id.to_string())), id);
        }
    }
}
