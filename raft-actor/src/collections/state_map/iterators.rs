//! The iterators of a [`StateMap`]. They wrap those of `imbl`, so that its version is no part of our API.

use std::convert::identity;
use std::fmt;
use std::iter::FusedIterator;

use imbl::ordmap;
use imbl::shared_ptr::DefaultSharedPtr;

use super::StateMap;

/// The entries of a map; see [`StateMap::iter`].
#[must_use = "an iterator does nothing until it is used"]
pub struct Iter<'a, K, V>(pub(super) ordmap::Iter<'a, K, V, DefaultSharedPtr>);

/// The keys of a map; see [`StateMap::keys`].
#[must_use = "an iterator does nothing until it is used"]
pub struct Keys<'a, K, V>(pub(super) ordmap::Iter<'a, K, V, DefaultSharedPtr>);

/// The values of a map; see [`StateMap::values`].
#[must_use = "an iterator does nothing until it is used"]
pub struct Values<'a, K, V>(pub(super) ordmap::Iter<'a, K, V, DefaultSharedPtr>);

/// The entries of a map that was given up. It clones those that another map shares.
#[must_use = "an iterator does nothing until it is used"]
pub struct IntoIter<K, V>(ordmap::ConsumingIter<K, V, DefaultSharedPtr>);

/// Makes an iterator of a wrapper. `$part` turns an entry into its item. With `sorted`, the items come in their own order.
macro_rules! pass_on {
    (sorted $item:ty) => {
        fn min(mut self) -> Option<$item> {
            self.next()
        }

        fn max(mut self) -> Option<$item> {
            self.next_back()
        }
    };
    ($name:ident<$($lifetime:lifetime,)? K $(: $key:path)?, V $(: $value:path)?> => $item:ty, $part:expr $(, $is_sorted:ident)?) => {
        impl<$($lifetime,)? K $(: $key)?, V $(: $value)?> Iterator for $name<$($lifetime,)? K, V> {
            type Item = $item;

            fn next(&mut self) -> Option<$item> {
                self.0.next().map($part)
            }

            fn size_hint(&self) -> (usize, Option<usize>) {
                self.0.size_hint()
            }

            fn last(mut self) -> Option<$item> {
                self.next_back()
            }

            $(pass_on!($is_sorted $item);)?
        }

        impl<$($lifetime,)? K $(: $key)?, V $(: $value)?> DoubleEndedIterator for $name<$($lifetime,)? K, V> {
            fn next_back(&mut self) -> Option<$item> {
                self.0.next_back().map($part)
            }
        }

        impl<$($lifetime,)? K $(: $key)?, V $(: $value)?> FusedIterator for $name<$($lifetime,)? K, V> {}

        impl<$($lifetime,)? K, V> fmt::Debug for $name<$($lifetime,)? K, V> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($name)).finish_non_exhaustive()
            }
        }
    };
}

macro_rules! clone_without_bounds {
    ($($name:ident),*) => {$(
        impl<K, V> Clone for $name<'_, K, V> {
            fn clone(&self) -> Self {
                Self(self.0.clone())
            }
        }
    )*};
}

pass_on!(Iter<'a, K, V> => (&'a K, &'a V), identity, sorted);
pass_on!(Keys<'a, K, V> => &'a K, |(key, _)| key, sorted);
pass_on!(Values<'a, K, V> => &'a V, |(_, value)| value);
pass_on!(IntoIter<K: Clone, V: Clone> => (K, V), identity, sorted);
clone_without_bounds!(Iter, Keys, Values);

impl<K, V> ExactSizeIterator for Iter<'_, K, V> {}
impl<K, V> ExactSizeIterator for Keys<'_, K, V> {}
impl<K, V> ExactSizeIterator for Values<'_, K, V> {}
impl<K: Clone, V: Clone> ExactSizeIterator for IntoIter<K, V> {}

impl<'a, K: Ord, V> IntoIterator for &'a StateMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Iter<'a, K, V> {
        self.iter()
    }
}

impl<K: Ord + Clone, V: Clone> IntoIterator for StateMap<K, V> {
    type Item = (K, V);
    type IntoIter = IntoIter<K, V>;

    fn into_iter(self) -> IntoIter<K, V> {
        IntoIter(self.0.into_iter())
    }
}
