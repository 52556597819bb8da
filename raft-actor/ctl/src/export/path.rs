//! The argument of `--path`, and the keys that its steps name.

use std::str::FromStr;

use serde_json::Value;

use super::json::EXACT_MAX;

const SYNTAX: &str = r#"write names with dots between them, and any other key as JSON in brackets, as in 'users["ada@example.com"].plan' or 'seats[["a",7]]'"#;

/// The way from a state to a value in it.
#[derive(Debug, Clone, Default)]
pub(super) struct ValuePath {
    pub(super) steps: Vec<Step>,
}

/// A field, a variant, a key of a map, or a position in a list.
#[derive(Debug, Clone)]
pub(super) struct Step {
    /// The step as the user has typed it, without its dot.
    pub(super) typed: String,
    /// The text that it names.
    pub(super) text: Option<String>,
    /// The integer that it names.
    pub(super) integer: Option<i128>,
    /// The 16 bytes that it names as an integer of 128 bits, or as a UUID.
    pub(super) wide: Option<[u8; 16]>,
    /// The other key that it names, in the form of an export.
    json: Option<Value>,
}

impl ValuePath {
    /// Returns the first steps as a path.
    pub(super) fn beginning(&self, steps: usize) -> String {
        let mut path = String::new();
        for Step { typed, .. } in &self.steps[..steps] {
            if !path.is_empty() && !typed.starts_with('[') {
                path.push('.');
            }
            path.push_str(typed);
        }
        path
    }
}

impl FromStr for ValuePath {
    type Err = String;

    fn from_str(path: &str) -> Result<Self, String> {
        let mut steps = Vec::new();
        // As in jq, a path may begin with a dot, and a dot may stand before a bracket.
        let mut rest = path.strip_prefix('.').unwrap_or(path);
        while !rest.is_empty() {
            let wrong = || format!("it cannot be read from {rest:?} on; {SYNTAX}");
            let step = Step::first_of(rest).ok_or_else(wrong)?;
            let after = &rest[step.typed.len()..];
            rest = match after.strip_prefix('.') {
                Some(next) if !next.is_empty() => next,
                None if after.is_empty() || after.starts_with('[') => after,
                Some(_) | None => return Err(wrong()),
            };
            steps.push(step);
        }
        Ok(Self { steps })
    }
}

impl Step {
    fn first_of(path: &str) -> Option<Self> {
        let Some(inside) = path.strip_prefix('[') else {
            let name = path.split(['.', '[']).next()?;
            return (!name.is_empty()).then(|| Self::of_name(name));
        };
        let mut values = serde_json::Deserializer::from_str(inside).into_iter();
        let json: Value = values.next()?.ok()?;
        let (key, after) = inside.split_at(values.byte_offset());
        let after = after.trim_start().strip_prefix(']')?;
        let typed = path[..path.len() - after.len()].to_owned();
        Some(match json {
            Value::String(text) => Self { typed, ..Self::of_text(text) },
            Value::Number(_) => Self { typed, text: None, json: Some(json), ..Self::of_name(key.trim()) },
            json => Self { typed, text: None, integer: None, wide: None, json: Some(json) },
        })
    }

    /// A name stands for whatever is written like it.
    fn of_name(name: &str) -> Self {
        let integer = name.parse::<i128>().ok();
        let wide = integer.map(i128::cast_unsigned).or_else(|| name.parse().ok()).or_else(|| parse_uuid(name));
        let json = name.parse().ok().map(Value::Bool);
        Self { typed: name.to_owned(), text: Some(name.to_owned()), integer, wide: wide.map(u128::to_be_bytes), json }
    }

    /// A text in quotes also stands for the number that an export writes like it.
    fn of_text(text: String) -> Self {
        let json = Some(Value::String(text.clone()));
        let wide = parse_uuid(&text).map(u128::to_be_bytes);
        Self { typed: String::new(), text: Some(text), integer: None, wide, json }
    }

    /// Returns whether the step names the key that an export writes as this JSON.
    pub(super) fn names_json(&self, key: &[u8]) -> bool {
        let Some(wanted) = &self.json else { return false };
        serde_json::from_slice(key).is_ok_and(|key| is_same_key(wanted, &key))
    }

    /// Returns whether the step names its key only by [`names_json`](Self::names_json).
    pub(super) fn is_only_json(&self) -> bool {
        self.text.is_none() && self.integer.is_none() && self.wide.is_none()
    }
}

fn parse_uuid(text: &str) -> Option<u128> {
    let has_shape = text.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    if has_shape { u128::from_str_radix(&text.replace('-', ""), 16).ok() } else { None }
}

/// Compares a key that the user has typed with one in the form of an export. Fields may have any order, a large integer needs no
/// quotes, and 16 bytes need only one of their two fields.
fn is_same_key(typed: &Value, key: &Value) -> bool {
    match (typed, key) {
        (Value::Array(typed), Value::Array(key)) => {
            typed.len() == key.len() && typed.iter().zip(key).all(|(typed, key)| is_same_key(typed, key))
        }
        (Value::Object(typed), Value::Object(key)) => {
            let has_all_fields = typed.len() == key.len() || (key.contains_key("$i128") && !typed.is_empty());
            has_all_fields && typed.iter().all(|(name, typed)| key.get(name).is_some_and(|key| is_same_key(typed, key)))
        }
        (Value::Number(typed), Value::String(key)) => {
            let is_large = typed.as_i128().is_some_and(|number| number.unsigned_abs() > EXACT_MAX.into());
            is_large && typed.to_string() == *key
        }
        _ => typed == key,
    }
}

/// Returns a step that names the key with this JSON.
pub(super) fn step_for(key: &[u8]) -> String {
    let key = String::from_utf8_lossy(key);
    let is_of_name = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '-');
    match key.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(name) if !name.is_empty() && name.chars().all(is_of_name) => name.to_owned(),
        Some(_) | None => format!("[{key}]"),
    }
}
