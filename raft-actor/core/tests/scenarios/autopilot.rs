//! The membership changes that a leader makes without an operator. It checks the membership once a second.

use std::time::Duration;

use raft_actor_core::{Autopilot, AutopilotRules, DesiredMembership, Time, WaitingServer};

use crate::support::{Cluster, ClusterSetup, node};

fn autopilot_replacing_after(millis: u64) -> Autopilot {
    Autopilot::new(AutopilotRules { adds_servers: false, replaces_after: Some(Duration::from_millis(millis)) })
}

/// Asks leader 1 whether the membership should change, while server 9 waits to be added.
fn poll(cluster: &Cluster, autopilot: &mut Autopilot, now: Time) -> Option<DesiredMembership> {
    autopilot.poll(cluster.raft(1), &[WaitingServer { id: node(9), address: "n9".to_owned() }], now)
}

/// Runs the cluster, and asks its leader once a second whether the membership should change.
fn run_polling_autopilot(cluster: &mut Cluster, autopilot: &mut Autopilot, seconds: u64) -> Option<DesiredMembership> {
    (0..seconds).find_map(|_| {
        cluster.run(1000);
        poll(cluster, autopilot, cluster.now)
    })
}

#[test]
fn voter_absence_is_timed_only_while_leader_runs() {
    let mut cluster = ClusterSetup::of(3).with_short_timeouts().start();
    let mut autopilot = autopilot_replacing_after(8000);
    cluster.elect(1);
    assert_eq!(autopilot.next_deadline(cluster.raft(2)), Time::NEVER, "it does not lead");
    assert_eq!(autopilot.next_deadline(cluster.raft(1)), Time::ZERO);
    assert_eq!(run_polling_autopilot(&mut cluster, &mut autopilot, 16), None);
    cluster.partition(&[3]);
    assert_eq!(run_polling_autopilot(&mut cluster, &mut autopilot, 4), None);
    cluster.heal();
    assert_eq!(run_polling_autopilot(&mut cluster, &mut autopilot, 16), None, "server 3 is back");
    cluster.partition(&[3]);
    let change = run_polling_autopilot(&mut cluster, &mut autopilot, 16).expect("server 3 is gone");
    assert_eq!((change.voters, &*change.addresses[&node(9)]), ([1, 2, 9].map(node).into(), "n9"));

    // If the leader is paused for an hour between two checks, that counts as an absence of two seconds.
    for (limit_ms, is_replaced) in [(2000, true), (2001, false)] {
        let mut autopilot = autopilot_replacing_after(limit_ms);
        assert_eq!(run_polling_autopilot(&mut cluster, &mut autopilot, 1), None);
        cluster.run(1000);
        let later = cluster.now.after(Duration::from_secs(3600));
        assert_eq!(poll(&cluster, &mut autopilot, later).is_some(), is_replaced, "{limit_ms} ms");
    }
}

#[test]
fn new_leader_waits_to_learn_which_voters_answer() {
    let adding = || Autopilot::new(AutopilotRules { adds_servers: true, replaces_after: None });
    let mut cluster = ClusterSetup::of(3).with_short_timeouts().start();
    cluster.partition(&[3]);
    cluster.elect(1);
    assert_eq!(run_polling_autopilot(&mut cluster, &mut adding(), 60), None, "voters 1 and 2 are no majority of four");
    cluster.heal();
    let change = run_polling_autopilot(&mut cluster, &mut adding(), 60).expect("all are there");
    assert_eq!(change.voters, [1, 2, 3, 9].map(node).into());
}
