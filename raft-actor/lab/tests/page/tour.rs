//! Tests that each step of the guided tour shows what its text says, on every size of screen.

use serde_json::json;

use crate::length::scaled;
use crate::tab::Tab;

/// What the text of each step claims about the picture, as JavaScript expressions, by chapter. `s1` to `s7` are the
/// servers.
const CLAIMS: &[(&str, &[&str])] = &[
    (
        "consensus",
        &[
            "servers.length === 1 && !s1.data.x && shown('.client') === 1",
            "s1.data.x === '1' && answer(1) === 'written' && drawn('.server .value') === 'x = 1' && drawn('.client .words') === '✓ x = 1'",
            "s1.role === 'stopped' && drawn('.client .words') === '✗ no answer'",
            "s1.role === 'leader' && servers.length === 5",
            "client(1).waiting && s1.log.length === 2 && have(2) === 0",
            "have(2) === 5 && s1.commit_index === 1 && drawn('.server .stored') === Array(5).fill('x = 1').join()",
            "answer(1) === 'written' && s1.commit_index === 2",
            "drawn('.server .value') === Array(5).fill('x = 1').join()",
            "s1.role === 'stopped' && s3.role === 'stopped' && !servers.some((one) => one.role === 'leader')",
            "s4.role === 'leader'",
            "answer(1) === '1' && client(1).last.server === 4",
        ],
    ),
    (
        "election",
        &[
            "servers.every((one) => one.role === 'follower')",
            "servers.every((one) => one.role === 'follower' && one.timer && one.term === 0)",
            "s3.role === 'candidate' && !s3.pre_vote && s3.term === 1 && s3.voted_for === 3",
            "flying('request_vote') === 4 && flying('pre_vote') === 0",
            "servers.every((one) => one.voted_for === 3) && flying('request_vote_reply') === 4",
            "s3.role === 'leader' && s3.term === 1",
            "shown('[data-kind=append_entries]') === 4 && messages.every((one) => !one.entries.length)",
            "s3.role === 'leader' && servers.every((one) => one.term === 1)",
        ],
    ),
    (
        "replication",
        &[
            "servers.every((one) => one.log.length === 1 && one.log[0].kind === 'empty') && drawn('.told .section') === '§5.3,§8'",
            "terms(2) === '--1--' && s3.log[1].text === 'x=1'",
            "have(2) === 5 && s3.commit_index === 1",
            "s3.commit_index === 2",
            "s3.data.x === '1' && drawn('.client .words') === '✓ x = 1'",
            "servers.every((one) => one.last_applied === 2 && one.data.x === '1')",
            "servers.every((one) => one.last_applied === 4 && one.data.x === '3')",
        ],
    ),
    (
        "failover",
        &[
            "s3.role === 'leader' && s5.role === 'stopped' && have(3) === 4 && s5.log.length === 2 && s3.commit_index === 3",
            "s3.role === 'stopped' && [s1, s2, s4, s5].every((one) => one.role === 'follower')",
            "s5.role === 'candidate' && flying('request_vote') === 4",
            "messages.filter((one) => one.to === 5 && one.message.granted === false).length === 3",
            "terms(2) === '11111' && terms(3) === '1111-' && shown('[data-node=\"5\"][data-role=candidate]') === 1",
            "s1.role === 'leader' && s1.term === 3",
            "s1.role === 'leader'",
            "s5.commit_index === 4 && terms(3) === '11111'",
            "s3.term === 3 && s3.leader_id === 1 && s3.durable_index === 4",
        ],
    ),
    (
        "split-vote",
        &[
            "s1.role === 'stopped' && [s2, s3, s4, s5].every((one) => one.role === 'follower')",
            "s2.voted_for === 2 && s4.voted_for === 4 && s2.term === 2 && s4.term === 2",
            "flying('request_vote') === 8",
            "s2.votes.length === 2 && s4.votes.length === 2 && servers.every((one) => one.role !== 'leader')",
            "servers.some((one) => one.role === 'leader' && one.term === 3)",
        ],
    ),
    (
        "partition",
        &[
            "s1.role === 'leader' && links.filter((one) => one.cut).length === 12",
            "have(3) === 2 && s1.commit_index === 2 && client(1).waiting",
            "s4.role === 'leader' && s4.term === 2 && s1.role === 'leader' && s1.term === 1",
            "s4.commit_index === 4 && s4.data.x === '8' && have(4) === 3 && client(1).waiting && shown('.client') === 2",
            "s1.commit_index === 2 && s4.commit_index === 4",
            "s1.role === 'follower' && s1.term === 2 && !links.length",
            "servers.every((one) => one.data.x === '8' && one.leader_id === 4) && client(1).last.error",
            "s1.role === 'follower' && s1.term === 1 && drawn('.told .section') === 'addition, D §6.2'",
            "s2.pre_vote && s2.term === 1 && s2.votes.length < 3 && drawn('.told .section') === 'addition, D §9.6'",
        ],
    ),
    (
        "figure-7",
        &[
            "servers.map((one) => one.log.map((entry) => entry.term).join('')).join() === \
             '1114455666,111445566,1114,11144556666,111445566677,1114444,11122233333'",
            "messages.filter((one) => one.message.granted === false).map((one) => one.from).sort().join() === '4,5'",
            "s1.role === 'leader' && s1.term === 8 && [s2, s3, s6, s7].every((one) => one.voted_for === 1)",
            "messages.filter((one) => one.message.success === false).length === 4",
            "servers.every((one) => one.log.map((entry) => entry.term).join('') === '11144556668' && one.commit_index === 11)",
        ],
    ),
    (
        "figure-8",
        &[
            "s1.role === 'stopped' && terms(2) === '11---'",
            "s5.role === 'stopped' && s5.term === 2 && terms(2) === '11--2' && s3.voted_for === 5 && s4.voted_for === 5",
            "s1.role === 'leader' && s1.term === 3 && terms(2) === '11112' && s1.peers[3].match_index === 2 && s1.peers[4].match_index === 2 && s1.commit_index < 2",
            "s5.role === 'leader' && terms(2) === '11112' && s3.voted_for === 5 && s4.voted_for === 5",
            "terms(2) === '12222' && s5.commit_index >= 2",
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
            "s5.role === 'stopped' && s5.log.length === 2 && s1.log.length === 4",
            "s1.data.x === '4' && [s1, s2, s3, s4].every((one) => one.snapshot?.index === 5 && !one.log.length)",
            "s5.role === 'follower' && s5.log.length === 2 && s1.first_log_index > 3",
            "flying('install_snapshot') === 1",
            "s5.snapshot.index === 5 && s5.data.x === '5' && s5.commit_index === 6",
        ],
    ),
];

/// JavaScript that defines the variables and functions used by the expressions in `CLAIMS`.
const WORDS: &str = "const { servers, messages, links, clients, now_us } = raft.player.view; \
    const [s1, s2, s3, s4, s5, s6, s7] = servers; \
    const client = (id) => clients.find((one) => one.id === id); \
    const answer = (id) => { const it = client(id).last?.answer; return it?.index ? 'written' : it?.value; }; \
    const all = (selector) => [...document.querySelectorAll(selector)].filter((one) => one.checkVisibility()); \
    const shown = (selector) => all(selector).length; \
    const drawn = (selector) => all(selector).map((one) => one.textContent).join(); \
    const flying = (kind) => messages.filter((one) => one.message.kind === kind && !one.lost).length; \
    const have = (index) => servers.filter((one) => one.log.some((entry) => entry.index === index) && one.durable_index >= index).length; \
    const terms = (index) => servers.map((one) => one.log.find((entry) => entry.index === index)?.term ?? '-').join('');";

/// A JavaScript expression for the texts of the tour and of the picture that are cut off, or marked but not drawn.
pub(crate) const UNSEEN_JS: &str = "(() => { raft.show(); raft.show(); \
    const all = (selector) => [...document.querySelectorAll(selector)].filter((one) => one.checkVisibility()); \
    const overflows = (one) => one.scrollHeight > one.clientHeight + 1 || one.scrollWidth > one.clientWidth + 1; \
    const leaves = (outer) => (one) => { const [a, b] = [one, document.querySelector(outer)].map((it) => it.getBoundingClientRect()); \
        return a.width && (a.left < b.left - 1 || a.right > b.right + 1 || a.top < b.top - 1 || a.bottom > b.bottom + 1); }; \
    const is_unmarked = (mark) => !all(`:is(${mark.dataset.means})[data-marked]`).length; \
    return [...all('#tour, #tour .told, #tour .steps, .entry span').filter(overflows), ...all('#ring text').filter(leaves('#ring')), \
        ...all('#logs .entry > div').filter(leaves('#logs')), ...all('#tour mark').filter(is_unmarked)] \
        .map((one) => one.textContent); })()";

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
    let mut defined: Vec<String> = Vec::new();
    for (chapter, claims) in CLAIMS {
        for (step, claim) in claims.iter().enumerate() {
            tab.draw();
            let text: String = tab.get("document.querySelector('#tour .told').textContent");
            let place = format!("step {} of {chapter}: {text}", step + 1);
            let hash: String = tab.get("location.hash");
            assert!(hash.starts_with(&format!("#tour={chapter}")), "{hash} is not {place}");
            assert!(claim_holds(&mut tab, claim), "{place}\n{claim}\n{}", tab.call(&json!({ "do": "view" })));
            defined.extend(
                tab.get::<Vec<String>>("[...document.querySelectorAll('#tour dfn')].map((one) => one.textContent)"),
            );
            tab.run("document.querySelector('#tour-next').click();");
        }
        assert_eq!(tab.get::<String>("location.hash"), format!("#task={chapter}"));
        assert!(!tab.get::<bool>("Boolean(document.querySelector('#tour .done'))"), "{chapter}");
        tab.click("#tour-next");
    }
    assert!(tab.get::<bool>("document.querySelector('#tour').offsetParent === null"), "the tour has ended");
    let words =
        "follower,candidate,leader,term,RequestVote,AppendEntries,index,state machine,up-to-date,joint consensus";
    for word in words.split(',') {
        assert!(defined.iter().any(|one| one == word), "the tour does not introduce the paper's word {word}");
    }
    assert_eq!(tab.console_errors(), Vec::<String>::new());
}

#[test]
fn no_page_is_cut_off_and_its_button_stays_in_place() {
    let Some(mut tab) = Tab::open("") else { return };
    // A phone, upright and on its side, the frame, and a projector.
    for (width, height) in [(360, 640), (640, 360), (800, 580), (1920, 1080)].into_iter().take(scaled(4) as usize) {
        tab.resize(width, height);
        tab.go_to("#tour=consensus");
        tab.wait_for("document.querySelector('#ring').viewBox.baseVal.width * parseFloat(getComputedStyle(document.body).fontSize) / 14 - document.querySelector('#ring').clientWidth < 2");
        let faults: Vec<String> = tab.get(&format!(
            "(() => {{ const faults = []; const next = document.querySelector('#tour-next'); const places = new Set(); \
             while (next.checkVisibility()) {{ const hash = location.hash; \
                 for (let hints = 0; hints < 4; hints++) {{ \
                     faults.push(...{UNSEEN_JS}.map((text) => `${{hash}}: ${{text}}`)); \
                     if (!hash.startsWith('#task')) break; \
                     document.querySelector('#tour-hint').click(); }} \
                 const {{ right, top }} = next.getBoundingClientRect(); places.add(`${{Math.round(right)}} ${{Math.round(top)}}`); \
                 next.click(); }} \
             return places.size > 1 ? [...faults, ...places] : faults; }})()"
        ));
        assert_eq!(faults, Vec::<String>::new(), "{width} x {height}");
    }
}

#[test]
fn step_moves_after_the_reading_and_shows_only_its_own_tools() {
    let Some(mut tab) = Tab::open("") else { return };
    tab.take_over_frames();
    tab.go_to("#tour=consensus.5");
    let from_us: u64 = tab.get("raft.player.now_us");
    tab.watch(1000);
    assert_eq!(tab.get::<u64>("raft.player.now_us"), from_us);
    tab.watch(1400);
    assert_eq!((tab.text("[data-trip]"), tab.count("[data-trip]")), ("x = 1".to_owned(), 1), "the value travels");
    assert_eq!(tab.count("[data-message], nav [popovertarget], #request, #timeline, #logs"), 0);
}

#[test]
fn keys_turn_pages_and_space_pauses() {
    let Some(mut tab) = Tab::open("") else { return };
    tab.take_over_frames();
    tab.go_to("#tour=replication.6");
    for (key, hash) in [
        ("ArrowRight", "#tour=replication.7"),
        ("ArrowLeft", "#tour=replication.6"),
        ("PageUp", "#tour=replication.5"),
        ("PageDown", "#tour=replication.6"),
    ] {
        tab.press(key);
        assert_eq!(tab.get::<String>("location.hash"), hash, "{key}");
    }
    tab.go_to("#task=replication");
    tab.press(" ");
    assert_eq!(
        tab.get::<(String, bool)>("[location.hash, raft.player.playing]"),
        ("#task=replication".to_owned(), false)
    );
    // A click on a server also fills the details.
    tab.click("[data-node='2'] .disc");
    tab.press("Escape");
    tab.click("#tab-details");
    assert_eq!(tab.text("#details h2"), "S2follower, term 1");
}

#[test]
fn back_and_forward_turn_the_pages() {
    let Some(mut tab) = Tab::open("") else { return };
    let travel = |tab: &mut Tab, by: i32| {
        tab.run(&format!(
            "await new Promise((done) => {{ onhashchange = () => setTimeout(done); history.go({by}); }});"
        ));
    };
    tab.click("#tour-button");
    let first = tab.text("#tour .told");
    tab.click("#tour-next");
    let second = tab.text("#tour .told");
    assert_ne!(first, second);
    travel(&mut tab, -1);
    assert_eq!(tab.text("#tour .told"), first);
    travel(&mut tab, -1);
    assert_eq!(tab.count("#tour"), 0, "the page is as it was before the tour");
    travel(&mut tab, 2);
    assert_eq!((tab.text("#tour .told"), tab.count("#tour")), (second, 1));
}

#[test]
fn entries_of_another_chapter_do_not_stay_in_the_logs() {
    let Some(mut tab) = Tab::open("#tour=partition.2") else { return };
    let entry = "[data-log='1'] [data-index='3'] span";
    assert_eq!(tab.text(entry), "x=7");
    tab.go_to("#tour=replication.7");
    assert_eq!(tab.text(entry), "x=2");
}

/// During a partition, both sides have an entry 3. The sentences must not say that all five servers have the same one.
#[test]
fn captions_distinguish_entries_by_term() {
    let Some(mut tab) = Tab::open("#tour=partition.5") else { return };
    tab.draw();
    let story: String = tab.get("document.querySelector('#story').textContent");
    for sentence in ["Entry 3 is on the disks of S1 and S2.", "Entry 3 is on the disks of S3 and S5."] {
        assert!(story.replace('\u{a0}', " ").contains(sentence), "{sentence} {story}");
    }
}

#[test]
fn tour_can_be_interrupted_and_resumed() {
    let Some(mut tab) = Tab::open("#tour=replication.5") else { return };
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
    tab.take_over_frames();
    tab.click("[aria-label='Show it again']");
    tab.watch(5000);
    assert_eq!(tab.call(&json!({ "do": "view" })), before);
    tab.forbid_motion();
    tab.click("#tour-next");
    assert!(claim_holds(&mut tab, "servers.every((one) => one.data.x === '1')"));
    // The button still has the focus, so the Enter key presses it again.
    tab.press("Enter");
    assert!(claim_holds(&mut tab, "servers.every((one) => one.data.x === '3')"));
    // If the address names no chapter, the page shows a notice.
    let _: bool = tab.get("location.hash = '#tour=nothing', true");
    tab.wait_for("!document.querySelector('#notice').hidden");
}
