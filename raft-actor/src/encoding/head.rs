//! The first byte of each MessagePack value, and the nesting depth of values.

pub(super) const NIL: u8 = 0xc0;
pub(super) const BINARY_8: u8 = 0xc4;
pub(super) const EXTENSION_OF_TWO: u8 = 0xd5;
pub(super) const EMPTY_LIST: u8 = 0x90;
pub(super) const EMPTY_MAP: u8 = 0x80;
pub(super) const MAP_OF_ONE: u8 = 0x81;
pub(super) const EMPTY_TEXT: u8 = 0xa0;

/// What the first byte of a value says about the bytes that follow.
#[derive(Debug, Clone, Copy)]
pub(super) struct ValueHeader {
    /// Size in bytes of the big-endian length that follows the value's first byte. That length plus `fixed` is how much
    /// content follows, in the unit that `content` names.
    pub(super) width: u8,
    pub(super) fixed: u8,
    pub(super) content: ContentKind,
}

/// What kind of content follows, and in which unit a [`ValueHeader`] counts it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ContentKind {
    Bytes,
    /// Elements of a list.
    Elements,
    /// Entries of a map, with two values each.
    Entries,
}

impl ValueHeader {
    pub(super) const fn of(first: u8) -> Self {
        let (width, fixed, content) = match first {
            0x80..=0x8f => (0, first & 0x0f, ContentKind::Entries),
            0x90..=0x9f => (0, first & 0x0f, ContentKind::Elements),
            0xa0..=0xbf => (0, first & 0x1f, ContentKind::Bytes),
            0xc4 | 0xd9 => (1, 0, ContentKind::Bytes),
            0xc5 | 0xda => (2, 0, ContentKind::Bytes),
            0xc6 | 0xdb => (4, 0, ContentKind::Bytes),
            // Extensions have an additional byte for their type.
            0xc7 => (1, 1, ContentKind::Bytes),
            0xc8 => (2, 1, ContentKind::Bytes),
            0xc9 => (4, 1, ContentKind::Bytes),
            0xd4..=0xd8 => (0, 1 + (1 << (first - 0xd4)), ContentKind::Bytes),
            // Integers and floats of 1, 2, 4 and 8 bytes.
            0xcc | 0xd0 => (0, 1, ContentKind::Bytes),
            0xcd | 0xd1 => (0, 2, ContentKind::Bytes),
            0xca | 0xce | 0xd2 => (0, 4, ContentKind::Bytes),
            0xcb | 0xcf | 0xd3 => (0, 8, ContentKind::Bytes),
            0xdc => (2, 0, ContentKind::Elements),
            0xdd => (4, 0, ContentKind::Elements),
            0xde => (2, 0, ContentKind::Entries),
            0xdf => (4, 0, ContentKind::Entries),
            0x00..=0x7f | 0xc0..=0xc3 | 0xe0..=0xff => (0, 0, ContentKind::Bytes),
        };
        Self { width, fixed, content }
    }
}

/// Returns whether lists and maps in `bytes` are nested less than `N` levels deep.
pub(super) fn is_nested_less_than<const N: usize>(mut bytes: &[u8]) -> bool {
    // Each level begins with a byte of its own, so fewer than `N` bytes cannot have `N` levels.
    if bytes.len() < N {
        return true;
    }
    // For each list or map that has begun and not ended: the number of values that are still to come.
    let mut open = [0_u64; N];
    let mut depth = 0;
    while let Some((&first, rest)) = bytes.split_first() {
        let head = ValueHeader::of(first);
        let Some((number, rest)) = rest.split_at_checked(usize::from(head.width)) else { break };
        let count = number.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)) + u64::from(head.fixed);
        bytes = rest;
        let values = match head.content {
            ContentKind::Bytes => {
                bytes = usize::try_from(count).ok().and_then(|count| rest.get(count..)).unwrap_or_default();
                0
            }
            ContentKind::Elements => count,
            ContentKind::Entries => 2 * count,
        };
        if values > 0 {
            open[depth] = values;
            depth += 1;
            if depth == N {
                return false;
            }
            continue;
        }
        while let Some(outer) = depth.checked_sub(1) {
            open[outer] -= 1;
            if open[outer] > 0 {
                break;
            }
            depth = outer;
        }
    }
    true
}

/// Returns the length of the first value in these bytes, if it is complete.
pub(crate) fn value_length(bytes: &[u8]) -> Option<usize> {
    let mut rest = bytes;
    let mut values = 1_u64;
    while values > 0 {
        let head = ValueHeader::of(*rest.split_off_first()?);
        let number = rest.split_off(..usize::from(head.width))?;
        let count = number.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)) + u64::from(head.fixed);
        values = (values - 1).checked_add(match head.content {
            ContentKind::Bytes => rest.split_off(..usize::try_from(count).ok()?).map(|_| 0)?,
            ContentKind::Elements => count,
            ContentKind::Entries => 2 * count,
        })?;
    }
    Some(bytes.len() - rest.len())
}
