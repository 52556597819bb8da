//! Checks that the statements of the documents about the code are true.

use std::collections::BTreeSet;

use crate::source::{manifest_keys, read, sources, workspace};

/// Returns the text between backquotes in `text`, except in code blocks.
fn quoted(text: &str) -> Vec<&str> {
    let mut in_block = false;
    let mut found = Vec::new();
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            in_block = !in_block;
        } else if !in_block {
            found.extend(line.split('`').skip(1).step_by(2));
        }
    }
    found
}

/// Returns whether a name can be that of a test, which has at least three words.
fn is_test_name(name: &str) -> bool {
    name.matches('_').count() >= 2 && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
}

#[test]
fn every_test_that_architecture_names_exists() {
    every_test_named_in("docs/internals/ARCHITECTURE.md");
}

#[test]
fn every_test_that_the_page_on_testing_names_exists() {
    every_test_named_in("docs/internals/TESTING.md");
}

fn every_test_named_in(document: &str) {
    let text = read(document);
    let named: Vec<&str> = quoted(&text).into_iter().filter(|name| is_test_name(name)).collect();
    assert!(named.len() > 10, "the document should name the tests that guard its rules, found only {named:?}");
    let all: Vec<_> =
        ["raft-actor", "raft-transport", "raft-examples", "tests"].into_iter().flat_map(sources).collect();
    let story = |name: &str| workspace().join(format!("raft-actor/core/tests/stories/{name}.story")).exists();
    let is_test = |name: &str| all.iter().any(|source| source.text.contains(&format!("fn {name}(")));
    let missing: Vec<&&str> = named.iter().filter(|name| !is_test(name) && !story(name)).collect();
    assert!(missing.is_empty(), "{document} names tests that do not exist: {missing:?}");
}

#[test]
fn every_path_that_architecture_names_exists() {
    let text = read("docs/internals/ARCHITECTURE.md");
    let is_path =
        |name: &&str| name.contains('/') && !name.contains([' ', '<', ':', '*', '{']) && !name.starts_with('/');
    let missing: Vec<&str> =
        quoted(&text).into_iter().filter(is_path).filter(|path| !workspace().join(path).exists()).collect();
    assert!(missing.is_empty(), "docs/internals/ARCHITECTURE.md names paths that do not exist: {missing:?}");
}

#[test]
fn the_program_of_the_readme_has_at_most_forty_lines() {
    let text = read("README.md");
    let program: Vec<&str> = text
        .lines()
        .skip_while(|line| !line.starts_with("```rust"))
        .skip(1)
        .take_while(|line| *line != "```")
        .collect();
    assert!(program.iter().any(|line| line.contains("fn main")), "the first Rust block is a complete program");
    assert!(program.len() <= 40, "the program of the README has {} lines", program.len());
}

#[test]
fn the_examples_are_short_and_say_how_to_run_them() {
    for source in sources("raft-examples/examples") {
        let name = source.path.rsplit('/').next().and_then(|file| file.strip_suffix(".rs")).expect("a Rust file");
        let command = format!("cargo run -p raft-examples --example {name}");
        assert!(source.text.lines().take(12).any(|line| line.contains(&command)), "{} lacks: {command}", source.path);
        let lines = source.text.lines().count();
        assert!(lines < 80, "{} has {lines} lines; an example is read at a glance", source.path);
    }
}

#[test]
fn the_readme_names_the_two_commands_that_work_on_a_fresh_machine() {
    let text = read("README.md");
    for command in ["cargo run --release -p raft-examples", "cargo test --workspace"] {
        assert!(text.contains(command), "README.md lacks: {command}");
    }
    let default_run = read("raft-examples/Cargo.toml");
    assert!(default_run.contains("default-run = \"raft-kv\""), "cargo run -p raft-examples must start raft-kv");
    assert!(!manifest_keys("Cargo.toml", "workspace.dependencies").is_empty());
}

/// Returns the names of metrics in a text. Those of a histogram come without `_bucket`.
fn metrics_in(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let metrics = words.filter(|word| word.starts_with("raft_"));
    metrics.map(|name| name.strip_suffix("_bucket").unwrap_or(name)).collect()
}

#[test]
fn every_metric_of_the_dashboard_and_the_alerts_exists_and_is_documented() {
    let code: Vec<_> = ["raft-actor", "raft-examples"].into_iter().flat_map(sources).collect();
    let page = read("docs/reference/METRICS.md");
    for file in ["docs/deploy/grafana.json", "docs/deploy/alerts.yml"] {
        let text = read(file);
        let metrics = metrics_in(&text);
        assert!(metrics.len() > 10, "{file} uses only {metrics:?}");
        for name in metrics {
            let is_served = code.iter().any(|source| !source.is_test() && source.text.contains(&format!("\"{name}\"")));
            assert!(is_served, "{file} uses {name}, which no node has");
            assert!(page.contains(&format!("| `{name}` |")), "docs/reference/METRICS.md does not describe {name}");
        }
    }
}

#[test]
fn every_alert_is_the_same_in_the_rules_and_on_the_page_and_has_a_paragraph() {
    let (page, rules) = (read("docs/reference/METRICS.md"), read("docs/deploy/alerts.yml"));
    let field = |line: &'static str| rules.lines().filter_map(move |text| text.trim().strip_prefix(line));
    let alerts: Vec<_> = field("- alert: ").zip(field("expr: ")).zip(field("for: ")).collect();
    assert_eq!(alerts.len(), page.lines().filter(|line| line.starts_with("| [") && line.contains("](#")).count());
    for ((name, expression), time) in alerts {
        let anchor = name.to_lowercase().replace(' ', "-");
        let row = format!("| [{name}](#{anchor}) | `{expression}` | {time} |");
        assert!(page.contains(&row), "docs/reference/METRICS.md lacks {row}");
        assert!(
            page.contains(&format!("\n### {name}\n")),
            "docs/reference/METRICS.md does not say what to do about {name}"
        );
    }
}
