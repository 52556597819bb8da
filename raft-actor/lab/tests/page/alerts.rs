//! Tests that the health line is not green while an alert of `docs/deploy/alerts.yml` would fire, or while nothing commits.

use serde_json::json;

use crate::live::{open_live, open_with_nodes};

const RULES: &str = include_str!("../../../../docs/deploy/alerts.yml");
const RULES_OF_PAGE: &str = include_str!("../../../page/alerts.js");

/// The alerts whose expression is more than a comparison: the state that each causes, and what the nodes report then. `one`
/// and `two` are the metrics of the leader and of a follower, and `past` is the history of that follower.
const SCENES: &[(&str, &str, &str)] = &[
    (
        "No leader",
        "bad",
        "for (const id of [1, 2, 3]) Object.assign(nodes[id].status, {role: 'follower', leader_id: null})",
    ),
    ("Node down", "warning", "window.later = () => { nodes[2].down = true; hangUp(2); }"),
    ("Member missing", "warning", r#"one['raft_peer_last_contact_seconds,peer="2"'] = 10"#),
    ("Member missing", "warning", r#"delete one['raft_peer_last_contact_seconds,peer="2"']"#),
    ("State diverged", "bad", r#"one['raft_state_diverged,peer="2"'] = 1"#),
    ("Groups unavailable", "bad", r#"two['raft_groups_with_problem,problem="stopped"'] = 1"#),
    ("Cannot apply", "warning", r#"two['raft_cannot_apply,group="7"'] = 1"#),
    ("Messages wait", "warning", "two.raft_entity_longest_queue_bytes = 2_000_001"),
    ("Messages wait", "warning", "two.raft_entity_full_queues = 1"),
    ("Jobs wait", "warning", "two.raft_entity_failing_jobs = 1"),
    ("Jobs wait", "warning", "two.raft_entity_jobs = 10_001"),
    ("Old job", "warning", "two.raft_oldest_job_age_seconds = 901"),
    ("Mirror stalled", "warning", "two.raft_entity_mirror_stalled_seconds = 301"),
    ("Keys fill up", "warning", "two.raft_idempotency_key_fill_percent = 81"),
    ("Wrong cluster", "bad", "two.raft_wrong_cluster = 1"),
    ("Follower far behind", "warning", "one.raft_commit_index = one.raft_last_applied = 100_006"),
    ("State machine behind", "warning", "two.raft_commit_index = 10_006"),
    ("Standby leads", "bad", r#"one.raft_standby = one['raft_role,role="leader"'] = 1"#),
    ("Rollout unfinished", "warning", r#"two['raft_switch_waits,reason="a, b"'] = 1"#),
    ("Single serving voter", "warning", "one.raft_single_serving_voter = 1"),
    ("No build in charge", "warning", "two.raft_no_build_in_charge = 1"),
    ("Slow snapshot", "warning", "two.raft_snapshot_seconds = 4.25; two.raft_stop_timeout_seconds = 8.5"),
    ("Disk does not answer", "warning", "two.raft_last_log_index = 6"),
    ("Slow disk", "warning", SLOW_DISK),
    ("Slow disk", "warning", "two.raft_slow_disk_seconds = 1.2"),
    ("Slow link", "warning", r#"one['raft_slow_link_seconds,peer="2"'] = 2.1"#),
    ("Disks full", "bad", "one.raft_disk_full = two.raft_disk_full = 1"),
    ("Disk filling up", "warning", "past.raft_disk_free_bytes = [[7200, 14e9], [3600, 13e9], [1800, 12.5e9]]"),
    (
        "Handler panics",
        "warning",
        "past.raft_handler_panics_total = [[700, 0], [500, 4]]; two.raft_handler_panics_total = 4",
    ),
    ("No snapshots", "warning", "two.raft_last_applied = 500_001"),
    (
        "Certificate expires",
        "warning",
        "two.raft_tls_certificate_expiry_timestamp_seconds = Date.now() / 1000 + 13 * 86400",
    ),
    ("Certificate expires", "warning", "two.raft_tls_ca_expiry_timestamp_seconds = 1"),
    ("Certificate expires", "warning", "two.raft_https_certificate_expiry_timestamp_seconds = 1"),
    (
        "Frequent elections",
        "warning",
        "past.raft_term = [[999, 1], [800, 3], [600, 4], [9, 5], [5, 6]]; two.raft_term = 6",
    ),
    (
        "Log lines lost",
        "warning",
        "past.raft_stderr_lines_dropped_total = [[700, 0], [500, 4]]; two.raft_stderr_lines_dropped_total = 4",
    ),
];
const SLOW_DISK: &str = "past.slow_syncs = past.raft_log_sync_duration_seconds_count = [[99, 0]]; \
    two.raft_log_sync_duration_seconds_count = 1011";

/// Values that come near several alerts, and reach none.
const HARMLESS: &str = "past.raft_term = [[999, 1], [950, 3], [600, 4], [9, 5], [5, 6]]; two.raft_term = 6; \
    past.raft_stderr_lines_dropped_total = [[800, 0], [700, 4]]; two.raft_stderr_lines_dropped_total = 4; \
    past.raft_disk_free_bytes = [[600, 20e9]]; two.raft_last_applied = 500_001; two.raft_snapshot_postponed = 1; \
    past.slow_syncs = past.raft_log_sync_duration_seconds_count = [[99, 0]]; two.raft_log_sync_duration_seconds_count = 1009; \
    two.raft_tls_ca_expiry_timestamp_seconds = Date.now() / 1000 + 15 * 86400; \
    two.raft_standby = two.raft_switch_waits = two.raft_switch_held = 1; two.raft_commit_index = 600_000; \
    two.raft_snapshot_seconds = 4.2; two.raft_stop_timeout_seconds = 8.5";

/// Returns the name and the expression of each alert.
fn alerts() -> Vec<(&'static str, &'static str)> {
    let parse = |rule: &'static str| {
        let (name, rest) = rule.split_once('\n')?;
        let (_, rest) = rest.split_once("expr:")?;
        let end = ["  for:", "  labels:"].iter().filter_map(|next| rest.find(next)).min()?;
        Some((name.trim(), rest[..end].trim()))
    };
    RULES.split("- alert: ").skip(1).map(|rule| parse(rule).expect("a name and an expression")).collect()
}

/// Returns a scene for an expression such as `raft_removed == 1`.
fn scene_of_comparison(expression: &str) -> Option<String> {
    let words: Vec<&str> = expression.split(' ').collect();
    let [metric, operator, limit] = words[..] else { return None };
    let is_name = metric.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
    (is_name && ["==", ">", ">="].contains(&operator)).then(|| format!("two.{metric} = {limit} + {}", operator == ">"))
}

/// Returns a script that shows new nodes, after `scene` has changed them.
fn showing(scene: &str) -> String {
    format!(
        "resetNodes(); window.later = null; const [one, two, past] = [nodes[1].metrics, nodes[2].metrics, nodes[2].history]; \
         {scene}; history.replaceState(null, '', '#nodes=http://n1'); await raft.followAddress(); \
         await passUntil(() => raft.player.view.servers.filter((server) => server.is_checked).length === 3, 10); later?.();"
    )
}

/// This needs no browser, so it also runs where the others are skipped.
#[test]
fn page_has_a_rule_for_every_alert() {
    assert!(alerts().len() >= 19, "{:?}", alerts());
    for (name, expression) in alerts() {
        let rule = RULES_OF_PAGE.split_once(&format!("\"{name}\": ["));
        let (_, rule) =
            rule.unwrap_or_else(|| panic!("add a line for {name:?} to ALERTS in raft-actor/page/alerts.js"));
        if rule.starts_with("OF_CLUSTER") {
            assert!(SCENES.iter().any(|(known, ..)| *known == name), "no scene shows that the page knows {name:?}");
            continue;
        }
        // The page counts the leader's peers in place of these.
        let is_read =
            |word: &&str| word.starts_with("raft_") && !["raft_role", "raft_voters", "raft_learners"].contains(word);
        for metric in expression.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').filter(is_read)
        {
            assert!(RULES_OF_PAGE.contains(metric), "{name:?} uses {metric}, and raft-actor/page/alerts.js does not");
        }
    }
}

#[test]
fn health_line_names_every_alert() {
    let Some(mut tab) = open_with_nodes() else { return };
    let has_scene = |name: &str| SCENES.iter().any(|(known, ..)| *known == name);
    let simple = alerts().into_iter().filter(|(name, _)| !has_scene(name));
    let simple = simple.filter_map(|(name, expression)| Some((name, None, scene_of_comparison(expression)?)));
    let written = SCENES.iter().map(|(name, state, scene)| (*name, Some(*state), (*scene).to_owned()));
    for (name, state, scene) in written.chain(simple) {
        println!("{name}: {scene}");
        tab.run(&showing(&scene));
        let names = "document.querySelector('#health').dataset.alerts.split(', ')";
        tab.run(&format!("await passUntil(() => {names}.includes({}), 200);", json!(name)));
        let line: String = tab.get("health()");
        assert!(line.starts_with(state.unwrap_or("warning")) || (state.is_none() && line.starts_with("bad")), "{line}");
        assert!(name == "Node down" || line.to_lowercase().contains(&name.to_lowercase()), "{line}");
        assert!(tab.count("#member-table li") > 0, "the page says what to do");
    }
    tab.run(&showing(HARMLESS));
    assert_eq!(tab.get::<String>("health()"), "good: Leader S1, term 2 · majority: 3 of 3 voters · no lag");
    assert_eq!(tab.console_errors(), Vec::<String>::new());
}

#[test]
fn line_is_not_green_before_all_members_are_checked() {
    let Some(mut tab) = open_with_nodes() else { return };
    tab.run(
        "const answer = fetch, gate = new Promise((done) => (window.openGate = done)); nodes[3].metrics = {}; \
         window.fetch = async (address, options) => (/n[23].*ready/.test(address) && (await gate), answer(address, options));",
    );
    tab.go_to("#nodes=http://n1");
    tab.run("await passUntil(() => health().endsWith('no lag · checking S2 and S3'), 10);");
    assert_eq!(tab.count("#health[data-health=unknown]"), 1);
    tab.run("openGate(); await passUntil(() => health().endsWith('no lag · S3 not checked'), 10);");
    assert_eq!(tab.count("#health[data-health=warning]"), 1, "its metrics are missing");
}

#[test]
fn stalled_commit_names_the_lagging_voters() {
    let Some(mut tab) = open_live() else { return };
    tab.run(
        "const last = {term: 2, index: 6}; tell(1, 'appended', {first: last, last}); tell(1, 'durable', {index: 6}); \
         await pass(0); await pass(4000); tell(1, 'applied', {index: 5}); await pass(0); \
         await passUntil(() => health().startsWith('bad'));",
    );
    let line = "Nothing commits for 4 s: entry 6 waits for S2 and S3 · Leader S1, term 2 · majority: 3 of 3 voters";
    assert_eq!(tab.text("#health"), format!("{line} · lag: S2 by 1 entry"));
    tab.run("tell(1, 'committed', {index: 6}); await passUntil(() => health().startsWith('good'));");
}

#[test]
fn unready_majority_is_bad_before_any_write() {
    let Some(mut tab) = open_live() else { return };
    tab.run("nodes[3].unready = 'disk'; await passUntil(() => health().endsWith('S3 not ready: disk'), 200);");
    assert_eq!(tab.count("#health[data-health=warning]"), 1);
    tab.run(
        "nodes[2].unready = 'disk'; await passUntil(() => health().startsWith('bad: S2 and S3 not ready: disk'), 200);",
    );
    tab.run("nodes[2].unready = nodes[3].unready = null; await passUntil(() => health().startsWith('good'), 200);");
}

#[test]
fn recording_shows_the_alerts_of_its_statuses() {
    let Some(mut tab) = open_with_nodes() else { return };
    tab.run("Object.assign(nodes[2].status, {damaged: true}); Object.assign(nodes[3].status, {disk_room: 'low'});");
    tab.open_file("run.jsonl", "asLines([1, 2, 3].map((id) => nodes[id].status))");
    tab.seek(1_000_000);
    let alerts = "S2: log damaged (when last reported) · S3: disk full (when last reported)";
    assert_eq!(
        tab.get::<String>("health()"),
        format!("warning: Leader S1, term 2 · majority: 3 of 3 voters · no lag · {alerts}")
    );
}

#[test]
fn title_tells_the_present_also_in_a_hidden_tab() {
    let Some(mut tab) = open_live() else { return };
    tab.wait_for("document.title === '✓ Leader S1, term 2 · test'");
    tab.run(
        "raft.player.pause(); Object.defineProperty(document, 'hidden', {value: true}); nodes[2].metrics.raft_disk_full = 1; \
         await pass(5000); document.dispatchEvent(new Event('visibilitychange')); \
         await passUntil(() => document.title === '▲ S2: disk full · test'); \
         await passUntil(() => Object.values(nodes).every((node) => !node.streams.length));",
    );
    tab.click("#live-button");
    assert_eq!(tab.get::<String>("document.title"), "Raft made visible");
}
