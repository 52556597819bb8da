//! `raft-bench actors`: how soon waiting reads wake, and what waiters and timers cost writers. Or what the order of an address costs.

use std::cell::Cell;
use std::error::Error;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use clap::Parser;
use futures_util::future::try_join_all;
use raft_actor::handle::Call;
use raft_actor::messages::HandlesCommand;
use raft_actor::prelude::{ApplyContext, QueryContext, RaftClient, RaftHandle, StateMachine, Timers};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::task::{JoinSet, spawn_local};

use super::host_setup::HostSetup;
use super::options::LogStorageKind;

/// Number of samples of each latency, for each of the repetitions.
const SAMPLES_PER_REPEAT: u64 = 50;
const TIMERS_PER_COMMAND: u64 = 10_000;

/// Measures waiting reads and timers, on three nodes in this process with logs in memory, connected by TCP.
#[derive(Debug, Clone, Parser)]
#[command(name = "raft-bench actors", bin_name = "raft-bench actors", version)]
#[command(after_help = "Example:\n  raft-bench actors --clients 256 --waiters 1000 --repeat 9")]
#[non_exhaustive]
pub struct ActorsBench {
    /// Number of clients that write; rows for each number
    #[arg(long, default_value = "1,256", value_delimiter = ',', value_name = "N,N,..", value_parser = clap::value_parser!(u64).range(1..=16_384))]
    pub clients: Vec<u64>,
    /// Number of waiting reads whose answers do not change, spread over the nodes
    #[arg(long, default_value_t = 10_000, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub waiters: u64,
    /// Number of pending timers
    #[arg(long, default_value_t = 1_000_000, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub timers: u64,
    /// Duration of each run
    #[arg(long, default_value_t = 500, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..=60_000))]
    pub run_ms: u64,
    /// Number of pairs of runs, one without and one with the waiters or timers; a row shows the median ratio
    #[arg(long, default_value_t = 9, value_name = "PAIRS", value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub repeat: u64,
    /// Compare ordered calls through raft.addr() with unordered ones through raft.call(), and measure nothing else
    #[arg(long)]
    pub ordered: bool,
    /// Print one JSON object per line
    #[arg(long)]
    pub json: bool,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Machine {
    writes: u64,
    signal: u64,
    timers: Timers<u64>,
    /// When this member has applied the last signal. On the leader, that is the moment of its commit.
    #[serde(skip)]
    signalled_at: Arc<Mutex<Option<Instant>>>,
}

#[derive(Serialize, Deserialize)]
enum Command {
    Write,
    Signal(u64),
    SetTimers(std::ops::Range<u64>),
    Ring,
}

impl StateMachine for Machine {
    type Command = Command;
    type Response = u64;
    /// Asks whether the signal has reached this number.
    type Query = u64;
    type Answer = bool;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, command: Command) -> u64 {
        match command {
            Command::Write => self.writes += 1,
            Command::Signal(signal) => {
                self.signal = signal;
                *self.signalled_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
            }
            Command::SetTimers(keys) => {
                keys.for_each(|key| self.timers.set(key, Duration::from_secs(86_400 + key), ctx))
            }
            Command::Ring => while self.timers.pop_due(ctx).is_some() {},
        }
        self.writes
    }

    fn query(&self, signal: u64) -> bool {
        self.signal >= signal
    }

    fn alarm(&self, _: &QueryContext) -> Option<(Duration, Command)> {
        Some((self.timers.next_deadline()?, Command::Ring))
    }
}

#[derive(actix::Message)]
#[rtype(result = "u64")]
struct Count;

impl HandlesCommand<Count> for Machine {
    fn wrap_command(_: Count) -> Command {
        Command::Write
    }

    fn unwrap_response(writes: u64) -> Option<u64> {
        Some(writes)
    }
}

/// The nodes, with the leader first.
struct Nodes(Vec<(RaftHandle<Machine>, Machine)>);

impl Nodes {
    async fn start() -> Result<Self, Box<dyn Error>> {
        let (_, founders) = HostSetup::three_over_tcp(LogStorageKind::Memory, None)?;
        let mut nodes = Vec::new();
        for host in founders {
            let machine = Machine::default();
            nodes.push((host.start(machine.clone()).await?, machine));
        }
        nodes[0].0.with_timeout(Duration::from_secs(30)).write(Command::Write).await?;
        let leader = nodes[0].0.status().leader_id;
        nodes.sort_by_key(|(node, _)| Some(node.status().node_id) != leader);
        Ok(Self(nodes))
    }

    fn leader(&self) -> &RaftHandle<Machine> {
        &self.0[0].0
    }

    async fn writes_per_second(&self, clients: u64, options: &ActorsBench) -> Result<f64, Box<dyn Error>> {
        let leader = self.leader().clone();
        requests_per_second(clients, options, async move || Ok(leader.write(Command::Write).await?)).await
    }

    /// Returns once all the waiters have their first answer. Dropping the result ends them.
    async fn add_waiters(&self, count: u64) -> JoinSet<()> {
        let mut waiters = JoinSet::new();
        let (alive, mut all_answered) = tokio::sync::mpsc::channel::<()>(1);
        for ((node, _), number) in self.0.iter().cycle().zip(0..count) {
            let mut unanswered = Some(alive.clone());
            let waiter = node.wait_for(u64::MAX - number, move |is_reached| {
                unanswered.take();
                *is_reached
            });
            waiters.spawn_local(async { drop(waiter.await) });
        }
        drop(alive);
        all_answered.recv().await;
        waiters
    }
}

async fn requests_per_second(
    clients: u64,
    options: &ActorsBench,
    request: impl AsyncFn() -> Result<u64, Box<dyn Error>> + Clone + 'static,
) -> Result<f64, Box<dyn Error>> {
    let began = Instant::now();
    let count = std::rc::Rc::new(Cell::new(0_u32));
    let ends = began + Duration::from_millis(options.run_ms);
    let client = |_| {
        let request = request.clone();
        let count = count.clone();
        spawn_local(async move {
            while Instant::now() < ends {
                request().await?;
                count.update(|count| count + 1);
            }
            Ok::<_, Box<dyn Error>>(())
        })
    };
    try_join_all((0..clients).map(client)).await?.into_iter().collect::<Result<(), _>>()?;
    Ok(f64::from(count.get()) / began.elapsed().as_secs_f64())
}

async fn measure_ordered_calls(options: &ActorsBench) -> Result<(), Box<dyn Error>> {
    let nodes = Nodes::start().await?;
    for ((node, _), role) in nodes.0.iter().zip(["leader", "follower"]) {
        for &clients in &options.clients {
            let mut rates = Vec::new();
            let mut ratios = Vec::new();
            for _ in 0..options.repeat {
                let raft = node.clone();
                let addr = node.addr();
                let unordered =
                    requests_per_second(clients, options, async move || Ok(raft.call(Count).await?)).await?;
                let ordered =
                    requests_per_second(clients, options, async move || Ok(addr.send(Call(Count)).await??)).await?;
                rates.push(ordered);
                ratios.push(ordered / unordered);
            }
            let rate = sorted(rates)[ratios.len() / 2].round();
            let ratios = sorted(ratios);
            let min = ratios[0];
            let median = ratios[ratios.len() / 2];
            let max = ratios[ratios.len() - 1];
            let row = json!({
                "measured": "ordered", "at": role, "clients": clients, "ops_per_s": rate, "min": min, "median": median, "max": max,
            });
            let text = format!(
                "{clients} clients at a {role}: {rate} ordered calls/s, {median:.2} of unordered ones ({min:.2} to {max:.2})"
            );
            println!("{}", if options.json { row.to_string() } else { text });
        }
    }
    Ok(())
}

fn sorted(mut values: Vec<f64>) -> Vec<f64> {
    values.sort_by(f64::total_cmp);
    values
}

/// Measures everything, and prints a row for each result. Call it within a `LocalSet`.
///
/// # Errors
/// If a node cannot start, or a request fails.
pub async fn run(options: ActorsBench) -> Result<(), Box<dyn Error>> {
    if options.ordered {
        return measure_ordered_calls(&options).await;
    }
    let plain = Nodes::start().await?;
    let with_timers = Nodes::start().await?;
    measure_wake_ups(&plain, SAMPLES_PER_REPEAT * options.repeat, options.json).await?;
    for first in (0..options.timers).step_by(TIMERS_PER_COMMAND as usize) {
        with_timers.leader().write(Command::SetTimers(first..options.timers.min(first + TIMERS_PER_COMMAND))).await?;
    }
    for &clients in &options.clients {
        let mut of_waiters = Vec::new();
        let mut of_timers = Vec::new();
        for _ in 0..options.repeat {
            let with = with_timers.writes_per_second(clients, &options).await?;
            let without = plain.writes_per_second(clients, &options).await?;
            let mut waiters = plain.add_waiters(options.waiters).await;
            of_waiters.push(plain.writes_per_second(clients, &options).await? / without);
            of_timers.push(with / without);
            if waiters.try_join_next().is_some() {
                return Err(
                    "a waiting read has failed, so the measurement is void; try again on an idle machine".into()
                );
            }
            waiters.shutdown().await;
        }
        for (what, count, ratios) in
            [("waiters", options.waiters, sorted(of_waiters)), ("timers", options.timers, sorted(of_timers))]
        {
            let min = ratios[0];
            let median = ratios[ratios.len() / 2];
            let max = ratios[ratios.len() - 1];
            let row = json!({ "measured": what, "count": count, "clients": clients, "min": min, "median": median, "max": max });
            let text = format!(
                "{clients} clients, {count} {what}: {median:.2} of the writes without them ({min:.2} to {max:.2})"
            );
            println!("{}", if options.json { row.to_string() } else { text });
        }
    }
    Ok(())
}

/// A round trip is measured as a linearizable read at the leader, which asks its followers once.
async fn measure_wake_ups(nodes: &Nodes, count: u64, as_json: bool) -> Result<(), Box<dyn Error>> {
    let mut round_trips = Vec::new();
    let mut wake_ups = Vec::new();
    for signal in 1..=count {
        let waiter = nodes.0[1].0.wait_for(signal, |is_reached| *is_reached);
        let waiter = spawn_local(async { waiter.await.map(|_| Instant::now()) });
        tokio::time::sleep(Duration::from_millis(2)).await;
        let began = Instant::now();
        nodes.leader().read(0).await?;
        round_trips.push(began.elapsed().as_secs_f64() * 1e6);
        tokio::time::sleep(Duration::from_millis(2)).await;
        nodes.leader().write(Command::Signal(signal)).await?;
        let woken_at = waiter.await??;
        let committed_at = *nodes.0[0].1.signalled_at.lock().unwrap_or_else(PoisonError::into_inner);
        wake_ups.extend(committed_at.map(|at| woken_at.saturating_duration_since(at).as_secs_f64() * 1e6));
    }
    let [round_trip, wake_up] = [round_trips, wake_ups].map(|samples| sorted(samples)[count as usize / 2]);
    let row = json!({ "measured": "wake_up", "round_trip_p50_us": round_trip, "wake_up_p50_us": wake_up });
    let text = format!(
        "a waiter on a follower wakes {wake_up:.0} us after the commit; a round trip takes {round_trip:.0} us (medians)"
    );
    println!("{}", if as_json { row.to_string() } else { text });
    Ok(())
}
