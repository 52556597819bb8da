//! Stands in for `kubectl` and a StatefulSet with the strategy `OnDelete`, whose three pods are the nodes of a [`Site`].
//!
//! A new pod gets the present template, and a container that ends restarts with the template of its pod. The budget lets a pod be evicted
//! only if both others are ready. Unlike in Kubernetes, each change takes effect at once, and no JSONPath is evaluated.

use std::collections::BTreeMap;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use raft_test_clusters::{DEADLINE, spawn};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::edits::Release;
use super::site::Site;
use crate::{deployment_files, raftctl};

/// Puts a `kubectl` and a short `sleep` into the path. `kubectl` writes its arguments to the test as one line, and reads one line with
/// its exit code and its output.
const PRELUDE: &str = r#"
exec 3>&1 4<&0 >output.txt 2>&1 </dev/null
mkdir -p bin
printf '#!/bin/sh\nexec %s 0.2\n' "$(command -v sleep)" >bin/sleep
cat >bin/kubectl <<'END'
#!/bin/sh
printf '%s\n' "$*" >&3
read -r code output <&4
printf '%b' "$output"
exit "$code"
END
chmod +x bin/*
PATH=$PWD/bin:$PATH
"#;

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Template {
    pub(super) image: String,
    pub(super) variables: BTreeMap<String, String>,
}

impl Template {
    fn revision(&self) -> String {
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        format!("till-{:x}", hasher.finish())
    }
}

pub(super) fn image_of(release: Release) -> String {
    format!("till:{release:?}")
}

fn number_of(pod: &str) -> usize {
    pod.strip_prefix("till-").and_then(|number| number.parse().ok()).expect("the name of a pod")
}

pub(super) struct StatefulSet {
    pub(super) site: Site,
    pub(super) template: Template,
    pub(super) pods: [Template; 3],
}

impl StatefulSet {
    /// Starts the pods, and waits until this release is in charge.
    pub(super) fn found(release: Release) -> Self {
        let site = Site::found(release, 3);
        let adapted = deployment_files::run_adapt("till", &site.cluster.path("deploy"), None);
        assert!(adapted.status.success(), "{adapted:?}");
        let template = Template { image: image_of(release), variables: BTreeMap::new() };
        Self { site, pods: [0, 1, 2].map(|_| template.clone()), template }
    }

    /// Runs commands of the shell beside the adapted scripts, and answers their calls of `kubectl`. Returns whether they succeed.
    pub(super) fn try_run(&mut self, commands: &str) -> bool {
        let mut command = Command::new("sh");
        command.args(["-ec", &format!("{PRELUDE}{commands}")]).current_dir(self.site.cluster.path("deploy"));
        command.env("UPGRADE_TIMEOUT_SECONDS", (4 * DEADLINE.as_secs()).to_string());
        command.env_remove("RAFTCTL_OPTIONS").env_remove("UPGRADE_SKIP_CAN_STOP");
        let mut shell = spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()));
        let mut answers = shell.stdin.take().expect("a pipe");
        for call in BufReader::new(shell.stdout.take().expect("a pipe")).lines() {
            self.restart_ended_containers();
            let (code, output) = match self.kubectl(&call.expect("text")) {
                Some(output) => (0, output),
                None => (1, String::new()),
            };
            writeln!(answers, "{code} {}", output.replace('\\', r"\\").replace('\n', r"\n")).expect("kubectl waits");
        }
        let status = shell.wait().expect("a child of ours");
        print!(
            "{}",
            fs::read_to_string(self.site.cluster.path("deploy/output.txt")).expect("the shell has written it")
        );
        status.success()
    }

    /// Stops a pod with SIGTERM if it runs, and creates it again.
    pub(super) fn delete(&mut self, at: usize) {
        let node = &mut self.site.cluster.nodes[at];
        if node.is_running() && node.try_signal("-TERM").is_ok() {
            node.exited();
        }
        self.pods[at] = self.template.clone();
        self.start_container(at);
    }

    fn start_container(&mut self, at: usize) {
        let pod = &self.pods[at];
        let release = Release::ALL.into_iter().find(|release| image_of(*release) == pod.image).expect("an image");
        self.site.cluster.nodes[at].kill();
        self.site.cluster.nodes[at].variables.clone_from(&pod.variables);
        self.site.start(at, release, &[]);
    }

    fn restart_ended_containers(&mut self) {
        for at in 0..3 {
            if !self.site.cluster.nodes[at].is_running() {
                self.start_container(at);
            }
        }
    }

    fn is_ready(&self, at: usize) -> bool {
        let probe = self.site.node(at).send("GET", "/health/ready?timeout_ms=1000", b"");
        probe.is_ok_and(|answer| answer.status == 200)
    }

    fn ready_condition(&self, at: usize) -> &'static str {
        if self.is_ready(at) { "True" } else { "False" }
    }

    /// Returns the output of a call, or `None` if it fails.
    fn kubectl(&mut self, call: &str) -> Option<String> {
        match Vec::from_iter(call.split(' ')).as_slice() {
            ["get", "poddisruptionbudget", "till"] => {}
            ["get", "statefulset", "till", "-o", path] => return Some(self.describe_set(path)),
            ["get", "pods", "-l", selector, "-o", ..] => return Some(self.list_pods(selector, call)),
            ["get", "pod", pod, "--ignore-not-found", ..] => return Some(self.pods[number_of(pod)].revision()),
            ["get", "pod", pod, "-o", _] => return Some(format!("true,{}", self.ready_condition(number_of(pod)))),
            ["exec", pod, "-c", "till", "--", "raftctl", "--node", _, words @ ..]
            | ["exec", pod, "--", "raftctl", "--node", _, words @ ..] => return self.raftctl(number_of(pod), words),
            ["create", "--raw", path, "-f", "-"] => return self.evict(number_of(path.rsplit('/').nth(1)?)),
            ["delete", "pod", pod] => self.delete(number_of(pod)),
            ["set", "image", "statefulset", "till", image] => {
                image.strip_prefix("till=")?.clone_into(&mut self.template.image)
            }
            ["set", "env", "statefulset", "till", "-c", "till", variables @ ..] => {
                for variable in variables {
                    let (name, value) = variable.split_once('=')?;
                    self.template.variables.insert(name.to_owned(), value.to_owned());
                }
            }
            ["patch", "statefulset", "till", "--type=json", "-p", patch] => {
                let patch: Value = serde_json::from_str(patch).expect("JSON");
                self.template = Template::deserialize(&patch[0]["value"]).expect("a template");
            }
            ["wait", "--for=condition=Ready", "pod", "-l", "app=till", "--timeout", _] => self.await_ready(&[0, 1, 2]),
            ["wait", "--for=condition=Ready", "pod/till-1", "pod/till-2", "--timeout", _] => self.await_ready(&[1, 2]),
            _ => panic!("unexpected: kubectl {call}"),
        }
        Some(String::new())
    }

    fn describe_set(&self, path: &str) -> String {
        let revision = self.template.revision();
        match path {
            "jsonpath={.spec.updateStrategy.type}" => "OnDelete".to_owned(),
            "jsonpath={.spec.template}" => serde_json::to_string(&self.template).expect("plain data"),
            "jsonpath={.metadata.generation},{.status.observedGeneration},{.status.updateRevision}" => {
                format!("1,1,{revision}")
            }
            _ => {
                let updated = self.pods.iter().filter(|pod| **pod == self.template).count();
                let ready = (0..3).filter(|at| self.is_ready(*at)).count();
                format!("default,1,1,{revision},3,{updated},{ready},{}", self.template.image)
            }
        }
    }

    fn list_pods(&self, selector: &str, call: &str) -> String {
        let is_selected = |at: &usize| match selector.split_once("controller-revision-hash") {
            Some((_, rule)) => rule.ends_with(&self.pods[*at].revision()) != rule.starts_with('!'),
            None => true,
        };
        let pods = (0..3).filter(is_selected);
        if call.contains("deletionTimestamp") {
            String::new()
        } else if call.contains("Ready") {
            Vec::from_iter(pods.map(|at| format!("till-{at} {}", self.ready_condition(at)))).join("\n")
        } else {
            Vec::from_iter(pods.map(|at| format!("till-{at}"))).join(" ")
        }
    }

    fn raftctl(&self, at: usize, words: &[&str]) -> Option<String> {
        let output = raftctl::run(&[&["--node", self.site.node(at).base()], words].concat());
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn evict(&mut self, at: usize) -> Option<String> {
        if (0..3).any(|other| other != at && !self.is_ready(other)) {
            return None;
        }
        self.delete(at);
        Some(String::new())
    }

    fn await_ready(&mut self, pods: &[usize]) {
        raft_test_clusters::eventually("the pods are ready", || {
            self.restart_ended_containers();
            pods.iter().all(|at| self.is_ready(*at)).then_some(())
        });
    }
}
