//! Runs the production check, and reads its advice as an operator does.

use std::cell::RefCell;

use raft_actor::internal::explore::explored_checks::{ExploredCheck, ExploredDigest, ExploredPlace, ExploredVerdict};
use rustc_hash::FxHashMap;

use super::MEMBERS;

/// What the text of a check tells the operator to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Advice {
    /// No member has diverged.
    Nothing,
    /// The check cannot tell which state is right, or cannot tell yet.
    LookFirst,
    /// Give all members the state of the member at this position.
    RepairFrom(usize),
}

#[derive(Clone, Copy)]
pub(super) struct Outcome {
    pub(super) verdicts: [Option<ExploredVerdict>; MEMBERS],
    pub(super) advice: Advice,
}

type Answers = ([ExploredDigest; MEMBERS], [ExploredPlace; MEMBERS]);

thread_local! {
    /// Few different sets of digests occur, and the texts of a check take long to write.
    static OUTCOMES: RefCell<FxHashMap<Answers, Outcome>> = RefCell::default();
}

pub(super) fn check(digests: [ExploredDigest; MEMBERS], places: [ExploredPlace; MEMBERS]) -> Outcome {
    let judge = || {
        let ExploredCheck { verdicts, advice } = ExploredCheck::of(&digests, &places);
        Outcome {
            verdicts: verdicts.try_into().expect("each member has a place"),
            advice: advice.as_deref().map_or(Advice::Nothing, read),
        }
    };
    OUTCOMES.with_borrow_mut(|known| *known.entry((digests, places)).or_insert_with(judge))
}

fn read(advice: &str) -> Advice {
    if advice.contains("cannot know which state is right") || advice.contains("may show which state is right") {
        return Advice::LookFirst;
    }
    let source = advice.split_once("raftctl repair --from ").and_then(|(_, rest)| rest.split_once(';'));
    match source.map(|(id, _)| id.parse::<usize>()) {
        Some(Ok(id)) => Advice::RepairFrom(id - 1),
        Some(Err(_)) | None => panic!("the model cannot read this advice: {advice}"),
    }
}
