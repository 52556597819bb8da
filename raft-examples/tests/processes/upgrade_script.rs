//! What `docs/deploy/upgrade.sh` does while members have halted or are standbys, and when it succeeds. A shell function stands in for `kubectl`.

use std::process::{Command, Output};

const SCRIPT: &str = include_str!("../../../docs/deploy/upgrade.sh");
const KUBECTL: &str = include_str!("upgrade_script_kubectl.sh");

/// The variables of the stand-in, whose header describes them.
#[derive(Clone, Copy)]
struct Pods {
    ready: &'static str,
    can_stop: bool,
    status: &'static str,
    shards: &'static str,
    standbys: &'static str,
    deleted_at: &'static str,
}

/// In one group, the old pods have halted and are not ready.
const ONE_GROUP: Pods =
    Pods { ready: "2", can_stop: true, status: r#"{"cannot_apply":null}"#, shards: "", standbys: "", deleted_at: "" };
/// Hosts of entities stay ready with their halted members.
const ENTITIES: Pods = Pods {
    ready: "0 1 2",
    can_stop: true,
    status: r#"{"cannot_apply":null,"group":1}"#,
    shards: r#"{"group":2,"missing":[1,2]}"#,
    ..ONE_GROUP
};
/// The first pod serves, the second one is a canary, and the up-to-date pod waits for the switch.
const CANARY: Pods =
    Pods { ready: "0 1", status: r#"{"cannot_apply":null,"builds":{"is_standby":true}}"#, standbys: "1", ..ONE_GROUP };

/// Runs the script after these commands of the shell.
fn run_script(pods: Pods, prelude: &str) -> Output {
    Command::new("sh")
        .args(["-c", &format!("exec 3>&1 1>&2\n{KUBECTL}\n{prelude}\n{SCRIPT}")])
        .envs([("STANDBYS", pods.standbys), ("DELETED_AT", pods.deleted_at)])
        .envs([("READY", pods.ready), ("STATUS", pods.status), ("SHARDS", pods.shards)])
        .env("CAN_STOP", pods.can_stop.to_string())
        .env("UPGRADE_TIMEOUT_SECONDS", "0")
        .env_remove("UPGRADE_SKIP_CAN_STOP")
        .output()
        .expect("the shell starts")
}

/// Runs one round of the script, and returns what that has done to the pods.
fn run_round(pods: Pods) -> String {
    let output = run_script(pods, "IMAGE= UPDATED=");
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

#[test]
fn canary_is_deleted_only_for_standbys_that_wait() {
    assert_eq!(run_round(CANARY), "deleted raft-kv-1");
    assert_eq!(run_round(Pods { can_stop: false, ..CANARY }), "");
    assert_eq!(run_round(Pods { standbys: "", ..CANARY }), "", "a pod that serves stays");
    assert_eq!(run_round(Pods { status: r#"{"cannot_apply":null}"#, ..CANARY }), "", "the new pod has another fault");
}

#[test]
fn no_pod_is_deleted_during_the_delay_of_another() {
    for pods in [ONE_GROUP, CANARY] {
        assert_eq!(run_round(Pods { deleted_at: "2026-01-31T02:00:00Z", ..pods }), "");
    }
}

#[test]
fn latest_is_up_to_date_only_if_all_pods_were_replaced() {
    let succeeds = |image: &str, updated_before: u8| {
        // All pods are up to date after the first round.
        let prelude =
            format!("IMAGE={image} UPDATED={updated_before} UPGRADE_TIMEOUT_SECONDS=3600; sleep() {{ UPDATED=3; }}");
        let output = run_script(ENTITIES, &prelude);
        let log = String::from_utf8_lossy(&output.stderr);
        assert_eq!(log.contains("are up to date"), output.status.success(), "{log}");
        assert_eq!(log.contains("a tag of its own"), !output.status.success(), "{log}");
        output.status.success()
    };
    for image in ["shop:latest", "shop", "registry:5000/shop"] {
        assert_eq!([0, 1, 3].map(|updated| succeeds(image, updated)), [true, false, false], "{image}");
    }
    for image in ["registry:5000/shop:4f2a9c1", "shop@sha256:9b1c", "shop:latest@sha256:9b1c"] {
        assert!(succeeds(image, 3), "{image}");
    }
}

/// Runs the script with `--together`, where the status of the old pods has these `fields`. The `next` round begins with these commands.
/// Returns whether it has succeeded, and what it has done to the pods.
fn run_together(fields: &str, pods: Pods, next: &str) -> (bool, String) {
    let status = format!(r#"{{"builds":{{{fields},"stop_timeout_ms":8500}}}}"#);
    let prelude = format!("set -- --together; OLD_STATUS='{status}' UPGRADE_TIMEOUT_SECONDS=60; sleep() {{ {next}; }}");
    let output = run_script(pods, &prelude);
    (output.status.success(), String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[test]
fn pods_stop_together_only_if_each_stores_its_state_in_time() {
    for fields in [r#""snapshot_ms":4250"#, r#""is_on_disk":true,"snapshot_ms":60000"#, r#""save_at_stop_ms":4250"#] {
        let expected = (true, "deleted raft-kv-0 raft-kv-1".to_owned());
        assert_eq!(run_together(fields, ENTITIES, "UPDATED=3"), expected, "{fields}");
    }
    for fields in [r#""snapshot_ms":4251"#, r#""snapshot_ms":1,"save_at_stop_ms":4251"#, r#""own":null"#] {
        assert_eq!(run_together(fields, ENTITIES, "UPDATED=3"), (false, String::new()), "{fields}");
    }
}

#[test]
fn no_pod_stops_together_while_no_build_is_in_charge() {
    for fields in [r#""snapshot_ms":20,"in_charge":null"#, r#""save_at_stop_ms":20,"lacks_build_in_charge":true"#] {
        assert_eq!(run_together(fields, ENTITIES, "UPDATED=3"), (false, String::new()), "{fields}");
    }
}

#[test]
fn old_build_starts_again_if_the_new_one_cannot_take_the_state() {
    let way_back =
        "deleted raft-kv-0 raft-kv-1\nundone --to-revision=7\ndeleted -l app=raft-kv,controller-revision-hash=new";
    let fits = r#""snapshot_ms":20"#;
    for stuck in
        [r#"{"has_failed_trial":true}"#, r#"{"not_ready":"start it on all nodes with --accept-replay 0000000a"}"#]
    {
        let next = format!("UPDATED=3 READY= STATUS='{stuck}'");
        assert_eq!(run_together(fits, ENTITIES, &next), (false, way_back.to_owned()));
        assert_eq!(run_together(fits, Pods { status: stuck, ..ENTITIES }, "UPDATED=3"), (false, String::new()));
    }
    let crashes = run_together(fits, ENTITIES, "UPDATED=3 READY= RESTARTS=1");
    assert_eq!(crashes, (false, "deleted raft-kv-0 raft-kv-1".to_owned()), "the switch may have happened");
}
