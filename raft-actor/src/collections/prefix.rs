//! The beginnings of keys, by which maps and tables select entries.

use std::cmp::Ordering;
use std::ops::{Bound, RangeBounds};

/// A key that can be selected by its beginning `P`, as in [`StateMap::prefix`](super::StateMap::prefix).
///
/// | key | prefix | selects |
/// |---|---|---|
/// | `(A, B)`, `(A, B, C)`, `(A, B, C, D)` | `A`, `(A, B)` or `(A, B, C)` | the keys whose first parts are **equal** to it |
/// | such a tuple that begins with a `String` | also `str` | the same, so `"ab"` does not select `("abc", 1)` |
/// | `String` | `str` or `String` | the texts that begin with it |
/// | `Vec<T>` | `[T]` | the lists that begin with it |
///
/// For a key that is a struct, compare its first fields:
///
/// ```
/// use raft_actor::collections::{HasPrefix, StateMap};
///
/// #[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
/// struct Seat {
///     row: u32,
///     number: u32,
/// }
///
/// impl HasPrefix<u32> for Seat {
///     fn compare_prefix(&self, row: &u32) -> std::cmp::Ordering {
///         self.row.cmp(row)
///     }
/// }
///
/// let guests = StateMap::from([(Seat { row: 1, number: 7 }, "ada"), (Seat { row: 2, number: 1 }, "bob")]);
/// assert_eq!(guests.prefix(&2).count(), 1);
/// ```
#[diagnostic::on_unimplemented(
    message = "`{P}` is no prefix of the key `{Self}`",
    note = "pass the first part of the key, or a tuple of its first parts. To select by the whole key, use `get` or `equal`"
)]
pub trait HasPrefix<P: ?Sized> {
    /// Returns `Equal` if this key has the prefix. Otherwise returns whether it is less or greater than the keys that have it.
    fn compare_prefix(&self, prefix: &P) -> Ordering;
}

macro_rules! prefixes_of_tuple {
    ($($rest:ident),+) => {
        impl<A: Ord, $($rest),+> HasPrefix<A> for (A, $($rest),+) {
            fn compare_prefix(&self, first: &A) -> Ordering {
                self.0.cmp(first)
            }
        }

        impl<$($rest),+> HasPrefix<str> for (String, $($rest),+) {
            fn compare_prefix(&self, first: &str) -> Ordering {
                self.0.as_str().cmp(first)
            }
        }
    };
}

prefixes_of_tuple!(B);
prefixes_of_tuple!(B, C);
prefixes_of_tuple!(B, C, D);

impl<A: Ord, B: Ord, C> HasPrefix<(A, B)> for (A, B, C) {
    fn compare_prefix(&self, (a, b): &(A, B)) -> Ordering {
        (&self.0, &self.1).cmp(&(a, b))
    }
}

impl<A: Ord, B: Ord, C, D> HasPrefix<(A, B)> for (A, B, C, D) {
    fn compare_prefix(&self, (a, b): &(A, B)) -> Ordering {
        (&self.0, &self.1).cmp(&(a, b))
    }
}

impl<A: Ord, B: Ord, C: Ord, D> HasPrefix<(A, B, C)> for (A, B, C, D) {
    fn compare_prefix(&self, (a, b, c): &(A, B, C)) -> Ordering {
        (&self.0, &self.1, &self.2).cmp(&(a, b, c))
    }
}

impl<T: Ord> HasPrefix<[T]> for Vec<T> {
    fn compare_prefix(&self, prefix: &[T]) -> Ordering {
        compare_beginning(self, prefix)
    }
}

impl HasPrefix<str> for String {
    fn compare_prefix(&self, prefix: &str) -> Ordering {
        compare_beginning(self.as_bytes(), prefix.as_bytes())
    }
}

impl HasPrefix<String> for String {
    fn compare_prefix(&self, prefix: &String) -> Ordering {
        compare_beginning(self.as_bytes(), prefix.as_bytes())
    }
}

fn compare_beginning<T: Ord>(whole: &[T], prefix: &[T]) -> Ordering {
    whole[..prefix.len().min(whole.len())].cmp(prefix)
}

/// Returns whether a key lies before, within or after a range. No key lies within one that starts after its end.
pub(super) fn place_in_range<Q: Ord + ?Sized>(key: &Q, range: &impl RangeBounds<Q>) -> Ordering {
    if !(range.start_bound(), Bound::Unbounded).contains(key) {
        Ordering::Less
    } else if (Bound::Unbounded, range.end_bound()).contains(key) {
        Ordering::Equal
    } else {
        Ordering::Greater
    }
}
