//! The time that state machines see, across restarts and changes of the leader in an idle group.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor::consensus::{NodeId, Settings};
use raft_actor::{ApplyContext, QueryContext, StateMachine};
use raft_simulator::{
    EndedRequest, Faults, Outcome, Request, Sim, SimCluster, SimRng, StartedRequest, Violation, Workload,
};
use raft_tests::length::scaled;
use serde::{Deserialize, Serialize};

use crate::support::{ScriptResult, ms, settings};

/// Responds with the log time. Its alarm never rings.
#[derive(Clone, Default, Serialize, Deserialize)]
struct LogTimeMachine {}

impl StateMachine for LogTimeMachine {
    type Command = ();
    type Response = Duration;
    type Query = ();
    type Answer = ();

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, (): ()) -> Duration {
        ctx.time()
    }

    fn query(&self, (): ()) {}

    fn alarm(&self, _: &QueryContext) -> Option<(Duration, ())> {
        Some((Duration::from_secs(86_400), ()))
    }
}

fn log_time(sim: &mut Sim<LogTimeMachine>) -> Result<Duration, Violation> {
    let leader = sim.await_leader()?;
    sim.run_for(ms(1))?;
    let ticket = sim.write(leader, ()).expect("the leader runs");
    sim.expect("the write ends", |sim| sim.is_done(ticket))?;
    let Some(Outcome::Applied(time)) = sim.outcome(ticket) else { panic!("the write is not applied") };
    Ok(*time)
}

/// Requires that log time loses at most `loss_max` of 170 idle seconds and of `script`, with and without quiescence.
/// The simulator itself checks that it gains nothing.
fn assert_log_time_loss(nodes: u64, loss_max: Duration, script: fn(&mut Sim<LogTimeMachine>) -> ScriptResult) {
    for rest_after_ms in [0, 100] {
        let cluster = SimCluster::<LogTimeMachine>::of(nodes).settings(Settings { rest_after_ms, ..settings() });
        let played = cluster.run_script(7, |sim| {
            let first = log_time(sim)?;
            let began = sim.now();
            sim.run_for(ms(170_000))?;
            script(sim)?;
            let counted = log_time(sim)? - first;
            let passed = sim.now() - began;
            sim.require(counted + loss_max >= passed, &format!("{counted:?} is most of {passed:?}"))
        });
        played.unwrap_or_else(|failure| panic!("{failure}"));
    }
}

fn restart_all(sim: &mut Sim<LogTimeMachine>) {
    sim.ids().into_iter().for_each(|id| sim.crash(id));
    sim.ids().into_iter().for_each(|id| sim.start(id));
}

#[test]
fn rolling_restart_keeps_the_idle_time() {
    assert_log_time_loss(3, ms(3_000), |sim| {
        sim.ids().into_iter().try_for_each(|id| {
            sim.crash(id);
            sim.start(id);
            sim.run_for(ms(3_000))
        })
    });
}

#[test]
fn restart_of_all_members_keeps_recorded_idle_time() {
    assert_log_time_loss(3, ms(60_000), |sim| {
        restart_all(sim);
        Ok(())
    });
}

#[test]
fn single_member_records_idle_time_when_it_shuts_down() {
    assert_log_time_loss(1, ms(2_000), |sim| {
        sim.shut_down(1);
        sim.expect("it has stopped", |sim| !sim.is_up(1))
    });
}

/// The leader is the last one to shut down, or all get the signal at once. Without the records, 40 s would be lost.
#[test]
fn frequent_clean_restarts_of_all_members_keep_the_time() {
    for (nodes, is_one_by_one) in [(1, true), (3, true), (3, false)] {
        let played = SimCluster::<LogTimeMachine>::of(nodes).settings(settings()).run_script(7, |sim| {
            let first = log_time(sim)?;
            for _ in 0..8 {
                let leader = sim.await_leader()?;
                let mut ids = sim.ids();
                sim.run_for(ms(5_000))?;
                ids.sort_by_key(|id| *id == leader);
                let mut stopped: Vec<NodeId> = Vec::new();
                for together in ids.chunks(if is_one_by_one { 1 } else { 3 }) {
                    together.iter().for_each(|id| assert!(sim.shut_down(*id)));
                    sim.expect("they have stopped", |sim| {
                        // The simulated supervisor would start them again.
                        stopped.iter().for_each(|id| sim.crash(*id));
                        stopped = ids.iter().copied().filter(|id| !sim.is_up(*id)).collect();
                        together.iter().all(|id| stopped.contains(id))
                    })?;
                }
                // The old leader is late, so that the others elect one of themselves.
                ids.iter().filter(|id| **id != leader).for_each(|id| sim.start(*id));
                sim.expect("another server leads", |sim| {
                    sim.crash(leader);
                    nodes == 1 || sim.leader().is_some()
                })?;
                sim.start(leader);
            }
            let counted = log_time(sim)? - first;
            sim.require(counted >= ms(39_900), &format!("{counted:?} includes the 40 s in which there was a leader"))
        });
        played.unwrap_or_else(|failure| panic!("{failure}"));
    }
}

/// The follower has counted the whole idle time, and the last leader only the recorded part.
#[test]
fn log_time_does_not_jump_after_slow_leader_dies() {
    assert_log_time_loss(3, ms(60_000), |sim| {
        let leader = sim.await_leader()?;
        let follower = leader.get() % 3 + 1;
        let restarted = [leader.get(), (leader.get() + 1) % 3 + 1];
        sim.isolate(follower);
        restarted.into_iter().for_each(|id| sim.crash(id));
        restarted.into_iter().for_each(|id| sim.start(id));
        log_time(sim)?;
        let leader = sim.await_leader()?;
        sim.crash(leader);
        sim.heal_network();
        Ok(())
    });
}

/// Gives the log time to commands and to queries.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Stopwatch {}

impl StateMachine for Stopwatch {
    type Command = ();
    type Response = Duration;
    type Query = ();
    type Answer = Duration;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, (): ()) -> Duration {
        ctx.time()
    }

    fn query(&self, (): ()) -> Duration {
        Duration::ZERO
    }

    fn query_at(&self, ctx: &QueryContext, (): ()) -> Duration {
        ctx.time()
    }

    fn queries_read_time() -> bool {
        true
    }
}

/// After its first write, only reads until the time has moved on by a second, and then writes now and then. No request may get an earlier time
/// than one that ended before it began.
#[derive(Default)]
struct TimeReaders {
    first: Option<Duration>,
    /// By how much the time had moved on when that second was over.
    moved: Option<Duration>,
    latest: Duration,
    latest_at_call: BTreeMap<u64, Duration>,
}

impl Workload<Stopwatch> for TimeReaders {
    fn next(&mut self, _: usize, chance: &mut SimRng) -> Request<(), ()> {
        let writes = self.first.is_none() || (self.moved.is_some() && chance.happens(50_000));
        if writes { Request::Write(()) } else { Request::Read(()) }
    }

    fn called(&mut self, call: &StartedRequest<'_, Stopwatch>) {
        self.latest_at_call.insert(call.request, self.latest);
    }

    fn returned(&mut self, ended: &EndedRequest<'_, Stopwatch>) -> Result<(), String> {
        let before = self.latest_at_call.remove(&ended.request).unwrap_or_default();
        let (Outcome::Applied(time) | Outcome::Answered(time)) = ended.outcome else { return Ok(()) };
        let passed = time.saturating_sub(*self.first.get_or_insert(*time));
        if passed >= ms(1_000) {
            self.moved.get_or_insert(passed);
        }
        self.latest = self.latest.max(*time);
        if *time < before { Err(format!("the time went back from {before:?} to {time:?}")) } else { Ok(()) }
    }

    fn finished(&mut self) -> Result<(), String> {
        // An idle leader records the time after a minute anyway.
        match self.moved {
            Some(moved) if moved < ms(50_000) => Ok(()),
            moved => Err(format!("the reads have not moved the time on: {moved:?}")),
        }
    }
}

#[test]
fn time_of_queries_moves_on_without_writes_and_never_back_amid_faults() {
    for seed in 0..scaled(20).max(2) {
        let cluster = SimCluster::<Stopwatch>::of(3 + seed % 2 * 2).faults(Faults::all()).fault_duration(ms(20_000));
        cluster.run(seed, TimeReaders::default()).unwrap_or_else(|failure| panic!("{failure}"));
    }
}
