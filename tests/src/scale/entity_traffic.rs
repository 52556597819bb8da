//! Simulates clusters of entities with the same load on each host, and prints the traffic of the busiest one.

use std::io::{self, Write};
use std::time::Duration;

use actix::Message;
use raft_actor_entities::prelude::*;
use raft_actor_entities::sim::{CheckResult, EntityWorkload, SimCaller, SimEntityCluster, Traffic};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::options::{EntitiesOptions, Options};

const MEASURED_SECONDS: u64 = 2;
const CALLS_PER_CLIENT_AND_SECOND: u64 = 4;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Page {
    visits: u64,
}

/// Counts a visit, and another one for the page with this key.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
struct Visit(Option<String>);

impl Update<Visit> for Page {
    fn update(&mut self, Visit(next): Visit, ctx: &mut ApplyContext<'_>) -> u64 {
        if let Some(next) = next {
            ctx.send::<Self>(next, Visit(None));
        }
        self.visits += 1;
        self.visits
    }
}

replicated_actor!(Page { commands { visit: Visit } });
entities!(Site { page: Page });

struct Visitors {
    sending_percent: u64,
}

impl EntityWorkload<Site> for Visitors {
    async fn request(&self, caller: &SimCaller<Site>) -> CheckResult {
        let key = || caller.between(1_000_000..=1_999_999).to_string();
        let visit = Visit((caller.between(1..=100) <= self.sending_percent).then(key));
        // A slow call fails the run, because it would lower the load.
        caller.with_timeout(Duration::from_millis(50)).entity::<Page>(key()).call(visit).await?;
        Ok(())
    }
}

/// Returns the most messages and the most bytes that any host sends and receives in a second.
fn measure(load: &EntitiesOptions, hosts: u64, seed: u64) -> io::Result<[u64; 2]> {
    let traffic = SimEntityCluster::of(hosts, EntityOptions::new((hosts * load.shards_per_host) as u32))
        .clients(load.calls_per_s.div_ceil(CALLS_PER_CLIENT_AND_SECOND) as usize)
        .measure_traffic(
            seed,
            Duration::from_secs(MEASURED_SECONDS),
            Visitors { sending_percent: load.sending_percent },
        )
        .map_err(io::Error::other)?;
    let most = |of: fn(&Traffic) -> u64| traffic.iter().map(of).max().unwrap_or(0) / MEASURED_SECONDS;
    Ok([most(|host| host.messages), most(|host| host.bytes)])
}

pub(super) fn print(load: &EntitiesOptions, options: &Options, out: &mut dyn Write) -> io::Result<()> {
    if options.plot.is_some() {
        return Err(io::Error::other("there is no plot for entities; leave out --plot"));
    }
    if !options.json {
        writeln!(out, "sent and received by the busiest host, and the ratio to the first row")?;
        writeln!(out, "hosts  messages/s  ratio     bytes/s  ratio")?;
    }
    let mut first = None;
    for &hosts in &load.hosts {
        let row @ [messages, bytes] = measure(load, hosts, options.seed)?;
        let first = *first.get_or_insert(row);
        let [messages_ratio, bytes_ratio] = [0, 1].map(|at| row[at] as f64 / first[at] as f64);
        if options.json {
            let row = json!({
                "hosts": hosts, "messages_per_s": messages, "bytes_per_s": bytes,
                "messages_ratio": messages_ratio, "bytes_ratio": bytes_ratio,
            });
            writeln!(out, "{row}")?;
        } else {
            writeln!(out, "{hosts:>5} {messages:>11} {messages_ratio:>6.2} {bytes:>11} {bytes_ratio:>6.2}")?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn twice_the_hosts_add_little_traffic_to_each() {
        let load = EntitiesOptions { hosts: Vec::new(), shards_per_host: 2, calls_per_s: 100, sending_percent: 50 };
        let few = measure(&load, 3, 1).unwrap();
        assert!(few[0] > 4 * load.calls_per_s, "each call is replicated: {few:?}");
        if crate::length::is_short_run() {
            return;
        }
        let many = measure(&load, 6, 1).unwrap();
        assert!(few.iter().zip(many).all(|(few, many)| 2 * many <= 3 * few), "{few:?} becomes {many:?}");
    }
}
