//! Checks what a change of the schema has touched, and leaves the other tables alone.

use std::collections::BTreeSet;

use rusqlite::{Connection, Result};

use crate::catalog::{self, Table};
use crate::errors::may_be_local;
use crate::functions::DATE_FUNCTIONS;
use crate::guard::MEMBER_FUNCTIONS;
use crate::sql_text::{calls_in, has_name};

/// A table, an index or a trigger.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Definition {
    name: String,
    /// Its table, in lower case.
    table: String,
    is_trigger: bool,
    sql: String,
}

impl Definition {
    fn body(&self) -> Option<&str> {
        self.sql.split_once('(').map(|(_, body)| body)
    }
}

pub(crate) type Schema = BTreeSet<Definition>;

pub(crate) fn read_schema(db: &Connection) -> Result<Schema> {
    let mut select = db.prepare_cached(
        "SELECT name, lower(tbl_name), type = 'trigger', sql FROM main.sqlite_schema \
         WHERE type != 'view' AND sql NOT NULL",
    )?;
    let read = |row: &rusqlite::Row<'_>| {
        Ok(Definition { name: row.get(0)?, table: row.get(1)?, is_trigger: row.get(2)?, sql: row.get(3)? })
    };
    select.query_map([], read)?.collect()
}

/// Returns the tables that have a new or changed definition, index or trigger, in lower case.
pub(crate) fn changed_tables(db: &Connection, before: &Schema) -> Result<BTreeSet<String>> {
    Ok(read_schema(db)?.difference(before).map(|changed| changed.table.clone()).collect())
}

/// Returns the names that no table had before, in lower case.
pub(crate) fn new_tables(db: &Connection, before: &Schema) -> Result<BTreeSet<String>> {
    Ok(&changed_tables(db, before)? - &before.iter().map(|old| old.table.clone()).collect())
}

/// Describes the first row that refers to a missing one. Only tables with `changed` rows or definitions can have a new one, and those that
/// refer to one of the `parents`. All names are in lower case.
pub(crate) fn find_broken_key(
    db: &Connection,
    changed: &BTreeSet<String>,
    parents: &BTreeSet<String>,
) -> Result<Option<String>> {
    let is_suspect = |(child, parent): &(String, String)| changed.contains(child) || parents.contains(parent);
    let suspects = catalog::foreign_keys(db, "REFERENCES")?.into_iter().filter(is_suspect).map(|(child, _)| child);
    BTreeSet::from_iter(suspects)
        .iter()
        .find_map(|child| catalog::find_broken_key_in(db, Some(child)).transpose())
        .transpose()
}

/// Says why no command could use something that was added since `before`. A table may be renamed or rebuilt with what it had.
pub(crate) fn find_added_defect(db: &Connection, before: &Schema) -> Result<Option<String>> {
    let after = read_schema(db)?;
    let inherited = Vec::from_iter(before.difference(&after).flat_map(defects));
    let is_renamed = |added: &Definition| before.iter().any(|old| old.body() == added.body());
    for added in after.difference(before) {
        if let Some(defect) =
            defects(added).into_iter().find(|defect| !inherited.contains(defect) && !is_renamed(added))
        {
            return Ok(Some(format!("{} uses {defect}", added.name)));
        }
    }
    for table in BTreeSet::from_iter(after.difference(before).map(|added| &added.table)) {
        let is_new = |name: &String| !before.iter().any(|old| has_name(&old.sql, name));
        if let Some(name) = missing_functions(db, table)?.into_iter().find(is_new) {
            return Ok(Some(format!("a default or a trigger of {table} uses {name}(), which SQLite does not have")));
        }
    }
    Ok(None)
}

fn defects(definition: &Definition) -> Vec<String> {
    let mut defects = Vec::new();
    for call in calls_in(&definition.sql) {
        let is_date = DATE_FUNCTIONS.iter().any(|(name, ..)| *name == call.name);
        let has = |text| is_date && call.arguments.split(|token| token == ",").any(|argument| argument == [text]);
        let lacks_date = call.arguments.len() == usize::from(call.name == "strftime");
        let reads_clock = (is_date && lacks_date) || has("'now'") || has("\"now\"");
        if has("'localtime'") || has("\"localtime\"") {
            defects.push(
                "'localtime', which depends on each member's time zone. Store UTC, and convert it in a query"
                    .to_owned(),
            );
        } else if reads_clock && !call.is_in_default && !definition.is_trigger {
            defects.push("'now' in an index, a CHECK constraint or a generated column. Use a trigger".to_owned());
        } else if MEMBER_FUNCTIONS.contains(&&*call.name) && definition.is_trigger {
            defects.push(format!("{}(), which differs between members", call.name));
        }
    }
    defects
}

/// SQLite looks for the functions of a default or a trigger only when it prepares a write.
fn missing_functions(db: &Connection, name: &str) -> Result<Vec<String>> {
    let Some(table) = crate::errors::unless_refused(Table::read(db, name))? else { return Ok(Vec::new()) };
    let mut missing = Vec::new();
    let path = table.path();
    let columns = Vec::from_iter(table.columns.iter().map(|column| format!("{column} = {column}")));
    let update = format!("UPDATE {path} SET {}", columns.join(", "));
    for write in [format!("INSERT INTO {path} DEFAULT VALUES"), update, format!("DELETE FROM {path}")] {
        match db.prepare(&write) {
            Ok(_) => {}
            Err(error) if may_be_local(&error) => return Err(error),
            Err(error) => {
                let message = error.to_string().to_ascii_lowercase();
                let rest =
                    ["no such function: ", "unknown function: "].iter().find_map(|words| message.strip_prefix(words));
                missing.extend(rest.and_then(|rest| rest.split([' ', '(']).next()).map(str::to_owned));
            }
        }
    }
    Ok(missing)
}
