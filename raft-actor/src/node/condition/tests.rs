use raft_actor_core::LogIndex;

use super::{Condition, Service, StopProgress};
use crate::builds::{LoadOutcome, StandbyProgress};
use crate::handle::{Fault, FaultCause};

fn entry(cause: FaultCause) -> Fault {
    Fault::new(cause, LogIndex::new(5), "a reason")
}

fn progress() -> StandbyProgress {
    StandbyProgress::new(LoadOutcome::Loaded { dropped: Default::default() }, LogIndex::new(4), false)
}

#[test]
fn standby_serves_only_when_the_member_resumes() {
    let mut service = Service::at_start(Some(progress()), None);
    service.resume();
    assert_eq!(service.standby_progress(), Some(&progress()), "another build is in charge of the new state, too");
    service.take_charge();
    assert!(service.is_standby() && !service.serves());
    assert_eq!(service.standby_progress(), None);
    service.resume();
    assert!(service.serves());
}

#[test]
fn standby_that_halts_before_it_resumes_shows_both() {
    let mut service = Service::at_start(Some(progress()), None);
    service.take_charge();
    service.stop_at(entry(FaultCause::Panicked));
    service.stand_by(progress());
    assert!(service.is_standby() && service.has_fault());
    assert!(!service.may_give_state());
    service.resume();
    assert!(service.is_standby() && !service.has_fault());
}

#[test]
fn halted_member_is_not_resumed_by_the_charge_of_a_snapshot() {
    let mut service = Service::at_start(None, Some(entry(FaultCause::AwaitsRepair)));
    service.take_charge();
    assert!(service.fault_of(FaultCause::AwaitsRepair).is_some());
}

#[test]
fn leader_that_cannot_decode_proposes_only_if_it_needs_no_state() {
    let mut condition = Condition::new(Service::at_start(None, Some(entry(FaultCause::Undecodable))));
    assert!(condition.may_propose(false));
    assert!(!condition.may_propose(true));
    condition.builds.is_on = true;
    assert!(!condition.may_propose(false));
}

#[test]
fn shutdown_keeps_the_announcement() {
    let mut stop = StopProgress::Running;
    stop.begin_shutdown();
    assert!(!stop.is_announced());
    stop.announce();
    stop.begin_shutdown();
    assert_eq!(stop, StopProgress::ShuttingDown { is_announced: true });
}
