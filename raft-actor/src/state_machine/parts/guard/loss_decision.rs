//! Decides whether a build has lost stored values by a move or a rename. These functions are pure.
//!
//! A build that only drops values has removed a field, and one that only lacks fields has added some. Both is how a move or a rename looks.
//! But a snapshot may be older than the previous build, so it may show two harmless releases as one. And the replay may overwrite what was
//! dropped. So the hash that the previous build has computed at the same entry has the last word, and the snapshot decides only without one.

use crate::encoding::survey::Dropped;

/// `is_lost_since`: whether the state [has lost values](crate::encoding::StateHash::has_lost_values_of) of the previous build's state at
/// the same entry, if that is known.
pub(super) fn is_loss(dropped: &Dropped, is_lost_since: Option<bool>) -> bool {
    !dropped.fields.is_empty() && is_lost_since.unwrap_or(dropped.lacks_fields)
}

/// Returns whether a new member with this build would refuse the snapshot, because it has no hash of the previous build.
pub(super) fn misleads_new_members(dropped: &Dropped) -> bool {
    is_loss(dropped, None)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dropped(fields: &[&str], lacks_fields: bool) -> Dropped {
        Dropped { fields: fields.iter().map(|name| (*name).to_owned()).collect(), lacks_fields }
    }

    #[test]
    fn without_a_hash_a_loss_needs_a_dropped_and_a_missing_field() {
        assert!(is_loss(&dropped(&["chips"], true), None));
        assert!(!is_loss(&dropped(&["chips"], false), None));
        assert!(!is_loss(&dropped(&[], true), None));
    }

    #[test]
    fn hash_of_the_previous_build_overrules_the_snapshot() {
        assert!(!is_loss(&dropped(&["chips"], true), Some(false)), "the previous build had dropped the field already");
        assert!(is_loss(&dropped(&["note"], false), Some(true)), "serde leaves the new field out while it is empty");
    }

    #[test]
    fn rename_is_no_loss_if_no_stored_value_is_dropped() {
        assert!(!is_loss(&dropped(&[], true), Some(true)));
    }
}
