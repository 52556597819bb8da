//! The probe that tells a wrong MTU from a narrow link, and from a peer that is gone.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use raft_actor::transport::LargePackets;

use crate::support::Node;

const MTU: usize = 1_400;
const PATIENCE: Duration = Duration::from_secs(1);

/// Passes connections on to a node. `passes` gets the size of each read from the prober. If it refuses one, that connection is stuck.
fn start_path(to: &Node, passes: fn(usize) -> bool) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let target = to.address.clone();
    thread::spawn(move || {
        for mut near in listener.incoming().flatten() {
            let Ok(mut far) = TcpStream::connect(&target) else { return };
            let [mut near_back, mut far_back] = [&near, &far].map(|stream| stream.try_clone().unwrap());
            thread::spawn(move || io::copy(&mut far_back, &mut near_back));
            thread::spawn(move || {
                let mut buffer = [0; 1 << 16];
                let mut is_stuck = false;
                while let Ok(count @ 1..) = near.read(&mut buffer) {
                    is_stuck |= !passes(count);
                    if !is_stuck && far.write_all(&buffer[..count]).is_err() {
                        break;
                    }
                }
                far.shutdown(Shutdown::Both)
            });
        }
    });
    address
}

fn probe_through(passes: fn(usize) -> bool) -> LargePackets {
    let [prober, peer] = [1, 2].map(Node::start);
    prober.set_address(peer.id, &start_path(&peer, passes));
    prober.probe_large_packets(peer.id, PATIENCE)
}

#[test]
fn only_a_path_that_passes_small_packets_alone_drops_large_ones() {
    assert_eq!(probe_through(|_| true), LargePackets::Pass);
    assert_eq!(probe_through(|bytes| bytes <= MTU), LargePackets::Dropped);
    assert_eq!(probe_through(|_| false), LargePackets::Unknown);
}

/// The large request takes twice the patience.
#[test]
fn narrow_link_passes_large_packets() {
    let slowly = |bytes| {
        thread::sleep(PATIENCE * bytes as u32 / 5_000);
        true
    };
    assert_eq!(probe_through(slowly), LargePackets::Pass);
}
