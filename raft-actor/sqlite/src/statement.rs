//! Statements and their values, as they travel between nodes.

use std::collections::BTreeMap;

use raft_actor::Bytes;
use rusqlite::types::ValueRef;
use rusqlite::{Result, ffi};
use serde::{Deserialize, Serialize};

use crate::errors::error;

/// The characters with which the name of a parameter begins.
const NAME_PREFIXES: [char; 3] = [':', '@', '$'];

/// One SQL statement with the values of its parameters. In JSON: `{"sql":"SELECT * FROM notes WHERE id = ?","params":[7]}`, or
/// `{"sql":"SELECT * FROM notes WHERE id = :id","named":{"id":7}}`.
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

    /// Adds the value of the next `?`.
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

    /// Gives each parameter the value with its name, or else the next value without a name.
    pub(crate) fn bind_to(&self, prepared: &mut rusqlite::Statement<'_>) -> Result<()> {
        let wrong = |message: String| error(ffi::SQLITE_ERROR, message);
        let (mut params, mut unused) = (self.params.iter(), Vec::from_iter(self.named.keys()));
        for number in 1..=prepared.parameter_count() {
            let name = prepared.parameter_name(number).unwrap_or("?");
            let spellings = [Some(name), name.strip_prefix(NAME_PREFIXES)].into_iter().flatten();
            let named = spellings.into_iter().find_map(|spelling| self.named.get_key_value(spelling));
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

values_from!(bool => Self::Integer, i32 => Self::Integer, u32 => Self::Integer, i64 => Self::Integer, f64 => Self::Real);
values_from!(&str => Self::Text, &String => Self::Text, String => Self::Text, Vec<u8> => |blob| Self::Blob { blob });

impl<T: Into<Self>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

impl Value {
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
