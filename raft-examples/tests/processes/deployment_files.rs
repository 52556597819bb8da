//! The files of `docs/deploy`, as `adapt.sh` writes them for the example `lobby`, whose node is embedded.
//!
//! Their commands run as plain processes, with the test's addresses and directories in place of those of the pods and machines.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use raft_test_clusters::{Client, ProcessCluster, Program, eventually, spawn};
use tempfile::TempDir;

use crate::examples::example_path;
use crate::raftctl_credentials::{shell, succeed};
use crate::{kv, raftctl};

const KUBECTL: &str = include_str!("upgrade_script_kubectl.sh");

fn run(command: &mut Command) -> Output {
    spawn(command.stdout(Stdio::piped()).stderr(Stdio::piped())).wait_with_output().expect("a child of ours")
}

/// `prefix`: the further arguments.
pub(crate) fn run_adapt(name: &str, directory: &Path, prefix: Option<&str>) -> Output {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/deploy/adapt.sh");
    run(Command::new("sh")
        .arg(script)
        .arg(name)
        .arg(directory)
        .args(prefix.into_iter().flat_map(str::split_whitespace)))
}

/// Returns the adapted files by their names.
fn adapt(name: &str, prefix: Option<&str>) -> BTreeMap<String, String> {
    let temporary = TempDir::new().expect("a temporary directory");
    let directory = temporary.path().join("deploy");
    let output = run_adapt(name, &directory, prefix);
    assert!(output.status.success(), "{output:?}");

    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory).expect("the script has made it") {
        let entry = entry.expect("an entry");
        let text = fs::read_to_string(entry.path()).expect("a text");
        files.insert(entry.file_name().to_string_lossy().into_owned(), text);
    }
    files
}

/// Returns each part of the text that lies between `start` and the next `end`.
pub(crate) fn parts<'a>(text: &'a str, start: &str, end: &str) -> Vec<&'a str> {
    text.split(start).skip(1).map(|rest| rest.split_once(end).expect("the part ends").0).collect()
}

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Returns the shell command of the pod with this number, for the ports of the test.
fn pod_command(manifest: &str, cluster: &ProcessCluster, at: usize) -> String {
    let mut command = words(parts(manifest, "- >-", "env:")[0]).join(" ");
    for pod in 0..3 {
        command = command.replace(&format!("lobby-{pod}.lobby:7101"), &cluster.ports.raft(pod));
    }
    command
        .replace("${HOSTNAME}.lobby:7101", &cluster.ports.raft(at))
        .replace("$any:7101", &cluster.ports.raft(at))
        .replace("$any:8101", &cluster.ports.http(at))
        .replace("$any:9101", &cluster.ports.app(at))
        .replace("/etc/lobby/secret", "secret")
        .replace("/data/node", &format!("data-{}", at + 1))
        .replace("exec lobby ", &format!("HOSTNAME=lobby-{at}; exec '{}' ", example_path("lobby").display()))
}

fn await_probes(manifest: &str, pod: &Client) {
    let paths = parts(manifest, "httpGet: {path: ", ",");
    assert_eq!(paths.len(), 3, "{manifest}");
    for path in paths {
        eventually(path, || pod.send("GET", path, b"").ok().filter(|answer| answer.status == 200));
    }
}

/// Runs the command of the CronJob, and returns the backup.
fn run_backup_job(job: &str, cluster: &ProcessCluster) -> PathBuf {
    let backups = cluster.path("backups");
    fs::create_dir(&backups).expect("it is ours");
    succeed(cluster, "$CTL cert client backup --cluster lobby --role backup --secret secret");
    let command = parts(job, "- raftctl\n", "volumeMounts:")[0].replace("- ", "");
    let command = words(&command).join(" ").replace("lobby-http:8101", &cluster.ports.http(1));
    succeed(cluster, &format!("$CTL {}", command.replace("/backups", "backups").replace("/etc/lobby-backup", "certs")));
    fs::read_dir(backups).expect("it is ours").next().expect("a backup").expect("an entry").path()
}

/// Runs one round of `upgrade.sh`, and returns what it has done to the pods. The stand-in for `kubectl` runs the real `raftctl`.
fn run_upgrade_round(script: &str, cluster: &ProcessCluster) -> String {
    let stand_in = KUBECTL.replace("raft-kv", "lobby").replace("kubectl() {", "stand_in() {");
    let addresses = [0, 1, 2].map(|at| cluster.ports.http(at)).join(" ");
    let kubectl = r#"
        kubectl() {
          [ "$1" = exec ] || { stand_in "$@"; return; }
          address=$(echo "$ADDRESSES" | cut -d ' ' -f $((${2##*-} + 1)))
          shift 6
          "$RAFTCTL" $(echo "$@" | sed "s/127.0.0.1:8101/$address/")
        }"#;
    let output = run(Command::new("sh")
        .args(["-c", &format!("exec 3>&1 1>&2\n{stand_in}\n{kubectl}\n{script}")])
        .envs([("READY", "0 1 2"), ("UPGRADE_TIMEOUT_SECONDS", "0")])
        .envs([("ADDRESSES", addresses.as_str()), ("RAFTCTL", env!("CARGO_BIN_EXE_raftctl"))])
        .env("RAFT_SECRET_FILE", cluster.path("secret"))
        .env_remove("RAFTCTL_OPTIONS")
        .env_remove("UPGRADE_SKIP_CAN_STOP"));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

#[test]
fn embedded_pods_are_probed_upgraded_backed_up_and_restored() {
    let files = adapt("lobby", Some("/admin --app"));
    let manifest = &files["kubernetes.yaml"];
    let mut cluster = ProcessCluster::new(Program::plain("/bin/sh"), kv::ELECTION_TIMEOUT_MS);
    for at in 0..3 {
        let command = pod_command(manifest, &cluster, at);
        cluster.add_command("-c").args.push(command);
    }
    assert!(manifest.contains("{name: RAFT_SECRET_FILE, value: /etc/lobby/secret}"), "{manifest}");
    assert!(manifest.contains("{name: tmp, mountPath: /tmp}"), "the root is read-only, and export needs space");
    succeed(&cluster, "$CTL secret > secret");
    let mut cluster = cluster.started();
    cluster.expect("the nodes have met", |cluster| {
        let (_, status) = shell(cluster, "$CTL --node $NODE/admin --secret secret --json status");
        (serde_json::from_str::<serde_json::Value>(&status).ok()?["joining"].as_array()?.len() == 2).then_some(())
    });
    succeed(&cluster, "$CTL --node $NODE/admin --secret secret init");
    (0..3).for_each(|at| await_probes(manifest, &cluster.ports.client(at)));
    let public = Client::new(&format!("http://{}", cluster.ports.app(0)));
    assert!(manifest.contains("\n  name: lobby-app\n") && !manifest.contains("#APP"), "{manifest}");
    assert_eq!(public.send("GET", "/admin/raft/status", b"").expect("an answer").status, 404);
    let table = public.served("POST", "/tables", "ada", &[("Idempotency-Key", "first")]).json();
    let table = format!("/tables/{}", table.as_str().expect("an id"));

    eventually("the script replaces a pod", || {
        (run_upgrade_round(&files["upgrade.sh"], &cluster) == "evicted lobby-0").then_some(())
    });

    let backup = run_backup_job(&files["backup.yaml"], &cluster);
    for at in 0..3 {
        cluster.terminate(at);
        fs::remove_dir_all(cluster.data_dir(at)).expect("it is ours");
    }
    let options = format!("--id 1 --cluster lobby --address {}", cluster.ports.raft(0));
    let restored = run(raftctl::command(&["restore"])
        .arg(backup)
        .args(words(&options))
        .arg("--data-dir")
        .arg(cluster.data_dir(0)));
    assert!(restored.status.success(), "{restored:?}");
    let cluster = cluster.started();
    (0..3).for_each(|at| await_probes(manifest, &cluster.ports.client(at)));
    assert_eq!(cluster.ports.client(2).served("GET", &table, "", &[]).json()["host"], "ada");
}

#[test]
fn systemd_unit_starts_and_reloads_an_embedded_node() {
    let unit = &adapt("lobby", Some("/admin"))["lobby.service"];
    let options = parts(unit, "ExecStart=/usr/local/bin/lobby ", "\n")[0].replace("%S", "state");
    let mut cluster = ProcessCluster::new(Program::plain(example_path("lobby")), kv::ELECTION_TIMEOUT_MS);
    let [raft, http] = [cluster.ports.raft(0), cluster.ports.http(0)];
    let peer = format!("1={raft}");
    let variables = [("ID", "1"), ("CLUSTER", "lobby"), ("LISTEN", &raft), ("HTTP", &http), ("PEER", &peer)];
    let variables = variables.map(|(name, value)| (format!("LOBBY_{name}"), value.to_owned()));
    cluster.add_command(&format!("{options} --init")).variables.extend(variables);
    // The unit gives the node no home directory.
    succeed(&cluster, "$CTL secret > secret");
    let variables = [("LOBBY_SECRET", "secret"), ("HOME", "/dev/null"), ("XDG_CONFIG_HOME", "")];
    cluster.nodes[0].variables.extend(variables.map(|(name, value)| (name.into(), value.into())));

    let mut cluster = cluster.started();
    let node = cluster.ports.client(0);
    node.served("GET", "/quotas/ada", "", &[]);
    cluster.nodes[0].try_signal("-HUP").expect("it runs");
    node.served("GET", "/quotas/ada", "", &[]);
    cluster.terminate(0);
}

#[test]
fn service_keeps_its_command_and_paths() {
    let files = adapt("auction_service", None);
    assert!(files["auction_service.service"].contains("/usr/local/bin/auction_service node --data-dir"));
    assert!(files["Containerfile"].contains("--bin auction_service &&"));

    let manifest = &files["kubernetes.yaml"];
    assert!(manifest.contains("exec auction_service node --id") && manifest.contains("path: /health/ready"));
    assert_eq!(manifest.matches("auction_service").count(), 1, "Kubernetes allows no underscore in a name");
    for (name, text) in &files {
        assert!(!text.contains("raft-kv") && !text.contains("RAFT_KV"), "{name} still names raft-kv");
    }
}

/// Makes a library with a `raftctl` in two commits, and a program that has locked the first one.
const LIBRARY_AND_PROGRAM: &str = r#"
    commit() { git add . && git -c user.name=ada -c user.email=ada@example.org commit -qm "$1"; }
    package() { mkdir -p $1/src; printf '[package]\nname = "%s"\nedition = "2024"\n%b\n' $1 "$2" >$1/Cargo.toml; }
    git init -q library && cd library
    package raft-actor '' && touch raft-actor/src/lib.rs
    package raft-actor-ctl '[[bin]]\nname = "raftctl"\npath = "src/main.rs"'
    echo 'fn main() { print!("locked") }' >raft-actor-ctl/src/main.rs && commit first
    cd .. && package shop "[dependencies]\nraft-actor = { git = \"file://$HOME/library\" }"
    cd shop && echo 'fn main() {}' >src/main.rs && cargo generate-lockfile && git init -q && commit first
    cd ../library && echo 'fn main() { print!("later") }' >raft-actor-ctl/src/main.rs && commit second
    cd ../shop
"#;

/// Like a container, the commands of the Containerfile find neither the library's repository nor Cargo's copy of it.
#[test]
fn image_builds_from_a_local_clone_with_the_locked_raftctl() {
    let containerfile = adapt("shop", None)["Containerfile"].replace("\\\n", "").replace("/tools", "$HOME/tools");
    let build =
        containerfile.lines().filter_map(|line| line.strip_prefix("RUN ")).filter(|command| command.contains("cargo "));
    let build = Vec::from_iter(build).join("\n");
    let manual = parts(include_str!("../../../docs/deploy/README.md"), "## Containers", "## Kubernetes")[0];
    let manual = parts(manual, "```sh", "```")[0].replace("YOUR_CLONE_URL", "file://$HOME/library");
    let docker = format!("docker() {{\nrm -rf \"$HOME/library\" \"$HOME/.cargo\"\ncd \"$context\"\n{build}\n}}");
    let script = format!("{LIBRARY_AND_PROGRAM}\n{docker}\n{manual}\ntarget/release/shop\ntarget/release/raftctl");

    let home = TempDir::new().expect("a temporary directory");
    let toolchain = Path::new(env!("CARGO")).parent().expect("a directory").display();
    let path = format!("{toolchain}:{}", std::env::var("PATH").expect("a path"));
    let mut shell = Command::new("sh");
    shell.args(["-ec", &script]).current_dir(home.path()).env_clear().env("PATH", path);
    let output = run(shell.env("HOME", home.path()).env("TMPDIR", home.path()));
    assert_eq!(String::from_utf8_lossy(&output.stdout), "locked", "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn adapt_refuses_odd_names_and_overwrites_nothing() {
    let temporary = TempDir::new().expect("a temporary directory");
    let new = temporary.path().join("deploy");
    assert_eq!(run_adapt("my shop", &new, None).status.code(), Some(2));
    assert_eq!(run_adapt("shop", &new, Some("/{tenant}")).status.code(), Some(2));
    assert_eq!(run_adapt("shop", temporary.path(), None).status.code(), Some(2));
    assert_eq!(fs::read_dir(temporary.path()).expect("it is ours").count(), 0);
}
