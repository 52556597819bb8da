//! The possible addresses of a peer, and the warning when it is at none of them.
//!
//! There are several sources: the operator's list, the log, and what the peer itself sends when it connects. Each may
//! be outdated, so none has precedence. All addresses are tried in parallel until the right node answers.
//!
//! The operator may route connections through a tunnel or a proxy, which the peer's own address would bypass. So that
//! address is used only if the peer has moved: if it has sent another address before, or if it is not found at the
//! addresses from the host. Addresses that other members name are used only in the second case.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use raft_actor::NodeId;
use tokio::time::Instant;

use super::peer_link::ConnectError;
use crate::dial::CandidateAddress;

/// Maximum number of addresses to remember for one peer, of those that the `RaftHost` has given.
const CONFIGURED_MAX: usize = 4;
/// Maximum length of an address. The name of a host has at most 253 bytes.
const ADDRESS_BYTES_MAX: usize = 260;
/// How long a peer may be unreachable before there is a warning. Hosts that start at the same time cannot reach each
/// other at first.
const WARN_AFTER: Duration = Duration::from_secs(3);
/// Minimum time between two warnings that the same peer is unreachable. It doubles with each warning.
const WARN_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum time between two warnings that the same peer is unreachable.
const WARN_INTERVAL_MAX: Duration = Duration::from_secs(3600);

/// When to use the address that a peer has sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AnnouncedAddressPolicy {
    /// Never use the address that the peer has sent, because the peer answers at one that the `RaftHost` has given.
    Nothing,
    /// Use the address that the peer has sent only if the peer is not found at those that the `RaftHost` has given.
    LastResort,
    /// Use the address that the peer has sent at once. The peer had sent another one before, so it has moved.
    News,
}

/// The known addresses of one peer.
#[derive(Debug, Default)]
pub(super) struct PeerAddresses {
    /// The addresses that the `RaftHost` has given for this peer, latest first.
    configured: Vec<String>,
    /// The address that the peer sent when it last connected, and when to use it.
    announced: Option<(String, AnnouncedAddressPolicy)>,
    /// The addresses that other members have named for this peer, latest first.
    heard: Vec<String>,
    /// The address at which the peer last answered, in the form in which it was first given.
    reached: Option<CandidateAddress>,
    /// The time of the first failed attempt since the last success.
    unreachable_since: Option<Instant>,
    warned_at: Option<Instant>,
    /// Minimum time until the next warning. It grows, because an operator's list may contain a host that is gone for
    /// good.
    warn_interval: Duration,
}

impl PeerAddresses {
    /// Adds an address that the `RaftHost` has given. Returns whether it is new, and the peer has not been reached
    /// there yet.
    pub(super) fn add_configured(&mut self, address: &str) -> bool {
        let known = self.configured.iter().position(|configured| configured == address);
        if let Some(place) = known {
            self.configured.remove(place);
        }
        self.configured.insert(0, address.to_owned());
        self.configured.truncate(CONFIGURED_MAX);
        // The transport has probably reached a moved peer at its new address before the `RaftHost` learns that address.
        let is_new = known.is_none() && !self.is_reached(address);
        if is_new {
            // The peer has moved or will move, so its previous address is tried last.
            self.reached = None;
        }
        is_new
    }

    /// Records the address that the peer has sent. `is_certain` is false if it has sent only a port.
    pub(super) fn record_announced(&mut self, address: String, is_certain: bool) -> AnnouncedAddressChange {
        match &self.announced {
            Some((before, _)) if *before == address => AnnouncedAddressChange::Same,
            Some(_) if is_certain => {
                self.announced = Some((address, AnnouncedAddressPolicy::News));
                self.reached = None;
                AnnouncedAddressChange::Moved
            }
            Some(_) | None => {
                self.announced = Some((address, AnnouncedAddressPolicy::LastResort));
                AnnouncedAddressChange::First
            }
        }
    }

    pub(super) fn is_configured(&self) -> bool {
        !self.configured.is_empty()
    }

    /// Records that the connection to this address works.
    pub(super) fn record_reached(&mut self, place: &CandidateAddress) {
        // If a name led to this IP address before, keep the name, because it stays valid when the IP address changes.
        let is_known = place.is_ip_literal() && self.last_answered_at(place);
        let reached = if is_known { self.reached.take() } else { None }.unwrap_or_else(|| place.clone());
        self.unreachable_since = None;
        self.warn_interval = Duration::ZERO;
        if let Some((address, worth)) = &mut self.announced
            && !reached.was_given_as(address)
        {
            *worth = AnnouncedAddressPolicy::Nothing;
        }
        self.reached = Some(reached);
    }

    /// Returns whether the peer last answered at this address.
    pub(super) fn last_answered_at(&self, place: &CandidateAddress) -> bool {
        self.reached_at().is_some() && self.reached_at() == place.address
    }

    pub(super) fn reached_at(&self) -> Option<SocketAddr> {
        self.reached.as_ref().and_then(|place| place.address)
    }

    /// Returns the addresses to try first, the most promising one at the beginning.
    pub(super) fn preferred(&self) -> Vec<String> {
        let reached = self.reached_at().map(|address| address.to_string());
        reached
            .into_iter()
            .chain(self.announced(AnnouncedAddressPolicy::News))
            .chain(self.configured.iter().cloned())
            .collect()
    }

    /// Returns the address that the peer itself has sent, to try if the peer is not found at those that the `RaftHost`
    /// has given.
    fn last_resort(&self) -> Option<String> {
        self.announced(AnnouncedAddressPolicy::LastResort).filter(|address| !self.configured.contains(address))
    }

    /// Records an address that another member has named for this peer.
    pub(super) fn add_address_hint(&mut self, address: &str) {
        if is_usable(address) {
            self.heard.retain(|heard| heard != address);
            self.heard.insert(0, address.to_owned());
            self.heard.truncate(CONFIGURED_MAX);
        }
    }

    /// Returns the addresses to try if the peer is not found at the [promising](Self::preferred) ones.
    pub(super) fn fallbacks(&self) -> Vec<String> {
        let own = self.last_resort();
        let heard = self.heard.iter().filter(|heard| !self.configured.contains(heard) && own.as_ref() != Some(*heard));
        own.iter().chain(heard).cloned().collect()
    }

    fn announced(&self, of_worth: AnnouncedAddressPolicy) -> Option<String> {
        self.announced.as_ref().filter(|(_, worth)| *worth == of_worth).map(|(address, _)| address.clone())
    }

    /// Returns whether the peer last answered at this address.
    fn is_reached(&self, address: &str) -> bool {
        let is_same = |place: &CandidateAddress| {
            place.was_given_as(address) || address.parse().is_ok_and(|at| place.address == Some(at))
        };
        self.reached.as_ref().is_some_and(is_same)
    }

    /// If the peer was reached at the address that it has sent itself, returns that address and the other ones that the
    /// `RaftHost` has given. Returns `None` if it was not, or if there are no other addresses.
    pub(super) fn detected_move(&self) -> Option<(String, Vec<String>)> {
        let (address, _) = self.announced.as_ref().filter(|(address, _)| self.is_reached(address))?;
        let others =
            self.configured.iter().filter(|configured| !self.is_reached(configured)).cloned().collect::<Vec<_>>();
        (!others.is_empty()).then(|| (address.clone(), others))
    }

    /// Returns the peer's address to pass on to clients, or `None` if the `RaftHost` has given no address for the peer.
    pub(super) fn best_address(&self) -> Option<String> {
        let latest = self.configured.first()?;
        let is_reached = |address: &&String| self.is_reached(address);
        let announced = self.announced.as_ref().map(|(address, _)| address).filter(is_reached).cloned();
        let announced = announced.or_else(|| self.announced(AnnouncedAddressPolicy::News));
        Some(announced.unwrap_or_else(|| self.configured.iter().find(is_reached).unwrap_or(latest).clone()))
    }

    /// Records that all attempts have failed. Returns whether it is time for a warning.
    pub(super) fn record_unreachable(&mut self, now: Instant) -> bool {
        let since = *self.unreachable_since.get_or_insert(now);
        let is_time = now.duration_since(since) >= WARN_AFTER
            && self.warned_at.is_none_or(|last| now.duration_since(last) >= self.warn_interval.max(WARN_INTERVAL));
        if is_time {
            self.warned_at = Some(now);
            self.warn_interval = (self.warn_interval * 2).clamp(WARN_INTERVAL, WARN_INTERVAL_MAX);
        }
        is_time
    }
}

/// How an address that a peer has sent relates to the one that it sent before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AnnouncedAddressChange {
    Same,
    First,
    Moved,
}

/// Returns whether other hosts can use `address`. They cannot if it stands for all interfaces of a machine or for any
/// port.
pub(super) fn is_usable(address: &str) -> bool {
    let is_anywhere = address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_unspecified());
    address.len() <= ADDRESS_BYTES_MAX && address.parse::<super::NodeAddress>().is_ok() && !is_anywhere
}

/// Returns the address of a peer that has connected from `from`, if it has sent one. It is certain if the peer has sent
/// a complete address. Otherwise it is the peer's port at the machine that the connection comes from.
pub(super) fn announced(address: &str, port: Option<u16>, from: IpAddr) -> Option<(String, bool)> {
    if is_usable(address) {
        return Some((address.to_owned(), true));
    }
    let port = port.filter(|port| *port != 0)?;
    Some((SocketAddr::new(from.to_canonical(), port).to_string(), false))
}

/// The failed attempts to connect to a peer, one for each address.
#[derive(Debug, Default)]
pub(super) struct ConnectFailures(pub(super) Vec<(CandidateAddress, ConnectError)>);

impl fmt::Display for ConnectFailures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("no address is known");
        }
        for (count, (place, error)) in self.0.iter().enumerate() {
            write!(f, "{}{place}: {error}", if count == 0 { "" } else { "; " })?;
        }
        Ok(())
    }
}

/// Warns that a peer is unreachable.
pub(super) fn warn_unreachable(peer: NodeId, failures: &ConnectFailures) {
    crate::log::warn!(
        remedy = failures.refusal().and_then(|refusal| Some(refusal.remedy()?.logged())),
        "node {peer} cannot be reached: {failures}. Check that it runs and that one of these addresses is right. If it \
         has moved, change its address in the membership; if it was removed, take it off this node's list of peers"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Neither the operator's list nor the log has precedence.
    #[test]
    fn latest_address_is_tried_first() {
        let mut peer = PeerAddresses::default();
        assert!(peer.add_configured("log:1") && peer.add_configured("operator:1"));
        assert_eq!(peer.preferred(), ["operator:1", "log:1"]);
        assert!(!peer.add_configured("log:1"), "it was known");
        assert_eq!(peer.preferred(), ["log:1", "operator:1"]);
        assert!((0..100).all(|port| peer.add_configured(&format!("other:{port}"))));
        assert_eq!(peer.preferred().len(), CONFIGURED_MAX);
    }

    /// The address that a peer announces counts if the peer has moved, and must not bypass a proxy.
    #[test]
    fn announced_address_counts_only_after_a_move() {
        let mut peer = PeerAddresses::default();
        let proxy = "127.0.0.1:1";
        peer.add_configured(proxy);
        assert_eq!(peer.record_announced("itself:1".to_owned(), true), AnnouncedAddressChange::First);
        assert_eq!((peer.preferred(), peer.last_resort()), (vec![proxy.to_owned()], Some("itself:1".to_owned())));
        peer.record_reached(&CandidateAddress::new(proxy.to_owned()));
        assert_eq!(peer.record_announced("itself:1".to_owned(), true), AnnouncedAddressChange::Same);
        assert_eq!(peer.last_resort(), None, "the proxy leads to it");
        assert_eq!(peer.record_announced("elsewhere:1".to_owned(), true), AnnouncedAddressChange::Moved);
        assert_eq!((peer.preferred(), peer.last_resort()), (vec!["elsewhere:1".to_owned(), proxy.to_owned()], None));
        assert_eq!(peer.record_announced("a-guess:1".to_owned(), false), AnnouncedAddressChange::First);
        assert_eq!(peer.last_resort().as_deref(), Some("a-guess:1"));
    }

    /// Addresses from other members are tried last, and displace no other address.
    #[test]
    fn addresses_learned_from_others_are_tried_last() {
        let mut peer = PeerAddresses::default();
        peer.add_configured("old:1");
        ["old:1", "0.0.0.0:1", "new:1", "new:1"].into_iter().for_each(|address| peer.add_address_hint(address));
        assert_eq!(peer.fallbacks(), ["new:1"]);
        (1..100).for_each(|port| peer.add_address_hint(&format!("other:{port}")));
        assert_eq!((peer.preferred(), peer.fallbacks().len()), (vec!["old:1".to_owned()], CONFIGURED_MAX));
    }

    /// Whether a reset fails the connect or the handshake depends only on which thread runs first.
    #[test]
    fn proxy_that_resets_at_once_is_not_bypassed() {
        use std::io::ErrorKind::{BrokenPipe, ConnectionRefused, ConnectionReset};
        let has_moved = [ConnectionRefused, ConnectionReset, BrokenPipe].map(|kind| {
            let error = crate::dial::DialError::Io(kind.into());
            ConnectFailures(vec![(CandidateAddress::new("proxy:1".to_owned()), error.into())]).indicate_peer_moved()
        });
        assert_eq!(has_moved, [true, false, false]);
    }

    #[test]
    fn unusable_addresses_are_not_announced() {
        let from = IpAddr::from([10, 0, 0, 7]);
        let is_at = |address, port| announced(address, port, from).map(|(address, _)| address);
        assert_eq!(is_at("db7.example:7101", Some(1)).as_deref(), Some("db7.example:7101"));
        for nonsense in ["0.0.0.0:7101", "[::]:7101", "", "-", ":7101", "10.0.0.7", "10.0.0.7:0"] {
            assert_eq!(is_at(nonsense, None), None, "{nonsense}");
            assert_eq!(is_at(nonsense, Some(7101)).as_deref(), Some("10.0.0.7:7101"), "{nonsense}");
        }
        assert_eq!(is_at("", Some(0)), None);
    }

    #[test]
    fn moved_peer_is_found_by_announced_name() {
        let mut peer = PeerAddresses::default();
        peer.add_configured("old:1");
        assert_eq!(peer.record_announced("new:1".to_owned(), true), AnnouncedAddressChange::First);
        let at = |given: &str| {
            let mut place = CandidateAddress::new(given.to_owned());
            place.address = Some(SocketAddr::from(([10, 0, 0, 9], 1)));
            place
        };
        peer.record_reached(&at("new:1"));
        assert_eq!(peer.detected_move(), Some(("new:1".to_owned(), vec!["old:1".to_owned()])));
        // The next connection uses the IP address that has worked.
        peer.record_reached(&at("10.0.0.9:1"));
        assert_eq!(peer.last_resort().as_deref(), Some("new:1"));
        assert_eq!(peer.best_address().as_deref(), Some("new:1"), "clients find it, too");
        peer.record_reached(&at("old:1"));
        assert_eq!(peer.last_resort(), None);
        assert_eq!(peer.best_address().as_deref(), Some("old:1"));
        assert_eq!(peer.detected_move(), None, "it was there all the time");
    }

    #[test]
    fn late_address_update_keeps_the_connection() {
        let mut peer = PeerAddresses::default();
        peer.add_configured("10.0.0.7:1");
        peer.record_announced("10.0.0.8:1".to_owned(), true);
        peer.record_reached(&CandidateAddress::new("10.0.0.8:1".to_owned()));
        assert!(!peer.add_configured("10.0.0.8:1"), "it was found there");
        assert_eq!(peer.preferred(), ["10.0.0.8:1", "10.0.0.8:1", "10.0.0.7:1"]);
        assert!(peer.add_configured("10.0.0.9:1"));
    }

    #[test]
    fn unreachable_peer_warning_is_rate_limited() {
        let mut peer = PeerAddresses::default();
        let start = Instant::now();
        let mut warnings = |from: u64, to: u64| -> Vec<u64> {
            (from..to).filter(|second| peer.record_unreachable(start + Duration::from_secs(*second))).collect()
        };
        assert_eq!(warnings(0, 500), [3, 63, 183, 423]);
        assert!(warnings(500, 100_000).len() < 35, "an hour lies between them in the end");
    }

    #[test]
    fn mutated_announcements_yield_usable_addresses() {
        let samples = ["10.0.0.1:7101", "db-1.local:7101", "0.0.0.0:7101", "[::]:7101"];
        let mut kept = 0;
        let mut replaced = 0;
        for bytes in crate::fuzz::mutations(&samples.map(str::as_bytes)) {
            let text = String::from_utf8_lossy(&bytes);
            let (address, is_certain) = announced(&text, Some(7102), IpAddr::from([10_u8, 0, 0, 2])).unwrap();
            assert!(is_usable(&address), "{address}");
            kept += usize::from(is_certain);
            replaced += usize::from(!is_certain);
        }
        assert!(kept > 0 && replaced > 0);
    }
}
