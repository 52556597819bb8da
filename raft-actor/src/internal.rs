//! What only our own packages use. Each of them depends on exactly this version, so all of it may change in any release.

use crate::{GroupOptions, NodeId};

/// Like [`GroupOptions::founders`], but a majority of these hosts founds the group, and need not wait for the others.
///
/// A host that has lost its disk must not create the group in this way again: with a member that has missed the founding, it could
/// found a second one. A founder's disk is recorded only after a leader has heard from it. So a founder that destroys its member before
/// that may have no vote after it rejoins, until it is removed and added again.
pub fn founded_by_majority<N: Into<NodeId>, A: Into<String>>(
    options: GroupOptions,
    founders: impl IntoIterator<Item = (N, A)>,
) -> GroupOptions {
    let mut options = options.founders(founders);
    options.is_unanimous = false;
    options
}
