//! Transactions that are Rust functions, and the typed messages that call them.

use std::fmt;
use std::marker::PhantomData;

use raft_actor::internal::remote::{decode_answer, encode_answer};
use raft_actor::internal::{hash_table_within, nest};
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::calls::{Callable, Returned, Transaction};
use crate::{Rows, SqlError, Sqlite, Statement, Value};

/// A Rust function that runs as one transaction. It takes the arguments `A`, and returns `T`, or `E` to roll back.
///
/// Every member runs it, some more than once. So it must depend only on its arguments and on the rows that it reads, and change nothing
/// else. [DATABASES](raft_actor::manual::guide::databases#rust-inside-a-transaction) has an example.
///
/// `A`, `T` and `E` need `Serialize` and `Deserialize`, and an error type of your own also needs `From<SqlError>`. A remote client sends
/// calls with the same methods as a node's handle.
///
/// # Special cases
/// | case | what happens |
/// |---|---|
/// | A statement violates a constraint | The function gets the error, and may go on |
/// | A statement rolls back or fails in another way, or the steps are used up | The transaction ends, and the caller gets that error, whatever the function does next. If the cause is a fault of the member's machine, the member stops |
/// | In a command, the function reads `sqlite_schema`, the statistics or an `EXPLAIN` | The statement is refused, because these differ between members |
/// | The leader's build lacks the function, or the migration of its [`since`](Self::since) is pending | All members refuse the call. A call with an idempotency key fails with `UnknownToLeader`, and the key stays unused |
/// | The leader cannot decode the arguments | The call fails before it reaches the log |
/// | Another member lacks the function, or cannot decode the arguments | That member still votes, but applies nothing until it runs the right build |
/// | The function panics in a command | All members roll back, and log the panic. The call fails with `Panicked`, and its idempotency key stays unused. Correcting the panic changes a rule |
/// | It panics in a command of an [unsupervised](crate::Sqlite::unsupervised) database | The member stops, and has committed nothing of the call. Start a corrected build and [accept the replay](raft_actor::manual::operate::deploying#a-bad-build-in-charge), or [drop the entry](raft_actor::manual::operate::recovery) |
/// | It panics in a query | Only the query fails |
/// | The arguments contain a `HashMap` or a `HashSet` | The node warns at its start. If the function's writes depend on the order of the entries, the members diverge, and only a state check finds that. Sorting the entries changes a rule |
/// | Another state machine contains `Sqlite`, and has its own type of commands | The leader cannot check the arguments, so build the call in `apply`, from typed values |
///
/// Only one build runs the calls, so a release may [change any rule](raft_actor::manual::guide::databases#adding-or-changing-a-function).
///
/// # A function that runs before its migration
/// A function of a new build may need a column, a table or an index of a migration that is still pending. The call then fails on all
/// members, and its idempotency key stays unused. So test [`Transaction::version`] in the function.
///
/// **The rest of this section holds only while no build is in charge**, as with `allow_mixed_builds`. The earlier build then has other
/// code, and may apply the same call without an error. So a member does not trust its own outcome if SQLite cannot compile a statement,
/// if [`Rows::parse`] fails, or if a supervised function panics. That holds even if the function ignores the error. A member cannot
/// notice a missing column that causes no error, as for a field with `#[serde(default)]` or an `Option` after `SELECT *`.
///
/// | the members | what happens to such a call |
/// |---|---|
/// | The leader, or a member that is connected to it, lacks the migration | The earlier build applies the call. Each upgraded member rolls back, and serves nothing until it has loaded the snapshot of a member that has applied the call. Its status shows the cause `awaits_snapshot`. An upgraded leader hands over its leadership, and its callers do not learn their outcome |
/// | All connected members list the migration, but it is held back, has failed, or waits for a stopped member | All members keep the outcome of the new function, which usually is a refusal. The call's idempotency key then stays unused, and at the first refusal the members replace their logs by a snapshot |
/// | A member returns with the earlier build, while all others list the migration | This member cannot know which calls the others have refused. So if it has missed any call of a function, it waits for their snapshot in the same way. This also holds for the first member of a rollback |
/// | The members that could give the snapshot have stopped | The others wait, because the stopped members may have answered the call. Start these with either build. If no member has applied the call, the builds that now run decide its outcome |
///
/// In the first case, each call can cost a copy of the database. To avoid all these cases, test [`Transaction::version`] in the function.
pub struct Function<A, T, E = SqlError> {
    pub(crate) name: &'static str,
    pub(crate) since: u32,
    frees_space: bool,
    run: fn(&mut Transaction<'_>, A) -> Result<T, E>,
}

impl<A, T, E> Function<A, T, E> {
    /// Gives a function the name under which the log holds its calls. [`Sqlite::with_function`] has to list it.
    pub const fn new(name: &'static str, run: fn(&mut Transaction<'_>, A) -> Result<T, E>) -> Self {
        Self { name, since: 0, frees_space: false, run }
    }

    /// Refuses calls until the database has had this many [migrations](Sqlite::with_migrations), and so all members have the function.
    #[must_use]
    pub const fn since(mut self, version: u32) -> Self {
        self.since = version;
        self
    }

    /// Declares that the function only deletes. A leader whose disk is nearly full then still takes its calls,
    /// [as it takes a `DELETE`](raft_actor::manual::reference::sqlite#disk-space).
    #[must_use]
    pub const fn frees_space(mut self) -> Self {
        self.frees_space = true;
        self
    }

    /// Returns a call with these arguments. Send it with `call`, or with `ask` if the function only reads.
    pub fn with(&self, arguments: A) -> FunctionCall<T, E>
    where
        A: Serialize + DeserializeOwned + Send,
    {
        let arguments = nest(arguments);
        if let Err(error) = &arguments {
            crate::log::warn!(function = self.name, %error, "a call will be refused because of its arguments");
        }
        FunctionCall { statement: Statement::call(self.name, arguments, self.frees_space), result: PhantomData }
    }
}

impl<A, T, E> fmt::Debug for Function<A, T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Function").field(&self.name).finish()
    }
}

impl<A, T, E> Callable for Function<A, T, E>
where
    A: DeserializeOwned + Send,
    T: Serialize + DeserializeOwned + Send,
    E: Serialize + DeserializeOwned + Send,
{
    fn since(&self) -> u32 {
        self.since
    }

    fn hash_table(&self) -> Option<&'static str> {
        hash_table_within::<A>()
    }

    fn takes(&self, arguments: &[u8]) -> bool {
        decode_answer::<A>(arguments).is_ok()
    }

    fn call(&self, transaction: &mut Transaction<'_>, arguments: &[u8]) -> Returned {
        Ok(match (self.run)(transaction, decode_answer(arguments)?) {
            Ok(mut value) => Ok(encode_answer(&mut value)?),
            Err(mut error) => Err(encode_answer(&mut error)?),
        })
    }
}

/// A [`Function`] with its arguments. Its result is `Result<T, E>`, in which a refusal by SQLite or the library has become an `E`.
pub struct FunctionCall<T, E> {
    statement: Statement,
    result: PhantomData<fn() -> Result<T, E>>,
}

impl<T, E> Clone for FunctionCall<T, E> {
    fn clone(&self) -> Self {
        Self { statement: self.statement.clone(), result: PhantomData }
    }
}

impl<T, E> fmt::Debug for FunctionCall<T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.statement.sql)
    }
}

/// For a command that has further statements, and for `check_on_disk`.
impl<T, E> From<FunctionCall<T, E>> for Statement {
    fn from(call: FunctionCall<T, E>) -> Self {
        call.statement
    }
}

impl<T: 'static, E: 'static> actix::Message for FunctionCall<T, E> {
    type Result = Result<T, E>;
}

impl<T, E> HandlesCommand<FunctionCall<T, E>> for Sqlite
where
    T: DeserializeOwned + Send + 'static,
    E: DeserializeOwned + From<SqlError> + Send + 'static,
{
    fn wrap_command(call: FunctionCall<T, E>) -> Vec<Statement> {
        vec![call.statement]
    }

    fn unwrap_response(response: Result<Vec<Rows>, SqlError>) -> Option<Result<T, E>> {
        <Self as HandlesQuery<FunctionCall<T, E>>>::unwrap_answer(
            response.map(|mut results| results.pop()).transpose()?,
        )
    }
}

impl<T, E> HandlesQuery<FunctionCall<T, E>> for Sqlite
where
    T: DeserializeOwned + Send + 'static,
    E: DeserializeOwned + From<SqlError> + Send + 'static,
{
    fn wrap_query(call: FunctionCall<T, E>) -> Statement {
        call.statement
    }

    fn unwrap_answer(answer: Result<Rows, SqlError>) -> Option<Result<T, E>> {
        match answer {
            Ok(rows) => {
                let Value::Blob { blob } = rows.rows.first()?.first()? else { return None };
                decode_answer(blob).ok().map(Ok)
            }
            Err(refusal) => {
                let own = refusal.returned.as_ref().and_then(|error| decode_answer(error).ok());
                Some(Err(own.unwrap_or_else(|| refusal.into())))
            }
        }
    }
}
