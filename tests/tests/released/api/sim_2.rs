//! Uses the public items of `raft_transport::sim`: part 2, from `Kind` to `Seen`.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::io::Write;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::StateMachine;
use raft_actor::consensus::notation::Moment;
use raft_actor::consensus::{Effect, GroupId, LogIndex, LogPosition, NodeId, Role, Settings, Term, Time};
use raft_actor::envelope::Envelope;
use raft_actor::log_storage::disk::Disk;
use raft_transport::sim::checker::{Situations, Verdict, Violation};
use raft_transport::sim::oracle::{Applied, Fate, Kind, Oracle};
use raft_transport::sim::replay::Replay;
use raft_transport::sim::trace::{Event, Trace, Travel};
use raft_transport::sim::words::Words;
use raft_transport::sim::{
    Chance, Failure, Fault, FaultFamily, FaultKind, Faults, Outcome, Report, Request, Seen, Sim, SimCluster, Tally,
    UnknownFault,
};

use super::{Clients, Machine, any, iterator, take};

fn compile_check_of_kind() {
    match any::<Kind>() {
        Kind::Write => {}
        Kind::Read => {}
        Kind::LocalRead(a) => take::<(NodeId,)>((a,)),
    }
    take::<[Kind; 3]>([Kind::Write, Kind::Read, Kind::LocalRead(any::<NodeId>())]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Kind>();
}

fn compile_check_of_fate() {
    match any::<Fate>() {
        Fate::Done { index, answer } => take::<(LogIndex, u64)>((index, answer)),
        Fate::Failed => {}
        Fate::Unknown => {}
    }
    take::<[Fate; 3]>([Fate::Done { index: any::<LogIndex>(), answer: any::<u64>() }, Fate::Failed, Fate::Unknown]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Fate>();
}

fn compile_check_of_applied() {
    let Applied { request, position, response, .. } = any::<Applied>();
    let _: (u64, LogPosition, u64) = (request, position, response);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Applied>();
}

fn compile_check_of_oracle() {
    Oracle::called(any::<&mut Oracle>(), any::<u64>(), any::<u64>(), any::<Kind>());
    Oracle::started(any::<&mut Oracle>(), any::<NodeId>());
    let _: Verdict = Oracle::applied(
        any::<&mut Oracle>(),
        any::<NodeId>(),
        any::<LogIndex>(),
        any::<LogPosition>(),
        any::<u64>(),
        any::<u64>(),
    );
    let _: Verdict = Oracle::returned(any::<&mut Oracle>(), any::<u64>(), any::<u64>(), any::<Fate>());
    let _: Verdict = Oracle::has_failed_so_far(any::<&Oracle>(), any::<u64>());
    let _: Verdict = Oracle::finish(any::<&Oracle>(), any::<Vec<(NodeId, LogIndex)>>());
    let _: LogIndex = Oracle::end(any::<&Oracle>());
    iterator::<&Applied>(Oracle::commands_after(any::<&Oracle>(), any::<LogIndex>()));
    fn is<T: Default + Send + Sync + Debug>() {}
    is::<Oracle>();
}

fn compile_check_of_replay() {
    let _: Replay<Machine> = Replay::<Machine>::new(any::<fn() -> Machine>());
    Replay::<Machine>::called(
        any::<&mut Replay<Machine>>(),
        any::<u64>(),
        any::<&Request<<Machine as StateMachine>::Command, <Machine as StateMachine>::Query>>(),
    );
    let _: Verdict = Replay::<Machine>::follow(any::<&mut Replay<Machine>>(), any::<&Oracle>(), any::<&Words>());
    let _: Verdict = Replay::<Machine>::answered(
        any::<&mut Replay<Machine>>(),
        any::<u64>(),
        any::<LogIndex>(),
        any::<&<Machine as StateMachine>::Answer>(),
    );
    Replay::<Machine>::unanswered(any::<&mut Replay<Machine>>(), any::<u64>(), any::<bool>());
    let _: Verdict = Replay::<Machine>::finish(
        any::<&Replay<Machine>>(),
        any::<&Oracle>(),
        any::<&BTreeMap<LogIndex, (NodeId, u64)>>(),
    );
    fn is<T: Send + Sync + Debug>() {}
    is::<Replay<Machine>>();
}

fn compile_check_of_event() {
    match any::<Event>() {
        Event::Effect { before, after, effect } => take::<(Moment, Moment, Effect)>((before, after, effect)),
        Event::Commits { after, from } => take::<(Moment, LogIndex)>((after, from)),
        Event::Applies { node, position, response } => take::<(NodeId, LogPosition, u64)>((node, position, response)),
        Event::Travels { how, envelope } => take::<(Travel, Envelope)>((how, envelope)),
        Event::Note { node, what, number } => take::<(Option<NodeId>, &str, u64)>((node, what, number)),
    }
    take::<[Event; 5]>([
        Event::Effect { before: any::<Moment>(), after: any::<Moment>(), effect: any::<Effect>() },
        Event::Commits { after: any::<Moment>(), from: any::<LogIndex>() },
        Event::Applies { node: any::<NodeId>(), position: any::<LogPosition>(), response: any::<u64>() },
        Event::Travels { how: any::<Travel>(), envelope: any::<Envelope>() },
        Event::Note { node: any::<Option<NodeId>>(), what: any::<&str>(), number: any::<u64>() },
    ]);
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<Event>();
}

fn compile_check_of_travel() {
    match any::<Travel>() {
        Travel::Leaves => {}
        Travel::Arrives => {}
        Travel::IsLost => {}
    }
    take::<[Travel; 3]>([Travel::Leaves, Travel::Arrives, Travel::IsLost]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Travel>();
}

fn compile_check_of_trace() {
    let _: Trace = Trace::keeping(any::<usize>());
    Trace::about(any::<&mut Trace>(), any::<GroupId>());
    Trace::write_to(any::<&mut Trace>(), any::<Box<dyn Write + Send>>());
    let _: u64 = Trace::events(any::<&Trace>());
    let _: u64 = Trace::hash(any::<&Trace>());
    iterator::<String>(Trace::latest(any::<&Trace>()));
    Trace::step(any::<&mut Trace>(), any::<Time>(), any::<Moment>(), any::<Moment>(), any::<&[Effect]>());
    Trace::travels(any::<&mut Trace>(), any::<Time>(), any::<Travel>(), any::<&Envelope>());
    Trace::applies(any::<&mut Trace>(), any::<Time>(), any::<NodeId>(), any::<LogPosition>(), any::<u64>());
    Trace::note(any::<&mut Trace>(), any::<Time>(), any::<Option<NodeId>>(), any::<&str>(), any::<u64>());
    fn is<T: Send + Debug>() {}
    is::<Trace>();
}

fn compile_check_of_line() {
    let _: Option<String> = raft_transport::sim::trace::line(any::<Time>(), any::<&Event>());
}

fn compile_check_of_words() {
    fn is<T: Default + Send + Sync + Debug>() {}
    is::<Words>();
}

fn compile_check_of_chance() {
    let _: Chance = Chance::new(any::<u64>());
    let _: u64 = Chance::number(any::<&mut Chance>());
    let _: u64 = Chance::between(any::<&mut Chance>(), any::<RangeInclusive<u64>>());
    let _: bool = Chance::happens(any::<&mut Chance>(), any::<u32>());
    let _: &u64 = Chance::pick(any::<&mut Chance>(), any::<&[u64]>());
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<Chance>();
}

fn compile_check_of_outcome() {
    match any::<Outcome<Machine, Machine>>() {
        Outcome::Applied(a) => take::<(Machine,)>((a,)),
        Outcome::Answered(a) => take::<(Machine,)>((a,)),
        Outcome::Failed => {}
        Outcome::Unknown => {}
    }
    take::<[Outcome<Machine, Machine>; 4]>([
        Outcome::Applied(any::<Machine>()),
        Outcome::Answered(any::<Machine>()),
        Outcome::Failed,
        Outcome::Unknown,
    ]);
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Outcome<Machine, Machine>>();
}

fn compile_check_of_request() {
    match any::<Request<Machine, Machine>>() {
        Request::Write(a) => take::<(Machine,)>((a,)),
        Request::Read(a) => take::<(Machine,)>((a,)),
        Request::ReadLease(a) => take::<(Machine,)>((a,)),
        Request::ReadLocal(a) => take::<(Machine,)>((a,)),
    }
    take::<[Request<Machine, Machine>; 4]>([
        Request::Write(any::<Machine>()),
        Request::Read(any::<Machine>()),
        Request::ReadLease(any::<Machine>()),
        Request::ReadLocal(any::<Machine>()),
    ]);
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Request<Machine, Machine>>();
}

fn compile_check_of_failure() {
    let it: Failure = Failure {
        seed: any::<u64>(),
        at: any::<Duration>(),
        violation: any::<Violation>(),
        faults: any::<Vec<Fault>>(),
        trace: any::<Vec<String>>(),
        report: any::<Report>(),
    };
    let Failure { seed: _, at: _, violation: _, faults: _, trace: _, report: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Error + Debug + Display>() {}
    is::<Failure>();
}

fn compile_check_of_report() {
    let it: Report = Report {
        seed: any::<u64>(),
        lasted: any::<Duration>(),
        events: any::<u64>(),
        steps: any::<u64>(),
        acked_writes: any::<u64>(),
        answered_reads: any::<u64>(),
        tally: any::<Tally>(),
        situations: any::<Situations>(),
        hash: any::<u64>(),
    };
    let Report {
        seed: _,
        lasted: _,
        events: _,
        steps: _,
        acked_writes: _,
        answered_reads: _,
        tally: _,
        situations: _,
        hash: _,
    } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Report>();
}

fn compile_check_of_sim_cluster() {
    let _: SimCluster<Machine> = SimCluster::<Machine>::of(any::<u64>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::with(any::<u64>(), any::<fn() -> Machine>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::on_disk(any::<u64>(), any::<fn(Arc<dyn Disk>) -> Machine>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::work_takes_no_time(any::<SimCluster<Machine>>(), any::<bool>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::groups(any::<SimCluster<Machine>>(), any::<u64>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::clients(any::<SimCluster<Machine>>(), any::<usize>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::joiners(any::<SimCluster<Machine>>(), any::<u64>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::faults(any::<SimCluster<Machine>>(), any::<Faults>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::only_faults(any::<SimCluster<Machine>>(), any::<Vec<usize>>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::lasting(any::<SimCluster<Machine>>(), any::<Duration>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::settings(any::<SimCluster<Machine>>(), any::<Settings>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::lease_reads(any::<SimCluster<Machine>>(), any::<u8>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::compare_states(any::<SimCluster<Machine>>(), any::<bool>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::traced(any::<SimCluster<Machine>>());
    let _: Vec<Fault> = SimCluster::<Machine>::planned(any::<&SimCluster<Machine>>(), any::<u64>());
    let _: Result<Report, Box<Failure>> =
        SimCluster::<Machine>::run(any::<&SimCluster<Machine>>(), any::<u64>(), any::<Clients>());
    let _: Result<Report, Box<Failure>> = SimCluster::<Machine>::direct(
        any::<&SimCluster<Machine>>(),
        any::<u64>(),
        any::<fn(&mut Sim<Machine>) -> Result<(), Violation>>(),
    );
    fn is<T: Send + Sync>() {}
    is::<SimCluster<Machine>>();
}

fn compile_check_of_fault() {
    let Fault { number, kind, at_us, duration_us, .. } = any::<Fault>();
    let _: (usize, FaultKind, u64, u64) = (number, kind, at_us, duration_us);
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug + Display>() {}
    is::<Fault>();
}

fn compile_check_of_fault_family() {
    match any::<FaultFamily>() {
        FaultFamily::Network => {}
        FaultFamily::Disk => {}
        FaultFamily::Crash => {}
        FaultFamily::Clock => {}
        FaultFamily::Membership => {}
        FaultFamily::Leadership => {}
        _ => {}
    }
    take::<[FaultFamily; 6]>([
        FaultFamily::Network,
        FaultFamily::Disk,
        FaultFamily::Crash,
        FaultFamily::Clock,
        FaultFamily::Membership,
        FaultFamily::Leadership,
    ]);
    fn is<T: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Debug + Hash>() {}
    is::<FaultFamily>();
}

fn compile_check_of_fault_kind() {
    match any::<FaultKind>() {
        FaultKind::Loss => {}
        FaultKind::Repetition => {}
        FaultKind::Delay => {}
        FaultKind::Reordering => {}
        FaultKind::Partition => {}
        FaultKind::OneWayPartition => {}
        FaultKind::Bridge => {}
        FaultKind::LeaderIsolation => {}
        FaultKind::Crash => {}
        FaultKind::PowerLoss => {}
        FaultKind::RestartStorm => {}
        FaultKind::Pause => {}
        FaultKind::SlowMachine => {}
        FaultKind::RetryStorm => {}
        FaultKind::FailedSync => {}
        FaultKind::StalledSync => {}
        FaultKind::FailedRead => {}
        FaultKind::SlowDisk => {}
        FaultKind::FullDisk => {}
        FaultKind::BitFlip => {}
        FaultKind::WipedDisk => {}
        FaultKind::ClockJump => {}
        FaultKind::ClockDrift => {}
        FaultKind::MembershipChange => {}
        FaultKind::LeadershipTransfer => {}
        FaultKind::CleanShutdown => {}
        _ => {}
    }
    take::<[FaultKind; 26]>([
        FaultKind::Loss,
        FaultKind::Repetition,
        FaultKind::Delay,
        FaultKind::Reordering,
        FaultKind::Partition,
        FaultKind::OneWayPartition,
        FaultKind::Bridge,
        FaultKind::LeaderIsolation,
        FaultKind::Crash,
        FaultKind::PowerLoss,
        FaultKind::RestartStorm,
        FaultKind::Pause,
        FaultKind::SlowMachine,
        FaultKind::RetryStorm,
        FaultKind::FailedSync,
        FaultKind::StalledSync,
        FaultKind::FailedRead,
        FaultKind::SlowDisk,
        FaultKind::FullDisk,
        FaultKind::BitFlip,
        FaultKind::WipedDisk,
        FaultKind::ClockJump,
        FaultKind::ClockDrift,
        FaultKind::MembershipChange,
        FaultKind::LeadershipTransfer,
        FaultKind::CleanShutdown,
    ]);
    let _: &[FaultKind] = FaultKind::ALL;
    let _: &str = FaultKind::name(any::<FaultKind>());
    let _: FaultFamily = FaultKind::family(any::<FaultKind>());
    fn is<T: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Debug + Display + Hash>() {}
    is::<FaultKind>();
}

fn compile_check_of_faults() {
    let _: Faults = Faults::none();
    let _: Faults = Faults::all();
    let _: Faults = Faults::lost();
    let _: Faults = Faults::of(any::<Vec<FaultKind>>());
    let _: Faults = Faults::of_families(any::<&[FaultFamily]>());
    let _: Faults = Faults::without(any::<Faults>(), any::<FaultKind>());
    let _: bool = Faults::contains(any::<&Faults>(), any::<FaultKind>());
    let _: bool = Faults::majority_may_be_lost(any::<&Faults>());
    iterator::<FaultKind>(Faults::kinds(any::<&Faults>()));
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug + Display + FromStr>() {}
    is::<Faults>();
}

fn compile_check_of_tally() {
    let Tally {
        messages_cut,
        stops,
        lost_sectors,
        rotten_records,
        rotten_snapshots,
        stops_for_rot,
        snapshots_replaced,
        unbearable_losses,
        standstills,
        groups_begun,
        groups_destroyed,
        group_stops,
        ..
    } = any::<Tally>();
    let _: (u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u64) = (
        messages_cut,
        stops,
        lost_sectors,
        rotten_records,
        rotten_snapshots,
        stops_for_rot,
        snapshots_replaced,
        unbearable_losses,
        standstills,
        groups_begun,
        groups_destroyed,
        group_stops,
    );
    let _: u64 = Tally::of(any::<&Tally>(), any::<FaultKind>());
    iterator::<(FaultKind, u64)>(Tally::faults(any::<&Tally>()));
    Tally::merge(any::<&mut Tally>(), any::<&Tally>());
    fn is<T: Clone + Default + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Tally>();
}

fn compile_check_of_unknown_fault() {
    let it: UnknownFault = UnknownFault { word: any::<String>() };
    let UnknownFault { word: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Error + Debug + Display>() {}
    is::<UnknownFault>();
}

fn compile_check_of_seen() {
    let it: Seen = Seen {
        node: any::<NodeId>(),
        role: any::<Role>(),
        term: any::<Term>(),
        commit: any::<LogIndex>(),
        applied: any::<LogIndex>(),
        last: any::<LogIndex>(),
    };
    let Seen { node: _, role: _, term: _, commit: _, applied: _, last: _ } = it;
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug + Display>() {}
    is::<Seen>();
}
