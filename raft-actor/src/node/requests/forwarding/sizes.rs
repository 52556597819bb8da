//! Limits the size of a [`Forward`](crate::envelope::Forward).

use bytes::Bytes;

/// Maximum size of the requests in one `Forward`, well below what a transport accepts as one message.
const FORWARD_BYTES_MAX: usize = 8 << 20;

/// Maximum number of requests in one `Forward`.
const FORWARD_REQUESTS_MAX: usize = 16_384;

/// Returns how many of these requests fit into one `Forward`, at least one.
pub(super) fn count_fitting_in_forward(encoded: &[Bytes]) -> usize {
    let mut bytes = 0;
    let fit = encoded.iter().take(FORWARD_REQUESTS_MAX).take_while(|request| {
        bytes += request.len();
        bytes <= FORWARD_BYTES_MAX
    });
    fit.count().clamp(1, encoded.len().max(1)).min(encoded.len())
}
