//! The names in certificates. They say which node or client the holder is.

use std::fmt;
use std::str::FromStr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use raft_actor::NodeId;

use crate::Role;

/// The beginning of every name. These URIs have no host, so RFC 5280 allows any text after it.
const SCHEME: &str = "raft:";
/// The characters that are percent-encoded. Issued certificates have such names, so this must never change.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A name in a certificate: a URI among the subject alternative names.
///
/// | URI | the holder is |
/// |---|---|
/// | `raft:demo/node/3` | node 3 of the cluster `demo` |
/// | `raft:demo/client/billing` | a client of the cluster `demo` |
/// | `raft:demo/read/billing` | such a client, with the [role](Role) `read`; likewise for the other roles |
/// | `raft:node/3`, `raft:client/billing` | the same in every cluster that trusts the CA |
///
/// In the names of clusters and clients, everything except letters, digits, `-`, `.`, `_` and `~` is written as the
/// percent sign and two hexadecimal digits for each byte.
///
/// ```
/// use raft_transport::tls::CertificateName;
///
/// let name = CertificateName::node("demo", 3);
/// assert_eq!(name.to_string(), "raft:demo/node/3");
/// assert_eq!("raft:demo/node/3".parse(), Ok(name));
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateName {
    /// The name of the cluster, or `None` for every cluster.
    cluster: Option<String>,
    holder: CertificateHolder,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum CertificateHolder {
    Node(NodeId),
    /// The role is part of the path, so that a node that knows no roles refuses the name.
    Client {
        name: String,
        role: Option<Role>,
    },
}

/// The error for a text that is not the name of a node or client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected the name of a node or client, as in raft:demo/node/3 or raft:demo/client/billing")]
pub struct NameError;

impl CertificateName {
    /// Returns the name of a node.
    pub fn node(cluster: impl Into<String>, node: impl Into<NodeId>) -> Self {
        Self { cluster: Some(cluster.into()), holder: CertificateHolder::Node(node.into()) }
    }

    /// Returns the name of a client.
    pub fn client(cluster: impl Into<String>, client: impl Into<String>) -> Self {
        Self { cluster: Some(cluster.into()), holder: CertificateHolder::Client { name: client.into(), role: None } }
    }

    /// Returns the name of a client of every cluster that trusts the CA.
    pub fn client_of_any_cluster(client: impl Into<String>) -> Self {
        Self { cluster: None, holder: CertificateHolder::Client { name: client.into(), role: None } }
    }

    /// Gives a client a role, which holds on the Raft port and on HTTP. The name of a node stays as it is.
    #[must_use]
    pub fn with_role(mut self, new: Role) -> Self {
        if let CertificateHolder::Client { role, .. } = &mut self.holder {
            *role = Some(new);
        }
        self
    }

    /// Returns the role that this name gives its holder in a cluster, if any.
    pub fn role(&self, cluster: &str) -> Option<Role> {
        match self.holder {
            CertificateHolder::Client { role, .. } if self.is_in_cluster(cluster) => role,
            CertificateHolder::Client { .. } | CertificateHolder::Node(_) => None,
        }
    }

    /// Returns the role that a certificate with these names gives its holder in a cluster. Each role in them limits it.
    #[doc(hidden)]
    pub fn role_among(names: &[Self], cluster: &str) -> Option<Role> {
        names.iter().filter_map(|name| name.role(cluster)).reduce(Role::limited_to)
    }

    /// Returns whether the holder is this node.
    pub fn is_node(&self, cluster: &str, node: NodeId) -> bool {
        self.is_in_cluster(cluster) && self.holder == CertificateHolder::Node(node)
    }

    /// Returns whether the holder may use the cluster as a client. Its nodes may do so, too.
    pub fn is_client(&self, cluster: &str) -> bool {
        self.is_in_cluster(cluster)
    }

    fn is_in_cluster(&self, cluster: &str) -> bool {
        self.cluster.as_ref().is_none_or(|own| own == cluster)
    }
}

impl fmt::Display for CertificateName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(SCHEME)?;
        if let Some(cluster) = &self.cluster {
            write!(f, "{}/", utf8_percent_encode(cluster, ENCODED))?;
        }
        match &self.holder {
            CertificateHolder::Node(node) => write!(f, "node/{node}"),
            CertificateHolder::Client { name, role } => {
                write!(f, "{}/{}", role.map_or("client", Role::keyword), utf8_percent_encode(name, ENCODED))
            }
        }
    }
}

impl FromStr for CertificateName {
    type Err = NameError;

    fn from_str(uri: &str) -> Result<Self, NameError> {
        let path = uri.strip_prefix(SCHEME).ok_or(NameError)?;
        let mut parts = path.split('/').rev();
        let (Some(id), Some(kind), cluster, None) = (parts.next(), parts.next(), parts.next(), parts.next()) else {
            return Err(NameError);
        };
        let holder = match kind {
            "node" => CertificateHolder::Node(id.parse::<u64>().map_err(|_| NameError)?.into()),
            "client" => CertificateHolder::Client { name: percent_decode(id)?, role: None },
            role => {
                let role = role.parse().map_err(|_| NameError)?;
                CertificateHolder::Client { name: percent_decode(id)?, role: Some(role) }
            }
        };
        Ok(Self { cluster: cluster.map(percent_decode).transpose()?, holder })
    }
}

fn percent_decode(text: &str) -> Result<String, NameError> {
    let decoded = percent_decode_str(text).decode_utf8().map_err(|_| NameError)?;
    // The decoder keeps a `%` without two digits, and makes every other one two bytes shorter.
    let has_lone_percent = decoded.len() + 2 * text.matches('%').count() != text.len();
    if decoded.is_empty() || has_lone_percent { Err(NameError) } else { Ok(decoded.into_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_names_round_trip_through_certificate() {
        for cluster in ["demo", "Orders, EU/1 %", "größer", "a..b~c_d-e"] {
            for name in [CertificateName::node(cluster, 3), CertificateName::client(cluster, "till 7/β")] {
                let uri = name.to_string();
                assert!(uri.is_ascii() && uri.matches('/').count() == 2, "{uri}");
                assert_eq!(uri.parse(), Ok(name));
            }
        }
        assert_eq!(CertificateName::client("a-._~ /%", "ä+").to_string(), "raft:a-._~%20%2F%25/client/%C3%A4%2B");
        assert_eq!("raft:d%65mo/node/3".parse(), Ok(CertificateName::node("demo", 3)));
    }

    #[test]
    fn name_is_valid_only_for_its_node_and_cluster() {
        let name = |uri: &str| uri.parse::<CertificateName>().unwrap();
        let third = name("raft:demo/node/3");
        let any = name("raft:node/3");
        assert!(third.is_node("demo", 3.into()) && any.is_node("demo", 3.into()) && any.is_node("other", 3.into()));
        assert!(!third.is_node("demo", 2.into()) && !third.is_node("Demo", 3.into()) && !any.is_node("demo", 2.into()));
        let client = name("raft:demo/client/3");
        assert!(client.is_client("demo") && third.is_client("demo") && !client.is_client("other"));
        assert!(!client.is_node("demo", 3.into()), "a client is no node");
    }

    #[test]
    fn role_holds_only_in_its_cluster() {
        let reader = CertificateName::client("demo", "prometheus").with_role(Role::Read);
        assert_eq!("raft:demo/read/prometheus".parse(), Ok(reader.clone()));
        assert_eq!([reader.role("demo"), reader.role("other")], [Some(Role::Read), None]);
        let operator = CertificateName::client_of_any_cluster("ada").with_role(Role::Administer);
        assert_eq!(operator.to_string(), "raft:administer/ada");
        assert_eq!(operator.role("other"), Some(Role::Administer));
        assert_eq!(CertificateName::node("demo", 1).with_role(Role::Read).role("demo"), None);
    }

    #[test]
    fn any_accepted_name_round_trips() {
        let variants = crate::fuzz::mutations(&[b"raft:demo/node/3", b"raft:a%20b/client/%C3%A4", b"raft:node/1"]);
        let names = variants.filter_map(|uri| String::from_utf8_lossy(&uri).parse::<CertificateName>().ok());
        assert!(names.inspect(|name| assert_eq!(name.to_string().parse().as_ref(), Ok(name))).count() > 0);
    }

    #[test]
    fn foreign_uris_are_not_node_names() {
        let strange = [
            "",
            "raft:",
            "raft:3",
            "raft:node/",
            "raft:node/x",
            "raft:node/-1",
            "raft:demo/node/3/4",
            "raft:/node/3",
            "raft://demo/node/3",
            "raft:demo/leader/3",
            "raft:demo/client/%",
            "raft:demo/client/%f",
            "raft:demo/client/%ff",
            "raft:demo/client/%+1",
            "https://demo/node/3",
        ];
        for uri in strange {
            assert_eq!(uri.parse::<CertificateName>(), Err(NameError), "{uri}");
        }
    }
}
