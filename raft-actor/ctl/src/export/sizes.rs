//! `raftctl export --sizes`: counts the entries and the bytes of each field of a state.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::json;

use super::error::Result;
use super::input::{Input, Token};
use super::json::JsonWriter;
use super::path::step_for;
use crate::errors::Failure;
use crate::printer::Printer;
use crate::progress::format_size;
use crate::tables::{format_cell, new_table};

/// Maximum number of fields that are printed. A path may lead to a map with millions of keys.
const ROWS_MAX: usize = 100;
/// No collection of the library is stored as a struct with more fields.
const COLLECTION_FIELDS_MAX: usize = 16;
/// At this number of fields, the smaller half is forgotten.
const KEPT_MAX: usize = 100_000;

/// The type of the entities, if it is theirs, and the field as a step of a path.
type Field = (Option<String>, String);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Size {
    /// The number of entries or items, if the value is a map, a struct or a list.
    pub(super) entries: Option<u64>,
    pub(super) bytes: u64,
}

/// The sizes of one state, or their sums over the entities of each type.
#[derive(Debug, Default)]
pub(super) struct Sizes {
    fields: BTreeMap<Field, Size>,
    total_bytes: u64,
}

/// Passes over the value that begins with `token`, and returns the number of its entries or items.
fn skip(input: &mut Input<'_>, token: Token) -> Result<Option<usize>> {
    let values = input.enter(token)?;
    input.skip_values(values)?;
    Ok(if let Token::Map(entries) | Token::List(entries) = token { Some(entries) } else { None })
}

/// Like [`skip`], but counts the messages, events or timers of a collection that is stored as a struct.
fn count_entries(input: &mut Input<'_>, token: Token, json: &mut JsonWriter<'_>) -> Result<Option<usize>> {
    let Token::Map(count @ ..=COLLECTION_FIELDS_MAX) = token else { return skip(input, token) };
    let mut fields = Vec::new();
    for _ in 0..count {
        let key = input.token()?;
        let name = json.look_at(input, key, step_for)?;
        let value = input.token()?;
        fields.push((name, skip(input, value)?));
    }
    let entries_of = |wanted: &str| fields.iter().find(|(name, _)| name == wanted).and_then(|(_, entries)| *entries);
    let names = Vec::from_iter(fields.iter().map(|(name, _)| name.as_str()));
    let of_collection = match names[..] {
        ["capacity", "pushed", ..] => entries_of("messages"),
        ["events_max", "bytes_max", ..] => entries_of("events"),
        ["dates"] => entries_of("dates"),
        _ => None,
    };
    Ok(of_collection.or(Some(count)))
}

impl Sizes {
    /// Reads the value that begins with `token`, and adds each of its parts. A value without parts counts as the field `.`.
    pub(super) fn add_parts(
        &mut self,
        input: &mut Input<'_>,
        token: Token,
        entity_type: Option<&str>,
        json: &mut JsonWriter<'_>,
    ) -> Result<()> {
        match token {
            Token::Map(entries) => (0..entries).try_for_each(|_| {
                let start = input.offset();
                let key = input.token()?;
                let name = json.look_at(input, key, |key| format!("{:.200}", step_for(key)))?;
                let value = input.token()?;
                self.add((entity_type, name), (input, json), value, start)
            }),
            Token::List(items) => (0..items).try_for_each(|position| {
                let start = input.offset();
                let value = input.token()?;
                self.add((entity_type, position.to_string()), (input, json), value, start)
            }),
            _ => {
                let start = input.offset() - 1;
                self.add((entity_type, ".".to_owned()), (input, json), token, start)
            }
        }
    }

    /// Passes over the value that begins with `token`, and counts all bytes from the offset `start` on.
    fn add(
        &mut self,
        field: (Option<&str>, String),
        (input, json): (&mut Input<'_>, &mut JsonWriter<'_>),
        token: Token,
        start: u64,
    ) -> Result<()> {
        let entries = count_entries(input, token, json)?;
        let bytes = input.offset() - start;
        self.total_bytes += bytes;
        let size = self.fields.entry((field.0.map(str::to_owned), field.1)).or_default();
        size.bytes += bytes;
        if let Some(entries) = entries {
            *size.entries.get_or_insert(0) += entries as u64;
        }
        if self.fields.len() >= KEPT_MAX {
            self.fields = self.take_largest(KEPT_MAX / 2).into_iter().collect();
        }
        Ok(())
    }

    /// Returns the largest fields first.
    pub(super) fn take_largest(&mut self, count: usize) -> Vec<(Field, Size)> {
        let mut fields = Vec::from_iter(std::mem::take(&mut self.fields));
        fields.sort_by_key(|(_, size)| Reverse(size.bytes));
        fields.truncate(count);
        fields
    }

    pub(super) fn print(mut self, out: Printer) -> std::result::Result<(), Failure> {
        let is_cut = self.fields.len() > ROWS_MAX;
        let fields = self.take_largest(ROWS_MAX);
        let text = || {
            let mut table = new_table(["FIELD", "ENTRIES", "SIZE"]);
            for ((entity_type, name), size) in &fields {
                let name = entity_type.as_ref().map_or_else(|| name.clone(), |owner| format!("{owner}: {name}"));
                table.add_row([name, format_cell(size.entries), format_size(size.bytes)]);
            }
            let rest = if is_cut { format!("these are the {ROWS_MAX} largest; ") } else { String::new() };
            format!("{}\n{rest}all together take {}", table.trim_fmt(), format_size(self.total_bytes))
        };
        let object = |((entity_type, name), size): &(Field, Size)| {
            let mut object = json!({ "field": name, "entries": size.entries, "bytes": size.bytes });
            if let Some(entity_type) = entity_type {
                object["type"] = entity_type.as_str().into();
            }
            object
        };
        out.print(text, fields.iter().map(object))
    }
}
