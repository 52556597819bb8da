//! Tests live mode with nodes that the test plays itself. The tests of `raft-examples` show real ones.

use crate::sentences::open_with_runs;
use crate::tab::Tab;

const HEALTHY: &str = "Leader S1, term 2 · majority: 3 of 3 voters · no lag";

/// Opens the page with the functions of `nodes.js`.
pub(crate) fn open_with_nodes() -> Option<Tab> {
    let mut tab = open_with_runs()?;
    tab.take_over_frames();
    tab.run(include_str!("nodes.js"));
    Some(tab)
}

/// Opens the page, and waits until it shows the three nodes.
pub(crate) fn open_live() -> Option<Tab> {
    let mut tab = open_with_nodes()?;
    tab.go_to("#nodes=http://n1");
    tab.run("await passUntil(() => health().startsWith('good'), 10);");
    assert_eq!(tab.text("#health"), HEALTHY);
    Some(tab)
}

fn silent_nodes(tab: &mut Tab) -> Vec<String> {
    tab.get("[...document.querySelectorAll('[data-silent=true]')].map((one) => one.dataset.node)")
}

#[test]
fn frozen_leader_is_silent_and_quiet_nodes_are_not() {
    let Some(mut tab) = open_live() else { return };
    tab.run("nodes[1].frozen = true; await passUntil(() => document.querySelector('[data-silent]'), 100);");
    assert_eq!(silent_nodes(&mut tab), ["1"], "the others tell nothing either, but they answer");
    assert!(tab.text("#health").starts_with("No leader · majority: 2 of 3 voters answer · S1 silent for "));
    assert_eq!(tab.count("#health[data-health=bad]"), 1);
    tab.run(
        "tell(2, 'message_received', {from: 1, to: 2, message: {kind: 'timeout_now', term: 2}}); \
         await passUntil(() => document.querySelector('#health').dataset.health === 'warning');",
    );
    assert!(tab.text("#health").starts_with("The others still hear the leader S1 · S1 silent for "));
    tab.run(
        "tell(2, 'role_changed', {term: 3, from: 'candidate', role: 'leader', leader_id: 2}); \
         tell(3, 'role_changed', {term: 3, from: 'follower', role: 'follower', leader_id: 2}); \
         await passUntil(() => raft.player.view.servers[2].leader_id === 2);",
    );
    assert!(tab.text("#health").starts_with("Leader S2, term 3 · majority: 2 of 3 voters · no lag · S1 silent for "));
    assert_eq!((tab.count(".server.leader"), tab.text("[data-node='1'] .vote")), (1, "was leader".to_owned()));
    tab.run(
        "nodes[1].frozen = false; tell(1, 'role_changed', {term: 3, from: 'leader', role: 'follower', leader_id: 2}); \
         await passUntil(() => raft.player.view.servers[0].leader_id === 2);",
    );
    assert_eq!(silent_nodes(&mut tab), [""; 0]);
    assert_eq!(tab.text("#health"), "Leader S2, term 3 · majority: 3 of 3 voters · no lag");
    assert_eq!(tab.console_errors(), Vec::<String>::new());
}

#[test]
fn only_news_is_told_and_every_restart() {
    let Some(mut tab) = open_live() else { return };
    tab.run(
        "const message = {kind: 'timeout_now', term: 2}; \
         tell(1, 'message_sent', {from: 1, to: 2, message}, 10); \
         tell(3, 'durable', {index: 5}); await passUntil(() => sentences().length === 3); \
         Object.assign(nodes[3], {born_ms: performance.now()}).status.commit_index = 0; hangUp(3); \
         await passUntil(() => sentences().length === 5); \
         tell(3, 'committed', {index: 5}); \
         tell(3, 'configuration_changed', {index: 4, committed: true, voters: [1, 2, 3], voters_outgoing: [], learners: []}); \
         tell(3, 'applied', {index: 6}); await passUntil(() => raft.player.view.servers[2].last_applied === 6);",
    );
    let expected = [
        "S1 already leads term 2.",
        "S1 asks S2 to take over at once.",
        "Entry 5 is on the disk of S3.",
        "The connection to S3 has ended.",
        "S3 answers again.",
        "S3 has started from what is on its disk.",
        "S3 learns that entry 5 is committed.",
    ];
    assert_eq!(tab.get::<Vec<String>>("sentences()"), expected);
    assert!(tab.get::<bool>(r"/^\d\d:\d\d:\d\d\.\d{3}$/.test(document.querySelector('.when').textContent)"));
    tab.click("[data-node='1'] .disc");
    assert!(tab.text("#details").contains("labelszone=<b>a</b>"));
    tab.open_file("saved.jsonl", "raft.player.run().recording()");
    tab.seek(1_000_000_000);
    assert_eq!(tab.get::<Vec<String>>("sentences()"), expected, "the file that the page saves tells the same");
}

#[test]
fn commit_is_told_before_a_follower_learns_of_it() {
    let Some(mut tab) = open_live() else { return };
    tab.run(
        "const last = {term: 2, index: 6}; tell(1, 'appended', {first: last, last}); \
         tell(1, 'message_sent', {from: 1, to: 2, message: {kind: 'append_entries', term: 2, prev: last, last, entries: 1, round: 1}}); \
         await passUntil(() => sentences().length === 2); \
         tell(2, 'committed', {index: 6}); await pass(0); await pass(20); tell(1, 'committed', {index: 6}); \
         await pass(0); await passUntil(() => sentences().length === 4);",
    );
    let expected = ["Entry 6 is on a majority of the disks: S1 commits it.", "S2 learns that entry 6 is committed."];
    assert_eq!(tab.get::<Vec<String>>("sentences().slice(2)"), expected);
}

/// Under load, a node tells a hundred events and a status every half second.
#[test]
fn load_is_drawn_as_progress_and_old_events_are_forgotten() {
    let Some(mut tab) = open_live() else { return };
    tab.run(
        "window.load = async (halves, events) => { for (let half = 0; half < halves; half++) { \
             const last = nodes[1].status.commit_index + 5000; \
             const at = (index) => ({last_log_index: index, durable_index: index, commit_index: index, last_applied: index}); \
             tell(1, 'status', {...at(last), peers: {2: {match_index: last}, 3: {match_index: last - 12345}}}); \
             tell(2, 'status', at(last)); tell(3, 'status', at(Math.max(5, last - 12345))); \
             tell(2, 'applied', {index: last}, events); \
             await pass(0); await pass(500); } }; \
         await load(10, 100);",
    );
    assert_eq!(tab.text("#health"), "Leader S1, term 2 · majority: 3 of 3 voters · lag: S3 by 12 345 entries");
    assert_eq!((tab.count("[data-index]"), tab.count("[data-progress='3'][data-lag='12345']")), (0, 1));
    let rate: f64 = tab.get("raft.player.view.entries_per_second");
    assert!((8_000.0..=12_000.0).contains(&rate), "{rate}");
    // The page is paused while more events arrive than it keeps.
    tab.run("raft.player.pause(); await load(12, 4500); raft.player.play(); await passUntil(() => raft.player.view.begins_us > 0);");
    let kept: u64 = tab.get("raft.player.run().recording().length");
    assert!((38_000..=52_000).contains(&kept), "{kept} events are kept");
    tab.run("raft.player.seek(1e12); await passUntil(() => !raft.player.view.busy, 500);");
    assert!(tab.count("[data-index]") > 0, "the entries are back when the load has ended");
    assert_eq!(tab.console_errors(), Vec::<String>::new());
}

#[test]
fn refused_origin_is_explained() {
    let Some(mut tab) = open_with_nodes() else { return };
    tab.run("nodes[1].refuses = true;");
    tab.go_to("#nodes=http://n1");
    tab.wait_for("document.querySelector('#source').textContent.includes('start http://n1 with --allow-origin null')");
    tab.run("nodes[1].refuses = false; nodes[3].refuses = true;");
    tab.run("await passUntil(() => health().endsWith('no lag · S3 not checked'));");
    assert_eq!(tab.get::<String>("health()"), format!("warning: {HEALTHY} · S3 not checked"));
    tab.wait_for(
        "document.querySelector('#source').textContent.includes('S3 cannot be read from here · start S3 with --allow-origin null')",
    );
}

#[test]
fn node_that_denies_access_does_not_count_as_down() {
    let Some(mut tab) = open_live() else { return };
    tab.run(
        "for (const id of [2, 3]) { nodes[id].denies = true; hangUp(id); } \
         await passUntil(() => health().endsWith('S2 and S3 closed to this page'));",
    );
    let line =
        "warning: Leader S1, term 2 · majority not known: 1 of 3 voters · no lag · S2 and S3 closed to this page";
    assert_eq!(tab.get::<String>("health()"), line);
    tab.wait_for(
        "document.querySelector('#source').textContent.includes('S2 and S3 deny access: the token is unknown')",
    );
    assert_eq!((tab.count("#sign-in"), tab.count("#member-table li")), (0, 0));
    tab.run(
        "nodes[2].denies = false; nodes[3].down = true; \
         await passUntil(() => health().endsWith('2 of 3 voters · no lag · S3 not connected'));",
    );
}

#[test]
fn paused_or_slowed_dashboard_tells_the_present() {
    for (hold_back, bar) in [("raft.player.pause()", "Paused"), ("raft.player.setSlowdown(1000)", "Not live")] {
        let Some(mut tab) = open_live() else { return };
        tab.run(&format!(
            "{hold_back}; for (const id of [1, 2, 3]) {{ nodes[id].down = true; hangUp(id); }} \
             await passUntil(() => health().endsWith('S1, S2 and S3 not connected'));"
        ));
        assert_eq!(tab.get::<String>("health()"), "bad: Now: No node answers · S1, S2 and S3 not connected");
        let said = tab.text("#source[data-behind] span");
        assert!(said.starts_with(&format!("{bar}: cluster test at ")), "{said}");
        assert!(said.ends_with(" ago · ✓ Leader S1, term 2"), "{said}");
        assert_eq!(tab.count(".server.leader"), 1, "the picture stays in the past");
        tab.click_text("#source button", "Back to now");
        tab.run("await passUntil(() => health().startsWith('bad: No node answers'));");
        assert_eq!((tab.count(".server.leader"), tab.count("[data-behind]")), (0, 0));
    }
}

/// The leader's stream is later than the time for which the page holds all events back.
#[test]
fn follower_waits_for_a_late_leader_to_tell_its_commit() {
    let Some(mut tab) = open_live() else { return };
    tab.run(
        "const last = {term: 2, index: 6}; tell(1, 'appended', {first: last, last}); \
         await passUntil(() => sentences().length === 2); \
         tell(2, 'committed', {index: 6}); await pass(0); await pass(600); tell(1, 'committed', {index: 6}); \
         await pass(0); await passUntil(() => sentences().length === 4);",
    );
    let expected = ["Entry 6 is on a majority of the disks: S1 commits it.", "S2 learns that entry 6 is committed."];
    assert_eq!(tab.get::<Vec<String>>("sentences().slice(2)"), expected);
}

#[test]
fn restart_of_all_nodes_takes_no_commit_back() {
    let Some(mut tab) = open_with_nodes() else { return };
    tab.run(
        "const status = (id, at_us, index, more) => statusOf(id, {at_us, term: 1, voters: [1, 2], log_terms: [{term: 1, index: 1}], \
             last_log_index: index, durable_index: index, ...more}); \
         window.lines = [{event: 'recording', version: 1, common_clock: true}, \
             status(1, 0, 500, {role: 'leader', commit_index: 500}), status(1, 1e6, 1000, {role: 'leader', commit_index: 1000}), \
             status(1, 1.5e6, 1000), status(2, 1.5e6, 990), status(1, 2e6, 1000, {role: 'leader', term: 2})];",
    );
    tab.open_file("run.jsonl", "asLines(lines)");
    for at_us in [1_600_000, 2_000_000] {
        tab.seek(at_us);
        assert!(tab.text("#progress p").ends_with("committed: 1000"), "at {at_us} us");
        assert_eq!(tab.text("[data-progress='2']"), "S2990lag 10");
    }
}
