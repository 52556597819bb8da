//! The life of a cluster, with the same steps of its operator for `raft-kv` and for other applications of `raft-actor-server`.

use std::cell::OnceCell;
use std::fs;
use std::path::PathBuf;

use raft_test_clusters::{Client, Process, ProcessCluster, Program, Response, eventually, spawn};
use serde_json::{Value, json};

use crate::backup::{JOBS_ARE_PAUSED, printed_start};
use crate::examples::example_path;
use crate::raftctl;

/// A program, and how it stores a number under a key, which stands for `{}` in the paths.
struct Service {
    program: PathBuf,
    write: [&'static str; 2],
    read: &'static str,
    has_own_port: bool,
}

#[test]
fn raft_kv_can_be_operated() {
    operate(Service {
        program: env!("CARGO_BIN_EXE_raft-kv").into(),
        write: ["PUT", "/kv/{}"],
        read: "/kv/{}",
        has_own_port: false,
    });
}

#[test]
fn auction_service_can_be_operated() {
    let write = ["POST", "/auctions/{}/bids"];
    let read = "/auctions/{}";
    operate(Service { program: example_path("auction_service"), write, read, has_own_port: false });
}

#[test]
fn sqlite_behind_axum_can_be_operated() {
    operate(Service {
        program: example_path("sqlite_service"),
        write: ["PUT", "/notes/{}"],
        read: "/notes/{}",
        has_own_port: true,
    });
}

fn operate(service: Service) {
    let mut site = Site::found(service);
    site.enforce_and_reload_tokens();
    site.renew_certificate();
    site.kill_all();
    site.replace_lost_disk();
    site.upgrade();
    site.restore_under_another_name();
}

/// Three nodes with TLS and tokens. All commands run in the cluster's directory.
struct Site {
    service: Service,
    name: String,
    cluster: ProcessCluster,
    /// Each number up to this one is stored under itself.
    written: u64,
    /// The answer to the first write with an idempotency key.
    keyed_answer: OnceCell<String>,
}

impl Site {
    fn found(service: Service) -> Self {
        let name = service.program.file_name().expect("a file").to_string_lossy().into_owned();
        let cluster = ProcessCluster::new(Program::server(&service.program), 500);
        let mut site = Self { service, name, cluster, written: 0, keyed_answer: OnceCell::new() };
        site.succeed(0, "cert ca");
        site.succeed(0, "cert node 1,2,3 --cluster test");
        for role in ["read", "write", "administer"] {
            fs::write(site.cluster.path(role), site.succeed(0, &format!("token {role} {role}er --tokens tokens")))
                .expect("a file");
        }
        let all = [0, 1, 2].map(|at| site.cluster.ports.raft(at));
        fs::write(site.cluster.path("all.toml"), format!("join = {all:?}\ntls-ca = 'certs/ca.pem'")).expect("a file");
        for (at, id) in (0..3).zip(1..) {
            let tls = format!("--tls-cert=certs/node-{id}.pem --tls-key=certs/node-{id}.key");
            let node = site.cluster.add(&format!("--config=all.toml {tls} {}", site.app_option(at)));
            node.variables.insert(format!("{}_TOKENS", site.name.to_uppercase().replace('-', "_")), "tokens".into());
            node.restart();
        }
        eventually("the nodes meet", || (site.json(0, "status")?["joining"].as_array()?.len() == 2).then_some(()));
        assert!(site.succeed(0, "init").contains("voters 1, 2, 3"));
        (0..3).for_each(|at| site.write(at));
        assert_eq!(site.json(0, "groups").map(|group| group["voters"].clone()), Some(json!([1, 2, 3])));
        assert!(site.succeed(1, "log-level debug --for 1s").contains("the node logs debug"));
        assert!(site.cluster.ports.client(0).send("GET", "/", b"").is_ok_and(|page| page.text.contains("raft-node")));
        site
    }

    fn enforce_and_reload_tokens(&self) {
        let status = |is_write, role| self.send(1, is_write, 1, role).map(|answer| answer.status);
        assert_eq!([status(false, "none"), status(true, "read"), status(false, "read")], [401, 403, 200].map(Some));
        let tokens = fs::read_to_string(self.cluster.path("tokens")).expect("a file");
        let others: String = tokens.split_inclusive('\n').filter(|line| !line.contains("reader")).collect();
        fs::write(self.cluster.path("new"), others)
            .and_then(|()| fs::rename(self.cluster.path("new"), self.cluster.path("tokens")))
            .expect("a file");
        self.cluster.nodes[1].try_signal("-HUP").expect("it runs");
        eventually("the token is revoked", || status(false, "read").filter(|status| *status == 401));
    }

    fn renew_certificate(&self) {
        let metric = |name| self.request(&self.cluster.clients[0], ["GET", "/raft/metrics"], "", "write")?.metric(name);
        let expiry = || metric("raft_tls_certificate_expiry_timestamp_seconds");
        assert_eq!(metric("raft_unencrypted_connections"), Some(0));
        let before = expiry().expect("the alert needs it");
        self.succeed(0, "cert node 1 --cluster test --days 30 --out short");
        for file in ["node-1.key", "node-1.pem"] {
            fs::rename(self.cluster.path("short").join(file), self.cluster.path("certs").join(file)).expect("a file");
        }
        self.cluster.nodes[0].try_signal("-HUP").expect("it runs");
        eventually("the new one is in use", || expiry().filter(|expiry| *expiry < before));
    }

    fn kill_all(&mut self) {
        self.write(2);
        self.write_under_key(2);
        self.cluster.nodes.iter_mut().for_each(Process::kill);
        (0..3).for_each(|at| self.cluster.nodes[at].restart());
        (0..3).for_each(|at| self.read_all(at));
    }

    fn replace_lost_disk(&mut self) {
        self.cluster.destroy(0);
        self.write(1);
        self.cluster.nodes[0].restart();
        eventually("a member meets it", || (self.json(1, "status")?["joining"][0]["is_reached"] == true).then_some(()));
        eventually("it is added", || self.json(1, &format!("add 1={}", self.cluster.ports.raft(0))));
        self.read_all(0);
    }

    /// Changes to another executable, node by node. No check may report a difference meanwhile.
    fn upgrade(&mut self) {
        // If this process wrote the file, a child of another test could inherit it, and it would be too busy to run.
        let mut copy = std::process::Command::new("sh");
        copy.args(["-c", r#"cp "$0" next && echo >> next"#]).arg(&self.service.program).current_dir(&self.cluster.dir);
        assert!(spawn(&mut copy).wait().is_ok_and(|status| status.success()));
        for at in 0..3 {
            eventually("the others keep a majority", || {
                self.json(at, &format!("can-stop {}", at + 1))?["can_stop"].as_bool()?.then_some(())
            });
            self.succeed(at, "snapshot");
            self.cluster.terminate(at);
            self.write((at + 1) % 3);
            self.cluster.nodes[at].program = Program::server(self.cluster.path("next"));
            self.cluster.nodes[at].restart();
            self.read_all(at);
            eventually("all are compared", || {
                let check = self.json(at, "check --timeout 10s")?;
                assert_eq!(check["diverged"], json!([]), "{check}");
                // A standby runs no commands, so it has no state to compare until all nodes have the same build.
                let has_standby = at < 2 && self.json(at, "status")?["builds"]["in_charge"].is_string();
                (check["agree"] == true || has_standby).then_some(())
            });
        }
    }

    fn restore_under_another_name(&mut self) {
        self.succeed(1, "backup monday");
        self.cluster.nodes.iter_mut().for_each(Process::kill);
        let restored = self.succeed(0, "restore monday --data-dir restored --cluster other");
        for advice in [&restored, &self.succeed(0, "recover --data-dir data-1 --yes")] {
            assert!(advice.contains(&format!("  {} node --id 1 ", self.name)), "{advice}");
            assert!(self.name == "raft-kv" || !advice.contains("raft-kv"), "{advice}");
            let mut starts = advice.lines().filter(|line| line.contains(" --listen "));
            assert!(starts.all(|line| line.contains(" --app ") == self.service.has_own_port), "{advice}");
        }
        for file in fs::read_dir(self.cluster.path("data-1/state")).into_iter().flatten().flatten() {
            let copy = self.cluster.path("data-1/before-recovery-1/state").join(file.file_name());
            assert!(fs::read(&copy).ok() == fs::read(file.path()).ok(), "{copy:?} differs");
        }
        self.cluster.nodes[0].restart();
        self.read_all(0);
        self.cluster.nodes[0].kill();
        self.cluster.nodes[0].args = printed_start(&restored, &self.cluster.ports);
        self.cluster.nodes[0].program = Program::server(&self.service.program);
        for _ in 0..2 {
            self.cluster.nodes[0].restart();
            self.write(0);
            self.read_all(0);
            self.cluster.nodes[0].kill();
        }
        assert_eq!(self.cluster.nodes[0].printed().matches(JOBS_ARE_PAUSED).count(), 2);
    }

    fn app_option(&self, at: usize) -> String {
        if self.service.has_own_port { format!("--app={}", self.cluster.ports.app(at)) } else { String::new() }
    }

    fn app_client(&self, at: usize) -> Client {
        if self.service.has_own_port { self.cluster.ports.app_client(at) } else { self.cluster.ports.client(at) }
    }

    fn raftctl(&self, at: usize, line: &str) -> std::process::Output {
        let mut command = raftctl::command(&["--node", &self.cluster.ports.http(at), "--token-file", "administer"]);
        spawn(command.args(line.split(' ')).current_dir(&self.cluster.dir)).wait_with_output().expect("a child of ours")
    }

    #[track_caller]
    fn succeed(&self, at: usize, line: &str) -> String {
        let output = self.raftctl(at, line);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    }

    fn json(&self, at: usize, line: &str) -> Option<Value> {
        serde_json::from_slice(&self.raftctl(at, &format!("{line} --json")).stdout).ok()
    }

    fn request(&self, node: &Client, [method, path]: [&str; 2], body: &str, role: &str) -> Option<Response> {
        let bearer = format!("Bearer {}", fs::read_to_string(self.cluster.path(role)).unwrap_or_default());
        node.send_with(method, path, body.as_bytes(), &[("Authorization", bearer.trim())]).ok()
    }

    fn send(&self, at: usize, is_write: bool, number: u64, role: &str) -> Option<Response> {
        let number = number.to_string();
        let ([method, path], body) =
            if is_write { (self.service.write, &*number) } else { (["GET", self.service.read], "") };
        self.request(&self.app_client(at), [method, &path.replace("{}", &number)], body, role)
    }

    fn write(&mut self, at: usize) {
        self.written += 1;
        eventually("a write is accepted", || {
            self.send(at, true, self.written, "write").filter(|answer| answer.status == 200)
        });
    }

    /// Sends a write with the same idempotency key each time. A node that had forgotten the key would accept the other body.
    fn write_under_key(&self, at: usize) {
        let node = self.app_client(at);
        let bearer = format!("Bearer {}", fs::read_to_string(self.cluster.path("write")).expect("a file"));
        let [method, path] = self.service.write;
        let headers = [("Authorization", bearer.trim()), ("Idempotency-Key", "order-17")];
        let send = |body| node.served(method, &path.replace("{}", "keyed"), body, &headers);
        if self.keyed_answer.get().is_some() {
            assert_eq!(send("6").status, 422);
        }
        let answer = send("5");
        assert_eq!((answer.status, &answer.text), (200, self.keyed_answer.get_or_init(|| answer.text.clone())));
    }

    fn read_all(&self, at: usize) {
        self.write_under_key(at);
        for number in 1..=self.written {
            let answer =
                eventually("it serves", || self.send(at, false, number, "write").filter(|answer| answer.status != 503));
            assert_eq!(answer.text.trim_matches('"'), number.to_string());
        }
    }
}
