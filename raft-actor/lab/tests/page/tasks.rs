//! Tests that each task of the tour is solved by doing what its hints say, at the pace of a person.

use crate::length::scaled;
use crate::tab::Tab;
use crate::tour::UNSEEN_JS;
use Deed::{Button, Click, Menu, Until};

/// One thing that a reader does.
#[derive(Debug, Clone, Copy)]
enum Deed {
    /// Chooses this item from the menu of a server.
    Menu(u64, &'static str),
    /// Clicks on an element.
    Click(&'static str),
    /// Clicks on the button with this text.
    Button(&'static str),
    /// Watches until an element is seen.
    Until(&'static str),
}

const REQUEST: Deed = Button("Send a request");

/// A hint as the page shows it, and what it tells the reader to do.
type Hint = (&'static str, &'static [Deed]);

const HINTS: [(&str, &[Hint]); 10] = [
    (
        "consensus",
        &[
            (
                "Click on a follower, and choose Stop. Then press Send a request, and watch the client.",
                &[Menu(2, "Stop"), REQUEST, Until(".client.answered")],
            ),
            (
                "Do the same with a second follower, and with a third.",
                &[Menu(3, "Stop"), REQUEST, Until(".client.answered"), Menu(4, "Stop"), REQUEST],
            ),
        ],
    ),
    (
        "election",
        &[("Click on S1, and choose Time out. It then asks for votes before the others do.", &[Menu(1, "Time out")])],
    ),
    (
        "replication",
        &[
            ("Click on S1, and choose Stop.", &[Menu(1, "Stop")]),
            (
                "Press Send a request three times, and wait until the three entries are dark.",
                &[REQUEST, REQUEST, REQUEST, Until("[data-index='4'][data-committed=true]")],
            ),
            ("Click on S1, and choose Resume.", &[Menu(1, "Resume")]),
        ],
    ),
    (
        "failover",
        &[
            (
                "Click on S5, and choose Stop. Press Send a request, and wait until the new entry is dark.",
                &[Menu(5, "Stop"), REQUEST, Until("[data-index='3'][data-committed=true]")],
            ),
            (
                "Press the pause button below, so that S5 cannot catch up. Click on S5, and choose Resume.",
                &[Click("[aria-label=Pause]"), Menu(5, "Resume")],
            ),
            ("Click on S5, and choose Time out. Then press Play.", &[Menu(5, "Time out"), Click("[aria-label=Play]")]),
        ],
    ),
    (
        "split-vote",
        &[("Click on S2, and choose Time out. Then do the same with S4.", &[Menu(2, "Time out"), Menu(4, "Time out")])],
    ),
    (
        "partition",
        &[
            (
                "Click on S1, the leader, and choose Cut off. Or draw a line between it and the others.",
                &[Menu(1, "Cut off")],
            ),
            (
                "Click on S1, and choose Send a request. Then wait until the others have elected a leader.",
                &[Menu(1, "Send a request")],
            ),
        ],
    ),
    (
        "figure-7",
        &[("Only a leader's entries are copied to others. Click on S5, and choose Time out.", &[Menu(5, "Time out")])],
    ),
    (
        "figure-8",
        &[
            ("A server that has x = 1 must be elected before S5 is. Whose log is most up-to-date?", &[]),
            ("Click on S2, and choose Time out.", &[Menu(2, "Time out")]),
        ],
    ),
    (
        "membership",
        &[(
            "Press Servers, at the top. In the row of S1, choose “is out”. Then press Change the members.",
            &[Button("Servers"), Click("#servers [aria-label=S1] button:last-child"), Button("Change the members")],
        )],
    ),
    (
        "snapshot",
        &[
            (
                "Press Send a request, and wait until the new entry is dark. S5 has missed it.",
                &[REQUEST, Until("[data-index='3'][data-committed=true]")],
            ),
            (
                "Click on S1, and choose Take a snapshot. That removes the entry from its log.",
                &[Menu(1, "Take a snapshot")],
            ),
            ("Click on S5, and choose Resume.", &[Menu(5, "Resume")]),
        ],
    ),
];

/// For each task, a mistake of a beginner, and how the page explains it.
const MISTAKES: [(&str, &[Deed], &str); 10] = [
    ("consensus", &[Menu(2, "Stop"), REQUEST], "4 of 5 servers are a majority"),
    ("election", &[Menu(2, "Time out")], "S2 asked before S1 did"),
    ("replication", &[Menu(1, "Stop"), REQUEST, Menu(1, "Resume")], "S1 was back before it had missed three"),
    ("failover", &[Menu(5, "Stop"), REQUEST, Menu(5, "Resume")], "S5 has caught up before it asked"),
    ("split-vote", &[Menu(2, "Time out"), Click("#play")], "S2 was the only candidate of its term"),
    ("partition", &[Menu(1, "Send a request")], "That entry reached a majority"),
    ("figure-7", &[Menu(1, "Time out"), Until("[data-role=leader]")], "S1 was elected"),
    (
        "figure-8",
        &[Menu(5, "Time out"), Menu(5, "Time out"), Until("[data-node='5'][data-role=leader]")],
        "S5 was elected",
    ),
    ("membership", &[Menu(1, "Stop")], "A stopped server is still a member"),
    ("snapshot", &[REQUEST, Menu(5, "Resume")], "S5 needed no snapshot"),
];

/// A reader gives up after watching for this long.
const PATIENCE_MS: u64 = 30_000;

/// Waits for `pause_ms` on the screen, as a person does who reads or looks for a button, and then does something.
fn perform(tab: &mut Tab, deed: Deed, pause_ms: u64) {
    match deed {
        Until(selector) => {
            let is_seen = (0..PATIENCE_MS / 500).any(|_| {
                tab.count(selector) > 0 || {
                    tab.watch(500);
                    false
                }
            });
            return assert!(is_seen, "{selector} is never seen: {}", tab.text("#tour .told"));
        }
        _ => tab.watch(pause_ms),
    }
    match deed {
        Menu(server, label) => {
            tab.click(&format!("[data-node='{server}'] .disc"));
            tab.click_text("#menu button", label);
        }
        Click(selector) => tab.click(selector),
        Button(text) => tab.click_text("button", text),
        Until(_) => {}
    }
}

/// Opens a task, and follows its hints.
fn solve(tab: &mut Tab, chapter: &str, hints: &[Hint], pause_ms: u64) {
    tab.go_to(&format!("#task={chapter}"));
    for (text, deeds) in hints {
        tab.run("document.querySelector('#tour-hint').click();");
        assert!(tab.text("#tour .hint").ends_with(text), "{chapter}: {}", tab.text("#tour .hint"));
        for deed in *deeds {
            assert_eq!(tab.count("#tour .done"), 0, "{chapter} is solved before {deed:?}");
            perform(tab, *deed, pause_ms);
        }
    }
    perform(tab, Until("#tour .done"), 0);
}

#[test]
fn hints_solve_each_task_at_any_pace() {
    let Some(mut tab) = Tab::open_with("", 360, 640) else { return };
    tab.take_over_frames();
    // In each round, each task has another of these readers. At twice the full length, it has all of them.
    let pauses_ms = [500, 6_000, 1_300, 2_100, 3_400, 900, 12_000, 4_700];
    for round in 0..scaled(4) as usize {
        for (number, (chapter, hints)) in HINTS.into_iter().enumerate() {
            let pause_ms = pauses_ms[(round + number) % pauses_ms.len()];
            solve(&mut tab, chapter, hints, pause_ms);
            assert_eq!(tab.get::<Vec<String>>(UNSEEN_JS), Vec::<String>::new(), "{chapter}");
            // The address is now the link to the solution, and it is judged in the same way.
            tab.wait_for("location.hash.includes('&run=')");
            let link: String = tab.get("location.hash");
            tab.go_to(&link);
            assert!(tab.text("#tour .told").starts_with("This link solves the task"), "{chapter}, {pause_ms} ms");
        }
    }
    assert_eq!(tab.console_errors(), Vec::<String>::new());
}

#[test]
fn failed_attempt_is_explained() {
    let Some(mut tab) = Tab::open_with("", 360, 640) else { return };
    tab.take_over_frames();
    for (chapter, deeds, why) in MISTAKES {
        tab.go_to(&format!("#task={chapter}"));
        deeds.iter().for_each(|deed| perform(&mut tab, *deed, 1_000));
        perform(&mut tab, Until("#tour .remark"), 0);
        assert!(tab.text("#tour .remark").contains(why), "{chapter}: {}", tab.text("#tour .told"));
        assert_eq!(tab.count("#tour .done"), 0, "{chapter}");
        assert!(
            tab.get::<bool>("(({scrollHeight: a, clientHeight: b}) => a <= b + 1)(document.querySelector('.told'))"),
            "{chapter}"
        );
    }
}

#[test]
fn task_of_figure_8_opens_as_its_text_says() {
    let Some(mut tab) = Tab::open("") else { return };
    tab.take_over_frames();
    tab.go_to("#task=figure-8");
    tab.watch(10_000);
    let roles: String = tab.get("[...document.querySelectorAll('[data-node]')].map((one) => one.dataset.role).join()");
    assert_eq!(roles, "stopped,follower,follower,follower,follower");
}

#[test]
fn tasks_are_not_done_by_chance_or_too_early() {
    let Some(mut tab) = Tab::open("") else { return };
    tab.take_over_frames();
    tab.go_to("#task=figure-8");
    perform(&mut tab, Menu(3, "Time out"), 0);
    perform(&mut tab, Until("[data-role=leader]"), 0);
    tab.watch(10_000);
    assert_eq!((tab.count("#tour .done"), tab.count("#tour .remark")), (0, 1), "{}", tab.text("#tour .told"));
    let (chapter, hints) = HINTS[8];
    solve(&mut tab, chapter, hints, 500);
    assert_eq!(tab.count("[data-role=leader]:not([data-node='1'])"), 1);
}

#[test]
fn solved_task_is_remembered_but_a_link_is_only_judged() {
    let Some(mut tab) = Tab::open("") else { return };
    tab.run("localStorage.clear();");
    tab.reload("#task=election");
    assert_eq!(tab.text("#tour .place"), "task");
    tab.take_over_frames();
    let (chapter, hints) = HINTS[1];
    solve(&mut tab, chapter, hints, 500);
    tab.wait_for("location.hash.includes('&run=')");
    let link: String = tab.get("location.hash");
    tab.reload("#task=election");
    assert_eq!(tab.text("#tour .place"), "task ✓");
    tab.run("localStorage.clear();");
    let mut teacher = tab;
    teacher.reload(&link);
    assert!(teacher.text("#tour .told").starts_with("This link solves the task, with 1 action."));
    assert_eq!(teacher.text("#tour .place"), "task");
    let (run, _) = link.split_once("&at=").expect("a moment");
    teacher.go_to(&format!("{run}&at=1"));
    assert!(teacher.text("#tour .remark").starts_with("This link does not solve the task."));
    teacher.go_to(&link.replace("task=election", "task=split-vote"));
    assert!(teacher.text("#tour .remark").contains("does not begin as this task does"));
}
