//! A parallel breadth-first search. It finishes one level before the next, so a counterexample is a shortest one.

mod visited;

use std::collections::{BTreeSet, VecDeque};
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, RwLock};
use std::{fmt, thread};

use raft_actor_spec::rules::BrokenRule;
use serde_json::Value;
use xxhash_rust::xxh3::xxh3_128;

use visited::Visited;

/// Maximum number of states that a thread takes at a time.
const CHUNK_STATES: usize = 1024;
/// Levels up to this size are cut into many small chunks, so that all threads get work.
const CHUNKS_MIN: usize = 64;

/// A system whose states can be searched.
pub(crate) trait Model: Sync {
    type State: Clone + Send + Sync;
    type Step: Clone + Send;
    /// What each thread remembers for itself.
    type Cache: Default + Send;

    /// Whether states with the same fingerprint may differ, and have to be compared with [`subsumes`](Self::subsumes).
    const HAS_SUBSUMPTION: bool = false;

    fn initial(&self) -> Self::State;

    fn fingerprint(&self, state: &Self::State) -> u128;

    /// Adds every step that is possible in `state`, with the state after it.
    fn expand(&self, cache: &mut Self::Cache, state: &Self::State, next: &mut Successors<Self>) -> Expanded<Self>;

    /// Returns whether everything that can follow `other` can follow `state`, which has the same fingerprint.
    fn subsumes(&self, _state: &Self::State, _other: &Self::State) -> bool {
        true
    }

    /// Plays a run again from the beginning, without anything that the search has remembered. `path` has each state
    /// with the step that leaves it, and `last` is the state in which the run fails.
    fn replay(&self, path: Path<Self>, last: &Self::State, failure: &Failure<Self::Step>) -> Replay;

    fn witnesses(&self) -> &Witnesses;
}

pub(crate) type Successors<M> = Vec<(<M as Model>::Step, <M as Model>::State)>;
pub(crate) type Path<M> = Vec<(<M as Model>::State, <M as Model>::Step)>;
pub(crate) type Expanded<M> = Result<(), Failure<<M as Model>::Step>>;

/// A step that breaks a rule. Without a step, the state itself does.
pub(crate) struct Failure<Step> {
    pub(crate) step: Option<Step>,
    pub(crate) violation: Violation,
}

/// A rule that does not hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The name of the rule, for example `one_vote_a_term`.
    pub invariant: &'static str,
    /// What the rule says, or what happened.
    pub what: String,
}

impl From<BrokenRule> for Violation {
    fn from((invariant, rule): BrokenRule) -> Self {
        Self { invariant, what: rule.to_owned() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.what)
    }
}

/// A run that was played again.
#[derive(Default)]
pub(crate) struct Replay {
    pub(crate) story: Vec<String>,
    pub(crate) recording: Vec<Value>,
    pub(crate) violation: Option<Violation>,
}

/// A shortest run that breaks a rule.
#[derive(Debug, Clone)]
pub struct Counterexample {
    /// The rule that is broken.
    pub violation: Violation,
    /// Number of steps of the search that lead there.
    pub steps: usize,
    /// Whether the run has broken the same rule when it was played again. If not, the search itself has a bug.
    pub is_confirmed: bool,
    /// The lines of the run: each command, and below it what followed.
    pub story: Vec<String>,
    /// The events of the run, for the page. Empty in scopes without cores.
    pub recording: Vec<Value>,
}

/// The notable things that have happened in a search. They show that its bounds are not too narrow.
#[derive(Default)]
pub(crate) struct Witnesses {
    seen: RwLock<BTreeSet<&'static str>>,
}

impl Witnesses {
    pub(crate) fn add(&self, witness: &'static str) {
        if !self.seen.read().expect("no thread has panicked").contains(witness) {
            self.seen.write().expect("no thread has panicked").insert(witness);
        }
    }
}

/// The resources of a search.
#[derive(Clone, Copy)]
pub struct SearchOptions<'a> {
    /// Number of threads, at least 1.
    pub threads: usize,
    /// The search ends incomplete when the process uses more memory than this.
    pub memory_bytes_max: usize,
    /// Above this, the search keeps only its last level. Finding the way to a failure then takes further searches.
    pub history_bytes_max: usize,
    /// Called often, from any thread.
    pub on_progress: &'a (dyn Fn(Progress) + Sync),
}

/// How far a search has come.
#[derive(Debug, Clone, Copy)]
pub struct Progress {
    /// Number of states whose successors are known.
    pub states: u64,
    /// Number of steps from the initial state to those that are being expanded.
    pub depth: usize,
    /// The memory that the process uses.
    pub memory_bytes: usize,
}

/// The result of a search.
#[derive(Debug, Clone)]
pub struct Report {
    /// Number of different states.
    pub states: u64,
    /// Number of steps to the most distant state.
    pub depth: usize,
    /// Whether all states were visited. If not, there is a counterexample, or the memory did not suffice.
    pub is_exhausted: bool,
    /// The largest memory that the process was seen to use.
    pub memory_bytes: usize,
    /// The notable things that have happened.
    pub witnesses: BTreeSet<&'static str>,
    /// A shortest run that breaks a rule, if there is one.
    pub counterexample: Option<Counterexample>,
}

/// Returns a hash that is long enough to stand for the value.
pub(crate) fn fingerprint(value: &impl Hash) -> u128 {
    let mut bytes = HashedBytes(Vec::with_capacity(1024));
    value.hash(&mut bytes);
    xxh3_128(&bytes.0)
}

/// Collects what is hashed, because one long piece is hashed much faster than many short ones.
struct HashedBytes(Vec<u8>);

impl Hasher for HashedBytes {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        xxh3_128(&self.0) as u64
    }
}

/// The states at one distance from the initial state, in chunks.
type Level<M> = Vec<Vec<<M as Model>::State>>;

type FailedState<M> = (<M as Model>::State, Failure<<M as Model>::Step>);

/// One pass through the states.
struct Search<'a, M: Model> {
    model: &'a M,
    options: SearchOptions<'a>,
    visited: Visited<M>,
    /// The latest levels. The last one has the distance `depth`.
    levels: VecDeque<Level<M>>,
    depth: usize,
    expanded: AtomicU64,
    memory_bytes: AtomicUsize,
    failure: Mutex<Option<FailedState<M>>>,
    must_stop: AtomicBool,
}

/// Visits all states of a model.
pub(crate) fn explore<M: Model>(model: &M, options: SearchOptions<'_>) -> Report {
    let Search { levels, depth, expanded, memory_bytes, failure, must_stop, .. } =
        Search::run(model, options, usize::MAX);
    let counterexample = failure.into_inner().expect("no thread has panicked").map(|(last, failure)| {
        let path = path_to(model, options, &last, depth, levels);
        let steps = path.len() + usize::from(failure.step.is_some());
        let Replay { story, recording, violation } = model.replay(path, &last, &failure);
        let is_confirmed = violation.as_ref() == Some(&failure.violation);
        Counterexample { violation: failure.violation, steps, is_confirmed, story, recording }
    });
    Report {
        states: expanded.into_inner(),
        depth,
        is_exhausted: !must_stop.into_inner(),
        memory_bytes: memory_bytes.into_inner(),
        witnesses: model.witnesses().seen.read().expect("no thread has panicked").clone(),
        counterexample,
    }
}

/// Returns the way to a state of the last level. States do not store their parents, because that would cost more memory
/// than all the rest. So each parent is looked up in the level before, and levels that were dropped are searched again.
fn path_to<M: Model>(
    model: &M,
    options: SearchOptions<'_>,
    last: &M::State,
    depth: usize,
    mut levels: VecDeque<Level<M>>,
) -> Path<M> {
    let mut path = Path::<M>::new();
    let mut cache = M::Cache::default();
    let mut next = Vec::new();
    levels.pop_back();
    for depth in (0..depth).rev() {
        if levels.is_empty() {
            levels = Search::run(model, SearchOptions { memory_bytes_max: usize::MAX, ..options }, depth).levels;
        }
        let child = path.last().map_or(last, |(state, _)| state);
        let wanted = model.fingerprint(child);
        let parent = levels.pop_back().into_iter().flatten().flatten().find_map(|state| {
            next.clear();
            model.expand(&mut cache, &state, &mut next).ok()?;
            let (step, _) =
                next.iter().find(|(_, next)| model.fingerprint(next) == wanted && model.subsumes(next, child))?;
            Some((state, step.clone()))
        });
        path.push(parent.expect("every state was reached from the level before"));
    }
    path.reverse();
    path
}

impl<'a, M: Model> Search<'a, M> {
    /// Searches until no state is left, a rule is broken, the memory is used up, or the level `depth_max` is known.
    fn run(model: &'a M, options: SearchOptions<'a>, depth_max: usize) -> Self {
        let visited = Visited::new();
        let mut first = Vec::new();
        visited.insert_all(model, &mut vec![(model.fingerprint(&model.initial()), model.initial())], &mut first);
        let mut search = Self {
            model,
            options,
            visited,
            levels: [vec![first]].into(),
            depth: 0,
            expanded: AtomicU64::new(0),
            memory_bytes: AtomicUsize::new(0),
            failure: Mutex::new(None),
            must_stop: AtomicBool::new(false),
        };
        let mut caches: Vec<M::Cache> = (0..options.threads.max(1)).map(|_| M::Cache::default()).collect();
        while search.depth < depth_max {
            let next = search.next_level(&mut caches);
            if next.is_empty() || *search.must_stop.get_mut() {
                break;
            }
            if *search.memory_bytes.get_mut() > options.history_bytes_max {
                search.levels.clear();
            }
            search.levels.push_back(next);
            search.depth += 1;
        }
        search
    }

    fn next_level(&self, caches: &mut [M::Cache]) -> Level<M> {
        let level = self.levels.back().expect("the last level is kept");
        let size: usize = level.iter().map(Vec::len).sum();
        let chunks = level.iter().flat_map(|chunk| chunk.chunks(size.div_ceil(CHUNKS_MIN).clamp(1, CHUNK_STATES)));
        let chunks = Mutex::new(chunks);
        let take_chunk = || chunks.lock().expect("no thread has panicked").next();
        let mut next: Level<M> = thread::scope(|scope| {
            let workers: Vec<_> = caches.iter_mut().map(|cache| scope.spawn(|| self.work(cache, take_chunk))).collect();
            workers.into_iter().flat_map(|worker| worker.join().expect("no thread has panicked")).collect()
        });
        next.iter_mut().for_each(|chunk| self.visited.remove_subsumed(self.model, chunk));
        next.retain(|chunk| !chunk.is_empty());
        next
    }

    /// Expands chunks until the level is done. Returns the new states.
    fn work<'l>(&self, cache: &mut M::Cache, take_chunk: impl Fn() -> Option<&'l [M::State]>) -> Level<M>
    where
        M::State: 'l,
    {
        let mut found = Vec::new();
        let mut next = Vec::new();
        let mut reached = Vec::new();
        let mut new = Vec::new();
        while let Some(chunk) = take_chunk().filter(|_| !self.must_stop.load(Ordering::Relaxed)) {
            for state in chunk {
                if let Err(failure) = self.model.expand(cache, state, &mut next) {
                    self.failure.lock().expect("no thread has panicked").get_or_insert((state.clone(), failure));
                    self.must_stop.store(true, Ordering::Relaxed);
                    return found;
                }
                reached.extend(next.drain(..).map(|(_, state)| (self.model.fingerprint(&state), state)));
            }
            self.visited.insert_all(self.model, &mut reached, &mut new);
            if new.len() >= CHUNK_STATES * CHUNKS_MIN {
                new.shrink_to_fit();
                found.push(std::mem::take(&mut new));
            }
            self.count(chunk.len() as u64);
        }
        found.push(new);
        found
    }

    fn count(&self, expanded: u64) {
        let before = self.expanded.fetch_add(expanded, Ordering::Relaxed);
        // Asking the system for the memory costs as much as some dozens of states.
        if before.checked_ilog2() == (before + expanded).checked_ilog2() && before >> 13 == (before + expanded) >> 13 {
            return;
        }
        let memory_bytes = memory_stats::memory_stats().map_or(0, |memory| memory.physical_mem);
        self.memory_bytes.fetch_max(memory_bytes, Ordering::Relaxed);
        self.must_stop.fetch_or(memory_bytes > self.options.memory_bytes_max, Ordering::Relaxed);
        (self.options.on_progress)(Progress { states: before + expanded, depth: self.depth, memory_bytes });
    }
}
