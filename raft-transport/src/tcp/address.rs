//! The address of a node.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use litemap::LiteMap;
use raft_actor::NodeId;

/// The host and port on which a node listens for others, for example `10.0.0.1:7101`, `db-1.local:7101` or
/// `[::1]:7101`. Two spellings are equal if they certainly mean the same address.
///
/// ```
/// use raft_transport::tcp::{AddressError, NodeAddress};
///
/// assert_eq!("localhost:7101".parse::<NodeAddress>(), "127.0.0.1:7101".parse());
/// assert!(matches!("http://10.0.0.1:7101".parse::<NodeAddress>(), Err(AddressError::Url { .. })));
/// ```
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeAddress {
    /// The host name or IP address, in lower case. IP addresses are in their shortest form, and `localhost` is replaced
    /// by its IP address.
    host: String,
    port: u16,
}

/// Why a text is not the address of a node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AddressError {
    /// The text is a URL, for example with `http://`.
    #[error("{text:?} is a URL; expected HOST:PORT, where the node listens for other nodes, as in 10.0.0.1:7101")]
    #[non_exhaustive]
    Url {
        /// The URL that was given in place of an address.
        text: String,
    },
    /// The host before the colon is missing.
    #[error("{text:?} lacks a host; expected HOST:PORT, as in 10.0.0.1:7101")]
    #[non_exhaustive]
    NoHost {
        /// The given address, which has no host.
        text: String,
    },
    /// The colon or the port is missing.
    #[error("{text:?} lacks a port; expected HOST:PORT, as in 10.0.0.1:7101")]
    #[non_exhaustive]
    NoPort {
        /// The given address, which has no port.
        text: String,
    },
    /// An IPv6 address needs brackets, because the port could be a part of it.
    #[error("{text:?} looks like an IPv6 address; put it into brackets, as in [::1]:7101")]
    #[non_exhaustive]
    NoBrackets {
        /// The given IPv6 address, which has no brackets.
        text: String,
    },
    /// The text after the colon is not a port.
    #[error("{port:?} is not a port; ports go from 1 to 65535")]
    #[non_exhaustive]
    Port {
        /// The text that was given as the port.
        port: String,
    },
    /// The text before the colon is not a host.
    #[error("{host:?} is neither the name of a host nor an IP address")]
    #[non_exhaustive]
    Host {
        /// The text that was given as the host.
        host: String,
    },
}

impl NodeAddress {
    /// Returns the port.
    pub(super) fn port(&self) -> u16 {
        self.port
    }
}

/// Formats the address. Equal addresses have the same text, however they were written.
impl fmt::Display for NodeAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

impl FromStr for NodeAddress {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        let whole = || text.to_owned();
        if let Ok(address) = text.parse::<SocketAddr>()
            && address.port() != 0
        {
            // Remove only the port from the text. The scope at its end (`%2`) must stay, because a link-local address
            // needs it.
            let host = address.to_string();
            let host = host.rsplit_once(':').map_or("", |(host, _)| host).trim_matches(['[', ']']).to_owned();
            return Ok(Self { host, port: address.port() });
        }
        if text.contains("://") {
            return Err(AddressError::Url { text: whole() });
        }
        let (host, port) = match text.strip_prefix('[').map(|rest| rest.split_once(']')) {
            Some(Some((host, port))) => {
                let ip: Ipv6Addr = host.parse().map_err(|_| AddressError::Host { host: host.to_owned() })?;
                (ip.to_string(), port.strip_prefix(':').unwrap_or_default())
            }
            Some(None) => return Err(AddressError::Host { host: whole() }),
            None => {
                let (host, port) = text.rsplit_once(':').ok_or_else(|| AddressError::NoPort { text: whole() })?;
                if let Ok(ip) = host.parse::<Ipv6Addr>() {
                    (ip.to_string(), port)
                } else if host.contains(':')
                    && text.chars().all(|c| c.is_ascii_hexdigit() || matches!(c, ':' | '.' | '%'))
                {
                    return Err(AddressError::NoBrackets { text: whole() });
                } else {
                    (normalize_host(host, text)?, port)
                }
            }
        };
        if port.is_empty() {
            return Err(AddressError::NoPort { text: whole() });
        }
        match port.parse::<u16>() {
            Ok(number) if number >= 1 => Ok(Self { host, port: number }),
            Ok(_) | Err(_) => Err(AddressError::Port { port: port.to_owned() }),
        }
    }
}

/// Returns a name or an IPv4 address in the form that is compared.
fn normalize_host(host: &str, text: &str) -> Result<String, AddressError> {
    if host.is_empty() {
        return Err(AddressError::NoHost { text: text.to_owned() });
    }
    let is_name = host.chars().all(|c| c.is_alphanumeric() || matches!(c, '-' | '.' | '_'));
    // Numbers such as 10.0.0.256 are neither an address nor a name. 10.0.0.01 is allowed, because the operating
    // system's look-up accepts it.
    let is_number = host.split('.').count() >= 4 && host.chars().all(|c| c.is_ascii_digit() || c == '.');
    let is_number = is_number && host.split('.').any(|part| part.parse::<u8>().is_err());
    let ip = host.parse::<Ipv4Addr>().ok();
    match ip {
        Some(ip) => Ok(ip.to_string()),
        None if !is_name || is_number => Err(AddressError::Host { host: host.to_owned() }),
        None if host.eq_ignore_ascii_case("localhost") => Ok(IpAddr::from(Ipv4Addr::LOCALHOST).to_string()),
        None => Ok(host.to_lowercase()),
    }
}

/// Refuses a list that contains an invalid address, or the same address for two nodes.
pub(super) fn check_peer_addresses(own: NodeId, peers: &BTreeMap<NodeId, String>) -> Result<(), String> {
    let mut known = LiteMap::new_vec();
    for (id, text) in peers {
        let address: NodeAddress = match text.parse() {
            Ok(address) => address,
            // The node's own address may be invalid, because a node does not connect to itself.
            Err(_) if *id == own => continue,
            Err(error) => return Err(format!("the address of node {id} cannot be used: {error}")),
        };
        if let Some(first) = known.insert(address, *id) {
            return Err(format!("nodes {first} and {id} have the same address {text}; each node listens on its own"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Result<NodeAddress, AddressError> {
        text.parse()
    }

    #[test]
    fn equivalent_addresses_are_normalized() {
        for (one, other) in [
            ("localhost:7101", "127.0.0.1:7101"),
            ("DB-1.Local:7101", "db-1.local:7101"),
            ("[::1]:7101", "[0:0:0:0:0:0:0:1]:7101"),
            ("[::1]:7101", "::1:7101"),
        ] {
            let one = parsed(one).expect("an address");
            let other = parsed(other).expect("an address");
            assert_eq!(one, other);
            assert_eq!(parsed(&one.to_string()), Ok(other));
        }
        assert_ne!(parsed("a:7101"), parsed("a:7102"));
        assert_ne!(parsed("[fe80::1%2]:7101").expect("an address"), parsed("[fe80::1%3]:7101").expect("an address"));
        assert!(parsed("10.0.0.01:7101").is_ok());
    }

    #[test]
    fn invalid_address_is_refused_with_reason() {
        for (text, says) in [
            ("http://10.0.0.1:7101", "is a URL"),
            ("10.0.0.1", "lacks a port"),
            ("10.0.0.1:", "lacks a port"),
            ("[::1]", "lacks a port"),
            (":7101", "lacks a host"),
            ("fd00:1:7101", "into brackets"),
            ("fd00::7:1:2:3:4:5:6:7101", "into brackets"),
            ("10.0.0.1:0", "\"0\" is not a port"),
            ("10.0.0.1:99999", "\"99999\" is not a port"),
            ("10.0.0.1:7101/", "\"7101/\" is not a port"),
            ("10.0.0.256:7101", "neither the name of a host"),
            ("a b:7101", "neither the name of a host"),
            ("a:7101,2=b:7102", "neither the name of a host"),
            ("[a]:7101", "neither the name of a host"),
            ("", "lacks a port"),
        ] {
            let error = parsed(text).expect_err(text).to_string();
            assert!(error.contains(says), "{text}: {error}");
        }
    }

    #[test]
    fn peer_list_with_duplicates_is_refused() {
        let list = |peers: &[(u64, &str)]| {
            let peers = peers.iter().map(|(id, text)| (NodeId::from(*id), (*text).to_owned()));
            check_peer_addresses(NodeId::from(1), &peers.collect())
        };
        assert_eq!(list(&[(1, "a:1"), (2, "b:1")]), Ok(()));
        assert_eq!(list(&[(1, "-"), (2, "b:1")]), Ok(()), "a node does not connect to itself");
        let twice = list(&[(1, "localhost:1"), (2, "127.0.0.1:1")]).expect_err("one place for two");
        assert!(twice.contains("nodes 1 and 2 have the same address"), "{twice}");
        let nonsense = list(&[(1, "a:1"), (2, "b")]).expect_err("no port");
        assert!(nonsense.contains("the address of node 2") && nonsense.contains("lacks a port"), "{nonsense}");
    }

    #[test]
    fn mutated_addresses_are_refused_or_round_trip() {
        let samples = ["10.0.0.1:7101", "DB-1.local:7101", "localhost:1", "[fe80::1%2]:7101", "::ffff:1.2.3.4:65535"];
        let mut accepted = 0;
        for bytes in crate::fuzz::mutations(&samples.map(str::as_bytes)) {
            let Ok(address) = parsed(&String::from_utf8_lossy(&bytes)) else { continue };
            assert_eq!(parsed(&address.to_string()).as_ref(), Ok(&address));
            accepted += 1;
        }
        assert!(accepted > 0);
    }
}
