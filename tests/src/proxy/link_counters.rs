//! The counters of a link.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counts events on one link, or on all links of a cluster together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LinkCounts {
    /// Connections accepted.
    pub accepted: u64,
    /// Connections reset because the node behind the proxy could not be reached.
    pub unreachable: u64,
    /// Number of times that the link stopped listening.
    pub deaf: u64,
    /// Connections reset on request.
    pub resets: u64,
    /// Connections reset at one end, while the other end was left open.
    pub abandoned: u64,
    /// Connections reset in the middle of a frame.
    pub cuts: u64,
    /// Connections reset because bytes were dropped on them and the link works again.
    pub broken: u64,
    /// Bytes forwarded from the node that connects to the one that accepts.
    pub there_bytes: u64,
    /// Bytes forwarded from the accepting node back to the one that connects.
    pub back_bytes: u64,
    /// Bytes dropped on the way from the node that connects to the one that accepts.
    pub swallowed_there_bytes: u64,
    /// Bytes dropped on the way from the accepting node back to the one that connects.
    pub swallowed_back_bytes: u64,
    /// Number of times that the link held data back.
    pub held: u64,
    /// Number of pieces of data that were forwarded slowly.
    pub trickles: u64,
    /// Number of pieces of data that were delayed.
    pub delays: u64,
}

macro_rules! recorded {
    ($($field:ident),* $(,)?) => {
        /// The same counters as atomic numbers, which all connections of a link can update.
        #[derive(Debug, Default)]
        pub(super) struct AtomicCounts {
            $(pub(super) $field: AtomicU64,)*
        }

        impl AtomicCounts {
            pub(super) fn counts(&self) -> LinkCounts {
                LinkCounts { $($field: self.$field.load(Ordering::Relaxed),)* }
            }
        }

        impl std::ops::AddAssign for LinkCounts {
            fn add_assign(&mut self, other: Self) {
                $(self.$field += other.$field;)*
            }
        }
    };
}

recorded! {
    accepted, unreachable, deaf, resets, abandoned, cuts, broken, there_bytes, back_bytes, swallowed_there_bytes,
    swallowed_back_bytes, held, trickles, delays,
}

/// Adds 1 to a counter.
pub(super) fn increment(counter: &AtomicU64) {
    add(counter, 1);
}

/// Adds an amount to a counter.
pub(super) fn add(counter: &AtomicU64, amount: usize) {
    counter.fetch_add(u64::try_from(amount).expect("a usize fits into 64 bits"), Ordering::Relaxed);
}
