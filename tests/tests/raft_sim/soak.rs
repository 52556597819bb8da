//! The script `.ci/soak`. A stand-in for `raft-sim` notes its options, and prints what the real program has printed.
#![cfg(target_os = "linux")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use clap::{CommandFactory, Parser};
use raft_tests::mutants::workspace;
use raft_tests::raft_sim::Options;

use crate::buggy_state_machine::{SEEDS, run_raft_sim};

struct Soak {
    code: Option<i32>,
    printed: String,
    /// The options of each start of `raft-sim`.
    kinds: Vec<String>,
}

/// Runs the script. `raft-sim` passes three seeds of each kind, except that it prints `output` for `--disks`, and exits with `code`.
fn soak(arguments: &[&str], output: &str, code: i32) -> Soak {
    let directory = tempfile::tempdir().expect("a directory");
    let file = |name: &str| directory.path().join(name);
    fs::write(file("passed"), passed()).expect("there is room");
    fs::write(file("disks"), output).expect("there is room");
    let script = format!(
        "#!/bin/sh\ncd '{}'\necho \"$*\" >> kinds\ncase $1 in --disks) cat disks; exit {code} ;; *) cat passed ;; esac\n",
        directory.path().display()
    );
    fs::write(file("raft-sim"), script).expect("there is room");
    fs::set_permissions(file("raft-sim"), fs::Permissions::from_mode(0o755)).expect("it exists");
    let mut command = Command::new(workspace().join(".ci/soak"));
    let done = command.args(arguments).env("RAFT_SIM", file("raft-sim")).output().expect("bash runs");
    let kinds = fs::read_to_string(file("kinds")).unwrap_or_default();
    Soak {
        code: done.status.code(),
        printed: String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned(),
        kinds: kinds.lines().map(str::to_owned).collect(),
    }
}

fn passed() -> String {
    let (text, is_well) = run_raft_sim(&["--seeds", "0..3", "--disks", "--virtual-seconds", "0"]);
    assert!(is_well, "{text}");
    text
}

#[test]
fn soak_runs_every_kind_and_counts_its_seeds() {
    let Soak { code, printed, kinds } = soak(&["1", "500"], &passed(), 0);
    assert_eq!(code, Some(0), "{printed}");
    assert_eq!(printed.matches("       3  passed  ").count(), kinds.len(), "{printed}");
    assert!(printed.ends_with("For more seeds: .ci/soak 1 503\n"), "{printed}");
    for kind in &kinds {
        let options = Options::try_parse_from(["raft-sim"].into_iter().chain(kind.split(' '))).expect(kind);
        assert_eq!(options.range().start, 500);
    }
    let only_change_output = ["trace", "json", "shrink"];
    for switch in Options::command().get_arguments().filter(|option| !option.get_action().takes_values()) {
        let name = switch.get_long().expect("it has a name");
        let is_run = kinds.iter().any(|kind| kind.split(' ').any(|word| word.strip_prefix("--") == Some(name)));
        assert!(is_run || only_change_output.contains(&name), "add --{name} to the kinds of .ci/soak");
    }
}

#[test]
fn soak_prints_the_command_that_repeats_a_failure() {
    let (failed, _) = run_raft_sim(&[&SEEDS[..], &["--failures-max", "1", "--no-shrink", "--jobs", "1"]].concat());
    let Soak { code, printed, .. } = soak(&["1", "0"], &failed, 1);
    assert_eq!(code, Some(1), "{printed}");
    assert_eq!(printed.matches("FAILED  --disks\n").count(), 1, "{printed}");
    let command = printed.split_once("/raft-sim --seed").expect("it has a command").1.lines().next().expect("a line");
    let (again, is_well) = run_raft_sim(&Vec::from_iter(format!("--seed{command}").split(' ')));
    assert!(!is_well && again.contains(" fails: workload at "), "{again}");
}

#[test]
fn kind_that_runs_no_seed_or_crashes_fails_the_soak() {
    for (output, exit_code) in [("", 0), ("0 seeds, 0 virtual seconds in 0.0 s", 0), ("", 134), (&passed(), 1)] {
        let Soak { code, printed, .. } = soak(&["1", "0"], output, exit_code);
        assert_eq!(code, Some(1), "{printed}");
        assert!(
            printed.contains("FAILED  --disks\n") && printed.contains("/raft-sim --disks --seeds 0.."),
            "{printed}"
        );
    }
}

#[test]
fn soak_refuses_a_wrong_command_line() {
    for arguments in [&[][..], &["0"], &["ten"], &["1", "-5"], &["1", "2", "3"]] {
        let Soak { code, printed, kinds } = soak(arguments, "", 0);
        assert_eq!((code, kinds.len()), (Some(2), 0), "{printed}");
    }
}
