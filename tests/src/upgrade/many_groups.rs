//! The upgrade and the rollback of hosts with many groups or with entities, and the replacement of their disks.

use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;

use serde_json::{Value, json};

use super::accounts::{ACCOUNTS, Account, run_client};
use super::build_binaries::Build;
use super::cluster::{Cluster, ClusterError, NODES};
use super::command::Error;
use super::options::{Options, Program};

/// Number of writes that each account must acknowledge between two steps.
const WRITES_BETWEEN: u64 = 2;

/// Runs the trial on a cluster that was started with the build `from`.
pub(super) fn run(
    cluster: &mut Cluster,
    (from, to): (&Build, &Build),
    options: &Options,
    out: &mut dyn Write,
) -> Result<ExitCode, Error> {
    let nodes = cluster.processes.clients.clone();
    let stop = AtomicBool::new(false);
    for node in 0..NODES {
        await_success(cluster, node, "GET", "/health/ready", "")?;
    }
    let accounts: Option<Vec<_>> = ACCOUNTS.map(|number| Account::open(number, options.program, &nodes[0])).collect();
    let accounts = accounts.ok_or_else(|| ClusterError::Late { what: "all accounts are opened".to_owned() })?;
    let mut trial = Trial { cluster, accounts: &accounts, options, out };
    // Only the last upgrade may enable a revision that the old build lacks. These programs have no versions of their own.
    let rounds = (0..options.rounds).flat_map(|_| [(from, to, Some(0)), (to, from, Some(0))]);
    let mut passes = rounds.chain([(from, to, None)]);
    let mut wrong: Vec<String> = thread::scope(|scope| {
        let shares = accounts.chunks(accounts.len().div_ceil(options.clients.into()));
        let clients: Vec<_> = shares.map(|share| scope.spawn(|| run_client(share, &nodes, &stop))).collect();
        // The scope waits for the clients, so they must also stop after a panic.
        let outcome = catch_unwind(AssertUnwindSafe(|| passes.try_for_each(|builds| trial.replace_all(builds))));
        stop.store(true, SeqCst);
        let outcome = outcome.map(|outcome| outcome.map_err(|error| error.to_string()));
        let outcomes = clients.into_iter().map(|client| client.join()).chain([outcome]);
        outcomes.filter_map(|outcome| outcome.unwrap_or_else(|panic| resume_unwind(panic)).err()).collect()
    });
    if wrong.is_empty() {
        wrong.extend(accounts.iter().find_map(|account| nodes.iter().find_map(|node| account.audit(node).err())));
    }
    let writes: u64 = accounts.iter().map(|account| account.acknowledged.load(SeqCst)).sum();
    let unknown: u64 = accounts.iter().map(|account| account.unknown.load(SeqCst)).sum();
    let verdict = match wrong.is_empty() {
        true => "Nothing was lost or applied twice".to_owned(),
        false => format!("wrong: {}", wrong.join("\nwrong: ")),
    };
    trial.print(
        &format!("\n{writes} writes were acknowledged, and {unknown} had an unknown outcome\n{verdict}"),
        &json!({ "from": from.name, "to": to.name, "writes": writes, "unknown": unknown, "violations": wrong }),
    )?;
    Ok(if wrong.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

struct Trial<'a> {
    cluster: &'a mut Cluster,
    accounts: &'a [Account],
    options: &'a Options,
    out: &'a mut dyn Write,
}

impl Trial<'_> {
    /// Restarts all nodes with another build. A node of each build may lose its disk, while the other two nodes run
    /// different builds. The restart that follows shows that the new disk votes, because no write succeeds without it.
    fn replace_all(&mut self, (from, to, version_max): (&Build, &Build, Option<u64>)) -> Result<(), Error> {
        self.cluster.commands_version_max = version_max;
        for (node, lost_disk) in [(0, Some((2, from))), (1, Some((0, to))), (2, None)] {
            self.stop(node, self.options.kill)?;
            self.cluster.start(node, to)?;
            await_success(self.cluster, node, "GET", "/health/ready", "")?;
            let id = node + 1;
            let from = &from.name;
            let to = &to.name;
            self.print(&format!("node {id} {from} -> {to}"), &json!({ "node": id, "from": from, "to": to }))?;
            if let Some((node, build)) = lost_disk.filter(|_| self.options.replace_disks) {
                self.replace_disk(node, build)?;
                let id = node + 1;
                let name = &build.name;
                self.print(&format!("node {id} ({name}) has a new disk"), &json!({ "node": id, "new_disk": name }))?;
            }
        }
        Ok(self.await_writes()?)
    }

    /// Stops a node when all groups can do without it, and waits until they have done so.
    fn stop(&mut self, node: usize, kill: bool) -> Result<(), ClusterError> {
        self.await_writes()?;
        await_success(self.cluster, node, "GET", &format!("/raft/can-stop?id={}", node + 1), "")?;
        self.cluster.stop(node, kill)?;
        self.await_writes()
    }

    /// Starts a node with an empty directory, and adds it again through node 2.
    fn replace_disk(&mut self, node: usize, build: &Build) -> Result<(), ClusterError> {
        self.stop(node, true)?;
        self.cluster.delete_data(node)?;
        self.cluster.start(node, build)?;
        await_success(self.cluster, node, "GET", "/health/live", "")?;
        let id = node + 1;
        let through = 1;
        let add = json!({ "voters": [1, 2, 3], "peers": { id.to_string(): self.cluster.processes.ports.raft(node) } });
        if self.options.program == Program::Bank {
            self.cluster.wait_for("node 2 sees the new disk", |cluster| {
                let status = cluster.processes.clients[through].status().ok()?;
                let is_new_disk = |host: &Value| host["node_id"] == id && host["has_other_disk"] == true;
                status["joining"].as_array()?.iter().any(is_new_disk).then_some(())
            })?;
            await_success(self.cluster, through, "POST", "/raft/membership", &add.to_string())?;
        } else {
            // Version 0.1.2 refuses a host that waits for more than 32 groups, so all groups remove it first.
            for change in [json!({ "voters": Vec::from_iter((1..=NODES).filter(|voter| *voter != id)) }), add] {
                for path in ACCOUNTS.map(|group| format!("/raft/membership?group={group}")) {
                    await_success(self.cluster, through, "POST", &path, &change.to_string())?;
                }
            }
        }
        await_success(self.cluster, node, "GET", "/health/ready", "")
    }

    fn await_writes(&mut self) -> Result<(), ClusterError> {
        let before: Vec<_> = self.accounts.iter().map(|account| account.acknowledged.load(SeqCst)).collect();
        self.accounts.iter().zip(before).try_for_each(|(account, before)| {
            let what = format!("account {} acknowledges writes", account.number);
            self.cluster
                .wait_for(&what, |_| (account.acknowledged.load(SeqCst) >= before + WRITES_BETWEEN).then_some(()))
        })
    }

    fn print(&mut self, text: &str, row: &Value) -> std::io::Result<()> {
        if self.options.json { writeln!(self.out, "{row}") } else { writeln!(self.out, "{text}") }
    }
}

/// Repeats an operator's request until the node answers 200.
fn await_success(cluster: &mut Cluster, node: usize, method: &str, path: &str, body: &str) -> Result<(), ClusterError> {
    let what = format!("node {} accepts {method} {path} {body}", node + 1);
    let mut last = String::new();
    let outcome = cluster.wait_for(&what, |cluster| {
        let answer = cluster.processes.clients[node].send(method, path, body.as_bytes()).ok()?;
        last = answer.text;
        (answer.status == 200).then_some(())
    });
    outcome.inspect_err(|_| eprintln!("the last answer to {path}: {last}"))
}
