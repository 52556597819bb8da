//! Hosts of the example `bank` with TLS and tokens, and customers who know what each balance has to be.

use std::fs;
use std::process::Output;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread;

use raft_test_clusters::{
    Client, NoResponse, PortBlock, Process, ProcessCluster, Program, Response, eventually, spawn,
};
use raft_tests::length::scaled;
use serde_json::{Value, json};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::examples::example_path;
use crate::raftctl;

pub(super) const ACCOUNTS: usize = 40;
const OPENING_BALANCE: u64 = 1_000_000;
const HOSTS_MAX: usize = 5;

/// Waits until few enough tests run banks. An unoptimised bank with a dead host needs most of a core, and loses its leaders without that.
/// The turn lasts until the test's thread ends, so one test can have several banks.
pub(crate) fn wait_for_turn() {
    static TURNS: LazyLock<Semaphore> =
        LazyLock::new(|| Semaphore::new(1 + std::thread::available_parallelism().map_or(1, usize::from)));
    thread_local! {
        static TURN: SemaphorePermit<'static> = {
            let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
            runtime.block_on(TURNS.acquire()).expect("it is never closed")
        };
    }
    TURN.with(|_| ());
}

/// Hosts are named by their ids. All commands run in the cluster's directory.
pub(crate) struct Site {
    pub(super) cluster: ProcessCluster,
    pub(crate) http: Http,
}

/// Sends requests with a token.
#[derive(Clone)]
pub(crate) struct Http {
    pub(super) clients: Vec<Client>,
    bearer: String,
}

impl Http {
    fn try_send(&self, id: usize, method: &str, path: &str, body: &[u8]) -> Result<Response, NoResponse> {
        self.clients[id - 1].send_with(method, path, body, &[("Authorization", &self.bearer)])
    }

    pub(super) fn post(&self, id: usize, path: &str, body: impl AsRef<[u8]>) -> Response {
        self.try_send(id, "POST", path, body.as_ref()).expect("the host runs")
    }

    /// Repeats a `POST` under its key while the host is unavailable.
    pub(crate) fn post_once(&self, id: usize, path: &str, key: &str, body: &str) -> Response {
        self.clients[id - 1].served("POST", path, body, &[("Authorization", &self.bearer), ("Idempotency-Key", key)])
    }

    /// Repeats the request while the host is unavailable.
    pub(crate) fn get(&self, id: usize, path: &str) -> Response {
        self.clients[id - 1].served("GET", path, "", &[("Authorization", &self.bearer)])
    }
}

impl Site {
    /// Starts no host. Hosts 1 and 4 share a zone, and so do hosts 2 and 5. Hosts 2 and 4 have eight threads.
    pub(super) fn new(options: &[&str]) -> Self {
        Self::of("bank", options)
    }

    pub(crate) fn of(example: &str, options: &[&str]) -> Self {
        wait_for_turn();
        let mut cluster = ProcessCluster::new(Program::server(example_path(example)), 1_000);
        let seeds = [0, 1, 2].map(|at| cluster.ports.raft(at)).join(",");
        let options = options.join(" ");
        for at in 0..HOSTS_MAX {
            let id = at + 1;
            let zone = at % 3;
            let host = cluster.add(&format!(
                "--join={seeds} --label=zone=z{zone} --tokens=tokens --tls-ca=certs/ca.pem --snapshot-every=100 \
                 --tls-cert=certs/node-{id}.pem --tls-key=certs/node-{id}.key {options}"
            ));
            host.threads = Some([1, 8][at % 2]);
        }
        let mut site = Self { http: Http { clients: cluster.clients.clone(), bearer: String::new() }, cluster };
        site.succeed(1, "cert ca");
        site.succeed(1, "cert node 1,2,3,4,5 --cluster test");
        let token = site.succeed(1, "token administer ada --tokens tokens");
        fs::write(site.cluster.path("token"), &token).expect("a file");
        site.http.bearer = format!("Bearer {}", token.trim());
        site
    }

    /// Founds a cluster of the first hosts.
    pub(crate) fn found(&mut self, hosts: usize) {
        (1..=hosts).for_each(|id| self.start(id));
        (2..=hosts).for_each(|id| self.await_joining(1, id));
        self.init(hosts, "");
    }

    /// Runs `raftctl init` without the hosts of `--join` that follow the first ones.
    pub(crate) fn init(&mut self, hosts: usize, options: &str) {
        let absent: String = (hosts + 1..=3).map(|id| format!(" --without {}", self.address(id))).collect();
        self.succeed(1, format!("init{absent} {options}").trim_end());
    }

    pub(crate) fn ports(&self) -> &PortBlock {
        &self.cluster.ports
    }

    pub(crate) fn address(&self, id: usize) -> String {
        self.cluster.ports.raft(id - 1)
    }

    pub(crate) fn host(&mut self, id: usize) -> &mut Process {
        &mut self.cluster.nodes[id - 1]
    }

    pub(crate) fn start(&mut self, id: usize) {
        self.host(id).restart();
        self.http.get(id, "/health/live");
    }

    /// Kills a host, and deletes its data.
    pub(super) fn destroy(&mut self, id: usize) {
        self.cluster.destroy(id - 1);
    }

    pub(super) fn await_joining(&self, through: usize, id: usize) {
        eventually("the hosts meet", || {
            let status = self.http.get(through, "/raft/status").json();
            status["joining"]
                .as_array()?
                .iter()
                .any(|host| host["node_id"] == id && host["is_reached"] == true)
                .then_some(())
        });
    }

    pub(super) fn start_and_add(&mut self, through: usize, id: usize) {
        self.start(id);
        self.await_joining(through, id);
        self.succeed(through, &format!("add {id}={}", self.address(id)));
    }

    pub(super) fn raftctl(&self, id: usize, line: &str) -> Output {
        let mut command =
            raftctl::command(&["--node", &self.cluster.ports.http(id - 1), "--token-file=token", "--timeout=2m"]);
        spawn(command.args(line.split(' ')).current_dir(&self.cluster.dir)).wait_with_output().expect("a child of ours")
    }

    #[track_caller]
    pub(crate) fn succeed(&self, id: usize, line: &str) -> String {
        let output = self.raftctl(id, line);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    }

    #[track_caller]
    pub(crate) fn fail(&self, id: usize, line: &str, advice: &str) {
        let output = self.raftctl(id, line);
        assert!(
            !output.status.success() && String::from_utf8_lossy(&output.stderr).contains(advice),
            "{line}: {output:?}"
        );
    }

    pub(crate) fn json(&self, id: usize, line: &str) -> Vec<Value> {
        let printed = self.succeed(id, &format!("{line} --json"));
        printed.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
    }

    /// Returns how many shards each host holds.
    pub(super) fn shares(&self, through: usize) -> [usize; HOSTS_MAX] {
        let shards = self.json(through, "groups");
        let voters = shards.iter().flat_map(|shard| shard["voters"].as_array().expect("a list"));
        std::array::from_fn(|at| voters.clone().filter(|voter| **voter == at + 1).count())
    }

    pub(super) fn open_accounts(&self) {
        for account in 0..ACCOUNTS {
            let body = json!({ "amount": OPENING_BALANCE }).to_string();
            let answer = self.http.post(1, &format!("/accounts/{account}/deposit"), body);
            assert!(answer.status == 200 || answer.maybe_applied(), "{answer:?}");
        }
    }

    /// Waits until all transfers have arrived, and checks the sum. Returns the balances.
    #[track_caller]
    pub(super) fn audit(&self, id: usize) -> Vec<u64> {
        let balance = |account| self.http.get(id, &format!("/accounts/{account}")).json()["balance"].as_u64();
        let read_all = || (0..ACCOUNTS).map(|account| balance(account).expect("a number")).collect::<Vec<_>>();
        let balances = eventually("no message waits", || {
            // A transfer that has timed out may still be applied, so the balances also have to stand still.
            let before = read_all();
            let shards = self.json(id, "groups");
            (shards.iter().all(|shard| shard["waiting_messages"] == 0) && read_all() == before).then_some(before)
        });
        assert_eq!(balances.iter().sum::<u64>(), ACCOUNTS as u64 * OPENING_BALANCE, "{balances:?}");
        balances
    }

    /// Runs `step` while customers transfer money through these hosts. Then checks the sum, and that each balance has changed by the
    /// acknowledged transfers, and by at most those whose outcome is unknown.
    #[track_caller]
    pub(super) fn under_load(&mut self, hosts: &[usize], step: impl FnOnce(&mut Self)) {
        let before = self.audit(hosts[0]);
        let http = self.http.clone();
        let load = Load::default();
        let transfers: Vec<_> = thread::scope(|scope| {
            let customers = [(); 3].map(|()| scope.spawn(|| load.transfer_until_stopped(&http, hosts)));
            let stop = StopOnDrop(&load);
            load.await_progress();
            step(self);
            load.await_progress();
            drop(stop);
            customers.into_iter().flat_map(|customer| customer.join().expect("no panic")).collect()
        });
        let mut least = before.clone();
        let mut most = before;
        for (from, to, is_certain) in transfers {
            least[from] -= 1;
            most[to] += 1;
            most[from] -= u64::from(is_certain);
            least[to] += u64::from(is_certain);
        }
        for (account, balance) in self.audit(hosts[0]).iter().enumerate() {
            let expected = least[account]..=most[account];
            assert!(expected.contains(balance), "account {account} has {balance}, not {expected:?}");
        }
    }
}

#[derive(Default)]
struct Load {
    acknowledged: AtomicU64,
    is_stopped: AtomicBool,
}

/// Also ends the customers if the test fails.
struct StopOnDrop<'a>(&'a Load);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.is_stopped.store(true, SeqCst);
    }
}

impl Load {
    /// Returns the accounts of each transfer that may have happened, and whether it was acknowledged.
    fn transfer_until_stopped(&self, http: &Http, hosts: &[usize]) -> Vec<(usize, usize, bool)> {
        let mut transfers = Vec::new();
        while !self.is_stopped.load(SeqCst) {
            let [from, to, at] = [ACCOUNTS, ACCOUNTS, hosts.len()].map(|end| rand::random_range(0..end));
            let body = json!({ "to": to.to_string(), "amount": 1 }).to_string();
            match http.try_send(hosts[at], "POST", &format!("/accounts/{from}/transfer"), body.as_bytes()) {
                Ok(answer) if answer.status == 200 => {
                    transfers.push((from, to, true));
                    self.acknowledged.fetch_add(1, SeqCst);
                }
                Ok(answer) if !answer.maybe_applied() => {}
                Ok(_) | Err(NoResponse::Unknown) => transfers.push((from, to, false)),
                Err(NoResponse::NotSent) => {}
            }
            // Leave the processor to the hosts.
            thread::sleep(std::time::Duration::from_millis(10));
        }
        transfers
    }

    fn await_progress(&self) {
        let goal = self.acknowledged.load(SeqCst) + 20 + scaled(100);
        eventually("transfers succeed", || (self.acknowledged.load(SeqCst) >= goal).then_some(()));
    }
}
