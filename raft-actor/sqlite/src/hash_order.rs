//! Refuses a call whose new rows get their ids in the order of a `HashMap` or a `HashSet` among its arguments.
//!
//! That order differs each time that the arguments are decoded, so the members would diverge. A function that only looks values up, or
//! sorts them, is right. So a call that inserts several rows runs again, and is refused if a row then gets another id.

use std::hash::{DefaultHasher, Hash, Hasher};

use rusqlite::{Result, ffi};

use crate::errors::{Failure, SqlError};
use crate::rules::Transaction;
use crate::writer::{Plan, Writer};
use crate::{Rows, Statement};

/// Number of runs that have to agree. Two entries keep their order in little more than half of all runs, so a member misses the
/// difference in less than one of a million calls.
const RUNS: u32 = 32;

/// Which statements of a function have inserted the rows with which ids. The order of the statements does not count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct GivenIds {
    is_recording: bool,
    count: u64,
    sum_of_hashes: u64,
}

impl GivenIds {
    pub(crate) fn new(is_recording: bool) -> Self {
        Self { is_recording, ..Self::default() }
    }

    pub(crate) fn add(&mut self, statement: &Statement, rowid: i64) {
        if self.is_recording {
            let mut hasher = DefaultHasher::new();
            (format!("{statement:?}"), rowid).hash(&mut hasher);
            self.sum_of_hashes = self.sum_of_hashes.wrapping_add(hasher.finish());
            self.count += 1;
        }
    }
}

impl Writer {
    /// Like [`transact`](Self::transact), for a command that calls this function, whose arguments have a hash table.
    pub(crate) fn transact_in_any_order(
        &mut self,
        plan: Plan,
        function: &str,
        work: &dyn Fn(&mut Transaction<'_>) -> Result<Vec<Rows>>,
    ) -> Result<Vec<Rows>, Failure> {
        self.watches_ids = true;
        let outcome = self.compare_runs(plan, function, work);
        self.watches_ids = false;
        outcome
    }

    fn compare_runs(
        &mut self,
        plan: Plan,
        function: &str,
        work: &dyn Fn(&mut Transaction<'_>) -> Result<Vec<Rows>>,
    ) -> Result<Vec<Rows>, Failure> {
        let mut results = self.transact(plan, work)?;
        let first = self.given_ids();
        if first.count < 2 {
            return Ok(results);
        }
        for _ in 1..RUNS {
            self.undo().map_err(Failure::Local)?;
            results = self.transact(plan, work)?;
            if self.given_ids() != first {
                self.undo().map_err(Failure::Local)?;
                let message = format!(
                    "the function {function} inserts rows in the order of a HashMap or a HashSet, which differs between members. Let it \
                     take a BTreeMap or a BTreeSet"
                );
                return Err(Failure::Refused(SqlError::new(ffi::SQLITE_MISUSE, message)));
            }
        }
        Ok(results)
    }
}
