//! Tests that each step of the guided tour shows what its text says, and that each task can be solved with the page's
//! controls.

use serde_json::json;

use crate::tab::Tab;

/// What the text of each step claims about the picture, as JavaScript expressions, by chapter. `s1` to `s7` are the
/// servers.
const CLAIMS: &[(&str, &[&str])] = &[
    (
        "consensus",
        &[
            "s1.data.x === '1' && answer(1) === 'written'",
            "s1.role === 'stopped' && client(1).last.error",
            "s1.role === 'leader' && servers.length === 5 && client(1).waiting && flying('append_entries') >= 4",
            "have(2) >= 3 && answer(1) === 'written'",
            "s1.role === 'stopped' && s3.role === 'stopped' && s4.role === 'leader'",
            "answer(1) === '1'",
        ],
    ),
    (
        "election",
        &[
            "servers.every((one) => one.role === 'follower' && one.timer && one.term === 0)",
            "s3.pre_vote && flying('pre_vote') === 4 && servers.every((one) => one.term === 0 && !one.voted_for)",
            "s3.term === 1 && s3.voted_for === 3 && flying('request_vote') === 4",
            "servers.every((one) => one.voted_for === 3) && flying('request_vote_reply') === 4",
            "s3.role === 'leader' && s3.term === 1",
            "flying('append_entries') === 4 && messages.every((one) => !one.entries.length)",
        ],
    ),
    (
        "replication",
        &[
            "servers.every((one) => one.log.length === 1 && one.log[0].kind === 'empty')",
            "s3.log.length === 2 && have(2) === 1 && flying('append_entries') === 4",
            "have(2) === 5 && s3.commit_index === 1 && flying('append_entries_reply') >= 4",
            "s3.commit_index === 2 && answer(1) === 'written'",
            "servers.every((one) => one.last_applied === 2 && one.data.x === '1')",
            "servers.every((one) => one.last_applied === 5 && one.data.x === '2' && one.data.y === '6')",
        ],
    ),
    (
        "failover",
        &[
            "s3.role === 'leader' && s5.role === 'stopped' && have(3) === 4 && s5.log.length === 2 && s3.commit_index === 3",
            "s3.role === 'stopped' && [s1, s2, s4, s5].every((one) => one.role === 'follower' && one.timer.until_us > now_us)",
            "s5.pre_vote && messages.filter((one) => one.to === 5 && one.message.granted === false).length === 3",
            "s1.role === 'leader' && s1.term === 2 && s1.log.length === 4",
            "s5.commit_index === 4 && s5.log.length === 4",
            "s3.term === 2 && s3.leader_id === 1 && s3.durable_index === 4",
        ],
    ),
    (
        "split-vote",
        &[
            "s1.role === 'stopped' && [s2, s3, s4, s5].every((one) => one.role === 'follower')",
            "s2.pre_vote && s4.pre_vote && flying('pre_vote') === 8",
            "s2.voted_for === 2 && s4.voted_for === 4 && s2.term === 2 && s4.term === 2 && flying('request_vote') === 8",
            "s2.votes.length === 2 && s4.votes.length === 2 && servers.every((one) => one.role !== 'leader')",
            "servers.some((one) => one.role === 'leader' && one.term === 3)",
        ],
    ),
    (
        "partition",
        &[
            "s1.role === 'leader' && links.filter((one) => one.cut).length === 12",
            "have(3) === 2 && s1.commit_index === 2 && client(1).waiting",
            "s4.role === 'leader' && s4.commit_index === 3 && s1.role !== 'leader' && s1.commit_index === 2",
            "s4.commit_index === 4 && s4.data.x === '8' && have(4) === 3 && client(1).waiting",
            "servers.every((one) => one.data.x === '8' && one.leader_id === 4) && client(1).last.error",
        ],
    ),
    (
        "figure-7",
        &[
            "servers.map((one) => one.log.map((entry) => entry.term).join('')).join() === \
             '1114455666,111445566,1114,11144556666,111445566677,1114444,11122233333'",
            "s1.role === 'leader' && s1.term === 8 && s1.log.length === 11",
            "messages.filter((one) => one.message.success === false).length === 4",
            "servers.every((one) => one.log.map((entry) => entry.term).join('') === '11144556668' && one.commit_index === 11)",
        ],
    ),
    (
        "figure-8",
        &[
            "s1.role === 'stopped' && terms(2) === '11---'",
            "s5.role === 'stopped' && s5.term === 2 && terms(2) === '11--2'",
            "s1.role === 'leader' && s1.term === 3 && terms(2) === '11112' && s1.peers[3].match_index === 2 && s1.peers[4].match_index === 2 && s1.commit_index < 2",
            "s5.role === 'leader' && terms(2) === '12222' && s5.commit_index >= 2",
            "s1.role === 'leader' && s1.commit_index === 3 && terms(2) === '11112'",
            "s1.commit_index === 3",
        ],
    ),
    (
        "membership",
        &[
            "servers.length === 3",
            "s4.role === 'learner' && s5.role === 'learner' && s4.log.length === 3 && s5.log.length === 3",
            "s1.voters_outgoing.join() === '1,2,3' && s1.voters.length === 5 && s1.commit_index < 4",
            "servers.every((one) => one.voters.length === 5 && !one.voters_outgoing.length && one.commit_index === 5)",
        ],
    ),
    (
        "snapshot",
        &[
            "s5.role === 'stopped' && s5.log.length === 2 && s1.log.length === 5",
            "s1.data.x === '5' && [s1, s2, s3, s4].every((one) => one.snapshot?.index === 6 && one.first_log_index > 3)",
            "s5.role === 'follower' && s5.log.length === 2 && s1.first_log_index > 3",
            "flying('install_snapshot') === 1",
            "s5.snapshot.index === 6 && s5.data.x === '6' && s5.commit_index === 7",
        ],
    ),
];

/// JavaScript that defines the variables and functions used by the expressions in `CLAIMS`.
const WORDS: &str = "const { servers, messages, links, clients, now_us } = raft.player.view; \
    const [s1, s2, s3, s4, s5, s6, s7] = servers; \
    const client = (id) => clients.find((one) => one.id === id); \
    const answer = (id) => { const it = client(id).last?.answer; return it?.index ? 'written' : it?.value; }; \
    const flying = (kind) => messages.filter((one) => one.message.kind === kind && !one.lost).length; \
    const have = (index) => servers.filter((one) => one.log.some((entry) => entry.index === index) && one.durable_index >= index).length; \
    const terms = (index) => servers.map((one) => one.log.find((entry) => entry.index === index)?.term ?? '-').join('');";

/// A JavaScript expression for whether the text of the tour is visible without scrolling.
const TEXT_FITS_JS: &str =
    "(({ scrollHeight, clientHeight }) => scrollHeight <= clientHeight + 1)(document.querySelector('#tour .told'))";

fn claim_holds(tab: &mut Tab, claim: &str) -> bool {
    tab.get(&format!("(() => {{ {WORDS} return Boolean({claim}); }})()"))
}

/// Advances the run until an expression is true.
fn continue_until(tab: &mut Tab, claim: &str) {
    let reached: bool = tab.get(&format!(
        "(() => {{ const holds = () => {{ {WORDS} return Boolean({claim}); }}; const end_us = raft.player.now_us + 2e6; \
         raft.player.pause(); while (!holds() && raft.player.now_us < end_us) raft.player.next(); return holds(); }})()"
    ));
    assert!(reached, "never true: {claim}");
    tab.draw();
}

#[test]
fn each_tour_step_matches_its_text() {
    // Use the size of the frame in which raft.github.io shows RaftScope, another visualization of Raft.
    let Some(mut tab) = Tab::open_with("#tour=consensus", 800, 580) else { return };
    for (chapter, claims) in CLAIMS {
        for (step, claim) in claims.iter().enumerate() {
            tab.draw();
            let text: String = tab.get("document.querySelector('#tour .told').textContent");
            let place = format!("step {} of {chapter}: {text}", step + 1);
            let hash: String = tab.get("location.hash");
            assert!(hash.starts_with(&format!("#tour={chapter}")), "{hash} is not {place}");
            assert!(claim_holds(&mut tab, claim), "{place}\n{claim}\n{}", tab.call(&json!({ "do": "view" })));
            let unseen: Vec<String> = tab.get(
                "[...document.querySelectorAll('#tour mark')].filter((mark) => !document.querySelector(`:is(${mark.dataset.means})[data-marked]`)) \
                 .map((mark) => mark.textContent)",
            );
            assert_eq!(unseen, Vec::<String>::new(), "not in the picture of {place}");
            assert!(tab.get::<bool>(TEXT_FITS_JS), "too long: {place}");
            tab.click("#tour-next");
        }
        assert_eq!(tab.get::<String>("location.hash"), format!("#task={chapter}"));
        assert!(!tab.get::<bool>("Boolean(document.querySelector('#tour .done'))"), "{chapter}");
        tab.click("#tour-next");
    }
    assert!(tab.get::<bool>("document.querySelector('#tour').offsetParent === null"), "the tour has ended");
    assert_eq!(tab.console_errors(), Vec::<String>::new());
}

/// An action that solves a part of a task.
enum TourAction {
    /// Chooses this item from the menu of a server.
    Menu(u64, &'static str),
    /// Clicks on an element.
    Click(&'static str),
    /// Clicks on the button with this text.
    Button(&'static str),
    /// Draws a line that cuts all links between S1 and the other servers.
    CutOffS1,
    /// Advances the run until this expression is true.
    Until(&'static str),
    /// Waits for the minimum election timeout. Before that, servers vote for no one else if their leader has just
    /// stopped.
    Wait,
}

#[test]
fn each_tour_task_starts_unsolved_and_is_solvable() {
    use TourAction::{Button, Click, CutOffS1, Menu, Until, Wait};
    let stop = |id| Menu(id, "Stop");
    let solutions = [
        ("consensus", vec![stop(1), stop(2), stop(3)]),
        ("election", vec![Menu(1, "Time out")]),
        (
            "replication",
            vec![
                stop(1),
                Click("#request"),
                Click("#request"),
                Click("#request"),
                Until("s3.commit_index === 4"),
                Menu(1, "Resume"),
            ],
        ),
        (
            "failover",
            vec![
                stop(5),
                Click("#request"),
                Until("servers.filter((one) => one.commit_index === 3).length === 4"),
                stop(3),
                Menu(5, "Resume"),
                Wait,
                Menu(5, "Time out"),
            ],
        ),
        ("split-vote", vec![stop(1), Wait, Menu(2, "Time out"), Menu(4, "Time out")]),
        ("partition", vec![CutOffS1, Menu(1, "Send a request")]),
        ("figure-7", vec![Menu(5, "Time out")]),
        ("figure-8", vec![Menu(2, "Time out")]),
        (
            "membership",
            vec![
                Click("[popovertarget=servers]"),
                Click("#servers [aria-label=S1] button:last-child"),
                Button("Change the members"),
            ],
        ),
        (
            "snapshot",
            vec![
                stop(5),
                Click("#request"),
                Click("#request"),
                Wait,
                Menu(1, "Take a snapshot"),
                Until("s1.snapshot?.index === 4"),
                Menu(5, "Resume"),
            ],
        ),
    ];
    assert_eq!(solutions.each_ref().map(|(name, _)| *name), *CLAIMS.iter().map(|(name, _)| *name).collect::<Vec<_>>());
    // Use the screen size of a phone.
    let Some(mut tab) = Tab::open_with("#task=consensus", 360, 640) else { return };
    for (chapter, solution) in solutions {
        // Changing the fragment of the URL opens the task of another chapter.
        let _: bool = tab.get(&format!("location.hash = '#task={chapter}', true"));
        tab.wait_for(&format!("document.querySelector('#tour .told').dataset.place === '{chapter} task'"));
        assert!(tab.get::<bool>(TEXT_FITS_JS), "too long: the task of {chapter}");
        for step in solution {
            let is_solved = tab.get::<bool>("Boolean(document.querySelector('#tour .done'))");
            assert!(!is_solved, "{chapter} is solved too early");
            match step {
                Menu(server, label) => {
                    tab.click(&format!("[data-node='{server}'] .disc"));
                    tab.click_text("#menu button", label);
                }
                Click(selector) => tab.click(selector),
                Button(text) => tab.click_text("button", text),
                CutOffS1 => {
                    let (x, top) = tab.middle("[data-node='1'] .disc");
                    let (right, side) = tab.middle("[data-node='2'] .disc");
                    // The line that cuts the links must also pass between the name labels of the servers.
                    let (y, half) = (f64::midpoint(top, side), 0.7 * (right - x));
                    tab.drag((x - half, y), (x + half, y), 0);
                }
                Until(claim) => continue_until(&mut tab, claim),
                Wait => {
                    let _: bool = tab.get("raft.player.seek(raft.player.now_us + 151000), true");
                }
            }
        }
        let solved: bool = tab.get(
            "(() => { const end_us = raft.player.now_us + 2e6; const solved = () => Boolean(document.querySelector('#tour .done')); \
             while (!solved() && raft.player.now_us < end_us) { raft.player.next(); raft.show(); } return solved(); })()",
        );
        assert!(solved, "{chapter}: {}", tab.call(&json!({ "do": "view" })));
    }
    assert_eq!(tab.console_errors(), Vec::<String>::new());
}

/// During a partition, both sides have an entry 3. The sentences must not say that all five servers have the same one.
#[test]
fn captions_distinguish_entries_by_term() {
    let Some(mut tab) = Tab::open("#tour=partition.5") else { return };
    tab.draw();
    let story: String = tab.get("document.querySelector('#story').textContent");
    for sentence in ["Entry 3 is on the disks of S1 and S2.", "Entry 3 is on the disks of S3, S4 and S5."] {
        assert!(story.replace('\u{a0}', " ").contains(sentence), "{sentence} {story}");
    }
}

#[test]
fn tour_can_be_interrupted_and_resumed() {
    let Some(mut tab) = Tab::open("#tour=replication.4") else { return };
    tab.draw();
    let before = tab.call(&json!({ "do": "view" }));
    tab.click("[data-node='3'] .disc");
    tab.click_text("#menu button", "Stop");
    continue_until(&mut tab, "servers.some((one) => one.role === 'leader')");
    let marked = tab.get::<u64>("document.querySelectorAll('[data-marked]').length");
    assert_eq!(marked, 0, "the text speaks of another picture");
    // Repeat the step of the tour, then go to the next one. With animations, the step must end in the same picture.
    tab.click("[aria-label='Show it again']");
    assert_eq!(tab.call(&json!({ "do": "view" })), before);
    tab.allow_motion();
    tab.click("[aria-label='Show it again']");
    tab.wait_for("!raft.player.playing");
    assert_eq!(tab.call(&json!({ "do": "view" })), before);
    tab.forbid_motion();
    tab.click("#tour-next");
    assert!(claim_holds(&mut tab, "servers.every((one) => one.data.x === '1')"));
    // The button still has the focus, so the Enter key presses it again.
    tab.press("Enter");
    assert!(claim_holds(&mut tab, "servers.every((one) => one.data.y === '6')"));
    // If the address names no chapter, the page shows a notice.
    let _: bool = tab.get("location.hash = '#tour=nothing', true");
    tab.wait_for("!document.querySelector('#notice').hidden");
}
