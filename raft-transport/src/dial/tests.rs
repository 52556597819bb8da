//! Connections on a network with dead addresses.

use std::future::pending;
use std::net::{Ipv4Addr, Ipv6Addr, TcpListener};

use super::*;

/// An address to which all packets are lost.
pub(crate) const BLACK_HOLE: SocketAddr = SocketAddr::new(std::net::IpAddr::V6(Ipv6Addr::LOCALHOST), 1);

/// Returns a dialer that knows the name `node:1`, which stands for these addresses.
pub(crate) fn dialer(addresses: Vec<SocketAddr>) -> Dialer {
    let names = Resolver::from_fn(move |name| match name {
        "node:1" => Ok(addresses.clone()),
        _ => Err(io::Error::new(io::ErrorKind::NotFound, "no such name")),
    });
    Dialer::from_parts(names, |address| match address {
        BLACK_HOLE => pending().boxed(),
        _ => TcpStream::connect(address).boxed(),
    })
}

/// A timeout that never expires during a test.
const LONG: Duration = Duration::from_secs(600);

fn listener() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

#[tokio::test]
async fn dial_falls_back_to_second_address() {
    let (_listener, alive) = listener();
    let dialer = dialer(vec![BLACK_HOLE, alive]);
    let (place, opened) = dialer.dial(["node:1".to_owned()], LONG).next().await.expect("an answer");
    assert_eq!(opened.expect("a connection").peer_addr().unwrap(), alive);
    assert_eq!(place.to_string(), format!("node:1 ({alive})"));
}

#[tokio::test]
async fn every_address_that_fails_is_named_once_with_reason() {
    let (listener, gone) = listener();
    drop(listener);
    let dialer = dialer(vec![BLACK_HOLE, gone]);
    // Look up the name now, so that its addresses are in the cache. The timeout of the attempt below is too short for a
    // look-up.
    dialer.names.resolve("node:1").await.expect("two addresses");
    let given = [gone.to_string(), "node:1".to_owned(), "nowhere:1".to_owned()];
    let mut dial = dialer.dial(given, Duration::from_millis(1));
    let mut failed = Vec::new();
    while let Some((place, opened)) = dial.next().await {
        failed.push((place.to_string(), opened.expect_err("nothing listens").to_string()));
    }
    failed.sort();
    let places: Vec<_> = failed.iter().map(|(place, _)| place.clone()).collect();
    assert_eq!(places, [gone.to_string(), format!("node:1 ({BLACK_HOLE})"), "nowhere:1".to_owned()]);
    assert_eq!(failed[1].1, "no connection within 1ms");
}

#[test]
fn ipv4_and_ipv6_alternate() {
    let v4 = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let v6 = |port| SocketAddr::from((Ipv6Addr::LOCALHOST, port));
    assert_eq!(interleave_ip_versions(vec![v6(1), v6(2), v6(3), v4(4)]), [v6(1), v4(4), v6(2), v6(3)]);
    assert_eq!(interleave_ip_versions(vec![v4(1), v4(2), v6(3)]), [v4(1), v6(3), v4(2)]);
}
