//! Tests of the rules for builds, and the values that they share.

mod adoptions;
mod charges;
mod formats;
mod migrations;
mod plans;
mod quiet;
mod standbys;
mod unverified;

use raft_actor_core::{LogIndex, NodeId};

use super::*;

const OLD: u64 = 0xa;
const NEW: u64 = 0xb;
const THIRD: u64 = 0xc;

fn at(index: u64) -> LogIndex {
    LogIndex::new(index)
}

fn build(executable: u64) -> BuildId {
    BuildId { executable, architecture: "x86".to_owned(), ..BuildId::default() }
}

fn named(executable: u64, architecture: &str, release: &str) -> BuildId {
    BuildId { executable, architecture: architecture.to_owned(), release: Some(release.to_owned()), schema: 0 }
}

fn release(executable: u64) -> Release {
    Release::of(&build(executable), [])
}

/// Returns the charge after a switch at entry 2.
fn charge(executable: u64) -> Charge {
    Switch::to(release(executable)).charge_at(at(2))
}

fn serving(executable: u64) -> Report {
    Report { build: build(executable), is_wanted: true, pause_ms_max: 4_000, charge: charge(OLD), ..Report::default() }
}

/// Returns the report of a standby that has passed its trial, and whose snapshot ends at this entry.
fn standby(executable: u64, reached: u64) -> Report {
    standby_with(executable, StandbyReport { reached: at(reached), ..passed() })
}

fn passed() -> StandbyReport {
    StandbyReport { reached: at(5), trial: Trial::Passed, ..StandbyReport::default() }
}

fn standby_with(executable: u64, standby: StandbyReport) -> Report {
    Report { snapshot: standby.reached, duty: Duty::Standby(standby), ..serving(executable) }
}

/// Returns a group of voters, whose ids begin with 1.
fn group<'a>(charge: &'a Charge, reports: &'a [Report]) -> Group<'a> {
    let members = (1..).zip(reports).map(|(id, report)| Member {
        id: NodeId::new(id),
        is_voter: true,
        report: Some(report),
        holds_switch: report.holds_switch,
    });
    Group { members: members.collect(), charge }
}

#[test]
fn leader_with_a_staying_majority_goes_on_and_lets_members_stop() {
    for (staying, voters) in [(2, 3), (3, 4), (3, 5)] {
        let rule = stop_rule(true, staying, voters, false);
        assert_eq!(rule, StopRule { holds_commands: false, lets_members_stop: true }, "{staying} of {voters}");
    }
}

#[test]
fn needed_member_stops_only_when_the_log_is_committed() {
    for (goes_on, staying, voters) in [(true, 1, 2), (true, 1, 3), (true, 2, 4), (false, 2, 3), (false, 0, 1)] {
        for is_committed in [false, true] {
            let rule = stop_rule(goes_on, staying, voters, is_committed);
            assert_eq!(
                rule,
                StopRule { holds_commands: true, lets_members_stop: is_committed },
                "{staying} of {voters}"
            );
        }
    }
}
