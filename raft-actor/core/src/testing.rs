//! Values and single steps for unit tests. Tests of whole clusters use `tests/support`.

use crate::*;

pub(crate) fn id(n: u64) -> NodeId {
    NodeId::from(n)
}

pub(crate) fn at(term: u64, index: u64) -> LogPosition {
    LogPosition::new(Term::new(term), LogIndex::new(index))
}

pub(crate) fn noop(term: u64, index: u64) -> Entry {
    Entry { position: at(term, index), payload: Payload::Noop }
}

/// Returns consecutive no-ops with these terms, starting at index `first`.
pub(crate) fn entries(first: u64, terms: &[u64]) -> Entries {
    (first..).zip(terms).map(|(index, term)| noop(*term, index)).collect()
}

/// Returns a log whose entries have these terms, starting at index 1.
pub(crate) fn log_of_terms(terms: &[u64]) -> Log {
    let mut log = Log::new(LogPosition::ZERO, Configuration::default());
    log.append(&entries(1, terms));
    log
}

pub(crate) fn configuration(voters: impl IntoIterator<Item = u64>) -> Configuration {
    Configuration::of_voters(voters.into_iter().map(|n| (id(n), format!("n{n}"))))
}

/// Returns the start state of member `n` of a cluster of `voters`, with a log of entries with these terms.
pub(crate) fn start(n: u64, voters: impl IntoIterator<Item = u64>, terms: &[u64]) -> StartState {
    let mut log = Log::new(LogPosition::ZERO, configuration(voters));
    log.append(&entries(1, terms));
    let term = Term::new(terms.last().copied().unwrap_or(0));
    StartState {
        id: id(n),
        settings: Settings { election_timeout_ms_min: 100, heartbeat_ms: 10, ..Settings::default() },
        hard_state: HardState { term, vote: None, damage: None },
        log,
        snapshot: None,
        applied: LogIndex::ZERO,
        suffrage: true,
        directory: None,
        seed: n,
        now: Time::ZERO,
    }
}

/// Returns an AppendEntries of round 1 that commits nothing.
pub(crate) fn append_entries(term: u64, prev: LogPosition, entries: Entries) -> AppendEntries {
    let term = Term::new(term);
    let commit = LogIndex::ZERO;
    let round = Round::new(1);
    AppendEntries { term, prev, entries, commit, round, rest: false, repair: None }
}

/// Runs one step and returns its effects.
pub(crate) fn step(raft: &mut Raft, now: Time, input: Input) -> Vec<Effect> {
    let mut effects = Effects::new();
    raft.step(now, input, &mut effects);
    effects.drain().collect()
}

pub(crate) fn received(from: u64, message: Message) -> Input {
    Input::Received { from: id(from), message }
}

/// Returns the messages among `effects`.
pub(crate) fn sent(effects: &[Effect]) -> Vec<(NodeId, &Message)> {
    let message = |effect| if let &Effect::Send { to, ref message } = effect { Some((to, message)) } else { None };
    effects.iter().filter_map(message).collect()
}
