//! The notices with which a follower tells its leader that it cannot do what is asked of it.

use serde::{Deserialize, Serialize};

/// What a follower tells its leader besides its replies.
///
/// A new variant of [`Message`](crate::Message) would be a frame that the last release refuses. The follower's node gets a notice
/// from [`Raft::notice_for`](crate::Raft::notice_for), and the leader's node passes it on as
/// [`PeerInput::FollowerNotice`](crate::PeerInput::FollowerNotice). A notice may be lost, late or repeated. Safety does
/// not depend on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum FollowerNotice {
    /// The follower's disk is [full](crate::DiskSpace::Full). It says so for each AppendEntries.
    DiskFull,
    /// The follower refuses a [`TimeoutNow`](crate::TimeoutNow), so that the leader can choose another voter at once.
    CannotLead,
}
