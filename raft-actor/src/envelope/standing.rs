//! What a member says of its state beside a digest. It travels in the carrier, so its names never change.

use serde::{Deserialize, Serialize};

/// Whether a state is the one that clients have seen. An older release sends none, which counts as the default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Standing {
    pub(crate) trust: Trust,
    /// Whether a leader has answered a write from this state since a majority last confirmed it.
    pub(crate) has_answered: bool,
}

/// Where several members have one state, the last of their variants counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Trust {
    /// The state comes from a snapshot. It confirms no other member, but counts as confirmed while no member with this state knows better.
    Copied,
    /// A check has found another state of the same build, and has not preferred this one. The member keeps serving, and passes it on.
    Disputed,
    /// The member has computed the state itself, but from commands of a leader that it has never met. It counts like a copy, except that
    /// it ends a dispute.
    Secondhand,
    /// The member has applied a command that a leader with another build has answered, and no check has confirmed the result.
    Unconfirmed,
    /// A check has found another state that has answered those commands.
    Refuted,
    /// The member had this state in an earlier run, and its present build cannot replay it.
    Recalled,
    /// Each command was applied by the build that has answered it, or a check has found the state equal to such a one.
    #[default]
    Confirmed,
}

impl Standing {
    /// Returns the standing of a state that has answered no write.
    pub(crate) const fn of(trust: Trust) -> Self {
        Self { trust, has_answered: false }
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn is_confirmed(self) -> bool {
        match self.trust {
            Trust::Confirmed | Trust::Recalled | Trust::Secondhand | Trust::Copied => true,
            Trust::Disputed | Trust::Unconfirmed | Trust::Refuted => false,
        }
    }

    /// Returns whether the state is confirmed, whatever further members with this state say.
    pub(crate) fn is_settled(self) -> bool {
        self.trust >= Trust::Recalled
    }

    /// Returns the standing of a state that two members have.
    pub(crate) fn merged(self, other: Self) -> Self {
        // Each of the two has computed the state itself.
        let ends_dispute = self.trust == Trust::Disputed && other.trust == Trust::Disputed;
        let trust = if ends_dispute { Trust::Secondhand } else { self.trust.max(other.trust) };
        Self { trust, has_answered: self.has_answered || other.has_answered }
    }
}
