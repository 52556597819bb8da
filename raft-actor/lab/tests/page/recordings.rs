//! Tests that recordings open, however long or damaged they are, and show what was done to the cluster.

use crate::length::scaled;
use crate::sentences::open_with_runs;
use crate::tab::Tab;

/// Makes `short`, the events of a second in which a leader is elected.
const SHORT: &str = "window.short = recordingOf({version: 1, seed: 2, servers: 5}, 1e6);";

fn role(tab: &mut Tab, node: u64) -> String {
    tab.get(&format!("raft.show(), document.querySelector(`[data-node='{node}']`).dataset.role"))
}

/// At full length, the file has more than one part.
#[test]
fn long_recording_has_sentences_and_messages_for_every_moment() {
    let Some(mut tab) = open_with_runs() else { return };
    let rounds = 35_000 + scaled(130_000);
    // A leader of two sends a heartbeat every 100 ms. After each tenth, its follower restarts.
    tab.run(&format!(
        "const of = {{group: 1, term: 1}}, voters = [1, 2], position = {{term: 0, index: 0}}; \
         const events = [{{event: 'recording', version: 1, common_clock: true}}, statusOf(1, {{...of, voters, role: 'leader', at_us: 0}})]; \
         for (let round = 0; round < {rounds}; round++) {{ const at_us = round * 1e5; \
             const there = {{...of, from: 1, to: 2, at_us, message: {{kind: 'append_entries', term: 1, prev: position, last: position, entries: 0, commit_index: 0, round}}}}; \
             const back = {{...of, from: 2, to: 1, at_us, message: {{kind: 'append_entries_reply', term: 1, success: true, index: 0, round}}}}; \
             if (round % 10 === 0) events.push({{event: 'disconnected', node: 2, at_us}}, statusOf(2, {{...of, voters, leader_id: 1, at_us}})); \
             events.push({{event: 'message_sent', node: 1, ...there}}, {{event: 'message_received', node: 2, ...there}}, \
                 {{event: 'message_sent', node: 2, ...back}}, {{event: 'message_received', node: 1, ...back}}); }} \
         window.long = asLines(events).join('');"
    ));
    tab.open_file("long.jsonl", "long");
    let assert_told = |tab: &mut Tab, second: u64| {
        tab.seek(second * 1_000_000 + 500_000);
        let last = format!("{second}.000S2 has started from what is on its disk.§5.5");
        assert_eq!(tab.text(".sentences li:last-child"), last);
        assert!(tab.count("[data-message]") > 0 && role(tab, 1) == "leader", "at {second} s");
    };
    [2, 1_800, 10, 3_400].into_iter().for_each(|second| assert_told(&mut tab, second));
    if tab.count("[aria-label=Part]") > 0 {
        tab.run("const part = document.querySelector('[aria-label=Part]'); part.value = 1; part.dispatchEvent(new Event('change'));");
        tab.wait_for("raft.player.view.begins_us > 0");
        tab.run("raft.player.pause();");
        assert_told(&mut tab, rounds / 10 - 2);
    }
    assert_eq!((tab.count("#notice"), tab.console_errors()), (0, Vec::new()));
}

#[test]
fn timeline_shows_faults_and_the_failed_check() {
    let Some(mut tab) = open_with_runs() else { return };
    tab.run(SHORT);
    tab.run(
        "const links = [2, 3, 4, 5].flatMap((id) => [[1, id], [id, 1]]); \
         short.push({event: 'fault', number: 0, kind: 'partition', node: null, links, lasts: true, at_us: 1.1e6}, \
             {event: 'fault', number: 1, kind: 'disk_full', node: 2, links: [], lasts: true, at_us: 1.2e6}, \
             {event: 'fault', number: 2, kind: 'leader_isolation', node: 3, links: [], lasts: false, at_us: 1.3e6}, \
             {event: 'fault_ended', number: 0, at_us: 1.5e6}, \
             {event: 'verdict', failed: 'log_matching', detail: '<b>entry 3</b> differs', at_us: 2e6});",
    );
    tab.open_file("run.jsonl", "asLines(short)");
    assert_eq!((tab.count("[data-mark=fault]"), tab.count("[data-mark=failed]")), (2, 1));
    tab.click("[data-mark=fault]:nth-child(2)");
    assert_eq!((tab.count("[data-wall='1']"), tab.text("[data-node='2'] .vote")), (1, "full disk".to_owned()));
    tab.click("[data-mark=failed]");
    let told: Vec<String> = tab.get("sentences().slice(-4)");
    let expected = [
        "Fault: S1 is cut off from S2, S3, S4 and S5.",
        "Fault: the disk of S2 is almost full.",
        "A fault ends (S1 is cut off from S2, S3, S4 and S5).",
        "A check has failed: log_matching: <b>entry 3</b> differs",
    ];
    assert_eq!((told, tab.count("[data-wall]")), (expected.map(str::to_owned).to_vec(), 0));
    assert!(tab.text(".sentences li:last-child").ends_with("<b>entry 3</b> differs"));
}

#[test]
fn reader_chooses_the_group() {
    let Some(mut tab) = open_with_runs() else { return };
    tab.run(SHORT);
    tab.run("short.push(statusOf(2, {group: 7, term: 9, voters: [2], at_us: 1e6}), {event: 'disconnected', node: 4, at_us: 1e6});");
    tab.open_file("run.jsonl", "asLines(short)");
    assert_eq!(tab.text("[aria-label=Group]"), "group 1 (of 2)group 7 (of 2)");
    tab.run("const group = document.querySelector('[aria-label=Group]'); group.value = 7; group.dispatchEvent(new Event('change'));");
    tab.wait_for("document.querySelector('[aria-label=Group] [selected]').value === '7'");
    tab.seek(1_000_000);
    assert_eq!((tab.count("[data-node]"), tab.count("[data-node='2'][data-term='9']")), (1, 1));
}

#[test]
fn compaction_is_read_under_both_names() {
    let Some(mut tab) = open_with_runs() else { return };
    for name in ["compacted", "purged"] {
        tab.run(SHORT);
        tab.run(&format!(
            "short.push({{event: '{name}', node: 2, group: 1, term: 1, at_us: 1e6, through_index: 77}});"
        ));
        tab.open_file(&format!("{name}.jsonl"), "asLines(short)");
        tab.seek(1_000_000);
        let told: Vec<String> =
            tab.get("raft.show(), raft.story.linesAt(raft.player.now_us, true, Infinity).map(({text}) => text)");
        assert!(told.iter().any(|sentence| sentence.contains("the log through entry 77")), "{name}: {told:?}");
    }
}

#[test]
fn damaged_lines_are_counted_and_other_files_refused() {
    let Some(mut tab) = open_with_runs() else { return };
    tab.run(SHORT);
    let lines: u64 = tab.get("short.length");
    let damaged = r#"'\n', 'm":3}\n', asLines(short), '{"event":"appended","node":1}\n', '{"event":"of_a_later_build"}\n', '{"ev'"#;
    tab.open_file("a.jsonl", damaged);
    assert!(tab.text("#source").starts_with(&format!("3 of {} lines are damaged and left out", lines + 4)));
    tab.seek(1_000_000);
    assert_eq!((tab.count("#notice"), tab.count("[data-role=leader]")), (1, 1));
    // The end of a file has neither the first line nor a status.
    tab.open_file("tail.jsonl", "asLines(short).join('').slice(-20000)");
    tab.seek(1_000_000);
    assert_eq!((tab.count("[data-role=leader]"), tab.count("[data-role=follower]")), (1, 4));
    tab.open_file("b.jsonl", "asLines([{...short[0], version: 2}, ...short.slice(1)])");
    assert!(tab.text("#notice").contains("it has version 2"));
    for content in
        [r#"'{"name":"x","version":"1.0.0"}'"#, "JSON.stringify({...statusOf(1), event: undefined})", "''", "'null'"]
    {
        tab.open_file("c.json", content);
        assert_eq!(tab.text("#notice"), "c.json is neither a run that was saved here nor a recording.", "{content}");
    }
    assert_eq!(tab.console_errors(), Vec::<String>::new());
}
