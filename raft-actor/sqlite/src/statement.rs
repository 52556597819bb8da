//! Statements and their results, as they travel between nodes.

use raft_actor::Bytes;
use serde::{Deserialize, Serialize};

/// One SQL statement with the values of its parameters. In JSON: `{"sql":"SELECT * FROM notes WHERE id = ?","params":[7]}`.
///
/// Every member runs the statements of a command for itself. So they must not use `random()`, the present time,
/// `total_changes()`, or a `last_insert_rowid()` or `changes()` of an earlier command. Bind such values instead.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Statement {
    pub(crate) sql: String,
    #[serde(default)]
    pub(crate) params: Vec<Value>,
}

impl Statement {
    /// Returns a statement without values.
    pub fn new(sql: impl Into<String>) -> Self {
        Self { sql: sql.into(), params: Vec::new() }
    }

    /// Adds the value of the next `?`.
    #[must_use]
    pub fn bind(mut self, value: impl Into<Value>) -> Self {
        self.params.push(value.into());
        self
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

values_from!(bool => Self::Integer, i32 => Self::Integer, u32 => Self::Integer, i64 => Self::Integer, f64 => Self::Real);
values_from!(&str => Self::Text, &String => Self::Text, String => Self::Text, Vec<u8> => |blob| Self::Blob { blob });

impl<T: Into<Self>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

/// The result of a [`Statement`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rows {
    /// The names of the columns.
    pub columns: Vec<String>,
    /// What `SELECT` or `RETURNING` has returned.
    pub rows: Vec<Vec<Value>>,
    /// The number of rows that the statement has inserted, updated or deleted, without those of triggers.
    pub changed: u64,
}

/// Why SQLite has refused a statement. A command with such a statement has changed nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct SqlError {
    /// SQLite's extended result code, such as 2067 for a violated `UNIQUE` constraint.
    pub code: i32,
    /// SQLite's message.
    pub message: String,
}
