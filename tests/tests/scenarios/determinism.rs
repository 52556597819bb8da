//! The same seed gives the same run.

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use raft_simulator::{Faults, Report, Request, SimCluster, SimRng};
use raft_tests::length::scaled;

use crate::support::Journal;

fn random_request(_: usize, chance: &mut SimRng) -> Request<String, ()> {
    match chance.between(0..=3) {
        0 => Request::Read(()),
        line => Request::Write(line.to_string()),
    }
}

fn run(seed: u64) -> Report {
    let cluster = SimCluster::<Journal>::of(3).faults(Faults::all()).fault_duration(Duration::from_secs(5));
    cluster.run(seed, random_request).unwrap_or_else(|failure| panic!("{failure}"))
}

#[test]
fn same_seed_gives_the_same_run() {
    let run_all = || (0..scaled(10).max(2)).map(run).collect::<Vec<Report>>();
    let elsewhere = thread::spawn(run_all);
    let reports = run_all();
    for (one, other) in reports.iter().zip(elsewhere.join().expect("no run panics")) {
        assert_eq!(*one, other);
    }
    let hashes: BTreeSet<u64> = reports.iter().map(|report| report.hash).collect();
    assert_eq!(hashes.len(), reports.len(), "another seed gives another run");
}
