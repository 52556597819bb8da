//! The proxy causes the requested faults, and counts them.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Instant;

use super::*;

/// How long to wait for an event. Only a failing test waits that long.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// A link, with both ends controlled by the test.
struct TestLink {
    target: TcpListener,
    link: Link,
    _proxies: ProxyRuntime,
}

impl TestLink {
    fn new() -> Self {
        let target = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxies = ProxyRuntime::start().unwrap();
        let link = proxies.link(target.local_addr().unwrap()).unwrap();
        Self { target, link, _proxies: proxies }
    }

    fn connect(&self) -> TcpStream {
        with_read_timeout(TcpStream::connect(self.link.address()).unwrap())
    }

    fn connected_pair(&self) -> (TcpStream, TcpStream) {
        let client = self.connect();
        (client, with_read_timeout(self.target.accept().unwrap().0))
    }

    fn await_counts(&self, what: &str, is_it: impl Fn(LinkCounts) -> bool) {
        let give_up = Instant::now() + WAIT_MAX;
        while !is_it(self.link.counts()) {
            assert!(Instant::now() < give_up, "not {what}: {:?}", self.link.counts());
            std::thread::yield_now();
        }
    }
}

fn with_read_timeout(stream: TcpStream) -> TcpStream {
    stream.set_read_timeout(Some(WAIT_MAX)).unwrap();
    stream
}

/// Sends data at one end, and checks that it arrives at the other.
#[track_caller]
fn assert_arrives(from: &mut TcpStream, to: &mut TcpStream, what: &[u8]) {
    from.write_all(what).unwrap();
    let mut heard = vec![0; what.len()];
    to.read_exact(&mut heard).unwrap();
    assert_eq!(heard, what);
}

#[track_caller]
fn assert_reset(stream: &mut TcpStream) {
    assert_eq!(stream.read(&mut [0]).unwrap_err().kind(), ErrorKind::ConnectionReset);
}

#[test]
fn healthy_link_carries_bytes_and_eof_both_ways() {
    let line = TestLink::new();
    let (mut client, mut server) = line.connected_pair();
    assert_arrives(&mut client, &mut server, b"there");
    assert_arrives(&mut server, &mut client, b"back!");
    client.shutdown(std::net::Shutdown::Write).unwrap();
    assert_eq!(server.read(&mut [0]).unwrap(), 0);
    assert_arrives(&mut server, &mut client, b"still open this way");
    drop(server);
    assert_eq!(client.read(&mut [0]).unwrap(), 0);
    let counts = line.link.counts();
    assert_eq!((counts.accepted, counts.there_bytes, counts.back_bytes), (1, 5, 24), "{counts:?}");
}

#[test]
fn black_hole_drops_bytes_then_breaks_connection() {
    let line = TestLink::new();
    let (mut client, mut server) = line.connected_pair();
    assert_arrives(&mut client, &mut server, b"before");
    line.link.set(LinkFaults::black_hole());
    client.write_all(b"lost").unwrap();
    let mut stranger = line.connect();
    stranger.write_all(b"lost too").unwrap();
    line.await_counts("swallowed", |counts| counts.swallowed_there_bytes == 12);
    line.target.set_nonblocking(true).unwrap();
    assert_eq!(line.target.accept().unwrap_err().kind(), ErrorKind::WouldBlock, "no connection got through");
    line.link.set(LinkFaults::default());
    assert_reset(&mut client);
    assert_reset(&mut server);
    assert_reset(&mut stranger);
    assert_eq!(line.link.counts().broken, 2);
}

#[test]
fn one_way_link_carries_one_way_and_hides_eof() {
    let line = TestLink::new();
    let (mut client, mut server) = line.connected_pair();
    line.link.set(LinkFaults { back: FlowMode::Swallow, ..LinkFaults::default() });
    server.write_all(b"lost").unwrap();
    assert_arrives(&mut client, &mut server, b"there");
    drop(server);
    line.await_counts("swallowed", |counts| counts.swallowed_back_bytes == 4);
    client.set_read_timeout(Some(Duration::from_millis(50))).unwrap();
    let heard = client.read(&mut [0]).unwrap_err().kind();
    assert!(matches!(heard, ErrorKind::WouldBlock | ErrorKind::TimedOut), "{heard:?}");
}

#[test]
fn held_bytes_arrive_when_link_resumes() {
    let line = TestLink::new();
    let (mut client, mut server) = line.connected_pair();
    line.link.set(LinkFaults::both(FlowMode::Hold));
    client.write_all(b"late").unwrap();
    line.await_counts("held", |counts| counts.held == 1);
    assert_eq!(line.link.counts().there_bytes, 0);
    line.link.set(LinkFaults::default());
    assert_arrives(&mut client, &mut server, b"");
    let mut heard = [0; 4];
    server.read_exact(&mut heard).unwrap();
    assert_eq!(&heard, b"late");
    assert_eq!(line.link.counts().broken, 0);
}

#[test]
fn reset_reaches_both_ends() {
    let line = TestLink::new();
    let (mut client, mut server) = line.connected_pair();
    assert_arrives(&mut client, &mut server, b"x");
    line.link.reset();
    assert_reset(&mut client);
    assert_reset(&mut server);
    let (mut client, mut server) = line.connected_pair();
    assert_arrives(&mut client, &mut server, b"a new one works");
    assert_eq!(line.link.counts().resets, 1);
}

#[test]
fn half_open_end_sees_nothing_until_reset() {
    let line = TestLink::new();
    let (mut client, mut server) = line.connected_pair();
    assert_arrives(&mut client, &mut server, b"x");
    line.link.abandon();
    assert_reset(&mut client);
    server.write_all(b"into nothing").unwrap();
    server.set_read_timeout(Some(Duration::from_millis(50))).unwrap();
    let heard = server.read(&mut [0]).unwrap_err().kind();
    assert!(matches!(heard, ErrorKind::WouldBlock | ErrorKind::TimedOut), "{heard:?}");
    let (mut client, mut other) = line.connected_pair();
    assert_arrives(&mut client, &mut other, b"a new one works");
    line.link.reset();
    assert_reset(&mut with_read_timeout(server));
    assert_reset(&mut client);
    let counts = line.link.counts();
    assert_eq!((counts.abandoned, counts.resets), (1, 1), "{counts:?}");
}

#[test]
fn cut_falls_into_requested_frame() {
    let line = TestLink::new();
    line.link.set(LinkFaults::cut(1, 6));
    let (mut client, mut server) = line.connected_pair();
    client.write_all(&[0, 0, 0, 1, 1, 0, 0, 0, 4, 2, 2, 2, 2]).unwrap();
    assert_reset(&mut client);
    let mut heard = [0; 11];
    server.read_exact(&mut heard).unwrap();
    assert_eq!(heard, [0, 0, 0, 1, 1, 0, 0, 0, 4, 2, 2]);
    assert_reset(&mut server);
    assert_eq!(line.link.counts().cuts, 1);
}

#[test]
fn refusing_port_accepts_again_later() {
    let line = TestLink::new();
    let (mut client, mut server) = line.connected_pair();
    for round in 1..=3 {
        line.link.set(LinkFaults { refuse: true, ..LinkFaults::default() });
        line.await_counts("deaf", |counts| counts.deaf == round);
        let refused = TcpStream::connect(line.link.address()).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        assert_arrives(&mut client, &mut server, b"open connections stay");
        line.link.set(LinkFaults::default());
        let give_up = Instant::now() + WAIT_MAX;
        while TcpStream::connect(line.link.address()).is_err() {
            assert!(Instant::now() < give_up);
        }
        drop(line.target.accept().unwrap());
    }
}

#[test]
fn slow_and_delayed_links_lose_nothing() {
    let line = TestLink::new();
    let (mut client, mut server) = line.connected_pair();
    let text: Vec<u8> = (0..200).collect();
    line.link.set(LinkFaults::both(FlowMode::Trickle { bytes: 3, pause: Duration::from_millis(1) }));
    assert_arrives(&mut client, &mut server, &text);
    let delay = Duration::from_millis(30);
    line.link.set(LinkFaults::both(FlowMode::Delay(delay)));
    // A round trip ensures that the new behaviour is in effect.
    assert_arrives(&mut server, &mut client, &text);
    let sent = Instant::now();
    assert_arrives(&mut client, &mut server, &text);
    assert!(sent.elapsed() >= delay, "the delay may take longer, but not less");
    let counts = line.link.counts();
    assert!(counts.trickles >= 66 && counts.delays >= 1, "{counts:?}");
}

#[test]
fn connection_to_missing_target_is_reset() {
    let proxies = ProxyRuntime::start().unwrap();
    // This socket never listens, and keeps other tests from getting its port.
    let nobody = tokio::net::TcpSocket::new_v4().unwrap();
    nobody.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let link = proxies.link(nobody.local_addr().unwrap()).unwrap();
    let mut client = with_read_timeout(TcpStream::connect(link.address()).unwrap());
    assert_reset(&mut client);
    assert_eq!(link.counts().unreachable, 1);
}

#[test]
fn mesh_has_a_link_for_every_ordered_pair() {
    let listeners: Vec<TcpListener> = (0..3).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    let targets: Vec<SocketAddr> = listeners.iter().map(|listener| listener.local_addr().unwrap()).collect();
    let mesh = ProxyMesh::start(&targets).unwrap();
    assert_eq!(mesh.links().count(), 6);
    let mut from_0 = with_read_timeout(TcpStream::connect(mesh.link(0, 2).address()).unwrap());
    let mut at_2 = listeners[2].accept().unwrap().0;
    assert_arrives(&mut from_0, &mut at_2, b"x");
    mesh.set(|from, _| if from == 0 { LinkFaults::black_hole() } else { LinkFaults::default() });
    from_0.write_all(b"y").unwrap();
    let give_up = Instant::now() + WAIT_MAX;
    while mesh.counts().swallowed_there_bytes == 0 {
        assert!(Instant::now() < give_up);
        std::thread::yield_now();
    }
    mesh.heal();
    assert_reset(&mut from_0);
}
