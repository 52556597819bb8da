//! What the holder of a token or a certificate may do.

use std::fmt;
use std::str::FromStr;

/// What the holder of a token or a certificate may do, and what a request needs.
///
/// Ask [`allows`](Self::allows) whether a role is enough, because `Backup` and `Write` do not include each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Role {
    /// Read the application's data, the status, the metrics and the events.
    Read,
    /// Read, and download backups.
    Backup,
    /// Read, and change the application's data.
    Write,
    /// Do everything, such as changing the members.
    Administer,
}

/// The error for a text that names no role. It does not repeat the text, because that may be a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected a role; there are read, backup, write and administer")]
#[non_exhaustive]
pub struct UnknownRole;

impl Role {
    /// All roles.
    #[doc(hidden)]
    pub const ALL: &[Self] = &[Self::Read, Self::Backup, Self::Write, Self::Administer];

    /// Returns whether the holder of this role may do what needs the role `needed`.
    pub fn allows(self, needed: Self) -> bool {
        self == needed || self == Self::Administer || needed == Self::Read
    }

    /// Returns the role that allows only what both roles allow.
    #[doc(hidden)]
    #[must_use]
    pub fn limited_to(self, limit: Self) -> Self {
        if limit.allows(self) {
            self
        } else if self.allows(limit) {
            limit
        } else {
            Self::Read
        }
    }

    /// Returns the lowest role that allows what either role allows.
    #[doc(hidden)]
    #[must_use]
    pub fn extended_by(self, other: Self) -> Self {
        if self.allows(other) {
            self
        } else if other.allows(self) {
            other
        } else {
            Self::Administer
        }
    }

    /// Returns the word for this role in files, certificates and options.
    pub fn keyword(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Backup => "backup",
            Self::Write => "write",
            Self::Administer => "administer",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.keyword())
    }
}

impl FromStr for Role {
    type Err = UnknownRole;

    fn from_str(text: &str) -> Result<Self, UnknownRole> {
        Self::ALL.iter().copied().find(|role| role.keyword() == text).ok_or(UnknownRole)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writer_gets_no_backup_and_backup_job_writes_nothing() {
        let allowed = |role: Role| Vec::from_iter(Role::ALL.iter().copied().filter(|needed| role.allows(*needed)));
        assert_eq!(allowed(Role::Read), [Role::Read]);
        assert_eq!(allowed(Role::Backup), [Role::Read, Role::Backup]);
        assert_eq!(allowed(Role::Write), [Role::Read, Role::Write]);
        assert_eq!(allowed(Role::Administer), Role::ALL);
    }

    #[test]
    fn roles_intersect_and_unite_their_rights() {
        for (&one, &other) in Role::ALL.iter().flat_map(|one| Role::ALL.iter().map(move |other| (one, other))) {
            for &third in Role::ALL {
                assert_eq!(one.limited_to(other).allows(third), one.allows(third) && other.allows(third));
                assert_eq!(third.allows(one.extended_by(other)), third.allows(one) && third.allows(other));
            }
        }
    }
}
