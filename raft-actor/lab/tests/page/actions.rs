//! Tests that each control of the page does what its label says.

use serde_json::{Value, json};

use crate::tab::Tab;

/// A run of five servers. After `STARTED_US`, they have had a leader for a while.
const STARTED: &str = r#"{"version":1,"seed":2,"servers":5,"settings":{},"actions":[[400000,{"act":"request"}]]}"#;
const STARTED_US: u64 = 500_000;

/// Opens a page with these servers. Its script can use `view()`, `leader()`, `server(id)` and `follower`, which is the
/// id of a follower.
fn open_page() -> Option<Tab> {
    let mut tab = Tab::open("")?;
    let _: bool = tab.get(&format!(
        "raft.player.load({STARTED}, {STARTED_US}); window.view = () => raft.player.view; \
         window.server = (id) => view().servers.find((one) => one.node_id === id); \
         window.leader = () => view().servers.find((one) => one.role === 'leader'); \
         window.follower = view().servers.find((one) => one.role === 'follower').node_id; true"
    ));
    tab.draw();
    Some(tab)
}

fn assert_soon(tab: &mut Tab, expression: &str) {
    // Every action shows its result within a second of virtual time, so wait no longer than that.
    let reached: bool = tab.get(&format!(
        "(() => {{ const end = raft.player.now_us + 1e6; \
         while (!({expression}) && raft.player.now_us < end) raft.player.next(); return Boolean({expression}); }})()"
    ));
    assert!(reached, "never true: {expression}; {}", tab.get::<Value>("view().servers"));
    tab.draw();
}

#[test]
fn server_buttons_match_their_labels() {
    let Some(mut tab) = open_page() else { return };
    tab.click("[data-node='1'] .disc");
    let steps = [
        // S1 is not the leader, so the client gets an error.
        ("Send a request", "view().clients.some((client) => client.last?.at_us >= 500000 && client.last.error)"),
        ("Take a snapshot", "server(1).snapshot?.index > 0"),
        ("Hang", "server(1).paused"),
        ("Wake up", "!server(1).paused"),
        ("Stop", "server(1).role === 'stopped'"),
        ("Resume", "server(1).role === 'follower' && server(1).leader_id"),
        ("Restart", "server(1).role === 'follower' && server(1).leader_id"),
        ("Time out", "server(1).role === 'candidate'"),
        ("Make it the leader", "leader()?.node_id === 1"),
        ("Lose its disk", "!server(1).has_vote"),
    ];
    assert_ne!(tab.get::<u64>("leader().node_id"), 1, "the seed has another leader");
    for (label, done) in steps {
        assert_soon(
            &mut tab,
            "server(1).paused || server(1).role === 'stopped' || server(1).role !== 'candidate' && leader()",
        );
        tab.click_text("#details button", label);
        assert_soon(&mut tab, done);
    }
    assert_eq!(tab.console_errors(), Vec::<String>::new());
}

#[test]
fn toolbar_panels_match_their_labels() {
    let Some(mut tab) = open_page() else { return };
    // The panel of the clients: write a value.
    tab.click("[popovertarget=clients]");
    let _: bool = tab.get("document.querySelector('#clients input').value = 'colour', document.querySelectorAll('#clients input')[1].value = 'red', true");
    tab.run("document.querySelectorAll('#clients input')[1].focus();");
    tab.press("Enter");
    assert_soon(&mut tab, "view().servers.every((one) => one.data.colour === 'red')");
    tab.click("[popovertarget=clients]");
    let _: bool = tab.get("document.querySelector('#clients input').value = 'colour', true");
    tab.click_text("#clients button", "Read");
    assert_soon(&mut tab, "view().clients.some((client) => client.last?.answer?.value === 'red')");
    assert!(tab.get::<String>("document.querySelector('#requests').textContent").contains("read colour → red"));

    // Members: remove the last server, then add a new one.
    tab.click("[popovertarget=servers]");
    tab.click("#servers [aria-label=S5] button:last-child");
    tab.click_text("#servers button", "Change the members");
    assert_soon(&mut tab, "leader()?.voters.join() === '1,2,3,4' && leader().commit_index === leader().last_log_index");
    tab.click("[popovertarget=servers]");
    tab.click_text("#servers button", "Add a server");
    assert_soon(&mut tab, "leader()?.voters.join() === '1,2,3,4,6' && !leader().changing_to");
    assert_eq!(tab.get::<u64>("document.querySelectorAll('[data-node]').length"), 6);

    // The network: move a slider with the keyboard.
    tab.click("[popovertarget=network]");
    let _: bool = tab.get("document.querySelector('#network input[type=range]').focus(), true");
    tab.press("ArrowRight");
    assert!(tab.get::<u64>("view().loss_permille") > 0);
    tab.press("Escape");
    assert!(tab.get::<bool>("!document.querySelector('[popover]:popover-open')"));

    // Messages: drop one from its menu.
    assert_soon(&mut tab, "view().messages.some((message) => !message.lost)");
    let message: u64 = tab.get("view().messages.find((message) => !message.lost).id");
    let _: bool = tab.get(&format!("document.querySelector(`[data-message='{message}']`).focus(), true"));
    tab.press("m");
    tab.click_text("#menu button", "Drop");
    assert!(tab.get::<bool>(&format!("view().messages.every((one) => one.id !== {message} || one.lost)")));
    assert_eq!(tab.console_errors(), Vec::<String>::new());
}

#[test]
fn mouse_drawn_partition_stops_minority_commits() {
    let Some(mut tab) = open_page() else { return };
    // Draw a line that separates the leader and one of its neighbours from the other three servers.
    let (from, to): ((f64, f64), (f64, f64)) = tab.get(
        "(() => { const ids = [leader().node_id, leader().node_id % 5 + 1]; window.few = ids; \
          const middle = (id) => { const box = document.querySelector(`[data-node='${id}'] .disc`).getBoundingClientRect(); \
          return [box.x + box.width / 2, box.y + box.height / 2]; }; \
          const all = [1, 2, 3, 4, 5].map(middle); const center = [0, 1].map((axis) => all.reduce((sum, one) => sum + one[axis], 0) / 5); \
          const [a, b] = ids.map(middle); const near = [0, 1].map((axis) => 0.6 * (a[axis] + b[axis]) / 2 + 0.4 * center[axis]); \
          const along = [b[0] - a[0], b[1] - a[1]]; return [-1, 1].map((way) => [near[0] + way * along[0], near[1] + way * along[1]]); })()",
    );
    tab.drag(from, to, 0);
    assert_eq!(tab.get::<u64>("view().links.filter((link) => link.cut).length"), 12, "2 x 3 links, in both directions");
    let committed: u64 = tab.get("window.before = leader().commit_index");
    // The old leader accepts the write, but cannot commit it. The majority elects another leader, which commits
    // entries.
    let _: bool = tab.get("Boolean(raft.player.act({act: 'request', server: few[0]}))");
    assert_soon(
        &mut tab,
        "view().servers.some((one) => one.role === 'leader' && !few.includes(one.node_id) && one.commit_index > before)",
    );
    let minority: Vec<(u64, u64)> = tab.get("few.map((id) => [server(id).commit_index, server(id).last_log_index])");
    assert!(minority.iter().all(|(commit, _)| *commit == committed), "{minority:?} after {committed}");
    assert!(minority[0].1 > committed, "the write is in the old leader's log");

    // If the same line is drawn again, the links work again, and all servers agree.
    tab.drag(from, to, 0);
    assert_eq!(tab.get::<Value>("view().links"), json!([]));
    assert_soon(
        &mut tab,
        "new Set(view().servers.map((one) => `${one.term} ${one.commit_index}`)).size === 1 && leader()",
    );

    // With the Shift key, the line cuts the links in one direction only.
    tab.drag(from, to, 8);
    assert_eq!(tab.get::<u64>("view().links.filter((link) => link.cut).length"), 6);
}

#[test]
fn keyboard_shortcuts_match_raftscope() {
    let Some(mut tab) = open_page() else { return };
    let steps = [
        ("c", "view().clients.some((client) => client.waiting)"),
        ("l", "view().scene.name === 'log_replication'"),
        ("r", "view().servers.every((one) => one.role !== 'leader')"),
        ("t", "!raft.player.playing"),
        ("a", "!raft.player.playing"),
        ("b", "view().servers.every((one) => one.role !== 'stopped')"),
        (" ", "raft.player.playing"),
        (".", "!raft.player.playing"),
        ("+", "raft.player.slowdown === 50"),
        ("n", "raft.player.slowdown === 100"),
        ("?", "document.querySelector('#help').open"),
    ];
    for (key, done) in steps {
        tab.press(key);
        assert!(tab.get::<bool>(&format!("Boolean({done})")), "{key:?}: {done}");
    }
}

#[test]
fn shared_link_opens_same_run() {
    let Some(mut tab) = open_page() else { return };
    let _: bool = tab.get("Boolean(raft.player.act({act: 'stop', server: leader().node_id}))");
    tab.seek(900_000);
    tab.click("[popovertarget=share]");
    tab.wait_for("document.querySelector('#share input').value");
    let address: String = tab.get("document.querySelector('#share input').value");
    let view = tab.call(&json!({ "do": "view" }));
    drop(tab);
    let hash = address.split_once('#').map(|(_, hash)| format!("#{hash}")).expect("the run stands behind the address");
    assert!(hash.len() < 400, "a short link: {hash}");
    let mut other = Tab::open(&hash).expect("the browser is there");
    assert_eq!(other.call(&json!({ "do": "view" })), view);
    // If the link is damaged, the page shows a notice and still works.
    drop(other);
    let mut other = Tab::open(&hash[..hash.len() / 2]).expect("the browser is there");
    other.wait_for("!document.querySelector('#notice').hidden && raft.player.view.servers.length === 5");
}

#[test]
fn pasted_link_and_saved_file_open_at_their_moment() {
    let Some(mut tab) = open_page() else { return };
    tab.click("[popovertarget=share]");
    tab.wait_for("document.querySelector('#share input').value");
    let address: String = tab.get("document.querySelector('#share input').value");
    tab.run("URL.createObjectURL = (blob) => ((window.saved = blob), 'data:,'); HTMLAnchorElement.prototype.click = () => {};");
    tab.click_text("#share button", "Save as a file");
    tab.press("Escape");
    let view = tab.call(&json!({ "do": "view" }));
    tab.go_to("#tour=election");
    tab.run(&format!("location.href = {};", json!(address)));
    tab.wait_for(&format!("raft.player.now_us === {STARTED_US}"));
    assert_eq!((tab.call(&json!({ "do": "view" })), tab.count("#tour")), (view.clone(), 0));
    tab.seek(0);
    tab.open_file("run.json", "saved");
    assert_eq!(tab.call(&json!({ "do": "view" })), view);
    // Earlier builds saved no moment.
    tab.open_file("run.json", &json!(STARTED).to_string());
    assert_eq!(tab.get::<u64>("raft.player.now_us"), 400_000);
}

#[test]
fn write_without_an_answer_has_an_unknown_outcome() {
    let Some(mut tab) = open_page() else { return };
    tab.run(
        "const server = leader().node_id; raft.player.act({act: 'request', server, command: {set: ['k', 'v']}}); \
         while (!view().servers.some((one) => one.node_id !== server && one.log.at(-1).text === 'k=v')) raft.player.next(); \
         raft.player.act({act: 'stop', server}); raft.player.seek(raft.player.now_us + 4e6);",
    );
    assert_eq!(tab.get::<String>("leader().data.k"), "v");
    assert!(tab.text("#requests ul").ends_with("k = v outcome unknown"));
    assert_eq!(tab.text(".client .words"), "? outcome unknown");
}

#[test]
fn sliders_show_the_timing_that_the_servers_use() {
    let Some(mut tab) = open_page() else { return };
    tab.click("[popovertarget=servers]");
    tab.run(
        "window.slide = (at) => { const input = document.querySelectorAll('#servers .slider input')[at]; input.value = input.max; \
         for (const type of ['input', 'change']) input.dispatchEvent(new Event(type)); return input.nextSibling.textContent; };",
    );
    assert_eq!(tab.get::<String>("slide(1)"), "every 50 ms", "the lab refuses a heartbeat beyond the timeout");
    assert_eq!(tab.get::<String>("slide(0)"), "5000 to 10000 ms");
    tab.run("raft.player.seek(raft.player.now_us + 4.9e6);");
    assert!(tab.get::<bool>("view().servers.every((one) => one.role === 'follower')"));
    tab.run("raft.player.seek(raft.player.now_us + 6e6);");
    assert_soon(&mut tab, "leader()");
}

#[test]
fn field_takes_the_longest_key_that_the_lab_allows() {
    let Some(mut tab) = open_page() else { return };
    tab.click("[popovertarget=clients]");
    tab.run("document.querySelector('#clients input').select();");
    tab.paste(&"k".repeat(41));
    tab.press("Enter");
    assert!(tab.text("#notice").starts_with("A key has 1 to 40 characters"));
    tab.run("document.querySelector('#clients input').select();");
    tab.paste(&"k".repeat(40));
    tab.press("Enter");
    assert_soon(&mut tab, "leader().data['k'.repeat(40)]");
}

#[test]
fn panels_keep_their_state() {
    let Some(mut tab) = open_page() else { return };
    tab.click("[data-node='1'] .disc");
    tab.click(".connections summary");
    tab.click_text(".connections button", "to S2");
    assert_eq!(tab.count(".connections[open] [aria-pressed=false]"), 1, "the list stays open after a change");
    tab.click("[popovertarget=scenes]");
    tab.click_text("#scenes button", "The servers elect a leader");
    assert_eq!((tab.text("#caption"), tab.count("#caption")), ("The servers elect a leader".to_owned(), 1));
    tab.click("[popovertarget=servers]");
    tab.click_text("#servers button", "as in the paper");
    assert_eq!(tab.get::<String>("view().rules"), "paper");
}

#[test]
fn space_pauses_unless_the_keyboard_has_reached_a_button() {
    let Some(mut tab) = open_page() else { return };
    tab.take_over_frames();
    let requests = "raft.player.run().actions.length";
    tab.click("#request");
    let sent: u64 = tab.get(requests);
    tab.press(" ");
    assert_eq!((tab.get::<u64>(requests), tab.get::<bool>("raft.player.playing")), (sent, true));
    tab.run("document.querySelector('[data-node][tabindex=\"0\"]').focus();");
    tab.press("Tab");
    tab.press(" ");
    assert_eq!((tab.get::<u64>(requests), tab.get::<bool>("raft.player.playing")), (sent + 1, true));
}
