//! Limits on the requests in progress. They replace the limit of the actix mailbox, which does not apply to all
//! requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The capacity of the client queue and of the node behind it. Further requests fail with `Overloaded` at once. This provides
/// backpressure. Pass it to [`HostBuilder::queue_limits`](crate::HostBuilder::queue_limits).
///
/// With serde, it can be part of your own configuration file. A missing field gets its default, and an unknown field is an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct QueueLimits {
    /// Maximum number of requests in progress; at least 1. Lower it if clients should learn of an overload sooner. Default:
    /// 65 536.
    pub requests_max: u64,
    /// Maximum total size of the encoded commands in progress, in bytes. Lower it on machines with little memory. Default:
    /// 64 MiB.
    pub bytes_max: u64,
    /// Maximum size of one encoded command, in bytes. A larger one is refused with `TooLarge`. Keep `bytes_max` at least as high,
    /// and the transport's `frame_bytes_max` (32 MiB over TCP) at least 1 MiB higher. Default: 8 MiB.
    ///
    /// Use [`Bytes`](crate::Bytes) for binary data, because an encoded `Vec<u8>` takes up to twice its size.
    pub command_bytes_max: u64,
}

impl QueueLimits {
    /// Returns the maximum size of one command in bytes.
    pub(crate) fn effective_command_bytes_max(&self) -> u64 {
        self.bytes_max.min(self.command_bytes_max)
    }
}

impl Default for QueueLimits {
    /// 65 536 requests, 64 MiB in total, 8 MiB for one command.
    fn default() -> Self {
        Self { requests_max: 65_536, bytes_max: 64 << 20, command_bytes_max: 8 << 20 }
    }
}

/// Admits requests as long as there is capacity. The queue's mutex protects this value, so admitting a request needs no
/// atomic read-modify-write operation.
#[derive(Debug)]
pub(crate) struct AdmissionControl {
    limits: QueueLimits,
    /// The total queue capacity that was ever taken. It never decreases.
    taken: RequestCountAndBytes,
    returned: Arc<ReleasedCapacityTotals>,
}

/// The total queue capacity that was ever released, by any thread. It never decreases.
#[derive(Debug, Default)]
struct ReleasedCapacityTotals {
    requests: AtomicU64,
    bytes: AtomicU64,
}

/// A number of requests and their total size.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct RequestCountAndBytes {
    pub(crate) requests: u64,
    pub(crate) bytes: u64,
}

impl AdmissionControl {
    pub(crate) fn new(limits: QueueLimits) -> Self {
        Self { limits, taken: RequestCountAndBytes::default(), returned: Arc::default() }
    }

    /// Takes capacity for `amount`. If there is not enough, takes nothing and returns `false`.
    pub(crate) fn try_take(&mut self, amount: RequestCountAndBytes) -> bool {
        let in_use = self.in_use();
        let fits = in_use.requests + amount.requests <= self.limits.requests_max
            && in_use.bytes.saturating_add(amount.bytes) <= self.limits.bytes_max;
        if fits {
            self.taken.requests += amount.requests;
            self.taken.bytes += amount.bytes;
        }
        fits
    }

    /// Returns the capacity that is in use.
    pub(crate) fn in_use(&self) -> RequestCountAndBytes {
        RequestCountAndBytes {
            requests: self.taken.requests - self.returned.requests.load(Ordering::Acquire),
            bytes: self.taken.bytes - self.returned.bytes.load(Ordering::Acquire),
        }
    }

    /// Returns a permit for capacity that was taken with `try_take`. Dropping the permit releases the capacity.
    pub(crate) fn permit(&self, amount: RequestCountAndBytes) -> Permit {
        Permit { amount, returned: Arc::clone(&self.returned) }
    }
}

/// Capacity that is in use. Dropping this releases it.
#[derive(Debug)]
pub(crate) struct Permit {
    amount: RequestCountAndBytes,
    returned: Arc<ReleasedCapacityTotals>,
}

impl Permit {
    /// Splits off a part of this permit's capacity, which is then released separately.
    pub(crate) fn split(&mut self, part: RequestCountAndBytes) -> Self {
        self.amount.requests -= part.requests;
        self.amount.bytes -= part.bytes;
        Self { amount: part, returned: Arc::clone(&self.returned) }
    }

    /// Takes over the capacity of `more`, which must belong to the same queue.
    pub(crate) fn merge(&mut self, mut more: Self) {
        let moved = std::mem::take(&mut more.amount);
        self.amount.requests += moved.requests;
        self.amount.bytes += moved.bytes;
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.returned.requests.fetch_add(self.amount.requests, Ordering::Release);
        self.returned.bytes.fetch_add(self.amount.bytes, Ordering::Release);
    }
}
