//! Finds the value of a path in one state, and prints it as one line or as a line for each record.

use std::io;

use super::error::Result;
use super::input::{Input, Token};
use super::json::JsonWriter;
use super::path::{Step, ValuePath, step_for};
use super::sizes::Sizes;

/// Maximum number of keys that an error lists.
const LISTED_MAX: usize = 40;

/// What is printed of a state.
#[derive(Debug, Default)]
pub(super) struct Selection {
    pub(super) path: ValuePath,
    /// Whether each entry of a map or item of a list gets a line.
    pub(super) as_lines: bool,
}

/// The type and the key of the entity whose state is printed.
#[derive(Clone, Copy)]
pub(super) struct EntityName<'a> {
    pub(super) entity_type: &'a str,
    pub(super) key: &'a str,
}

/// Why a state has nothing to print.
#[derive(Debug)]
pub(super) struct Miss {
    /// The number of steps that were found.
    pub(super) steps: usize,
    /// The beginning of the value to which they lead.
    found: Token,
    /// The first keys of that value, as steps.
    keys: Vec<String>,
}

impl Miss {
    /// Says what is missing, and what exists in its place. `root` names the whole state.
    pub(super) fn describe(&self, path: &ValuePath, root: &str) -> String {
        let place = if self.steps == 0 { root.to_owned() } else { format!("{} in {root}", path.beginning(self.steps)) };
        let content = match self.found {
            Token::Map(0) | Token::List(0) => "is empty".to_owned(),
            Token::Map(entries) if entries > self.keys.len() => {
                format!("has {entries} keys, which --lines lists. The first are: {}", self.keys.join(", "))
            }
            Token::Map(_) => format!("has: {}", self.keys.join(", ")),
            Token::List(items) => format!("is a list with the positions 0 to {}", items - 1),
            Token::Nil => "is null".to_owned(),
            Token::Bool(_) => "is true or false".to_owned(),
            Token::Unsigned(_) | Token::Signed(_) | Token::Float(_) => "is a number".to_owned(),
            Token::Text(_) => "is a text".to_owned(),
            Token::Bytes(_) | Token::Extension(_) => "is bytes".to_owned(),
        };
        match path.steps.get(self.steps) {
            Some(step) => format!("there is no {} in {place}. It {content}", step.typed),
            None => {
                format!("--lines needs a map or a list, but {place} {content}. Leave out --lines, or correct --path")
            }
        }
    }
}

/// The pieces of an encoded state.
pub(super) type Pieces<'a> = &'a mut dyn Iterator<Item = io::Result<Vec<u8>>>;
/// Reads the value that begins with a token. Returns whether it is of a kind that it can use.
type UseValue<'a> = &'a mut dyn FnMut(&mut Input<'_>, Token, &mut JsonWriter<'_>) -> Result<bool>;

impl Selection {
    /// Prints the selected part of a state, or returns why there is none.
    pub(super) fn print(
        &self,
        state: Pieces<'_>,
        entity: Option<EntityName<'_>>,
        json: &mut JsonWriter<'_>,
    ) -> Result<Option<Miss>> {
        self.read(state, json, &mut |input, token, json| {
            match token {
                token if !self.as_lines => print_line(input, token, entity, json)?,
                Token::Map(entries) => (0..entries).try_for_each(|_| print_record(input, None, entity, json))?,
                Token::List(items) => (0..items).try_for_each(|at| print_record(input, Some(at), entity, json))?,
                _ => return input.enter(token).map(|_| false),
            }
            Ok(true)
        })
    }

    /// Like [`print`](Self::print), but only adds the parts of the selected value to `sizes`.
    pub(super) fn measure(
        &self,
        state: Pieces<'_>,
        entity_type: Option<&str>,
        json: &mut JsonWriter<'_>,
        sizes: &mut Sizes,
    ) -> Result<Option<Miss>> {
        self.read(state, json, &mut |input, token, json| {
            sizes.add_parts(input, token, entity_type, json).map(|()| true)
        })
    }

    /// Reads the state to its end in any case, because only that shows that serde has saved it.
    fn read(&self, state: Pieces<'_>, json: &mut JsonWriter<'_>, use_value: UseValue<'_>) -> Result<Option<Miss>> {
        let mut input = Input::open(state)?;
        let mut values_after = 0;
        let miss = self.read_value(&mut input, &mut values_after, json, use_value)?;
        input.skip_values(values_after)?;
        input.expect_end()?;
        Ok(miss)
    }

    /// Adds the number of values that it leaves unread to `values_after`.
    fn read_value(
        &self,
        input: &mut Input<'_>,
        values_after: &mut u64,
        json: &mut JsonWriter<'_>,
        use_value: UseValue<'_>,
    ) -> Result<Option<Miss>> {
        for (steps, step) in self.path.steps.iter().enumerate() {
            let found = input.token()?;
            let mut keys = Vec::new();
            let Some(left) = follow(input, found, step, json, &mut keys)? else {
                return Ok(Some(Miss { steps, found, keys }));
            };
            *values_after += left;
        }
        let found = input.token()?;
        let is_used = use_value(input, found, json)?;
        Ok((!is_used).then(|| Miss { steps: self.path.steps.len(), found, keys: Vec::new() }))
    }
}

/// Reads up to the value that a step names within the value that begins with `token`, and returns how many values follow it there.
/// If there is none, it reads the whole value, and lists its first keys in `keys`.
fn follow(
    input: &mut Input<'_>,
    token: Token,
    step: &Step,
    json: &mut JsonWriter<'_>,
    keys: &mut Vec<String>,
) -> Result<Option<u64>> {
    let values = input.enter(token)?;
    if let Token::Map(_) = token {
        for entries_after in (0..values / 2).rev() {
            if read_key(input, step, json, keys)? {
                return Ok(Some(2 * entries_after));
            }
            input.skip_values(1)?;
        }
        return Ok(None);
    }
    match step.integer.and_then(|position| u64::try_from(position).ok()) {
        Some(position) if position < values => input.skip_values(position).map(|()| Some(values - position - 1)),
        Some(_) | None => input.skip_values(values).map(|()| None),
    }
}

/// Reads a key, and returns whether the step names it. Otherwise it adds the key to `keys`, unless those are enough.
fn read_key(input: &mut Input<'_>, step: &Step, json: &mut JsonWriter<'_>, keys: &mut Vec<String>) -> Result<bool> {
    let token = input.token()?;
    let mut has_content = |length: usize, content: Option<&[u8]>| match content {
        Some(content) if content.len() == length => input.peek(length, length).map(|found| found == content),
        Some(_) | None => Ok(false),
    };
    // The usual keys are compared without their JSON, which would take most of the time of a search.
    let (is_named, is_usual) = match token {
        Token::Text(length) => (has_content(length, step.text.as_deref().map(str::as_bytes))?, true),
        Token::Bytes(length) => (has_content(length, step.wide.as_ref().map(|wide| &wide[..]))?, true),
        Token::Unsigned(number) => (step.integer == Some(number.into()), step.integer.is_some()),
        Token::Signed(number) => (step.integer == Some(number.into()), step.integer.is_some()),
        Token::Nil | Token::Bool(_) | Token::Float(_) | Token::Extension(_) | Token::List(_) | Token::Map(_) => {
            (false, false)
        }
    };
    let needs_json = !is_usual || step.is_only_json();
    let is_listed = keys.len() < LISTED_MAX;
    if is_named || !(needs_json || is_listed) {
        return input.enter(token).map(|_| is_named);
    }
    json.look_at(input, token, |key| {
        if is_listed {
            keys.push(format!("{:.200}", step_for(key)));
        }
        needs_json && step.names_json(key)
    })
}

/// Prints a value. That of an entity stands in an object with its name.
fn print_line(
    input: &mut Input<'_>,
    token: Token,
    entity: Option<EntityName<'_>>,
    json: &mut JsonWriter<'_>,
) -> Result<()> {
    if let Some(entity) = entity {
        begin_line(entity, r#","key":"#, json);
        json.push(r#","value":"#);
    }
    json.write_value(input, token)?;
    json.push(if entity.is_some() { "}\n" } else { "\n" });
    Ok(())
}

/// Prints the next entry of a map, or the item of a list that has this position.
fn print_record(
    input: &mut Input<'_>,
    position: Option<usize>,
    entity: Option<EntityName<'_>>,
    json: &mut JsonWriter<'_>,
) -> Result<()> {
    if let Some(entity) = entity {
        begin_line(entity, r#","entity":"#, json);
        json.push(r#","key":"#);
    } else {
        json.push(r#"{"key":"#);
    }
    let key = match position {
        Some(position) => Token::Unsigned(position as u64),
        None => input.token()?,
    };
    json.write_value(input, key)?;
    json.push(r#","value":"#);
    let value = input.token()?;
    json.write_value(input, value)?;
    json.push("}\n");
    Ok(())
}

fn begin_line(entity: EntityName<'_>, before_key: &str, json: &mut JsonWriter<'_>) {
    json.push(r#"{"type":"#);
    json.push_name(entity.entity_type);
    json.push(before_key);
    json.push_name(entity.key);
}
