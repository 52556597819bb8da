//! Queries that run on threads of their own, beside later commands.
//!
//! They stay linearizable. The state machine's actor passes a query on only after it has applied and committed all entries that
//! the query must see. The query sees that state or a later one, and every state holds only committed entries.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::queries::run_query;
use super::requests::ReadRequests;
use crate::callers::SingleCaller;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::reader::{ReadCaller, Reader};
use crate::tasks::start_blocking;

/// Maximum number of queries that a member runs at a time. It is above the number of cores, so that a few long queries do not
/// hold up the short ones. The client queue limits the queries that wait.
const THREADS_MAX: usize = 16;

type Job = Box<dyn FnOnce() + Send>;

/// A reader, and the threads that run its queries.
pub(crate) struct ReadThreads<S: StateMachine> {
    reader: Reader<S>,
    queue: JobQueue,
}

impl<S: StateMachine> ReadThreads<S> {
    pub(crate) fn new(reader: Reader<S>) -> Self {
        Self { reader, queue: JobQueue::default() }
    }

    /// Answers the caller on another thread. `guard` is dropped after the reader, which may keep a database open.
    pub(crate) fn answer(&self, query: S::Query, mut caller: SingleCaller, guard: impl Send + 'static) {
        let answer = Arc::clone(&self.reader.0);
        self.queue.push(Box::new(move || {
            let waiting = ReadCaller(caller.watch());
            match waiting.is_waiting().then(|| run_query(|| answer(query, &waiting))) {
                Some(Ok(answer)) => caller.sink.answer::<ReadRequests<S>>(answer),
                Some(Err(failure)) => caller.sink.fail_next(&failure),
                None => caller.sink.skip(),
            }
            drop((answer, guard));
        }));
    }
}

#[derive(Default)]
struct JobQueue(Arc<Mutex<Jobs>>);

#[derive(Default)]
struct Jobs {
    waiting: VecDeque<Job>,
    threads: usize,
}

impl JobQueue {
    fn push(&self, job: Job) {
        let mut jobs = self.lock();
        jobs.waiting.push_back(job);
        if jobs.threads < THREADS_MAX {
            jobs.threads += 1;
            drop(jobs);
            let queue = Self(Arc::clone(&self.0));
            drop(start_blocking(move || std::iter::from_fn(|| queue.pop_or_leave()).for_each(|job| job())));
        }
    }

    fn pop_or_leave(&self) -> Option<Job> {
        let mut jobs = self.lock();
        let job = jobs.waiting.pop_front();
        jobs.threads -= usize::from(job.is_none());
        job
    }

    fn lock(&self) -> MutexGuard<'_, Jobs> {
        // No user code runs under this lock, so continue with a poisoned mutex.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
