//! The result of a statement, and how its rows become the application's types.

use std::fmt;

use rusqlite::ffi;
use serde::de::value::{BorrowedBytesDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeSeed, Deserializer, Error as _, IgnoredAny, IntoDeserializer, Visitor};
use serde::{Deserialize, Serialize, forward_to_deserialize_any};

use crate::misfit::{LastMisfit, Misfit};
use crate::{SqlError, Value};

/// The result of a [`Statement`](crate::Statement).
#[derive(Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rows {
    /// The names of the columns.
    pub columns: Vec<String>,
    /// What `SELECT` or `RETURNING` has returned.
    pub rows: Vec<Vec<Value>>,
    /// The number of rows that the statement has inserted, updated or deleted, without those of triggers.
    pub changed: u64,
    /// Tells the function that has read these rows that they do not fit its type, as when `SELECT *` lacks a new column.
    #[serde(skip)]
    pub(crate) last_misfit: Option<LastMisfit>,
    #[serde(skip)]
    pub(crate) json: JsonTexts,
}

/// What [`Rows::parse`] does with a text where it needs a list, a map, a struct or a variant with content.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum JsonTexts {
    /// It is parsed if it is such JSON. Otherwise the type gets the text, because some types take both, such as dates.
    #[default]
    Parsed,
    /// It has to be such JSON, as in version 0.1.5. A command's function keeps that rule in revision 6.
    Required,
    /// It stays a text, as in version 0.1.4. A command's function keeps that rule before revision 6.
    Kept,
}

impl PartialEq for Rows {
    fn eq(&self, other: &Self) -> bool {
        self.columns == other.columns && self.rows == other.rows && self.changed == other.changed
    }
}

impl fmt::Debug for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { columns, rows, changed, last_misfit: _, json: _ } = self;
        f.debug_struct("Rows").field("columns", columns).field("rows", rows).field("changed", changed).finish()
    }
}

impl Rows {
    /// Converts each row to a struct by the names of the columns, or to a tuple by their order. A row with one column can also
    /// become a number or a text.
    ///
    /// `NULL` needs an `Option`. An integer can become a `bool`, a text the variant of an enum, and a blob a `Vec<u8>`. A text of JSON,
    /// as [`Value::of`] writes it, can become a list, a map or a struct. If it is the only column, put its type into a tuple: `(Vec<String>,)`.
    /// In the function of a command, that needs [revision 6](raft_actor::revision::FAILED_FUNCTIONS). A type that also takes a text,
    /// such as `time::Date`, gets any other text. In revision 6, the function of a command refuses that text.
    ///
    /// # Errors
    /// If a row does not fit. The error names the row and the column, and has the code `SQLITE_MISMATCH` (20). The
    /// decoder's words may quote a stored value, so only the log has them, and the [`Function`](crate::Function) that parses the row.
    pub fn parse<'a, T: Deserialize<'a>>(&'a self) -> Result<Vec<T>, SqlError> {
        (0..self.rows.len()).map(|number| self.parse_row(number)).collect()
    }

    /// Like [`parse`](Self::parse), for the first row, if there is one.
    ///
    /// # Errors
    /// If the row does not fit.
    pub fn parse_first<'a, T: Deserialize<'a>>(&'a self) -> Result<Option<T>, SqlError> {
        (!self.rows.is_empty()).then(|| self.parse_row(0)).transpose()
    }

    fn parse_row<'a, T: Deserialize<'a>>(&'a self, number: usize) -> Result<T, SqlError> {
        let parse =
            |json| T::deserialize(Columns { left: self.columns.iter().zip(&self.rows[number]), next: None, json });
        let error = match parse(self.json) {
            Ok(row) => return Ok(row),
            Err(error) => error,
        };
        // A type may ask for a list, but take only a text, which it parses itself even if that is JSON.
        if self.json == JsonTexts::Parsed
            && let Ok(row) = parse(JsonTexts::Kept)
        {
            return Ok(row);
        }
        Err(self.mismatch(number, error))
    }

    /// A function gets the decoder's words. They are taken out of the error that it returns.
    fn mismatch(&self, number: usize, misfit: Misfit) -> SqlError {
        let misfit = misfit.explained(|text| format!("row {}: {text:.1000}", number + 1));
        let Some(last_misfit) = &self.last_misfit else { return SqlError::new(ffi::SQLITE_MISMATCH, misfit.report()) };
        last_misfit.set(misfit.clone());
        SqlError::new(ffi::SQLITE_MISMATCH, misfit.whole)
    }
}

/// The columns of a row that have not been read yet.
struct Columns<'a> {
    left: std::iter::Zip<std::slice::Iter<'a, String>, std::slice::Iter<'a, Value>>,
    /// The column whose name has just been read.
    next: Option<(&'a String, &'a Value)>,
    json: JsonTexts,
}

impl<'a> Columns<'a> {
    fn only_one(mut self) -> Result<Cell<'a>, Misfit> {
        match (self.left.len(), self.left.next()) {
            (1, Some((_, value))) => Ok(Cell(value, self.json)),
            (count, _) => Err(Misfit::of_shape(format!("it has {count} columns, which need a struct or a tuple"))),
        }
    }
}

fn read_column<'a, S: DeserializeSeed<'a>>(
    seed: S,
    (name, value): (&String, &'a Value),
    json: JsonTexts,
) -> Result<S::Value, Misfit> {
    let advice = if *value == Value::Null { "; NULL needs an Option" } else { "" };
    seed.deserialize(Cell(value, json))
        .map_err(|error| error.explained(|text| format!("column {name}: {text}{advice}")))
}

impl<'a> de::MapAccess<'a> for Columns<'a> {
    type Error = Misfit;

    fn next_key_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>, Misfit> {
        self.next = self.left.next();
        self.next.map(|(name, _)| seed.deserialize(de::value::BorrowedStrDeserializer::new(name))).transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<S::Value, Misfit> {
        read_column(
            seed,
            self.next.take().ok_or_else(|| Misfit::of_shape("a value was read before its name"))?,
            self.json,
        )
    }
}

impl<'a> de::SeqAccess<'a> for Columns<'a> {
    type Error = Misfit;

    fn next_element_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>, Misfit> {
        self.left.next().map(|column| read_column(seed, column, self.json)).transpose()
    }
}

macro_rules! forward_to_only_column {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Misfit> {
            self.only_one()?.$method(visitor)
        }
    )*};
}

impl<'a> Deserializer<'a> for Columns<'a> {
    type Error = Misfit;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Misfit> {
        visitor.visit_map(self)
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Misfit> {
        visitor.visit_seq(self)
    }

    fn deserialize_tuple<V: Visitor<'a>>(self, length: usize, visitor: V) -> Result<V::Value, Misfit> {
        match self.left.len() {
            count if count == length => visitor.visit_seq(self),
            count => Err(Misfit::of_shape(format!("it has {count} columns, and the tuple has {length}"))),
        }
    }

    fn deserialize_tuple_struct<V: Visitor<'a>>(self, _: &str, length: usize, visitor: V) -> Result<V::Value, Misfit> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, _: &str, visitor: V) -> Result<V::Value, Misfit> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'a>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Misfit> {
        self.only_one()?.deserialize_enum(name, variants, visitor)
    }

    forward_to_only_column! {
        deserialize_bool deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128 deserialize_u8 deserialize_u16
        deserialize_u32 deserialize_u64 deserialize_u128 deserialize_f32 deserialize_f64 deserialize_char deserialize_str
        deserialize_string deserialize_bytes deserialize_byte_buf deserialize_option deserialize_unit
    }

    forward_to_deserialize_any! { <W: Visitor<'a>> unit_struct map struct identifier ignored_any }
}

/// The value of one column.
struct Cell<'a>(&'a Value, JsonTexts);

impl<'a> Cell<'a> {
    /// Returns the text, if it has to be read as a JSON list or object. `bracket` is the first character of the wanted kind.
    fn json(&self, bracket: char) -> Option<&'a str> {
        let Value::Text(text) = self.0 else { return None };
        let is_json = match self.1 {
            JsonTexts::Parsed => {
                text.trim_start().starts_with(bracket) && serde_json::from_str::<IgnoredAny>(text).is_ok()
            }
            JsonTexts::Required => true,
            JsonTexts::Kept => false,
        };
        is_json.then_some(text)
    }

    /// Gives the value as it is to a type that has asked for a list or a map.
    fn visit_without_json<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Misfit> {
        if self.1 == JsonTexts::Parsed && matches!(self.0, Value::Text(_)) {
            let explain = |error: Misfit| {
                error.explained(|text| format!("the text is not the expected JSON, and does not fit as a text: {text}"))
            };
            self.deserialize_any(visitor).map_err(explain)
        } else {
            self.deserialize_any(visitor)
        }
    }
}

type Json<'a> = serde_json::Deserializer<serde_json::de::StrRead<'a>>;

/// Reads a whole text as JSON.
fn read_json<'a, T>(text: &'a str, read: impl FnOnce(&mut Json<'a>) -> serde_json::Result<T>) -> Result<T, Misfit> {
    let mut json = Json::from_str(text);
    let value = read(&mut json).and_then(|value| json.end().map(|()| value));
    value.map_err(|error| Misfit::custom(error).explained(|text| format!("the text is not the expected JSON: {text}")))
}

impl<'a> Deserializer<'a> for Cell<'a> {
    type Error = Misfit;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Misfit> {
        match self.0 {
            Value::Null => visitor.visit_unit(),
            Value::Integer(number) => visitor.visit_i64(*number),
            Value::Real(number) => visitor.visit_f64(*number),
            Value::Text(text) => visitor.visit_borrowed_str(text),
            // A `Value` would take plain bytes for a text.
            Value::Blob { blob } => {
                visitor.visit_map(MapDeserializer::new([("blob", BorrowedBytesDeserializer::new(blob))].into_iter()))
            }
        }
    }

    fn deserialize_bool<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Misfit> {
        if let Value::Integer(number) = self.0 {
            visitor.visit_bool(*number != 0)
        } else {
            self.deserialize_any(visitor)
        }
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Misfit> {
        if *self.0 == Value::Null { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_bytes<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Misfit> {
        if let Value::Blob { blob } = self.0 {
            visitor.visit_borrowed_bytes(blob)
        } else {
            self.deserialize_any(visitor)
        }
    }

    fn deserialize_byte_buf<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Misfit> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_str<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Misfit> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_string<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Misfit> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Misfit> {
        if let Some(text) = self.json('[') {
            return read_json(text, |json| json.deserialize_seq(visitor));
        }
        let Value::Blob { blob } = self.0 else { return self.visit_without_json(visitor) };
        SeqDeserializer::new(blob.iter().copied()).deserialize_any(visitor)
    }

    fn deserialize_map<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Misfit> {
        let Some(text) = self.json('{') else { return self.visit_without_json(visitor) };
        read_json(text, |json| json.deserialize_map(visitor))
    }

    fn deserialize_struct<V: Visitor<'a>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Misfit> {
        self.deserialize_map(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'a>>(self, _: &str, _: usize, visitor: V) -> Result<V::Value, Misfit> {
        match self.1 {
            JsonTexts::Parsed | JsonTexts::Required => self.deserialize_seq(visitor),
            JsonTexts::Kept => self.deserialize_any(visitor),
        }
    }

    fn deserialize_tuple<V: Visitor<'a>>(self, _: usize, visitor: V) -> Result<V::Value, Misfit> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, _: &str, visitor: V) -> Result<V::Value, Misfit> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'a>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Misfit> {
        let Value::Text(text) = self.0 else { return self.deserialize_any(visitor) };
        let has_content = text.starts_with('{') && !variants.contains(&text.as_str());
        if has_content && self.json('{').is_some() {
            return read_json(text, |json| json.deserialize_enum(name, variants, visitor));
        }
        visitor.visit_enum(text.as_str().into_deserializer())
    }

    forward_to_deserialize_any! {
        <W: Visitor<'a>> i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char unit unit_struct identifier ignored_any
    }
}
