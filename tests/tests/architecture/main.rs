//! The rules of `docs/internals/ARCHITECTURE.md` about what must be absent, as far as types and visibility do not ensure them.
//!
//! If a test fails, the code is in the wrong place. Extending a list here changes the architecture, so the document has
//! to change as well.

mod api_docs;
mod boundaries;
mod conditions;
mod dependencies;
mod documents;
mod features;
mod guard;
mod licences;
mod old_rules;
mod released_links;
mod source;
mod text_searches;
mod tiers;

use source::{find_forbidden_words, manifest_keys, read, sources};

/// The directories with Rust code of this project.
const CRATES: [&str; 15] = [
    "raft-actor/src",
    "raft-actor/core/src",
    "raft-actor/ctl/src",
    "raft-actor/entities/src",
    "raft-actor/explorer/src",
    "raft-actor/macros/src",
    "raft-actor/simulator/src",
    "raft-actor/spec/src",
    "raft-actor/server/src",
    "raft-actor/sqlite/src",
    "raft-transport/src",
    "raft-examples/src",
    "raft-examples/bench/src",
    "raft-examples/kv/src",
    "tests",
];

#[track_caller]
fn assert_none(found: Vec<String>, rule: &str) {
    assert!(found.is_empty(), "{rule}:\n{}", found.join("\n"));
}

#[test]
fn consensus_uses_no_io_clock_or_threads() {
    let words = [
        "actix",
        "actix_rt",
        "tokio",
        "std::fs",
        "std::io",
        "std::net",
        "std::thread",
        "Mutex",
        "RwLock",
        "mpsc",
        "std::process",
        "std::env",
        "Instant",
        "SystemTime",
        "println!",
        "eprintln!",
    ];
    assert_none(
        find_forbidden_words("raft-actor/core/src", &words),
        "the core is pure: the caller passes in time and randomness",
    );
}

#[test]
fn consensus_contains_no_await() {
    assert_none(
        find_forbidden_words("raft-actor/core/src", &["async", ".await", "Future", "Pin"]),
        "the core never waits",
    );
}

#[test]
fn consensus_is_deterministic() {
    let words = ["HashMap", "HashSet", "thread_rng", "RandomState", "rand::rng()", "random", "SysRng", "from_os_rng"];
    assert_none(find_forbidden_words("raft-actor/core/src", &words), "the same inputs and seed give the same effects");
}

#[test]
fn consensus_has_no_io_dependencies() {
    let allowed = ["branches", "bytes", "serde", "smallvec", "thiserror", "rand"];
    let foreign: Vec<String> = manifest_keys("raft-actor/core/Cargo.toml", "dependencies")
        .into_iter()
        .filter(|key| !allowed.contains(&key.as_str()))
        .collect();
    assert_none(foreign, "the dependencies of the core must be unable to do I/O");
}

#[test]
fn framework_does_not_depend_on_its_transports() {
    let dependencies = manifest_keys("raft-actor/Cargo.toml", "dependencies");
    assert!(dependencies.contains(&"raft-actor-core".to_owned()), "{dependencies:?}");
    for package in ["raft-transport", "raft-actor-server", "raft-actor-sqlite"] {
        assert!(!dependencies.contains(&package.to_owned()), "{package} depends on raft-actor, never back");
    }
}

/// The modules of the framework, from the bottom to the top.
const MODULE_ORDER: &str = "log text_files revision remedy local_secret contained_panics manual group tasks registry executable latency metrics clock clock_rule catch_up busy_poll encoding member_recipient events builds host_build envelope verdict observer \
    transport log_storage machine_errors history callers state_machine messages collections date_and_random migrations attributes named_queries client recovery backup \
    handle nested replication node host remote extension local_cluster test_counter web internal prelude";

/// A module uses only those before it, so there is no cycle. Only the last three may use the crate's re-exports.
#[test]
fn modules_use_only_lower_modules() {
    let order: Vec<&str> = MODULE_ORDER.split_whitespace().collect();
    let rank = |text: &str| {
        let name = text.split(|c: char| !c.is_alphanumeric() && c != '_').next();
        order.iter().position(|module| Some(*module) == name)
    };
    let mut found = Vec::new();
    for source in sources("raft-actor/src").iter().filter(|source| !source.is_test()) {
        let Some(path) = source.path.strip_prefix("raft-actor/src/").filter(|path| *path != "lib.rs") else { continue };
        let own = rank(path).unwrap_or_else(|| panic!("add the module of {path} to MODULE_ORDER"));
        for (number, line) in source.product_code() {
            // A macro's `$crate::` is resolved where the macro is used, and an exported macro has its path in the crate's root.
            let line = line.replace("$crate::", "").replace("crate::{__log_", "");
            if line.split("crate::").skip(1).any(|used| rank(used).unwrap_or(order.len() - 3) > own) {
                found.push(format!("{}:{number}: {}", source.path, line.trim()));
            }
        }
    }
    assert_none(found, "move the shared item down to the lower of the two modules");
}

/// The files that may have thread-local state: a buffer and a stack that are empty between uses, whether the thread
/// polls for work, gathers requests or contains panics, the key of the entity that is answering, and the span of the command that is being applied. The simulated
/// program with mistakes also reaches its observer in this way, and SQLite's progress handler its connection. A migration
/// remembers the feeds that it has read. A leader names its executable to the
/// decoder while it checks commands. A table notes its duplicates during a load, and a handler finds the metrics of its host.
const THREAD_LOCAL_FILES: [&str; 20] = [
    "raft-actor/src/state_machine/api/duplicates.rs",
    "raft-actor/src/state_machine/parts/handler_times.rs",
    "raft-actor/src/host_build.rs",
    "raft-actor/src/state_machine/api/dropped_feeds.rs",
    "raft-actor/src/contained_panics.rs",
    "raft-actor/sqlite/src/large_values.rs",
    "tests/src/raft_sim/releases/checks.rs",
    "tests/src/raft_sim/mistakes/observer.rs",
    "raft-actor/src/state_machine/parts/supervision/panic_log.rs",
    "raft-actor/src/state_machine/parts/supervision/silence.rs",
    "raft-actor/src/encoding/skipped.rs",
    "raft-actor/src/encoding/state_hash/value_to_hash.rs",
    "raft-actor/src/encoding/unwritten.rs",
    "raft-actor/src/encoding/unwritten/probes.rs",
    "raft-actor/src/state_machine/parts/apply_span.rs",
    "raft-actor/entities/src/shard/scope.rs",
    "raft-actor/src/encoding.rs",
    "raft-actor/src/encoding/large_stack.rs",
    "raft-actor/src/busy_poll.rs",
    "raft-actor/src/busy_poll/gathering.rs",
];

#[test]
fn no_static_variables_exist() {
    let mut found = Vec::new();
    for folder in CRATES {
        found.extend(find_forbidden_words(folder, &["static mut", "thread_local!", "lazy_static!", "LazyLock"]));
        for source in sources(folder).iter().filter(|source| !source.is_test()) {
            let items = source
                .product_code()
                .filter(|(_, line)| line.split_whitespace().find(|word| !word.starts_with("pub")) == Some("static"));
            found.extend(items.map(|(number, line)| format!("{}:{number}: {}", source.path, line.trim())));
        }
    }
    found.retain(|place| !THREAD_LOCAL_FILES.iter().any(|file| place.starts_with(file)));
    // A constant block of bytes is no state.
    found.retain(|place| !place.contains("static ZEROS: [u8;"));
    // This flag only lowers the level of a repeated warning.
    found.retain(|place| !place.contains("static __HAS_WARNED:"));
    // Such a value has only the name and the number of a handler. Each host has its own counts.
    found.retain(|place| !(place.contains("SITE: ") && place.contains("HandlerSite")));
    // A program chooses its allocator with a static.
    found.retain(|place| {
        !((place.contains("/src/bin/") || place.contains("/main.rs")) && place.contains("static ALLOCATOR:"))
    });
    assert_none(found, "hosts, clusters and tests run in one process, so there must be no global state");
}

#[test]
fn node_contains_no_raft_rules() {
    let words = [
        "term <",
        "term >",
        "majority",
        "quorum",
        "voter_sets",
        "is_voter",
        "next_index",
        "match_index",
        "voted_for",
        "AppendEntriesReply",
        "RequestVote",
        "RequestVoteReply",
        "PreVote",
    ];
    assert_none(
        find_forbidden_words("raft-actor/src/node", &words),
        "the core decides elections, commits and what to send next",
    );
    let words = ["next_index", "match_index", "majority", "quorum", "Role", "RequestVote"];
    assert_none(
        find_forbidden_words("raft-actor/src/replication", &words),
        "a stream sends only what the core has ordered",
    );
}

#[test]
fn only_one_loop_steps_the_core() {
    const LOOP: &str = "raft-actor/src/node/member/work.rs";
    let words = [".step(", "Raft::step"];
    // The host owns a core only until it has passed it to the node.
    let steps = ["raft-actor/src/host", "raft-actor/src/node"].map(|folder| find_forbidden_words(folder, &words));
    let (inside, outside): (Vec<_>, Vec<_>) = steps.into_iter().flatten().partition(|place| place.starts_with(LOOP));
    assert!(!inside.is_empty(), "{LOOP} takes no step: was the loop moved?");
    assert_none(outside, "queue an input for `Member::work` instead");
    let mut visible = find_forbidden_words("raft-actor/src/node/member", &["pub"]);
    visible.retain(|place| place.starts_with(LOOP) && !place.contains("fn work("));
    assert_none(visible, "other files may call only the loop itself");
}

#[test]
fn logs_know_neither_roles_nor_messages() {
    let words = ["Role", "Envelope", "AppendEntries", "RequestVote", "Transport", "Outbound"];
    assert_none(find_forbidden_words("raft-actor/src/log_storage", &words), "to a log, terms and indexes are labels");
}

#[test]
fn state_machines_know_no_wall_clock_and_no_network() {
    let words =
        ["SystemTime::now", "Instant", "std::net", "tokio::net", "std::fs", "Role", "AppendEntries", "RequestVote"];
    assert_none(
        find_forbidden_words("raft-actor/src/state_machine", &words),
        "apply must see the same on every member",
    );
}

#[test]
fn transports_have_no_unbounded_queues() {
    let words = ["unbounded_channel", "UnboundedSender", "unbounded", "mpsc::channel::<", "std::sync::mpsc"];
    assert_none(
        find_forbidden_words("raft-transport/src", &words),
        "a transport must drop messages and report that, instead of queueing without limit",
    );
}

#[test]
fn transports_do_not_look_into_bodies() {
    let words = ["RequestVote", "PreVote", "AppendEntries", "HardState", "LogPosition", "Term", "LogIndex"];
    assert_none(find_forbidden_words("raft-transport/src", &words), "a transport must not interpret messages");
}

#[test]
fn log_checker_shares_no_code_with_log() {
    let words = ["Wal", "WalOptions", "LogStorage", "LogReader", "RecoveredGroup", "GroupWrite"];
    assert_none(
        find_forbidden_words("raft-actor/simulator/src/durable", &words),
        "the reader for the checks must be independent of the log",
    );
}

#[test]
fn specification_is_short_and_independent() {
    let rules = read("raft-actor/spec/src/rules.rs");
    let properties = read("raft-actor/spec/src/properties.rs");
    assert!(rules.lines().count() <= 300, "a person has to read the specification in ten minutes");
    let uses_core = |text: &str| text.contains("raft_actor") || text.contains("refinement");
    assert!(!uses_core(&rules) && !uses_core(&properties), "the specification shares no code with the core");
}

#[test]
fn examples_use_only_public_api() {
    let mut found = find_forbidden_words("raft-examples/src", &["consensus::", "raft_actor_core"]);
    for folder in [
        "raft-examples/examples",
        "raft-examples/bench/src",
        "raft-examples/kv/src",
        "raft-actor/ctl/src",
        "raft-actor/server/src",
        "raft-actor/sqlite/src",
    ] {
        found.extend(find_forbidden_words(folder, &["consensus::", "raft_actor_core"]));
    }
    assert_none(found, "if an example needs an internal item, a user would need it as well");
}

#[test]
fn no_test_is_ignored_or_left_empty() {
    let mut found = Vec::new();
    for folder in CRATES.into_iter().chain(["raft-examples/tests", "raft-examples/examples"]) {
        for source in sources(folder).iter().filter(|source| !source.path.ends_with("architecture/main.rs")) {
            let lines = source.text.lines().enumerate();
            let bad =
                lines.filter(|(_, line)| ["#[ignore", "todo!(", "unimplemented!("].iter().any(|w| line.contains(w)));
            found.extend(bad.map(|(at, line)| format!("{}:{}: {}", source.path, at + 1, line.trim())));
            // The manifests of programs say `test = false`, so a test in them would never run. The code of a program is
            // in a library and tested there.
            if source.path.contains("/src/bin/") && source.text.contains("test]") {
                found.push(format!("{}: no tests are built for a program", source.path));
            }
        }
    }
    assert_none(found, "every test must run");
}

#[test]
fn every_crate_forbids_unsafe_and_requires_docs() {
    for root in CRATES.into_iter().filter(|root| root.ends_with("/src")) {
        let text = read(&format!("{root}/lib.rs"));
        assert!(text.contains("#![forbid(unsafe_code)]"), "{root}/lib.rs does not forbid unsafe code");
        assert!(text.contains("#![warn(missing_docs)]"), "{root}/lib.rs does not ask for docs");
    }
}

#[test]
fn no_file_exceeds_600_lines() {
    let long: Vec<String> = CRATES
        .into_iter()
        .chain(["raft-actor/core/tests", "raft-examples/tests", "raft-examples/examples", "raft-transport/tests"])
        .filter(|folder| source::workspace().join(folder).exists())
        .flat_map(sources)
        .map(|source| (source.text.lines().count(), source.path))
        .filter(|(lines, _)| *lines > 600)
        .map(|(lines, path)| format!("{path} has {lines} lines"))
        .collect();
    assert_none(long, "split these files, with one concept in each");
}
