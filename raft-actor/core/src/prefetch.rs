//! Asks the processor to load memory that is needed soon. That changes nothing but the speed.
//!
//! With a thousand groups, a member's data has left the processor's caches between two of its writes. A step then waits for
//! one piece after another, which takes longer than all its instructions. Pieces that are requested beforehand arrive together.
//! `node/member/prefetch.rs` in `raft-actor` has the measured gain.

use std::collections::VecDeque;

const CACHE_LINE_BYTES: usize = 64;
/// Load into the second level of the cache, because the first one is too small for several members.
const SECOND_LEVEL: i32 = 1;
/// Maximum size that is loaded of one value, which may contain a user's state of any size.
const BYTES_MAX: usize = 8 << 10;

/// Loads a value, but not what it points to.
#[inline]
pub fn value<T: ?Sized>(value: &T) {
    let start = std::ptr::from_ref(value).cast::<u8>();
    let bytes = size_of_val(value).min(BYTES_MAX);
    let mut offset = 0;
    while offset < bytes {
        line(start.wrapping_add(offset));
        offset += CACHE_LINE_BYTES;
    }
    line(start.wrapping_add(bytes).wrapping_sub(1));
}

/// Loads the last item of a queue, and the place of the next one.
#[inline]
pub fn back<T>(queue: &VecDeque<T>) {
    let (first, second) = queue.as_slices();
    let end = if second.is_empty() { first } else { second }.as_ptr_range().end;
    line(end.wrapping_sub(1));
    line(end.wrapping_add(1));
    if size_of::<T>() > CACHE_LINE_BYTES / 2 {
        line(end);
    }
}

/// Loads the cache line with this address. A prefetch never faults, so the address need not be valid.
#[inline]
pub fn line<T: ?Sized>(address: *const T) {
    branches::prefetch_read_data::<u8, SECOND_LEVEL>(address.cast());
}
