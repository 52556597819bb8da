//! Uses the public items that 0a4a1d99 added to `raft_actor_sqlite`.

use std::borrow::Cow;
use std::fmt::Debug;
use std::path::Path;

use actix::Message;
use raft_actor::Bytes;
use raft_actor_sqlite::{
    Function, FunctionCall, Rows, SqlError, Sqlite, Statement, Transaction, Value, import_migrated,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::any;

fn function_api<A, T, E>() {
    let _: Function<A, T, E> =
        Function::<A, T, E>::new(any::<&'static str>(), any::<fn(&mut Transaction<'_>, A) -> Result<T, E>>());
    let _: Function<A, T, E> = Function::<A, T, E>::since(any::<Function<A, T, E>>(), any::<u32>());
    implements!(Function<A, T, E>: Debug);
}

fn function_with_api<A, T, E>()
where
    A: Serialize + DeserializeOwned + Send,
{
    let _: FunctionCall<T, E> = Function::<A, T, E>::with(any::<&Function<A, T, E>>(), any::<A>());
}

fn function_call_api<T, E>() {
    implements!(FunctionCall<T, E>: Clone + Debug);
}

fn function_call_traits_api<T: 'static, E: 'static>() {
    implements!(FunctionCall<T, E>: Message);
}

fn sql_error_api() {
    let _: Option<String> = any::<SqlError>().statement;
    implements!(String: From<SqlError>);
}

fn sqlite_api<A, T, E>()
where
    A: DeserializeOwned + Send + 'static,
    T: Serialize + DeserializeOwned + Send + 'static,
    E: Serialize + DeserializeOwned + Send + 'static,
{
    let _: Sqlite = Sqlite::with_function::<A, T, E>(any::<Sqlite>(), any::<Function<A, T, E>>());
}

fn transaction_api() {
    let _: Result<Rows, SqlError> = Transaction::<'_>::run(any::<&mut Transaction<'_>>(), any::<Statement>());
    let _: u32 = Transaction::<'_>::version(any::<&Transaction<'_>>());
    implements!(Transaction<'_>: Debug);
}

fn value_api<A1: Serialize + ?Sized>() {
    let _: Result<Value, SqlError> = Value::of(any::<&A1>());
}

fn value_traits_api() {
    implements!(Value: From<f32> + From<Box<str>> + From<u16> + From<Bytes> + From<i16>);
    implements!(Value: From<Cow<'static, str>> + From<i8> + From<char>);
}

fn value_from_array_api() {
    implements!(Value: From<&'static [u8; 4]>);
}

fn import_migrated_api<A1: AsRef<Path>, A2: AsRef<Path>>() {
    let _: std::io::Result<()> = import_migrated(any::<A1>(), any::<A2>(), any::<&str>(), any::<u32>());
}
