//! Labels: a few short texts that an operator gives to a host, such as `zone=b`.
//!
//! A host sends its labels when it connects ([`MembershipClaims::labels`](crate::transport::MembershipClaims::labels)). They are in no
//! log, so a host knows those of the hosts that have connected to it since it was started.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use raft_actor_core::NodeId;

/// Maximum number of labels of one host.
const LABELS_MAX: usize = 8;
/// Maximum length of the name of a label.
const NAME_BYTES_MAX: usize = 32;
/// Maximum length of the value of a label.
const VALUE_BYTES_MAX: usize = 96;
/// Maximum number of hosts whose labels are remembered, except for members.
const HOSTS_MAX: usize = 64;

/// The labels of one host, by their names.
pub(crate) type Labels = BTreeMap<String, String>;

/// Returns what is wrong with these labels.
pub(super) fn check(labels: &Labels) -> Result<(), String> {
    let is_of_name = |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    for (name, value) in labels {
        if name.is_empty() || name.len() > NAME_BYTES_MAX || !name.chars().all(is_of_name) {
            return Err(format!(
                "the name {name:?} of a label must have 1 to {NAME_BYTES_MAX} letters, digits, dots, dashes or underscores"
            ));
        }
        if value.len() > VALUE_BYTES_MAX || value.chars().any(char::is_control) {
            return Err(format!(
                "the value {value:?} of the label {name} must have at most {VALUE_BYTES_MAX} bytes, and no control characters"
            ));
        }
    }
    if labels.len() > LABELS_MAX { Err(format!("a node may have at most {LABELS_MAX} labels")) } else { Ok(()) }
}

/// The labels of this host, and those of the others that it has met. Any thread may use this.
#[derive(Debug, Default)]
pub(super) struct KnownLabels {
    own: Labels,
    others: Mutex<BTreeMap<NodeId, Labels>>,
}

impl KnownLabels {
    pub(super) fn new(own: Labels) -> Self {
        Self { own, others: Mutex::default() }
    }

    fn others(&self) -> MutexGuard<'_, BTreeMap<NodeId, Labels>> {
        // Every change is a single insertion or removal, so continue with a poisoned mutex.
        self.others.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the labels of this host.
    pub(super) fn own(&self) -> &Labels {
        &self.own
    }

    /// Records the labels of a host that was admitted. Invalid ones count as none. `members`: returns the members of all
    /// groups, whose labels are kept if there are too many hosts.
    pub(super) fn record_labels(&self, host: NodeId, labels: &Labels, members: impl FnOnce() -> BTreeSet<NodeId>) {
        let mut others = self.others();
        if labels.is_empty() || check(labels).is_err() {
            others.remove(&host);
            return;
        }
        others.insert(host, labels.clone());
        if others.len() > HOSTS_MAX {
            let members = members();
            others.retain(|other, _| members.contains(other));
        }
    }

    /// Returns the labels of all hosts that have any. `own`: the id of this host.
    pub(super) fn all(&self, own: NodeId) -> BTreeMap<NodeId, Labels> {
        let mut all = self.others().clone();
        if !self.own.is_empty() {
            all.insert(own, self.own.clone());
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> Labels {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn labels_are_limited_and_safe_to_print() {
        assert_eq!(check(&labels(&[("zone", "b"), ("http", "http://10.0.0.7:8101"), ("rack.row", "")])), Ok(()));
        let (name, value) = ("n".repeat(NAME_BYTES_MAX + 1), "v".repeat(VALUE_BYTES_MAX + 1));
        for wrong in
            [("", "b"), ("two words", "b"), (name.as_str(), "b"), ("zone", value.as_str()), ("zone", "\u{1b}[2J")]
        {
            assert!(check(&labels(&[wrong])).is_err(), "{wrong:?}");
        }
        let many: Labels = (0..=LABELS_MAX).map(|number| (number.to_string(), String::new())).collect();
        assert!(check(&many).is_err_and(|why| why.contains("at most 8")));
    }

    #[test]
    fn latest_labels_win_and_memory_is_bounded() {
        let known = KnownLabels::new(labels(&[("zone", "a")]));
        let members = || BTreeSet::from([NodeId::new(2)]);
        known.record_labels(2.into(), &labels(&[("zone", "b")]), members);
        known.record_labels(3.into(), &labels(&[("zone", "c")]), members);
        known.record_labels(3.into(), &labels(&[("zone", "\n")]), members);
        let found = known.all(1.into());
        assert_eq!(found, BTreeMap::from([(1.into(), labels(&[("zone", "a")])), (2.into(), labels(&[("zone", "b")]))]));
        for host in 10..1_000 {
            known.record_labels(host.into(), &labels(&[("zone", "d")]), members);
        }
        let found = known.all(1.into());
        assert!(found.len() <= HOSTS_MAX + 1 && found.contains_key(&2.into()), "{} hosts", found.len());
    }
}
