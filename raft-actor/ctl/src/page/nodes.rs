//! The nodes to which the proxy passes requests: the one of `--node`, and those that the answers of nodes have named.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::Deserialize;

use crate::connection::Connection;
use crate::credentials::Credentials;
use crate::errors::Failure;

/// Maximum number of other nodes. The oldest is forgotten, and comes back with the next answer that names it.
const NODES_MAX: usize = 1024;

/// The fields in which a status, or the view of a cluster of entities, has the URLs of nodes.
#[derive(Default, Deserialize)]
#[serde(default)]
struct NamedNodes {
    http: Option<BTreeMap<String, String>>,
    removed_http: BTreeMap<String, String>,
    hosts: Vec<NamedHost>,
}

#[derive(Deserialize)]
struct NamedHost {
    http: Option<String>,
}

/// A URL, with its connection once the page has asked for it.
type OtherNode = (String, Option<Connection>);

pub(super) struct KnownNodes {
    first: Connection,
    others: Mutex<VecDeque<OtherNode>>,
    credentials: Credentials,
}

impl KnownNodes {
    pub(super) fn new(first: &str, credentials: Credentials) -> Result<Self, Failure> {
        Ok(Self { first: Connection::new(first, &credentials)?, others: Mutex::default(), credentials })
    }

    /// Notes the nodes that an answer or an event names.
    pub(super) fn learn(&self, json: &[u8]) {
        let NamedNodes { http, removed_http, hosts } = serde_json::from_slice(json).unwrap_or_default();
        let of_status = http.unwrap_or_default().into_values().chain(removed_http.into_values());
        let mut others = self.others();
        for url in of_status.chain(hosts.into_iter().filter_map(|host| host.http)) {
            // The page writes a URL in this way.
            let scheme = if url.contains("://") { "" } else { "http://" };
            let url = format!("{scheme}{}", url.trim_end_matches('/'));
            if others.iter().all(|(known, _)| *known != url) {
                others.push_back((url, None));
            }
            if others.len() > NODES_MAX {
                others.pop_front();
            }
        }
    }

    /// Returns the connection to the node at this URL, or else to the first node. The error says why there is none.
    pub(super) fn connection(&self, url: Option<&str>) -> Result<Connection, String> {
        let Some(url) = url else { return Ok(self.first.clone()) };
        let known = self.others().iter().find(|(known, _)| known == url).map(|(_, connection)| connection.clone());
        if let Some(connection) = known.ok_or("no node of the cluster has named this address")? {
            return Ok(connection);
        }
        // This may wait for a name server, so it holds no lock.
        let connection = Connection::new(url, &self.credentials).map_err(|failure| failure.to_string())?;
        if let Some((_, kept)) = self.others().iter_mut().find(|(known, _)| known == url) {
            *kept = Some(connection.clone());
        }
        Ok(connection)
    }

    fn others(&self) -> MutexGuard<'_, VecDeque<OtherNode>> {
        self.others.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_named_nodes_are_known() {
        let nodes = KnownNodes::new("127.0.0.1:1", Credentials::default()).expect("an address");
        nodes.learn(br#"{"event":"status","http":{"2":"127.0.0.1:2/"},"removed_http":{"3":"http://127.0.0.1:3"}}"#);
        nodes.learn(br#"{"hosts":[{"id":4,"http":"http://127.0.0.1:4"},{"id":5,"http":null}]}"#);
        nodes.learn(b"raft_term 1");
        let is_known = |port| nodes.connection(Some(&format!("http://127.0.0.1:{port}"))).is_ok();
        assert_eq!([2, 3, 4, 5].map(is_known), [true, true, true, false]);
    }
}
