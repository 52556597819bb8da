//! Finds the stored numbers that a float cannot hold exactly. Serde rounds them in silence.
//!
//! Such a field has lost values, like one that is [skipped](super::skipped). So it is noted among those, with a mark after its name.

use std::collections::BTreeSet;

use super::skipped::NAME_BYTES_MAX;

const MARK: &str = " (rounded)";

/// Ends a message that names a rounded field.
pub(crate) const ADVICE: &str = "A field that is marked as rounded has a number type that cannot hold its stored values exactly. \
    Keep the stored type, or convert the values in a migration";

/// The narrowest float that holds a number exactly.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Precision {
    Single,
    Double,
    /// No float holds the number.
    Integer,
}

impl Precision {
    pub(super) fn of_integer(magnitude: u64) -> Self {
        let digits = u64::BITS.saturating_sub(magnitude.leading_zeros() + magnitude.trailing_zeros());
        if digits <= f32::MANTISSA_DIGITS {
            Self::Single
        } else if digits <= f64::MANTISSA_DIGITS {
            Self::Double
        } else {
            Self::Integer
        }
    }

    pub(super) fn of_float(number: f64) -> Self {
        let is_exact = number.is_nan() || f64::from(number as f32).to_bits() == number.to_bits();
        if is_exact { Self::Single } else { Self::Double }
    }

    /// Returns the precision of the encoded value with this first byte and this content. Only wide numbers need more than `Single`.
    pub(super) fn of_encoded(first: u8, content: &[u8]) -> Self {
        let precision = match first {
            0xcb => content.try_into().map(|bytes| Self::of_float(f64::from_be_bytes(bytes))),
            0xce => content.try_into().map(|bytes| Self::of_integer(u32::from_be_bytes(bytes).into())),
            0xcf => content.try_into().map(|bytes| Self::of_integer(u64::from_be_bytes(bytes))),
            0xd2 => content.try_into().map(|bytes| Self::of_integer(i32::from_be_bytes(bytes).unsigned_abs().into())),
            0xd3 => content.try_into().map(|bytes| Self::of_integer(i64::from_be_bytes(bytes).unsigned_abs())),
            _ => Ok(Self::Single),
        };
        precision.unwrap_or(Self::Single)
    }
}

/// Returns the name under which the rounding of this field is noted.
pub(super) fn mark(field: &[u8]) -> String {
    let field = String::from_utf8_lossy(field);
    let is_usable = !field.is_empty() && field.len() + MARK.len() <= NAME_BYTES_MAX;
    format!("{}{MARK}", if is_usable { &*field } else { "a number" })
}

pub(crate) fn is_rounded(name: &str) -> bool {
    name.ends_with(MARK)
}

pub(crate) fn has_rounded(names: &BTreeSet<String>) -> bool {
    names.iter().any(|name| is_rounded(name))
}
