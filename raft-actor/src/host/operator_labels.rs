//! Labels: a few short texts that an operator gives to a host, such as `zone=b`.
//!
//! A host sends its labels when it connects ([`MembershipClaims::labels`](crate::transport::MembershipClaims::labels)). They are in no
//! log, so a host knows those of the hosts that have connected to it since it was started. The same holds for the
//! version of its program.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use raft_actor_core::NodeId;

use crate::handle::HostDescription;
use crate::transport::{MembershipClaims, ProgramInfo};

/// The only label with a meaning. Shards of entities spread over its values.
pub const ZONE_LABEL: &str = "zone";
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

/// Returns what is wrong with the labels of this host. A peer of an earlier release may have a label such as `Zone`.
pub(super) fn check_own(labels: &Labels) -> Result<(), String> {
    check(labels)?;
    match labels.keys().find(|name| name.eq_ignore_ascii_case(ZONE_LABEL) && *name != ZONE_LABEL) {
        Some(name) => Err(format!(
            "the label {name} would have no effect, because only {ZONE_LABEL} names the zone of a node; write {ZONE_LABEL}, or choose \
             another name"
        )),
        None => Ok(()),
    }
}

/// Returns what is wrong with these labels.
fn check(labels: &Labels) -> Result<(), String> {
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

/// Returns what is fit to be sent and printed of a program's description.
fn printable(program: ProgramInfo) -> ProgramInfo {
    let is_fit = |text: &String| text.len() <= VALUE_BYTES_MAX && !text.chars().any(char::is_control);
    let version = Some(program.version).filter(is_fit).unwrap_or_default();
    ProgramInfo { version, http_url: program.http_url.filter(is_fit) }
}

/// The labels and programs of this host, and of the others that it has met. Any thread may use this.
#[derive(Debug, Default)]
pub(super) struct KnownLabels {
    own: HostDescription,
    others: Mutex<BTreeMap<NodeId, HostDescription>>,
}

impl KnownLabels {
    pub(super) fn new(labels: Labels, program: Option<ProgramInfo>) -> Self {
        Self { own: HostDescription { labels, program: program.map(printable) }, others: Mutex::default() }
    }

    fn others(&self) -> MutexGuard<'_, BTreeMap<NodeId, HostDescription>> {
        // Every change is a single insertion or removal, so continue with a poisoned mutex.
        self.others.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds the description of this host to what it says when it connects.
    pub(super) fn add_to(&self, claims: MembershipClaims) -> MembershipClaims {
        let HostDescription { labels, program } = self.own.clone();
        MembershipClaims { labels, program, ..claims }
    }

    /// Records the description of a host that was admitted. Invalid labels count as none. `members`: returns the members
    /// of all groups, whose descriptions are kept if there are too many hosts.
    pub(super) fn record(&self, host: NodeId, claims: &MembershipClaims, members: impl FnOnce() -> BTreeSet<NodeId>) {
        let labels = if check(&claims.labels).is_ok() { claims.labels.clone() } else { Labels::new() };
        let mut others = self.others();
        others.insert(host, HostDescription { labels, program: claims.program.clone().map(printable) });
        if others.len() > HOSTS_MAX {
            let members = members();
            others.retain(|other, _| members.contains(other));
        }
    }

    /// Returns the descriptions of all hosts. `own`: the id of this host.
    pub(super) fn all(&self, own: NodeId) -> BTreeMap<NodeId, HostDescription> {
        let mut all = self.others().clone();
        all.insert(own, self.own.clone());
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
        let name = "n".repeat(NAME_BYTES_MAX + 1);
        let value = "v".repeat(VALUE_BYTES_MAX + 1);
        for wrong in
            [("", "b"), ("two words", "b"), (name.as_str(), "b"), ("zone", value.as_str()), ("zone", "\u{1b}[2J")]
        {
            assert!(check(&labels(&[wrong])).is_err(), "{wrong:?}");
        }
        let many: Labels = (0..=LABELS_MAX).map(|number| (number.to_string(), String::new())).collect();
        assert!(check(&many).is_err_and(|why| why.contains("at most 8")));
    }

    #[test]
    fn latest_description_wins_and_memory_is_bounded() {
        let known = KnownLabels::new(labels(&[("zone", "a")]), None);
        let record = |host: u64, text: &str| {
            let program = Some(ProgramInfo { version: text.to_owned(), http_url: Some(text.to_owned()) });
            let claims = MembershipClaims { labels: labels(&[("zone", text)]), program, ..MembershipClaims::default() };
            known.record(host.into(), &claims, || BTreeSet::from([NodeId::new(2)]));
        };
        record(2, "b");
        record(3, "c");
        record(3, "\n");
        let found: Vec<_> = known.all(1.into()).into_values().collect();
        let zones: Vec<_> = found.iter().map(|host| host.labels.get("zone").map(String::as_str)).collect();
        assert_eq!(zones, [Some("a"), Some("b"), None]);
        assert_eq!(found[2].program, Some(ProgramInfo { version: String::new(), http_url: None }));
        (10..1_000).for_each(|host| record(host, "d"));
        let found = known.all(1.into());
        assert!(found.len() <= HOSTS_MAX + 1 && found.contains_key(&2.into()), "{} hosts", found.len());
    }

    #[test]
    fn zone_in_another_case_is_refused_only_as_an_own_label() {
        assert_eq!(check_own(&labels(&[("zone", "B"), ("Rack", "7")])), Ok(()));
        for name in ["Zone", "ZONE"] {
            let labels = labels(&[(name, "b")]);
            assert!(check_own(&labels).is_err_and(|why| why.contains(name) && why.contains("write zone")));
            assert_eq!(check(&labels), Ok(()));
        }
    }
}
