//! Tests that the documents describe the lab as it is: its events, requests, actions and settings.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::{Value, json};

use crate::support::JsonLab;

fn read(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the names between backticks.
fn backticked_names(text: &str) -> BTreeSet<String> {
    text.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// Returns the names in the first column of all tables, each with the names between backticks in the rest of its row.
fn table_row_names(text: &str) -> BTreeMap<String, BTreeSet<String>> {
    let mut rows: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for line in text.lines() {
        let Some((_, row)) = line.split_once("| `") else { continue };
        let row = format!("`{row}");
        let (names, rest) = row.split_once(" | ").unwrap_or((&row, ""));
        for name in backticked_names(names) {
            rows.entry(name).or_default().extend(backticked_names(rest));
        }
    }
    rows
}

/// Returns the lines of the type that begins with this text.
fn lines_of_type<'a>(code: &'a str, head: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    code.split_once(head).expect("the type exists").1.lines().take_while(|line| *line != "}").map(str::trim)
}

fn field_name(line: &str) -> Option<String> {
    let (name, _) = line.trim_start_matches("pub ").split_once(": ")?;
    name.chars().all(|c| c.is_ascii_lowercase() || c == '_').then(|| name.to_owned())
}

/// Returns the variants of an enum with the names that they have in JSON, each with its fields.
fn variants_in_json(code: &str, head: &str) -> BTreeMap<String, BTreeSet<String>> {
    let mut variants: Vec<(String, BTreeSet<String>)> = Vec::new();
    for line in lines_of_type(code, head) {
        if line.starts_with(char::is_uppercase) {
            let letters = line.chars().take_while(char::is_ascii_alphanumeric);
            let words = letters.flat_map(|c| c.is_uppercase().then_some('_').into_iter().chain(c.to_lowercase()));
            variants.push((words.skip(1).collect(), BTreeSet::new()));
        } else if let Some((_, fields)) = variants.last_mut() {
            fields.extend(field_name(line));
        }
    }
    variants.into_iter().collect()
}

/// Returns the events of production nodes, each with its fields.
fn production_events() -> BTreeMap<String, BTreeSet<String>> {
    let code = read("../src/events/mod.rs");
    let mut events = variants_in_json(&code, "pub enum EventKind {");
    let configuration = lines_of_type(&code, "pub struct ConfigurationSummary {").filter_map(field_name);
    events.insert("configuration_changed".to_owned(), configuration.collect());
    events
}

#[test]
fn manual_names_every_event() {
    let page = read("../../docs/reference/EVENTS.md");
    for name in production_events().keys() {
        assert!(page.contains(&format!("`{name}`")), "docs/reference/EVENTS.md does not name {name}");
    }
}

#[test]
fn lab_events_match_production_names_and_fields() {
    let mut known = production_events();
    known.extend(variants_in_json(&read("../core/src/message_summary.rs"), "pub enum MessageSummary {"));
    for (name, fields) in table_row_names(&read("src/events.rs")) {
        known.entry(name).or_default().extend(fields);
    }
    let always = ["event", "node", "group", "term", "at_us"];
    let mut seen = BTreeSet::new();
    let mut check = |kind: &str, object: &Value, always: &[&str]| {
        let fields = known.get(kind).unwrap_or_else(|| panic!("no document knows {kind}"));
        for name in object.as_object().expect("an object").keys() {
            assert!(always.contains(&name.as_str()) || fields.contains(name), "{kind} has a field {name}: {object}");
        }
        seen.insert(kind.to_owned());
    };
    for line in read("tests/hashes.txt").lines() {
        let run: Value = serde_json::from_str(line.splitn(4, ' ').last().expect("a run")).expect("a run");
        let mut lab = JsonLab::of(&run);
        for event in lab.advance_ms(10_000) {
            check(event["event"].as_str().expect("a name"), &event, &always);
            if let Some(kind) = event["message"]["kind"].as_str() {
                check(kind, &event["message"], &["kind", "term"]);
            }
        }
    }
    let rare = ["entries_lost", "cannot_apply", "lost", "violation", "action_refused", "membership_refused"];
    let missing: Vec<&String> =
        known.keys().filter(|name| !seen.contains(*name) && !rare.contains(&name.as_str())).collect();
    assert!(missing.len() < 20, "few of these happen: {missing:?}");
}

#[test]
fn lab_page_lists_requests_actions_and_settings() {
    let page = read("../../docs/internals/LAB.md");
    let actions = backticked_names(&page);
    for line in read("src/actions.rs").lines().filter(|line| line.contains(" = \"") && line.contains("\" {")) {
        let name = line.split('"').nth(1).expect("a name");
        assert!(actions.contains(name), "docs/internals/LAB.md does not name the action {name}");
    }
    for line in read("src/json_api.rs").lines() {
        if let Some((name, _)) = line.trim().strip_prefix('"').and_then(|line| line.split_once("\" => ")) {
            let is_explained = page.contains(&format!("{{\"do\":\"{name}\""));
            assert!(is_explained, "docs/internals/LAB.md does not explain the request {name}");
        }
    }
    let view = JsonLab::with(1, 1).ask(&json!({"do": "view"}));
    for setting in view["settings"].as_object().expect("settings").keys() {
        assert!(actions.contains(setting), "docs/internals/LAB.md does not name the setting {setting}");
    }
}

/// Only the core implements the rules of Raft, so these files must not deal with votes and terms. The safety checker,
/// the scenes and the views may do that, because they only look at the result.
#[test]
fn lab_contains_no_raft_rules() {
    let files =
        ["actions", "clients", "disk", "kv_machine", "network", "server", "core_driver", "timeline", "simulation"];
    for file in files {
        let text = read(&format!("src/{file}.rs"));
        let code = text.lines().map(|line| line.split("//").next().unwrap_or(""));
        for (line, code) in (1..).zip(code) {
            for word in
                ["majority", "quorum", "voted_for", "votes_granted", "match_index", "next_index", "term <", "term >"]
            {
                assert!(!code.contains(word), "src/{file}.rs:{line} speaks of `{word}`");
            }
        }
    }
}
