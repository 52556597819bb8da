//! Holds a client to the role of its certificate.

use std::fmt;
use std::sync::Arc;

use raft_actor::envelope::ForwardKind;

use crate::Role;
use crate::stream::Stream;

/// Returns the role that the operator has given to a certificate with these names, if any.
type RoleOfNames = dyn Fn(&[String]) -> Option<Role> + Send + Sync;

#[derive(Clone)]
pub(super) struct ListedRoles(pub(super) Arc<RoleOfNames>);

impl fmt::Debug for ListedRoles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ListedRoles")
    }
}

/// What one client may do. A client without a role may do everything.
pub(super) struct ClientRights {
    /// The role that the certificate itself names.
    own: Option<Role>,
    names: Vec<String>,
    /// It is asked for each message, because the list may change while the client is connected.
    listed: Option<ListedRoles>,
}

impl ClientRights {
    pub(super) fn of(stream: &Stream, cluster: &str, listed: Option<ListedRoles>) -> Self {
        let (own, names) = match stream {
            Stream::Plain(_) => (None, Vec::new()),
            Stream::Tls(stream) => (stream.role(cluster), stream.names()),
        };
        Self { own, names, listed }
    }

    pub(super) fn allow(&self, kind: ForwardKind) -> bool {
        let needed = match kind {
            ForwardKind::Read
            | ForwardKind::ReadLocal
            | ForwardKind::LeaseRead
            | ForwardKind::ReadIndex
            | ForwardKind::LeaseReadIndex => return true,
            ForwardKind::Write => Role::Write,
            ForwardKind::Membership | ForwardKind::Transfer => Role::Administer,
        };
        let listed = self.listed.as_ref().and_then(|ListedRoles(role_of)| role_of(&self.names));
        [self.own, listed].into_iter().flatten().all(|role| role.allows(needed))
    }
}
