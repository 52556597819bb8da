//! What a member answers in a state check. It travels in the carrier, so its names never change.

use serde::{Deserialize, Serialize};

/// The digest of a member's state at one index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MemberDigest {
    /// The member has yet to reach the index, or to finish the hash.
    Pending,
    /// The member has none, for example because its build knows no digests, or a snapshot took it past the index.
    Missing,
    Ready(ReadyDigest),
}

/// A digest that a member has computed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReadyDigest {
    /// Only hashes of the same build can be compared, because another build may have other fields.
    pub(crate) build: u64,
    pub(crate) hash: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) any_order: Option<AnyOrderDigest>,
    #[serde(default, skip_serializing_if = "VerdictStatus::is_default")]
    pub(crate) status: VerdictStatus,
    /// A number that changes when the member restarts, or loads the state of another one.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) lineage: u64,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// The hash of a state in which the order of no list counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AnyOrderDigest {
    pub(crate) hash: u64,
    pub(crate) order: ListOrder,
}

/// Whether the lists of a state keep their order when it is saved and loaded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ListOrder {
    Untested,
    Stable,
    Varies,
}

/// What the [verdicts](crate::verdict) before a check say of a member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum VerdictStatus {
    #[default]
    Serves,
    /// It serves, and may differ from the others, because an earlier release allowed that, and they have not all agreed since.
    Exempt,
    /// It serves nothing until a later check decides.
    Undecided,
    /// It serves nothing until it has the state that serves.
    Stopped,
}

impl MemberDigest {
    pub(crate) fn ready(self) -> Option<ReadyDigest> {
        if let Self::Ready(digest) = self { Some(digest) } else { None }
    }
}

impl ReadyDigest {
    /// Returns the digest of a member that says nothing else.
    pub(crate) fn of(build: u64, hash: u64) -> Self {
        Self { build, hash, any_order: None, status: VerdictStatus::Serves, lineage: 0 }
    }

    /// Returns the hash that counts in a check.
    pub(crate) fn compared_hash(self, ignores_order: bool) -> u64 {
        match self.any_order {
            Some(any_order) if ignores_order => any_order.hash,
            Some(_) | None => self.hash,
        }
    }
}

impl VerdictStatus {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn has_stopped(self) -> bool {
        match self {
            Self::Serves | Self::Exempt => false,
            Self::Undecided | Self::Stopped => true,
        }
    }
}
