//! Gives a plain cluster a secret and rotates that, under load and by the steps of docs/operate/SECURITY.md.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Output, Stdio};
use std::{fs, thread};

use raft_test_clusters::{Credential, DEADLINE, Login, spawn};
use raft_transport::tls::rustls::crypto::ring;
use serde_json::json;
use ureq::Agent;
use ureq::tls::{Certificate, ClientCert, PemItem, PrivateKey, RootCerts, TlsConfig, parse_pem};

use super::build_binaries::Build;
use super::cluster::{Cluster, ClusterError, NODES, io_error};
use super::command::{Error, await_writes, load_plan};
use super::options::Options;
use super::scraper::Scraper;
use crate::kv::checks;
use crate::kv::load::Load;

/// The file of the secret, which all nodes share.
const SECRET: &str = "test.secret";
/// What a node logs when it has read a changed secret.
const RELOADED: &str = "new connections use the new";

/// The logins of the clients, the scraper and the trial itself.
#[derive(Default)]
struct Logins {
    write: Login,
    read: Login,
    administer: Login,
}

struct Trial<'a> {
    cluster: &'a mut Cluster,
    load: &'a Load,
    logins: &'a Logins,
    build: &'a Build,
    raftctl: PathBuf,
    options: &'a Options,
    out: &'a mut dyn Write,
    wrong: Vec<String>,
}

/// Runs the trial on a cluster whose nodes have not started yet.
pub(super) fn run(
    cluster: &mut Cluster,
    (from, to): (&Build, &Build),
    options: &Options,
    out: &mut dyn Write,
) -> Result<ExitCode, Error> {
    let logins = Logins::default();
    cluster.log_in(&logins.administer);
    // Builds without this option ignore the variable.
    cluster.set_variable("RAFT_KV_INSECURE", Some("true"));
    for at in 0..NODES {
        let ports = &cluster.processes.ports;
        let [raft, http] = [ports.raft(at), ports.http(at)].map(|own| own.replace("127.0.0.1", "0.0.0.0"));
        cluster.processes.nodes[at].set("--listen", raft).set("--http", http);
        cluster.start(at, from)?;
    }
    cluster.wait_for("a leader is elected", Cluster::leader)?;
    let nodes = cluster.processes.clients.clone();
    let writers = Vec::from_iter(nodes.iter().map(|node| node.with_login(&logins.write)));
    let load = Load::start(&writers, load_plan(options));
    let scraper = Scraper::start(&nodes, &logins.read);
    let raftctl = std::path::absolute(to.program.with_file_name(format!("raftctl{}", std::env::consts::EXE_SUFFIX)))?;

    let mut trial =
        Trial { cluster, load: &load, logins: &logins, build: to, raftctl, options, out, wrong: Vec::new() };
    let old = trial.give_secret()?;
    trial.rotate_secret(&old)?;
    let mut wrong = trial.wrong;

    let writes = load.writes();
    let record = load.stop(&writers);
    wrong.extend(scraper.finish());
    wrong.extend(checks::wrong_answers(&record));
    cluster.wait_for("all nodes have applied everything", |_| checks::have_applied_all(&nodes).then_some(()))?;
    wrong.extend(checks::differing_values(&nodes, &record));
    match (options.json, wrong.is_empty()) {
        (true, _) => {
            writeln!(out, "{}", json!({ "from": from.name, "to": to.name, "writes": writes, "violations": wrong }))
        }
        (false, true) => writeln!(out, "\nNone of {writes} writes failed, was lost or was applied twice"),
        (false, false) => writeln!(out, "\nwrong: {}", wrong.join("\nwrong: ")),
    }?;
    Ok(if wrong.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

impl Trial<'_> {
    /// Returns the text of the secret.
    fn give_secret(&mut self) -> Result<String, Error> {
        let secret = self.succeed("secret")?;
        self.write_secret(SECRET, &secret)?;
        self.cluster.set_variable("RAFT_KV_SECRET", Some(SECRET));
        self.restart_all("--insecure")?;
        self.report("the nodes run with --secret and --insecure")?;

        self.issue_certificates(SECRET, "certs")?;
        let load = self.load;
        self.cluster.wait_for(
            "nothing is unencrypted, and the count of insecure requests stands still",
            |cluster| {
                let before = metrics(cluster, "raft_insecure_requests_total")?;
                load.await_progress();
                thread::sleep(std::time::Duration::from_millis(500)); // The scraper asks more often.
                let is_encrypted = metrics(cluster, "raft_unencrypted_connections")? == [0; NODES];
                (is_encrypted && metrics(cluster, "raft_insecure_requests_total")? == before).then_some(())
            },
        )?;
        self.report("all clients have certificates")?;

        self.cluster.set_variable("RAFT_KV_INSECURE", None);
        self.restart_all("")?;
        for node in &self.cluster.processes.clients {
            for path in ["/raft/status", "/kv/load-0"] {
                let status = node.with_login(&Login::default()).send("GET", path, b"").map(|answer| answer.status);
                self.wrong.extend((status != Ok(401)).then(|| format!("{path} without a credential: {status:?}")));
            }
        }
        self.report("the nodes run with --secret alone")?;
        Ok(secret)
    }

    fn rotate_secret(&mut self, old: &str) -> Result<(), Error> {
        let new = self.succeed("secret")?;
        self.write_secret("old.secret", old)?;
        self.write_secret("next.secret", &format!("{new}{old}"))?;
        self.reload_all(&format!("{old}{new}"))?;
        self.report("the nodes trust the new key")?;
        self.issue_certificates("next.secret", "certs-next")?;
        self.check_new_connections("certs-next")?;
        self.report("the clients have certificates of the new key")?;
        for (secret, step) in [(format!("{new}{old}"), "the nodes use the new key"), (new, "the old key is deleted")] {
            self.reload_all(&secret)?;
            self.check_new_connections("certs-next")?;
            self.report(step)?;
        }

        // Only new connections show that the nodes accept each other.
        self.restart_all("")?;
        for at in 0..NODES {
            for retired in ["--secret old.secret".to_owned(), certificate_options("certs", "read")] {
                let is_served = self.raftctl(&format!("{} {retired} status", self.node_option(at)))?.status.success();
                self.wrong.extend(is_served.then(|| format!("node {} still accepts {retired}", at + 1)));
            }
        }
        self.report("the nodes have restarted, and refuse the old key")
    }

    /// Restarts one node after the other with the new build, whenever `raftctl can-stop` agrees.
    fn restart_all(&mut self, raftctl_options: &str) -> Result<(), ClusterError> {
        for at in 0..NODES {
            // The next node still has its earlier options, except in the last round.
            let asked = self.node_option((at + 1) % NODES);
            let line = format!("{asked} --secret {SECRET} {raftctl_options} can-stop {}", at + 1);
            let raftctl = &self.raftctl;
            let dir = self.cluster.processes.dir.clone();
            let agrees = |_: &Cluster| run_in(&dir, raftctl, &line).ok().filter(|output| output.status.success());
            self.cluster.wait_for(&format!("raftctl {line} succeeds"), agrees)?;
            self.cluster.stop(at, self.options.kill)?;
            await_writes(self.cluster, self.load)?;
            self.cluster.start(at, self.build)?;
            self.cluster.wait_for("the node is ready", |cluster| {
                let answer = cluster.processes.clients[at].send("GET", "/health/ready", b"").ok()?;
                (answer.status == 200 && cluster.has_caught_up(at)).then_some(())
            })?;
        }
        Ok(())
    }

    /// Changes the secret, and lets one node after the other read it.
    fn reload_all(&mut self, secret: &str) -> Result<(), ClusterError> {
        let reloads = |cluster: &Cluster, at: usize| cluster.processes.nodes[at].printed().matches(RELOADED).count();
        let before = Vec::from_iter((0..NODES).map(|at| reloads(self.cluster, at)));
        self.write_secret(SECRET, secret)?;
        for (at, before) in before.into_iter().enumerate() {
            self.cluster.processes.nodes[at].try_signal("-HUP").map_err(io_error("run the command `kill`"))?;
            self.cluster
                .wait_for("the node has read the secret", |cluster| (reloads(cluster, at) > before).then_some(()))?;
            await_writes(self.cluster, self.load)?;
        }
        Ok(())
    }

    /// Issues the files of all clients into a new directory, and lets the clients use them.
    fn issue_certificates(&self, secret: &str, dir: &str) -> Result<(), ClusterError> {
        let Logins { write, read, administer } = self.logins;
        for (role, login) in [("write", write), ("read", read), ("administer", administer)] {
            self.succeed(&format!("cert client {role} --cluster test --role {role} --secret {secret} --out {dir}"))?;
            let agent = agent_with_certificate(&self.cluster.processes.path(dir), role);
            login.set(Credential::Certificate(agent.map_err(io_error(format!("read the files in {dir}")))?));
        }
        Ok(())
    }

    /// The clients keep their connections, so they would not notice a node that refuses new ones.
    fn check_new_connections(&self, dir: &str) -> Result<(), ClusterError> {
        let options = certificate_options(dir, "read");
        (0..NODES).try_for_each(|at| self.succeed(&format!("{} {options} status", self.node_option(at))).map(drop))
    }

    /// Replaces the file at once, with one that only its owner can read.
    fn write_secret(&self, name: &str, text: &str) -> Result<(), ClusterError> {
        let write = || {
            let mut file = tempfile::NamedTempFile::new_in(&self.cluster.processes.dir)?;
            file.write_all(text.as_bytes())?;
            file.persist(self.cluster.processes.path(name)).map(drop).map_err(io::Error::from)
        };
        write().map_err(io_error(format!("write {name}")))
    }

    fn node_option(&self, at: usize) -> String {
        format!("--node {}", self.cluster.processes.clients[at].base())
    }

    fn raftctl(&self, line: &str) -> Result<Output, ClusterError> {
        run_in(&self.cluster.processes.dir, &self.raftctl, line)
            .map_err(io_error(format!("run {}", self.raftctl.display())))
    }

    /// Returns what a command of `raftctl` has printed.
    fn succeed(&self, line: &str) -> Result<String, ClusterError> {
        let output = self.raftctl(line)?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        Err(io_error(format!("run raftctl {line}"))(io::Error::other(String::from_utf8_lossy(&output.stderr))))
    }

    fn report(&mut self, step: &str) -> Result<(), Error> {
        await_writes(self.cluster, self.load)?;
        let writes = self.load.writes();
        let row = json!({ "step": step, "writes": writes });
        Ok(if self.options.json {
            writeln!(self.out, "{row}")
        } else {
            writeln!(self.out, "after {writes} writes, {step}")
        }?)
    }
}

fn run_in(dir: &Path, raftctl: &Path, line: &str) -> io::Result<Output> {
    // `spawn` panics without the program.
    raftctl.metadata()?;
    let mut command = Command::new(raftctl);
    command.args(line.split_whitespace()).current_dir(dir).env_remove("RAFT_TOKEN");
    spawn(command.stdout(Stdio::piped()).stderr(Stdio::piped())).wait_with_output()
}

fn certificate_options(dir: &str, name: &str) -> String {
    format!("--ca {dir}/ca.pem --cert {dir}/client-{name}.pem --key {dir}/client-{name}.key")
}

/// Returns the value of a metric on each node.
fn metrics(cluster: &Cluster, name: &str) -> Option<Vec<u64>> {
    cluster.processes.clients.iter().map(|node| node.send("GET", "/raft/metrics", b"").ok()?.metric(name)).collect()
}

/// Returns an HTTPS client with the files that `raftctl cert client` has written.
fn agent_with_certificate(dir: &Path, name: &str) -> io::Result<Agent> {
    let certificates = |file: &str| -> io::Result<Vec<Certificate<'static>>> {
        let certificate = |item| if let Ok(PemItem::Certificate(found)) = item { Some(found) } else { None };
        Ok(parse_pem(&fs::read(dir.join(file))?).filter_map(certificate).collect())
    };
    let key = PrivateKey::from_pem(&fs::read(dir.join(format!("client-{name}.key")))?).map_err(io::Error::other)?;
    #[allow(deprecated, reason = "only for its lack of post-quantum algorithms")]
    let algorithms = ring::default_provider();
    let tls = TlsConfig::builder()
        .unversioned_rustls_crypto_provider(algorithms.into())
        .root_certs(RootCerts::new_with_certs(&certificates("ca.pem")?))
        .client_cert(Some(ClientCert::new_with_certs(&certificates(&format!("client-{name}.pem"))?, key)));
    let config = Agent::config_builder().timeout_global(Some(DEADLINE / 4)).http_status_as_error(false).proxy(None);
    Ok(config.max_idle_connections(64).max_idle_connections_per_host(16).tls_config(tls.build()).build().new_agent())
}
