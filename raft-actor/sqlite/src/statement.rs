//! Statements and their values, as they travel between nodes.

use std::borrow::Cow;
use std::collections::BTreeMap;

use raft_actor::Bytes;
use raft_actor::internal::nested;
use raft_actor::internal::remote::BadCommand;
use rusqlite::types::ValueRef;
use rusqlite::{Result, ffi};
use serde::{Deserialize, Serialize};

use crate::errors::{SqlError, error};
use crate::sql_text::only_deletes;

/// The characters with which the name of a parameter begins.
const NAME_PREFIXES: [char; 3] = [':', '@', '$'];
/// How the call of a Rust function begins. It is no SQL, so builds without functions refuse it.
const CALL: &str = "CALL ";
/// The named value that marks the call of a function which only deletes. Version 0.1.4 ignores it.
const FREES_SPACE: &str = "frees_space";

/// One SQL statement with the values of its parameters. In JSON: `{"sql":"SELECT * FROM notes WHERE id = ?","params":[7]}`, or
/// `{"sql":"SELECT * FROM notes WHERE id = :id","named":{"id":7}}`.
///
/// Every member runs the statements of a command on its own copy of the database. [`SqlError`] lists the statements that are refused
/// because the copies would differ.
///
/// # What is equal on all members
/// | in a command | all members get |
/// |---|---|
/// | `CURRENT_TIMESTAMP` and `'now'`, also in defaults and triggers | the leader's clock when it accepted the command, to about 0.1 s. It stands still within a command |
/// | `random()`, `randomblob()` | numbers from `ChaCha20`, with a seed from the leader's operating system. Each seed is used for a minute, and a backup contains it |
/// | `last_insert_rowid()`, `changes()`, `total_changes()` | values that begin at 0 in each command |
/// | `sqrt()`, `ln()` and the other mathematical functions | the same bits on every platform |
/// | query plans | the plans of a new connection, also after `ANALYZE` or a change of the schema |
/// | `PRAGMA recursive_triggers`, `case_sensitive_like`, `legacy_alter_table`, `reverse_unordered_selects`, `automatic_index` | a setting that lasts for the command. In the schema, the setting is permanent |
///
/// Two things differ between members, and the library does not refuse them: the value of an FTS5 table's hidden column, and a join with
/// `sqlite_schema` by `USING`. If a command stores either, only a state check finds the difference.
///
/// # Limits
/// | what | at most |
/// |---|---|
/// | steps of SQLite's virtual machine in a command | 100 million, or what [`with_steps_max`](crate::Sqlite::with_steps_max) sets |
/// | steps of a migration | 100 times as many. Other commands wait meanwhile |
/// | steps of a waiting read (long poll) or of `read_stamped` | 100 million. These two run between the commands, so keep them short |
/// | rows that a command or a query returns | 16 MiB |
/// | a value or a row | 128 MiB |
/// | a `LIKE` or `GLOB` pattern | 5 000 bytes |
/// | tables in the `WITH` clauses of a statement | 500 |
/// | the schema and all migrations together | the size of a command, 8 MiB |
/// | queries that a member runs at a time | 16. Further queries wait |
///
/// SQLite checks the limit of steps and a query's deadline only between its steps. So one SQL function, such as `LIKE` on megabytes,
/// always runs to its end. To make up for that, some work counts as additional steps:
///
/// - Eight bytes of `randomblob` or `zeroblob` count as one step.
/// - Each statement of a Rust [`Function`](crate::Function) counts 200 more steps, and one for every eight bytes of its text and values.
/// - In a recursive statement without virtual tables, the 2 000 steps around a large value weigh more: each counts once for about every
///   2 KiB of the largest value. After 256 such places, or if the parameters are large, all steps of the statement count in this way.
/// - If such a statement begins with a large value and calls an SQL function, each of its other steps counts up to 16 times.
///
/// # Costs
/// - A command that writes the child or the parent table of a deferred foreign key runs twice. Only `COMMIT` can check those keys, and
///   the library needs the response before it commits.
/// - After a change of the schema, each member opens its connections again, which reads all definitions.
/// - If a command uses `'now'` and writes a table `WITHOUT ROWID` that has a function of dates in an index or a constraint, the library
///   checks all rows of that table. `CURRENT_TIMESTAMP` needs no such check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Statement {
    pub(crate) sql: String,
    #[serde(default)]
    params: Vec<Value>,
    /// Version 0.1.2 refuses this field, so it is left out unless it is used.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    named: BTreeMap<String, Value>,
}

impl Statement {
    /// Returns a statement without values.
    pub fn new(sql: impl Into<String>) -> Self {
        Self { sql: sql.into(), params: Vec::new(), named: BTreeMap::new() }
    }

    /// Adds the value of the next `?`, or of `?1`, `?2` and so on. [`Value::of`] converts a UUID, a date and other types.
    #[must_use]
    pub fn bind(mut self, value: impl Into<Value>) -> Self {
        self.params.push(value.into());
        self
    }

    /// Sets the value of the parameter `:name`, `@name` or `$name`. You may leave out the first character.
    #[must_use]
    pub fn bind_named(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.named.insert(name.to_owned(), value.into());
        self
    }

    /// Returns the call of a function.
    pub(crate) fn call(name: &str, arguments: Result<Bytes, BadCommand>, frees_space: bool) -> Self {
        let arguments = arguments.unwrap_or_else(|error| error.to_string().into());
        let call = Self::new([CALL, name].concat()).bind(arguments);
        if frees_space { call.bind_named(FREES_SPACE, true) } else { call }
    }

    /// Returns whether this is a deletion, or the call of a function that only deletes.
    pub(crate) fn frees_space(&self) -> bool {
        if self.as_call().is_some() { self.named.contains_key(FREES_SPACE) } else { only_deletes(&self.sql) }
    }

    /// Returns why the arguments of a call were not encoded. The call carries that text in their place, and no function takes it.
    pub(crate) fn error_of_arguments(&self) -> Option<String> {
        let ([Value::Blob { blob }], Some((name, []))) = (&self.params[..], self.as_call()) else { return None };
        Some(format!("the arguments of the function {name} cannot be encoded: {}", String::from_utf8_lossy(blob)))
    }

    /// Returns the name and the encoded arguments, if this is the call of a function.
    pub(crate) fn as_call(&self) -> Option<(&str, &[u8])> {
        let [Value::Blob { blob }] = &self.params[..] else { return None };
        self.sql.strip_prefix(CALL).zip(Some(nested(blob).unwrap_or_default()))
    }

    /// Returns the size of the text and the values.
    pub(crate) fn bytes(&self) -> usize {
        let values = self.params.iter().chain(self.named.values());
        self.sql.len() + values.map(|value| value.to_sqlite().as_bytes().map_or(0, <[u8]>::len)).sum::<usize>()
    }

    /// Returns how an error names this statement.
    pub(crate) fn name(&self, number: u32) -> String {
        format!("statement {number}: {:.100}", self.sql.trim())
    }

    fn named_value(&self, name: &str) -> Option<(&String, &Value)> {
        self.named.get_key_value(name).or_else(|| self.named.get_key_value(name.strip_prefix(NAME_PREFIXES)?))
    }

    /// SQLite takes `$2` for a name, and counts names in the order of the text. Other databases take it for a number.
    pub(crate) fn check_numbers(&self, prepared: &rusqlite::Statement<'_>) -> Result<()> {
        let names = (1..=prepared.parameter_count()).map(|number| prepared.parameter_name(number).unwrap_or("?"));
        let names = names.filter(|name| self.named_value(name).is_none());
        let number = |name: &str| name.strip_prefix(NAME_PREFIXES)?.split("::").next()?.parse::<usize>().ok();
        let is_misplaced = |(place, name): &(usize, &str)| number(name).is_some_and(|number| number != *place);
        let Some((place, name)) = (1..).zip(names.clone()).find(is_misplaced) else { return Ok(()) };
        if names.map(number).collect::<Option<Vec<_>>>().is_some_and(|numbers| numbers.is_sorted()) {
            return Ok(());
        }
        let message = format!(
            "SQLite would give {name} value {place}, because it counts such parameters in the order of the text. Number them as ?N, that is \
             ?1, ?2 and so on"
        );
        Err(error(ffi::SQLITE_ERROR, message))
    }

    /// Gives each parameter the value with its name, or else the next value without a name.
    pub(crate) fn bind_to(&self, prepared: &mut rusqlite::Statement<'_>) -> Result<()> {
        let wrong = |message: String| error(ffi::SQLITE_ERROR, message);
        let mut params = self.params.iter();
        let mut unused = Vec::from_iter(self.named.keys());
        for number in 1..=prepared.parameter_count() {
            let name = prepared.parameter_name(number).unwrap_or("?");
            let named = self.named_value(name);
            unused.retain(|key| named.is_none_or(|(used, _)| used != *key));
            let value = named.map(|(_, value)| value).or_else(|| params.next());
            let value = value.ok_or_else(|| {
                let given = Vec::from_iter(self.named.keys().map(String::as_str)).join(", ");
                let hint = if given.is_empty() { given } else { format!("; the names with values are {given}") };
                wrong(format!("parameter {number} ({name}) has no value{hint}"))
            })?;
            prepared.raw_bind_parameter(number, value.to_sqlite())?;
        }
        match (unused.first(), params.len()) {
            (None, 0) => Ok(()),
            (Some(name), _) => Err(wrong(format!("the statement has no parameter {name}"))),
            (None, more) => Err(wrong(format!("the statement has too many values: {more} more than parameters"))),
        }
    }
}

/// A value of SQLite. In JSON it is `null`, a number, a text, or `{"blob":[1,2]}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
#[non_exhaustive]
pub enum Value {
    /// `NULL`.
    Null,
    /// An `INTEGER`.
    Integer(i64),
    /// A `REAL`.
    Real(f64),
    /// A `TEXT`.
    Text(String),
    /// A `BLOB`.
    Blob {
        /// Its bytes.
        blob: Bytes,
    },
}

macro_rules! values_from {
    ($($source:ty => $variant:expr),*) => {$(
        impl From<$source> for Value {
            fn from(value: $source) -> Self {
                $variant(value.into())
            }
        }
    )*};
}

values_from!(
    bool => Self::Integer,
    i32 => Self::Integer,
    u32 => Self::Integer,
    i64 => Self::Integer,
    f64 => Self::Real
);
values_from!(&str => Self::Text, &String => Self::Text, String => Self::Text, Vec<u8> => |blob| Self::Blob { blob });
values_from!(i8 => Self::Integer, u8 => Self::Integer, i16 => Self::Integer, u16 => Self::Integer, f32 => Self::Real);
values_from!(
    char => Self::Text,
    Box<str> => Self::Text,
    Cow<'_, str> => Self::Text,
    Bytes => |blob| Self::Blob { blob }
);
values_from!(&[u8] => |blob: Vec<u8>| Self::from(blob));

impl From<&Vec<u8>> for Value {
    fn from(blob: &Vec<u8>) -> Self {
        blob.clone().into()
    }
}

impl<const N: usize> From<[u8; N]> for Value {
    fn from(blob: [u8; N]) -> Self {
        blob.to_vec().into()
    }
}

impl<const N: usize> From<&[u8; N]> for Value {
    fn from(blob: &[u8; N]) -> Self {
        blob.to_vec().into()
    }
}

impl<T: Into<Self>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

impl Value {
    /// Converts a value as serde writes it in JSON. A UUID, a date or a plain variant of an enum becomes its text, and a `u64` an integer.
    /// A list or a struct becomes a text of JSON, which [`Rows::parse`](crate::Rows::parse) reads back.
    ///
    /// # Errors
    /// If it has no JSON, or is an integer above `i64::MAX`.
    pub fn of(value: &(impl Serialize + ?Sized)) -> Result<Self, SqlError> {
        Self::of_json(serde_json::to_value(value))
    }

    fn of_json(json: serde_json::Result<serde_json::Value>) -> Result<Self, SqlError> {
        use serde_json::Value as Json;
        let refuse =
            |reason: String| SqlError::new(ffi::SQLITE_MISMATCH, format!("the value cannot be bound: {reason}"));
        Ok(match json.map_err(|error| refuse(error.to_string()))? {
            Json::Null => Self::Null,
            Json::Bool(is_true) => is_true.into(),
            Json::Number(number) if number.is_f64() => number.as_f64().into(),
            Json::Number(number) => {
                number.as_i64().ok_or_else(|| refuse(format!("{number} is too large for SQLite")))?.into()
            }
            Json::String(text) => text.into(),
            mut nested => {
                // The order of a `HashMap` would differ between members.
                nested.sort_all_objects();
                nested.to_string().into()
            }
        })
    }

    pub(crate) fn of_sqlite(value: ValueRef<'_>) -> Self {
        match value {
            ValueRef::Null => Self::Null,
            ValueRef::Integer(number) => number.into(),
            ValueRef::Real(number) => number.into(),
            ValueRef::Text(text) => str::from_utf8(text).map_or_else(|_| text.to_vec().into(), Self::from),
            ValueRef::Blob(blob) => blob.to_vec().into(),
        }
    }

    pub(crate) fn to_sqlite(&self) -> ValueRef<'_> {
        match self {
            Self::Null => ValueRef::Null,
            Self::Integer(number) => ValueRef::Integer(*number),
            Self::Real(number) => ValueRef::Real(*number),
            Self::Text(text) => ValueRef::Text(text.as_bytes()),
            Self::Blob { blob } => ValueRef::Blob(blob),
        }
    }
}
