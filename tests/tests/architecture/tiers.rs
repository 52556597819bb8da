//! The two tiers of tests, which are aliases in `.cargo/config.toml`.

use std::collections::BTreeSet;
use std::process::Command;

use crate::assert_none;
use crate::source::{read, workspace};

const TIERS: [&str; 2] = ["test-quick", "test-rest"];

/// Returns the options that the alias of a tier gives to `cargo test`.
fn options_of(tier: &str) -> String {
    let config = read(".cargo/config.toml");
    let (_, after_command) = config.split_once(&format!("{tier} = \"\"\"test ")).expect("the tier is an alias");
    let (options, _) = after_command.split_once("\"\"\"").expect("the alias ends");
    options.to_owned()
}

/// Returns the lines of `cargo tree`. That command has no options that select test programs, so it refuses a tier that
/// runs only a part of a package.
pub(crate) fn cargo_tree(options: &str) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--locked", "--prefix=none"]).args(options.split_whitespace()).current_dir(workspace());
    let output = cargo.output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8_lossy(&output.stdout);
    let lines = text.lines().filter(|line| !line.is_empty());
    // The star marks a package that was printed before.
    lines.map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn every_package_is_tested_by_exactly_one_tier() {
    let packages = |selection: &str| cargo_tree(&format!("{selection} --depth=0"));
    let [quick, rest] = TIERS.map(|tier| packages(&options_of(tier)));
    let all = packages("--workspace");
    let in_one_tier = &quick ^ &rest;
    let others = all.difference(&in_one_tier).filter(|package| !package.starts_with("raft-test-features "));
    assert_none(others.cloned().collect(), "these packages are in both tiers, or in none");
}

#[test]
fn tiers_build_with_the_features_of_the_whole_workspace() {
    let builds = |selection: &str| cargo_tree(&format!("{selection} --format={{p}}:{{f}}"));
    let all = builds("--workspace");
    for tier in TIERS {
        let of_tier = builds(&options_of(tier));
        let advice = format!("{tier} builds these with fewer features. Add the others to tests/features/Cargo.toml");
        assert_none(of_tier.difference(&all).cloned().collect(), &advice);
    }
}
