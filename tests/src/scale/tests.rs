//! Tests the formulas of `raft-scale`, and compares them with simulations of the production code.

use clap::{CommandFactory as _, Parser as _};

use super::{Deployment, FleetWorkload, Operation, Options, RoundTripTimes, measure, simulate};

/// A table of round-trip times: three locations on a line, and one far away.
const TABLE: &str = "
# Milliseconds.
from,a,b,c,d
a,,10,40,200
b,12,0,30,200
c,40,30,,200
d,200,200,200,
";

fn round_trips() -> RoundTripTimes {
    RoundTripTimes::parse(TABLE).expect("it is valid")
}

#[test]
fn round_trip_table_parses_and_is_near_symmetric() {
    let trips = RoundTripTimes::of_cloud_regions();
    assert_eq!(trips.places().len(), 12);
    assert_eq!(trips.between(trips.place("virginia").unwrap(), trips.place("dublin").unwrap()), 74.0);
    let unknown = trips.place("atlantis").unwrap_err();
    assert!(unknown.contains("known places are virginia, iowa"), "{unknown}");
}

#[test]
fn invalid_table_is_refused_with_the_line() {
    for (table, said) in [
        ("", "first line should be from,PLACE"),
        ("from,a,b\na,0,1", "times from only 1"),
        ("from,a,b\nb,0,1", "line 2: the times from a should come here"),
        ("from,a,b\na,0,x\nb,1,0", "line 2: \"x\" should be a time"),
        ("from,a,b\na,0,-1\nb,1,0", "line 2: \"-1\" should be a time"),
        ("from,a,b\na,0,NaN\nb,1,0", "line 2: \"NaN\" should be a time"),
        ("from,a,b\n\na,0\nb,1,0", "line 3: there are 1 times for 2 places"),
        ("from,a\na,0\nb,0", "line 3: there are more lines than places"),
    ] {
        let refused = RoundTripTimes::parse(table).unwrap_err();
        assert!(refused.contains(said), "{table:?}: {refused}");
    }
}

#[test]
fn write_latency_is_client_trip_plus_quorum_trip() {
    let trips = round_trips();
    let members = vec![0, 1, 2];
    let deployment = Deployment { trips: &trips, members: members.clone(), leader: 0 };
    assert_eq!(deployment.majority_ms(), 11.0, "to b and back; both directions were measured");
    assert_eq!(Operation::ALL.map(|operation| deployment.latency_ms(operation, 2)), [51.0, 40.0, 40.0, 0.0]);
    assert_eq!(Operation::ALL.map(|operation| deployment.latency_ms(operation, 3)), [211.0, 211.0, 200.0, 200.0]);
    let four = Deployment { members: vec![0, 1, 2, 3], ..deployment.clone() };
    assert_eq!(four.majority_ms(), 40.0, "a majority of four is three");
    let alone = Deployment { members: vec![0], ..deployment };
    assert_eq!(alone.majority_ms(), 0.0);
    let best = Deployment::with_best_leader(&trips, &members, &[2]).expect("there are members");
    assert_eq!(best.leader, 2, "30 ms to b are less than 40 to a and 11 from there");
}

#[test]
fn latency_of_distant_members_matches_formula() {
    let trips = round_trips();
    let deployment = Deployment { trips: &trips, members: vec![0, 1, 3], leader: 1 };
    let simulated = simulate(&deployment, 1).unwrap_or_else(|failure| panic!("{failure}"));
    for (member, took) in deployment.members.iter().zip(simulated) {
        for (operation, took_ms) in Operation::ALL.into_iter().zip(took) {
            let formula_ms = deployment.latency_ms(operation, *member);
            // Within a place, messages and syncs take less than a millisecond each.
            let is_close = (formula_ms..formula_ms + 4.0).contains(&took_ms);
            assert!(is_close, "{operation:?} in {member}: {took_ms} ms instead of {formula_ms}");
        }
    }
}

#[test]
fn group_messages_and_syncs_match_formula() {
    let fleet = FleetWorkload { hosts: 3, groups: 8, members: 3, busy: 8, writes_per_s: 2.0 };
    let measured = measure(&fleet, 1).unwrap_or_else(|failure| panic!("{failure}"));
    let idle = FleetWorkload { busy: 0, ..fleet };
    for (formula, simulated) in [
        (idle.messages_per_s(), measured.idle_messages_per_s),
        (fleet.messages_per_s(), measured.messages_per_s),
        (fleet.syncs_per_s(), measured.syncs_per_s),
    ] {
        assert!((simulated / formula - 1.0).abs() < 0.1, "{simulated} each second instead of {formula}");
    }
}

#[test]
fn command_line_definition_is_valid() {
    Options::command().debug_assert();
    Options::try_parse_from(["raft-scale", "regions", "--members", "a,b", "--members", "c", "--json"]).unwrap();
}
