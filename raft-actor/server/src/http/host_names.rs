//! The names under which a node answers.
//!
//! The owner of another site can let its domain name point to this machine. Its page then has the same origin as the node,
//! and only the header `Host` gives it away.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use actix_web::HttpRequest;
use actix_web::http::Uri;
use actix_web::http::header::HOST;
use actix_web::http::uri::Authority;

use super::paths::{PublicPort, operator_path};
use super::request_errors::InvalidRequest;

/// The host names in a node's options.
#[derive(Debug, Clone, Default)]
pub(crate) struct HostNames {
    names: Arc<[String]>,
    is_checked_for_all: bool,
}

impl HostNames {
    pub(crate) fn of_urls(urls: impl IntoIterator<Item = String>) -> Self {
        let names = urls.into_iter().filter_map(|url| Some(url.parse::<Uri>().ok()?.host()?.to_owned()));
        Self { names: names.collect(), is_checked_for_all: false }
    }

    /// Sets whether all requests are checked, because nothing but its address protects the node.
    pub(crate) fn checked_for_all_requests(self, is_checked_for_all: bool) -> Self {
        Self { is_checked_for_all, ..self }
    }

    /// Returns whether no other site can own this name. A name without a dot is none of the internet; nginx sends that
    /// of its `upstream` block.
    fn is_own(&self, host: &str) -> bool {
        // A client of HTTP/1.0 may send no name.
        let Ok(authority) = host.parse::<Authority>() else { return host.is_empty() };
        let name = authority.host();
        // The parser skips a user's name, and text behind the brackets of an IPv6 address.
        let is_whole = host == name || authority.port().is_some_and(|port| host == format!("{name}:{port}"));
        is_whole && self.is_own_name(name)
    }

    fn is_own_name(&self, name: &str) -> bool {
        name.parse::<Ipv4Addr>().is_ok()
            || !name.contains('.')
            || name.trim_matches(['[', ']']).parse::<Ipv6Addr>().is_ok()
            || name.to_ascii_lowercase().ends_with(".localhost")
            || name == raft_transport::NODE_HOST
            || self.names.iter().any(|own| own.eq_ignore_ascii_case(name))
    }
}

/// Refuses a request under an unknown name, if the node checks all requests. Health checks reveal and change nothing.
pub(super) fn check_if_open(request: &HttpRequest) -> Result<(), InvalidRequest> {
    let is_health_check = || operator_path(request).is_some_and(|path| path.starts_with("/health/"));
    let is_open = match request.conn_data::<PublicPort>() {
        Some(port) => port.is_open,
        None => request.app_data::<HostNames>().is_some_and(|names| names.is_checked_for_all),
    };
    if is_open && !is_health_check() { check(request) } else { Ok(()) }
}

/// Refuses a request under an unknown name.
pub(super) fn check(request: &HttpRequest) -> Result<(), InvalidRequest> {
    let header = request.headers().get(HOST).map(|host| String::from_utf8_lossy(host.as_bytes()));
    let host = header.as_deref().or_else(|| request.uri().host()).unwrap_or_default();
    let is_own = request.app_data::<HostNames>().is_none_or(|names| names.is_own(host));
    if is_own { Ok(()) } else { Err(InvalidRequest::UnknownHost { host: host.chars().take(255).collect() }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_no_other_site_can_own_are_accepted() {
        let names = HostNames::of_urls(["https://db-1.example".to_owned(), "null".to_owned()]);
        for host in
            ["127.0.0.1:8101", "localhost:8101", "a.localhost", "[::ffff:127.0.0.1]:1", "DB-1.example:443", "raft"]
        {
            assert!(names.is_own(host), "{host}");
        }
        for host in
            ["other.example:8101", "127.0.0.1.other.example", "localhost.other.example", "other.", "x.db-1.example"]
        {
            assert!(!names.is_own(host), "{host}");
        }
        assert!(["", "my_nodes", "raft.internal:8101"].into_iter().all(|host| names.is_own(host)));
        assert!(!["other.example@localhost", "[::1].other.example"].into_iter().any(|host| names.is_own(host)));
        for host in crate::fuzz::mutations(&[b"127.0.0.1:8101", b"[::1]:1", b"a.localhost"]) {
            assert!(!names.is_own(&format!("{}.other.example:8101", String::from_utf8_lossy(&host))));
        }
    }
}
