//! Decides whether a build has lost stored values by a move or a rename. These functions are pure.
//!
//! A build that only drops values has removed a field, and one that only lacks fields has added some. Both is how a move or a rename looks.
//! But a snapshot may be older than the previous build, so it may show two harmless releases as one. And the replay may overwrite what was
//! dropped. So the hash that the previous build has computed at the same entry has the last word, and the snapshot decides only without one.
//!
//! A rounded number is a loss by itself, unless that hash shows that the previous build had the same values.

use crate::encoding::rounding::has_rounded;
use crate::encoding::survey::Dropped;
use crate::encoding::{Comparison, StateHash};

/// `is_lost_since`: whether the state [has lost values](has_lost_values) of the previous build's state at
/// the same entry, if that is known.
pub(super) fn is_loss(dropped: &Dropped, is_lost_since: Option<bool>) -> bool {
    if is_lost_since.is_none() && has_rounded(&dropped.fields) {
        return true;
    }
    !dropped.fields.is_empty() && is_lost_since.unwrap_or(dropped.lacks_fields)
}

/// Returns whether a state with this `hash` has lost values that the previous build had at the same entry, if the hashes can tell.
pub(super) fn has_lost_values(dropped: &Dropped, hash: &StateHash, earlier: &StateHash) -> Option<bool> {
    let is_rounded = has_rounded(&dropped.fields) && hash.compare(earlier, false) != Comparison::Same;
    if is_rounded { Some(true) } else { hash.has_lost_values_of(earlier) }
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
