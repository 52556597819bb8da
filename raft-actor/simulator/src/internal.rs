//! What only our own packages and tests use. It may change in any release.

/// Replaces disks while old processes keep running.
pub mod disk_changes {
    pub use crate::disk_changes::*;
}

/// Runs hosts that create their groups themselves.
pub mod programs {
    pub use crate::programs::*;
}

/// Runs clients without a node.
pub mod remote_clients {
    pub use crate::remote_clients::*;
}
