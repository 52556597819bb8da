//! Tests that the sentences of the page are true, and that causes are told before their effects.

use crate::length::scaled;
use crate::tab::Tab;

/// Opens the page with the functions of `runs.js`.
pub(crate) fn open_with_runs() -> Option<Tab> {
    let mut tab = Tab::open("")?;
    tab.run(include_str!("runs.js"));
    Some(tab)
}

/// Each run is told twice: by the lab, and as a recording, which lacks the reasons that the lab gives.
#[test]
fn every_sentence_matches_the_events() {
    let Some(mut tab) = open_with_runs() else { return };
    tab.run(include_str!("sentences.js"));
    tab.run("window.used = new Set();");
    // A single run has too few kinds of sentences.
    for seed in 0..scaled(40).max(2) {
        let untrue: Vec<String> = tab.get(&format!(
            "(async () => {{ const end_us = 4e6; raft.player.load({{version: 1, seed: 1, servers: 1}}); \
             const run = randomRun({seed}, end_us); \
             const lines = () => {{ const sums = raft.story.linesAt(end_us, false, Infinity).filter((one) => one.item.sums_up); \
                 return [...raft.story.linesAt(end_us, true, Infinity), ...sums]; }}; \
             raft.player.load(run, end_us); const of_lab = lines(); \
             await raft.open(new File(asLines(recordingOf(run, end_us)), 'run.jsonl')); const of_recording = lines(); \
             return [...untrueSentences(run, end_us, of_lab, used), \
                 ...untrueSentences(run, end_us, of_recording, used).map((text) => `recorded, ${{text}}`)]; }})()"
        ));
        assert_eq!(untrue, Vec::<String>::new(), "seed {seed}");
    }
    // The check itself must notice sentences that name the wrong servers.
    let (noticed, all): (u64, u64) = tab.get(
        "(() => { const run = randomRun(1, 2e6); raft.player.load(run, 2e6); \
         const wrong = raft.story.linesAt(2e6, false, Infinity).filter(({ text }) => /^S\\d [a-z]+s /.test(text)) \
             .map((line) => ({ ...line, text: line.text.replace(/^S(\\d)/, (_, id) => `S${(id % 5) + 1}`) })); \
         return [untrueSentences(run, 2e6, wrong, new Set()).length, wrong.length]; })()",
    );
    assert!(all > 20 && 10 * noticed >= 8 * all, "{noticed} of {all}");
    assert!(tab.get::<u64>("used.size") > 35, "{:?}", tab.get::<Vec<String>>("[...used]"));
    assert_eq!(tab.console_errors(), Vec::<String>::new());
}

#[test]
fn refusal_keeps_its_reason_when_the_servers_go_on() {
    let Some(mut tab) = open_with_runs() else { return };
    let refusals = "sentences().filter((text) => text.includes('refuse'))";
    tab.go_to("#tour=split-vote.4");
    let then: Vec<String> = tab.get(refusals);
    assert!(then.iter().any(|text| text.contains("to S4:") && text.ends_with("voted for S2 in term 2.")), "{then:?}");
    tab.go_to("#tour=split-vote.5");
    assert_eq!(tab.get::<Vec<String>>(refusals), then);
}

/// `raftctl record` writes the events of each node with that node's clock, and in batches.
#[test]
fn causes_come_first_although_clocks_and_streams_differ() {
    let Some(mut tab) = open_with_runs() else { return };
    for seed in 0..scaled(20) {
        let early: Vec<String> = tab.get(&format!(
            "(async () => {{ const actions = [[4e5, {{act: 'partition', groups: [[1, 2], [3, 4, 5]]}}], [3e6, {{act: 'heal_all'}}], \
                 [3.3e6, {{act: 'transfer', to: 1}}], [3.6e6, {{act: 'transfer', to: 4}}]]; \
             const [head, ...events] = recordingOf({{version: 1, seed: {seed}, servers: 5, settings: {{one_way_us: 200, disk_us: 100}}, actions}}, 4e6); \
             const heard = ({{ at_us, node }}) => node ? Math.ceil(at_us / (node * 17000)) * node * 17000 : 0; \
             const own = events.sort((a, b) => heard(a) - heard(b)).map((one) => ({{...one, at_us: one.node && one.at_us + one.node * 7e8}})); \
             await raft.open(new File(asLines([{{...head, common_clock: false}}, ...own]), 'run.jsonl')); raft.player.seek(1e9); \
             const told = sentences(); \
             const causes = [[/for S(\\d) in term (\\d+)\\.$/, 'S$1 starts an election for term $2 '], \
                 [/^S(\\d) has the votes of a majority and leads term (\\d+)/, 'for S$1 in term $2.'], \
                 [/S(\\d), the leader of term (\\d+)/, 'S$1 has the votes of a majority and leads term $2.']]; \
             const is_early = (text, at) => causes.some(([effect, cause]) => effect.test(text) && \
                 !told.slice(0, at).some((one) => one.includes(effect.exec(text)[0].replace(effect, cause)))); \
             const is_whole = told.filter((text) => text.includes('has the votes')).length >= 2 && raft.player.now_us < 4.3e6; \
             return is_whole ? told.filter(is_early) : [`${{raft.player.now_us}}`, ...told]; }})()"
        ));
        assert_eq!(early, Vec::<String>::new(), "seed {seed}");
    }
}
