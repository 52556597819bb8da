//! What `docs/deploy/upgrade.sh` does while members have halted. A shell function stands in for `kubectl`.

use std::process::Command;

const SCRIPT: &str = include_str!("../../../docs/deploy/upgrade.sh");
const KUBECTL: &str = include_str!("upgrade_script_kubectl.sh");

/// The variables of the stand-in, whose header describes them.
#[derive(Clone, Copy)]
struct Pods {
    ready: &'static str,
    can_stop: bool,
    status: &'static str,
    shards: &'static str,
}

/// In one group, the old pods have halted and are not ready.
const ONE_GROUP: Pods = Pods { ready: "2", can_stop: true, status: r#"{"cannot_apply":null}"#, shards: "" };
/// Hosts of entities stay ready with their halted members.
const ENTITIES: Pods = Pods {
    ready: "0 1 2",
    can_stop: true,
    status: r#"{"cannot_apply":null,"group":1}"#,
    shards: r#"{"group":2,"missing":[1,2]}"#,
};

/// Runs one round of the script, and returns what that has done to the pods.
fn run_round(pods: Pods) -> String {
    let output = Command::new("sh")
        .args(["-c", &format!("exec 3>&1 1>&2\n{KUBECTL}\n{SCRIPT}")])
        .envs([("READY", pods.ready), ("STATUS", pods.status), ("SHARDS", pods.shards)])
        .env("CAN_STOP", pods.can_stop.to_string())
        .env("UPGRADE_TIMEOUT_SECONDS", "0")
        .env_remove("UPGRADE_SKIP_CAN_STOP")
        .output()
        .expect("the shell starts");
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(log.contains("giving up: 1 of 3 pods"), "the round has not ended: {log}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

#[test]
fn halted_old_pods_are_replaced_one_at_a_time() {
    assert_eq!(run_round(ONE_GROUP), "deleted raft-kv-0");
    assert_eq!(run_round(ENTITIES), "evicted raft-kv-0");
}

#[test]
fn halted_pod_stays_unless_can_stop_agrees_and_new_pods_are_ready() {
    assert_eq!(run_round(Pods { can_stop: false, ..ONE_GROUP }), "");
    assert_eq!(run_round(Pods { ready: "", ..ONE_GROUP }), "");
}

#[test]
fn halted_member_of_the_new_build_stops_the_upgrade() {
    assert_eq!(run_round(Pods { status: r#"{"cannot_apply":{"index":7},"group":1}"#, ..ENTITIES }), "");
    assert_eq!(run_round(Pods { shards: r#"{"group":2,"missing":[1,3]}"#, ..ENTITIES }), "");
}

#[test]
fn lost_shard_holds_up_no_upgrade() {
    let shards = r#"{"group":2,"missing":[1,3],"problem":"lost"}"#;
    assert_eq!(run_round(Pods { shards, ..ENTITIES }), "evicted raft-kv-0");
}
