//! Uses the public items that f00ddb2 added to `raft_simulator`.

use std::fmt::Debug;
use std::time::Duration;

use raft_actor::Status;
use raft_actor::consensus::{GroupId, LogIndex, LogPosition, NodeId};
use raft_actor::events::Event;
use raft_simulator::checker::{Checker, Durable, Verdict};
use raft_simulator::oracle::Oracle;
use raft_simulator::{Faults, Heard, Sim, SimCluster, Situations, Tally};

use super::{Machine, any};

fn faults_api() {
    let _: Faults = Faults::then_recovery(any::<Faults>());
    let _: bool = Faults::ends_with_a_recovery(any::<&Faults>());
}

fn heard_api() {
    let _: Heard<'_> = Heard::Begins(any::<GroupId>(), any::<&Status>());
    let _: Heard<'_> = Heard::Event(any::<&Event>());
    let _: Heard<'_> = Heard::Gone(any::<NodeId>());
    implements!(Heard<'_>: Copy + Debug + Send + Sync);
}

fn sim_api<A: Into<NodeId>>() {
    Sim::<Machine>::size_disk(any::<&mut Sim<Machine>>(), any::<A>(), any::<Option<u64>>());
    Sim::<Machine>::set_distance(any::<&mut Sim<Machine>>(), any::<A>(), any::<A>(), any::<Duration>());
    let _: u64 = Sim::<Machine>::syncs(any::<&Sim<Machine>>(), any::<A>());
    Sim::<Machine>::install_version(any::<&mut Sim<Machine>>(), any::<A>(), any::<u32>());
}

fn sim_cluster_api<A: Into<Option<Duration>>, B: Fn(Duration, Heard<'_>) + Send + Sync + 'static>() {
    let _: SimCluster<Machine> =
        SimCluster::<Machine>::session_lifetime(any::<SimCluster<Machine>>(), any::<Duration>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::add_nodes(any::<SimCluster<Machine>>(), any::<bool>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::replace_after(any::<SimCluster<Machine>>(), any::<A>());
    let _: SimCluster<Machine> = SimCluster::<Machine>::listener(any::<SimCluster<Machine>>(), any::<B>());
}

fn situations_api() {
    let _: u64 = any::<Situations>().state_ahead_of_recovered_log;
    let _: u64 = any::<Situations>().version_raised;
}

fn tally_api() {
    let _: u64 = any::<Tally>().recoveries;
}

fn checker_api<A: FnOnce() -> u64>() {
    let _: Verdict = Checker::begins_anew(any::<&mut Checker>(), any::<NodeId>(), any::<&dyn Durable>(), any::<bool>());
    let _: Verdict = Checker::begins_anew_with_state(
        any::<&mut Checker>(),
        any::<NodeId>(),
        any::<&dyn Durable>(),
        any::<bool>(),
        any::<LogIndex>(),
    );
    let _: bool = Checker::is_committed(any::<&Checker>(), any::<LogPosition>());
    Checker::answered(any::<&mut Checker>(), any::<LogIndex>(), any::<A>());
}

fn oracle_api<A: Fn(LogPosition) -> bool>() {
    let _: Verdict = Oracle::told_time(any::<&mut Oracle>(), any::<NodeId>(), any::<LogIndex>(), any::<Duration>());
    let _: Duration = Oracle::time_at(any::<&Oracle>(), any::<LogIndex>());
    let _: Verdict = Oracle::told_version(any::<&mut Oracle>(), any::<NodeId>(), any::<LogIndex>(), any::<u32>());
    let _: u32 = Oracle::version_at(any::<&Oracle>(), any::<LogIndex>());
    Oracle::begins_anew(any::<&mut Oracle>(), any::<A>());
}
