//! Collects items into sorted maps and sets.

/// Like [`Iterator::collect`], but inserts the items one by one. To collect into a `BTreeMap`, the standard library sorts
/// first, and the compiler generates the whole sort again for each call.
pub(crate) fn collect<T, C: Default + Extend<T>>(items: impl IntoIterator<Item = T>) -> C {
    let mut collection = C::default();
    collection.extend(items);
    collection
}
