//! A further run for every fourth seed of `--actors`, with the same faults: each server sends numbered calls to its address, many at a time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use actix::Message;
use raft_actor::handle::{Ask, Call};
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor::prelude::*;
use raft_simulator::{Failure, Report, Request, SimClient, SimCluster, SimRng};
use serde::{Deserialize, Serialize};

use super::run_config::RunConfig;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Chat {
    /// The number of each sender's last line.
    last: BTreeMap<u64, u64>,
    /// The first line that came late or twice. Its sender may be gone by then.
    disorder: Option<String>,
}

/// Returns the number of the sender's previous line, and whether the group's revision keeps a backlog in order.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "(u64, bool)")]
struct Line {
    sender: u64,
    number: u64,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Result<u64, String>")]
struct LastOf(u64);

/// The sender for the simulator's own clients, which use no address.
const UNORDERED: u64 = 0;

impl Update<Line> for Chat {
    fn update(&mut self, Line { sender, number }: Line, ctx: &mut ApplyContext<'_>) -> (u64, bool) {
        let previous = self.last.insert(sender, number).unwrap_or(0);
        if number <= previous && sender != UNORDERED {
            self.disorder.get_or_insert(format!("call {number} of sender {sender} is applied after call {previous}"));
        }
        (previous, ctx.revision() >= raft_actor::revision::ORDERED_CALLS)
    }
}

impl Answer<LastOf> for Chat {
    fn answer(&self, LastOf(sender): LastOf, _: &QueryContext) -> Result<u64, String> {
        self.disorder.clone().map_or(Ok(self.last.get(&sender).copied().unwrap_or(0)), Err)
    }
}

replicated_actor!(Chat { commands { line: Line } queries { last_of: LastOf } });

#[derive(Default)]
struct Counts {
    senders: AtomicU64,
    /// The requests of the simulator's own clients. The senders stop when these do.
    requests: AtomicU64,
}

/// Runs the cluster of this seed. If `traced`, every event goes to standard output.
///
/// # Errors
/// If a check fails.
pub fn run(run: &RunConfig, traced: bool) -> Result<Report, Box<Failure>> {
    let counts = Arc::new(Counts::default());
    let seed = run.seed;
    let shared = Arc::clone(&counts);
    // Each server sends, so the work grows with the square of their number. More groups and tiny chunks would only add time.
    let cluster =
        run.configure(SimCluster::<Chat>::of(run.nodes.min(5))).groups(1).clients(1).snapshot_message_bytes_max(4_000);
    let cluster = cluster.server_task(move |raft| send_lines(raft, Arc::clone(&shared), seed));
    if traced { cluster.traced() } else { cluster }.run(seed, move |_: usize, chance: &mut SimRng| {
        let number = counts.requests.fetch_add(1, Ordering::Relaxed);
        match chance.happens(500_000) {
            true => Request::Write(Chat::wrap_command(Line { sender: UNORDERED, number })),
            false => Request::Read(Chat::wrap_query(LastOf(UNORDERED))),
        }
    })
}

async fn send_lines(raft: SimClient<Chat>, counts: Arc<Counts>, seed: u64) -> Result<(), String> {
    let sender = counts.senders.fetch_add(1, Ordering::Relaxed) + 1;
    let calls = raft.call_recipient::<Line>();
    let queries = raft.ask_recipient::<LastOf>();
    // `possible`: the lines that can be the last applied one, according to the outcomes.
    let mut chance = SimRng::new(seed ^ (sender << 32));
    let mut number = 0;
    let mut possible = vec![0];
    let mut takes_backlog = true;
    loop {
        let requests = counts.requests.load(Ordering::Relaxed);
        raft.sleep(Duration::from_millis(*chance.pick(&[20, 300, 1_000]))).await;
        if counts.requests.load(Ordering::Relaxed) == requests {
            continue;
        }
        let mut sent = Vec::new();
        for _ in 0..if takes_backlog { chance.between(1..=12) } else { 1 } {
            raft.sleep(Duration::from_millis(*chance.pick(&[0, 0, 1, 5, 40]))).await;
            number += 1;
            sent.push((number, calls.send(Call(Line { sender, number }))));
        }
        let last = queries.send(Ask(LastOf(sender)));
        for (number, outcome) in sent {
            match outcome.await {
                Ok(Ok((previous, is_ordered))) if possible.contains(&previous) => {
                    possible = vec![number];
                    takes_backlog = is_ordered;
                }
                Ok(Ok((previous, _))) => {
                    return Err(format!("call {number} follows call {previous}, and none of {possible:?}"));
                }
                Ok(Err(error)) if !error.maybe_applied() => {}
                Ok(Err(_)) | Err(_) => possible.push(number),
            }
        }
        if let Ok(Ok(last)) = last.await
            && !possible.contains(&last.clone()?)
        {
            return Err(format!("a query after call {number} sees {last:?}, and none of {possible:?}"));
        }
    }
}
