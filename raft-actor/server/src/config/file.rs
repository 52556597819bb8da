//! Values from a TOML file. Its names are those of the options.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::ops::Range;
use std::path::Path;

use clap::Arg;
use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};

use super::error::ConfigError;
use super::option_catalog::{self, OptionValue, to_arguments};
use super::option_catalog::{OptionCatalog, OptionEntry};
use super::origin::Origin;

/// Reads the file that this option or variable names.
pub(super) fn read(
    known: &OptionCatalog,
    path: &Path,
    named_by: &Origin,
) -> Result<BTreeMap<String, OptionEntry>, ConfigError> {
    let text = crate::input::read_text_file(path).map_err(|source| ConfigError::File {
        path: path.to_owned(),
        named_by: named_by.clone(),
        source,
    })?;
    parse(known, path, &text)
}

/// Reads the values in a text that is in the file at `path`.
pub(super) fn parse(
    known: &OptionCatalog,
    path: &Path,
    text: &str,
) -> Result<BTreeMap<String, OptionEntry>, ConfigError> {
    let line_of = |place: &Range<usize>| 1 + text.bytes().take(place.start).filter(|byte| *byte == b'\n').count();
    let at = |place: Range<usize>| Origin::File { path: path.to_owned(), line: line_of(&place) };
    let table = DeTable::parse(text).map_err(|error| {
        let place = error.span().unwrap_or_default();
        let hint = lookalike_hint(text.lines().nth(line_of(&place) - 1).unwrap_or_default());
        ConfigError::Value { origin: at(place), reason: format!("{}{}", error.message(), hint.unwrap_or_default()) }
    })?;
    let mut found = BTreeMap::new();
    for (name, value) in table.into_inner() {
        let is_section = text.get(..name.span().start).is_some_and(|before| before.trim_end().ends_with('['));
        let origin = at(name.span());
        let name = name.into_inner().into_owned();
        if is_section && let Some(inner) = misplaced_option(known, value.get_ref()) {
            let reason = format!(
                "{inner} is an option, but all lines after [{name}] belong to that table; move this line above [{name}]. If \
                 it is meant for the table, write all of that in one line: {name} = {{ {inner} = .. }}",
                inner = inner.get_ref()
            );
            return Err(ConfigError::Value { origin: at(inner.span()), reason });
        }
        let option = if name == option_catalog::CONFIG { None } else { known.option(&name) };
        let given = option.ok_or_else(|| unknown_option_error(known, &name)).and_then(|option| {
            check_table_items(option, value.get_ref())?;
            let value =
                option_value_from_toml(value.into_inner()).ok_or_else(|| format!("{name} takes no such value"))?;
            to_arguments(option, value)
        });
        let args = given.map_err(|reason| ConfigError::Value { origin: origin.clone(), reason })?;
        found.insert(name, OptionEntry { args, origin });
    }
    Ok(found)
}

/// Names a character in an invalid line that only looks like a space or a quote, as after copying from a web page.
fn lookalike_hint(line: &str) -> Option<String> {
    line.chars().find_map(|character| {
        let (kind, remedy) = match character {
            '\u{2018}'..='\u{201f}' => ("a curly quote", "type a straight one"),
            '\u{200b}' | '\u{feff}' => ("an invisible character", "delete it"),
            _ if character.is_whitespace() && !character.is_ascii() => ("a special space", "type a plain one"),
            _ => return None,
        };
        Some(format!("; this line has {kind} (U+{:04X}), so {remedy}", u32::from(character)))
    })
}

/// Refuses a value in a table that the option would split into several items.
fn check_table_items(option: &Arg, table: &DeValue<'_>) -> Result<(), String> {
    let (DeValue::Table(table), Some(delimiter)) = (table, option.get_value_delimiter()) else { return Ok(()) };
    match table.iter().find(|(_, value)| value.get_ref().as_str().is_some_and(|text| text.contains(delimiter))) {
        Some((name, _)) => Err(format!(
            "the value of {:?} contains {delimiter:?}, which separates the items of this option; write it without that",
            name.get_ref()
        )),
        None => Ok(()),
    }
}

/// Returns a name in a table that is that of an option, or nearly that of one which switches a protection on.
fn misplaced_option<'a>(known: &OptionCatalog, table: &'a DeValue<'a>) -> Option<&'a Spanned<DeString<'a>>> {
    let DeValue::Table(table) = table else { return None };
    table.keys().find(|name| {
        let name = name.get_ref().to_lowercase().replace('_', "-");
        known.option(&name).is_some() || option_catalog::is_protection(&name)
    })
}

/// Returns the error for a name that is no option of the command.
fn unknown_option_error(known: &OptionCatalog, name: &str) -> String {
    let program = known.program();
    let command = known.command();
    if name == option_catalog::CONFIG {
        return format!("a file cannot name another one; --config and {} do", known.variable(name));
    }
    if let Some(other) = known.other_command_with(name) {
        return format!("{name} is an option of {program} {other}, not of {program} {command}");
    }
    let advice = match known.closest_option(name) {
        Some(option) => format!("did you mean {option}?"),
        None => format!("{program} {command} --help lists the names, without their dashes at the front"),
    };
    format!("there is no option {name}; {advice}")
}

/// Converts a TOML value into an option's value. A table stands for a list of `NAME=VALUE`, such as the addresses of
/// the nodes.
fn option_value_from_toml(value: DeValue<'_>) -> Option<OptionValue> {
    match value {
        DeValue::Boolean(value) => Some(OptionValue::Switch(value)),
        DeValue::Array(values) => {
            values.iter().map(|value| format_argument(value.get_ref())).collect::<Option<_>>().map(OptionValue::Many)
        }
        DeValue::Table(values) => {
            let mut values: Vec<_> = values.into_iter().collect();
            values.sort_by_key(|(name, _)| name.span().start);
            let pair = |(name, value): (Spanned<DeString<'_>>, Spanned<DeValue<'_>>)| {
                let mut pair = OsString::from(format!("{}=", name.get_ref()));
                pair.push(format_argument(value.get_ref())?);
                Some(pair)
            };
            values.into_iter().map(pair).collect::<Option<_>>().map(OptionValue::Many)
        }
        DeValue::String(_) | DeValue::Integer(_) | DeValue::Float(_) | DeValue::Datetime(_) => {
            format_argument(&value).map(OptionValue::One)
        }
    }
}

/// Returns a single value as it would stand on a command line.
fn format_argument(value: &DeValue<'_>) -> Option<OsString> {
    match value {
        DeValue::String(text) => Some(text.as_ref().into()),
        DeValue::Integer(number) if number.radix() == 10 => Some(number.as_str().into()),
        DeValue::Integer(number) => {
            i64::from_str_radix(number.as_str(), number.radix()).ok().map(|number| number.to_string().into())
        }
        DeValue::Float(number) => Some(number.as_str().into()),
        DeValue::Boolean(_) | DeValue::Datetime(_) | DeValue::Array(_) | DeValue::Table(_) => None,
    }
}
