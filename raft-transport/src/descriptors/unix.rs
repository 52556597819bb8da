//! The limit of open files on Unix systems.

use std::io;
use std::os::fd::AsRawFd;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::DescriptorAvailability;

/// One in this many descriptors is reserved for the log, its snapshots, and the connections between nodes.
const RESERVED_PART: u64 = 4;
/// Maximum number of reserved descriptors. No node needs more.
const RESERVED_MAX: u64 = 1024;
/// Number of descriptors that macOS always allows, even if it refuses the maximum that it reports.
const GRANTED_EVERYWHERE: u64 = 10_240;

/// Raises the limit of open files of this process as far as possible without privileges. Returns the new limit, or
/// `None` if there is no limit.
///
/// # Errors
/// The error of the operating system. The limit is unchanged then.
pub fn raise_limit() -> io::Result<Option<u64>> {
    let before = getrlimit(Resource::Nofile);
    let Rlimit { maximum, .. } = before;
    let set = |current| setrlimit(Resource::Nofile, Rlimit { current, maximum });
    if before.current != maximum && set(maximum).is_err() {
        set(Some(before.current.unwrap_or(0).max(GRANTED_EVERYWHERE)))?;
    }
    Ok(getrlimit(Resource::Nofile).current)
}

/// Returns how many descriptors are left, judged by the newest one. The operating system always assigns the lowest free
/// number, and the limit applies to these numbers. The limit may have changed since the start.
pub fn supply(newest: &impl AsRawFd) -> DescriptorAvailability {
    match getrlimit(Resource::Nofile).current {
        Some(limit) => supply_within(limit, u64::try_from(newest.as_raw_fd()).unwrap_or(0)),
        None => DescriptorAvailability::Ample,
    }
}

fn supply_within(limit: u64, newest: u64) -> DescriptorAvailability {
    let reserved = (limit / RESERVED_PART).min(RESERVED_MAX);
    match limit.saturating_sub(newest + 1) {
        left if left >= reserved => DescriptorAvailability::Ample,
        left if left >= reserved / 2 => DescriptorAvailability::Scarce,
        _ => DescriptorAvailability::Exhausted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_reserves_at_most_a_quarter_of_descriptors() {
        assert_eq!(supply_within(256, 191), DescriptorAvailability::Ample);
        assert_eq!(supply_within(256, 192), DescriptorAvailability::Scarce);
        assert_eq!(supply_within(256, 223), DescriptorAvailability::Scarce);
        assert_eq!(supply_within(256, 224), DescriptorAvailability::Exhausted);
        assert_eq!(supply_within(1 << 20, (1 << 20) - 1025), DescriptorAvailability::Ample);
        assert_eq!(supply_within(1 << 20, (1 << 20) - 1024), DescriptorAvailability::Scarce);
    }

    #[test]
    fn descriptor_above_lowered_limit_means_exhausted() {
        assert_eq!(supply_within(256, 1000), DescriptorAvailability::Exhausted);
    }
}
