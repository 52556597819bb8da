//! Systems without a limit of open files.

use std::io;

use super::DescriptorAvailability;

/// Does nothing, because there is no limit. Returns `None`.
///
/// # Errors
/// This function never fails.
pub fn raise_limit() -> io::Result<Option<u64>> {
    Ok(None)
}

/// Returns how many descriptors are left.
pub fn supply<T>(_: &T) -> DescriptorAvailability {
    DescriptorAvailability::Ample
}
