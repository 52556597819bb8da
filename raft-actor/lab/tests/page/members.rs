//! Tests the table of members, and how the page shows nodes that wait or were removed.

use crate::live::open_live;
use crate::tab::Tab;

fn rows(tab: &mut Tab) -> Vec<String> {
    tab.get("raft.show(), rows()")
}

#[test]
fn table_shows_the_builds_and_a_held_switch() {
    let Some(mut tab) = open_live() else { return };
    tab.run(
        "const members = {1: 'aa', 2: 'aa', 3: 'bb'}, waits_for = 'node 3 holds the switch to build bb'; \
         for (const id of [1, 2, 3]) nodes[id].status.builds = \
           {own: members[id], in_charge: 'aa', is_standby: id === 3, members, waits_for, is_held: true}; \
         await passUntil(() => health().endsWith('switch held') && rows().some((row) => row.includes('standby')) \
           && rows().every((row) => row.includes('build')), 200);",
    );
    let line = "good: Leader S1, term 2 · majority: 3 of 3 voters · no lag · build aa in charge · switch held";
    assert_eq!(tab.get::<String>("health()"), line);
    assert_eq!(rows(&mut tab)[2], "S3 | follower | n3:7101 | 0.1.1, build bb (standby) | – | 12 GB free | 0 | yes");
    assert_eq!(tab.text("#member-table li"), "Switch held. Node 3 holds the switch to build bb");
}

#[test]
fn table_describes_each_member() {
    let Some(mut tab) = open_live() else { return };
    tab.run(
        "Object.assign(nodes[3], {unready: 'disk_full'}).status.disk_room = 'full'; \
         Object.assign(nodes[3].metrics, {raft_disk_full: 1, raft_disk_free_bytes: 2.5e6}); \
         tell(1, 'status', {peers: {2: {match_index: 5}, 3: {match_index: 2}}}); \
         await passUntil(() => health().endsWith('lag: S3 by 3 entries · S3: disk full'), 200);",
    );
    let expected = [
        "S1 | leader | n1:7101 | 0.1.2 | zone=<b>a</b> | 12 GB free | 0 | yes",
        "S2 | follower | n2:7101 | 0.1.2 | – | 12 GB free | 0 | yes",
        "S3 | follower | n3:7101 | 0.1.1 | – | full: 2.5 MB free | 3 | no",
    ];
    assert_eq!((rows(&mut tab), tab.count("[data-member]")), (expected.map(str::to_owned).to_vec(), 3));
    assert_eq!(tab.text("#member-table li"), "S3: disk full. Such a node takes no commands. Free some space.");
    for (width, height) in [(360, 640), (800, 580)] {
        tab.resize(width, height);
        tab.click("#tab-members");
        assert_eq!(tab.count("[data-member] [data-column=ready]"), 3, "{width} x {height}");
        let overflows = "['html', '#bar', '#member-table'].filter((name) => { \
            const one = document.querySelector(name); return one.scrollWidth > one.clientWidth; })";
        assert_eq!(tab.get::<Vec<String>>(overflows), [""; 0], "{width} x {height}");
    }
    tab.click("#live-button");
    assert_eq!((tab.count("#member-table, #tab-members"), tab.count("#story")), (0, 1), "the lab has no such table");
}

#[test]
fn member_with_a_new_disk_waits_and_has_no_vote() {
    let Some(mut tab) = open_live() else { return };
    tab.run(
        "nodes[3].refuses = true; hangUp(3); \
         nodes[2].status.joining = [{node_id: 3, address: 'n9:7101', is_reached: true, has_other_disk: true}]; \
         await passUntil(() => health().includes('S3 waits'), 200);",
    );
    let line = "majority: 2 of 3 voters · no lag · S3 waits to be added again, with a new disk";
    assert_eq!(tab.get::<String>("health()"), format!("warning: Leader S1, term 2 · {line}"));
    assert_eq!(rows(&mut tab)[2], "S3 | waiting | n9:7101 | – | – | – | – | no");
    assert!(tab.text("#member-table li").ends_with("raftctl --node http://n1 add 3=n9:7101"));
    assert_eq!(
        (tab.text("[data-node='3'] .label"), tab.count("[data-silent]")),
        ("waitinghas a new disk".to_owned(), 0)
    );
    tab.click("[data-node='3'] .disc");
    assert_eq!(tab.text("#details"), "S3waits to be addedaddressn9:7101logempty");
    tab.wait_for("document.querySelector('#source span').textContent === 'Live: cluster test'");
}

#[test]
fn removed_node_is_a_problem_only_while_it_runs() {
    let Some(mut tab) = open_live() else { return };
    tab.run(
        "const change = {index: 5, committed: true, voters: [1, 2], voters_outgoing: [], learners: []}; \
         for (const id of [1, 2, 3]) tell(id, 'configuration_changed', change); \
         nodes[3].metrics.raft_removed = 1; \
         nodes[1].status.joining = [{node_id: 4, address: 'n4:7101', is_reached: true, has_other_disk: false}]; \
         await passUntil(() => /S4 waits.*S3: node removed/.test(health()), 200);",
    );
    assert_eq!(tab.count("#health[data-health=warning]"), 1);
    assert_eq!(tab.text("[data-node='3'] .label"), "removedstill runs");
    tab.run("nodes[3].down = true; hangUp(3); await passUntil(() => health().startsWith('good'));");
    assert_eq!(tab.text("#health"), "Leader S1, term 2 · majority: 2 of 2 voters · no lag · S4 waits to be added");
    assert_eq!((tab.text("[data-node='3'] .label"), tab.count("[data-silent]")), ("removed".to_owned(), 0));
    assert!(
        rows(&mut tab)[2].starts_with("S3 | removed | ") && rows(&mut tab)[3].starts_with("S4 | waiting | n4:7101")
    );
    tab.run("await pass(300_000); await pass(1000);");
    assert_eq!(tab.count("[data-node='3'], [data-member='3']"), 0, "after five minutes");
}
