//! Checks the responses of all clients, whatever happened to the nodes meanwhile.

use std::collections::{BTreeMap, HashSet};

use crate::client::{NoResponse, Response};

/// What the responses tell about the outcome of a write. No other write uses the same value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteOutcome {
    /// The write was acknowledged, so its value must exist.
    Done,
    /// The write was certainly not applied, so its value must never be seen.
    Refused,
    /// The write got no response, or one that says "maybe applied".
    Unknown,
}

/// Collects the responses of all clients.
#[derive(Debug, Default)]
pub(crate) struct Oracle {
    /// The outcome of each write, by its key. Each key is written once, with its own name as the value.
    pub(crate) once: BTreeMap<String, WriteOutcome>,
    /// The outcome of each compare-and-swap, by its new value.
    pub(crate) swaps: BTreeMap<String, WriteOutcome>,
    /// The log indexes of all acknowledged writes.
    indexes: HashSet<u64>,
}

impl Oracle {
    /// Records the response to a `PUT` of a new key.
    pub(crate) fn put(&mut self, key: &str, answer: Result<Response, NoResponse>) {
        if answer.as_ref().err() == Some(&NoResponse::NotSent) {
            return;
        }
        let fate = self.outcome_of(answer.as_ref().ok());
        if let Ok(answer) = &answer
            && answer.status == 200
        {
            assert!(answer.json()["previous"].is_null(), "{key} is written once, but was applied twice: {answer:?}");
        }
        assert_eq!(self.once.insert(key.to_owned(), fate), None, "a key is used once");
    }

    /// Records the response to a compare-and-swap with a new value that is used only once.
    pub(crate) fn swap(&mut self, value: &str, answer: Result<Response, NoResponse>) {
        let fate = match &answer {
            Ok(answer) if answer.status == 409 => {
                assert_ne!(answer.json()["current"], value, "refused by its own first application: applied twice");
                WriteOutcome::Refused
            }
            Ok(answer) => self.outcome_of(Some(answer)),
            Err(NoResponse::NotSent) => return,
            Err(NoResponse::Unknown) => WriteOutcome::Unknown,
        };
        assert_eq!(self.swaps.insert(value.to_owned(), fate), None, "a value is used once");
    }

    fn outcome_of(&mut self, answer: Option<&Response>) -> WriteOutcome {
        match answer {
            None => WriteOutcome::Unknown,
            Some(answer) if answer.status == 200 => {
                let index = answer.json()["index"].as_u64().expect("an acknowledged write has an index");
                assert!(self.indexes.insert(index), "two writes were acknowledged with index {index}");
                WriteOutcome::Done
            }
            Some(answer) => {
                assert_eq!(answer.status, 503, "neither done nor unavailable: {answer:?}");
                if answer.maybe_applied() { WriteOutcome::Unknown } else { WriteOutcome::Refused }
            }
        }
    }

    /// Checks the result of a linearizable read, after all clients have stopped writing. The key was written once.
    pub(crate) fn check_read(&self, key: &str, found: Option<&str>) {
        match (self.once[key], found) {
            (WriteOutcome::Done, None) => panic!("{key} was acknowledged and is lost"),
            (WriteOutcome::Refused, Some(_)) => panic!("{key} was refused with maybe_applied: false, and is there"),
            (WriteOutcome::Done | WriteOutcome::Unknown, Some(value)) => {
                assert_eq!(value, key, "{key} has a value nobody wrote")
            }
            (WriteOutcome::Refused | WriteOutcome::Unknown, None) => {}
        }
    }

    /// Checks how many compare-and-swaps have changed the register, which is a key that all clients change.
    pub(crate) fn check_swaps(&self, counted: usize) {
        let count = |fate| self.swaps.values().filter(|known| **known == fate).count();
        let (done, unknown) = (count(WriteOutcome::Done), count(WriteOutcome::Unknown));
        assert!(
            (done..=done + unknown).contains(&counted),
            "{counted} swaps happened, but {done} were acknowledged and {unknown} are unknown"
        );
    }

    /// Checks that a value which a client has read from the register was written, and that this write was not refused.
    pub(crate) fn check_seen(&self, value: &str) {
        match self.swaps.get(value) {
            Some(WriteOutcome::Done | WriteOutcome::Unknown) => {}
            Some(WriteOutcome::Refused) => panic!("{value:?} was refused, and then seen"),
            None => panic!("{value:?} was seen, and nobody wrote it"),
        }
    }

    /// Returns the number of acknowledged writes.
    pub(crate) fn acknowledged(&self) -> usize {
        self.once.values().chain(self.swaps.values()).filter(|fate| **fate == WriteOutcome::Done).count()
    }
}

/// Checks that the oracle detects wrong responses.
mod proof {
    use super::*;

    fn answer(status: u16, text: &str) -> Result<Response, NoResponse> {
        Ok(Response { status, text: text.to_owned() })
    }

    #[test]
    #[should_panic(expected = "is lost")]
    fn lost_write_is_noticed() {
        let mut oracle = Oracle::default();
        oracle.put("k", answer(200, r#"{"index":2,"previous":null}"#));
        oracle.check_read("k", None);
    }

    #[test]
    #[should_panic(expected = "applied twice")]
    fn write_applied_twice_is_noticed() {
        Oracle::default().put("k", answer(200, r#"{"index":2,"previous":"k"}"#));
    }

    #[test]
    #[should_panic(expected = "applied twice")]
    fn swap_conflicting_with_itself_is_noticed() {
        Oracle::default().swap("1 k", answer(409, r#"{"current":"1 k"}"#));
    }

    #[test]
    #[should_panic(expected = "with index 2")]
    fn two_writes_at_one_index_are_noticed() {
        let mut oracle = Oracle::default();
        oracle.put("a", answer(200, r#"{"index":2,"previous":null}"#));
        oracle.put("b", answer(200, r#"{"index":2,"previous":null}"#));
    }

    #[test]
    #[should_panic(expected = "maybe_applied: false, and is there")]
    fn applied_refused_write_is_noticed() {
        let mut oracle = Oracle::default();
        oracle.put("k", answer(503, r#"{"error":"timeout","maybe_applied":false}"#));
        oracle.check_read("k", Some("k"));
    }

    #[test]
    #[should_panic(expected = "3 swaps happened")]
    fn extra_swap_is_noticed() {
        let mut oracle = Oracle::default();
        oracle.swap("1 a", answer(200, r#"{"index":2}"#));
        oracle.swap("2 b", answer(503, r#"{"error":"timeout","maybe_applied":true}"#));
        oracle.check_swaps(3);
    }

    #[test]
    fn unknown_write_may_or_may_not_be_applied() {
        let mut oracle = Oracle::default();
        oracle.put("k", Err(NoResponse::Unknown));
        oracle.put("gone", Err(NoResponse::NotSent));
        oracle.check_read("k", None);
        oracle.check_read("k", Some("k"));
        assert_eq!((oracle.acknowledged(), oracle.once.len()), (0, 1));
    }
}
