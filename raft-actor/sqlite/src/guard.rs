//! Decides what the application's SQL may do, and notes what it does. SQLite asks while it prepares a statement.

use std::collections::BTreeSet;

use rusqlite::hooks::{AuthAction, AuthContext, Authorization, TransactionOperation};

use crate::sql_text::first_letters;

/// PRAGMAs that describe the tables, with their argument.
const DESCRIBING_PRAGMAS: [&str; 8] = [
    "quick_check",
    "table_info",
    "table_xinfo",
    "index_list",
    "index_info",
    "index_xinfo",
    "foreign_key_list",
    "foreign_key_check",
];
/// Number of those that version 0.1.2 allows.
const OLD_DESCRIBING_PRAGMAS: usize = 5;
/// PRAGMAs whose value is stored in the database.
const STORED_PRAGMAS: [&str; 2] = ["user_version", "application_id"];
/// PRAGMAs that change what statements do, for as long as their connection is open.
const FLAG_PRAGMAS: [&str; 5] =
    ["recursive_triggers", "case_sensitive_like", "legacy_alter_table", "reverse_unordered_selects", "automatic_index"];
/// PRAGMAs that report on this member's file or build. Only queries may use them.
const MEMBER_PRAGMAS: [&str; 9] = [
    "integrity_check",
    "table_list",
    "page_count",
    "freelist_count",
    "compile_options",
    "function_list",
    "module_list",
    "collation_list",
    "database_list",
];
/// Functions whose results depend on the build or on addresses in memory.
pub(crate) const MEMBER_FUNCTIONS: [&str; 7] = [
    "sqlite_version",
    "sqlite_source_id",
    "sqlite_compileoption_get",
    "sqlite_compileoption_used",
    "fts5_source_id",
    "fts5_locale",
    "fts3_tokenizer",
];

/// Whose SQL runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Mode {
    /// The library's own, which may do anything.
    #[default]
    Library,
    /// A command of a group that keeps the rules of version 0.1.2.
    OldCommand,
    Command,
    /// A migration. Scripts are often written for `sqlite3`, so lines that do not apply here are skipped.
    Script,
    /// The script of the schema. All members run it on a new file, so it may also use what later differs between them.
    Schema,
    Query,
}

impl Mode {
    pub(crate) fn is_script(self) -> bool {
        matches!(self, Self::Script | Self::Schema)
    }
}

/// What the guard has seen of the statement that is being prepared.
#[derive(Debug, Default)]
pub(crate) struct StatementFacts {
    /// Whether it changes the schema or the statistics.
    pub(crate) changes_schema: bool,
    pub(crate) created_table: Option<String>,
    pub(crate) dropped_table: Option<String>,
    pub(crate) altered_table: Option<String>,
    pub(crate) table_of_dropped_index: Option<String>,
    /// The application's tables that it may write, also through triggers and foreign keys.
    pub(crate) written_tables: BTreeSet<String>,
    /// Whether it reads `sqlite_schema` or the statistics, whose rows have another order after a snapshot.
    pub(crate) reads_catalog: bool,
    pub(crate) reads_catalog_rowid: bool,
    pub(crate) checks_integrity: bool,
    pub(crate) is_recursive: bool,
    pub(crate) calls_function: bool,
    /// The size of its text and its values. It is 0 in a script.
    pub(crate) bytes: usize,
    pub(crate) reads_data_version: bool,
    pub(crate) uses_virtual_table: bool,
    /// What a script asks for with `PRAGMA foreign_keys` or `PRAGMA writable_schema`.
    pub(crate) wants_keys: Option<bool>,
    pub(crate) writes_schema: bool,
    pub(crate) defers_keys: bool,
    /// The PRAGMA that sets a flag of the connection.
    pub(crate) flag: Option<String>,
}

/// The state of the guard of one connection.
#[derive(Debug, Default)]
pub(crate) struct Guard {
    pub(crate) mode: Mode,
    pub(crate) are_keys_off: bool,
    pub(crate) virtual_tables: Vec<String>,
    /// Those that statements may have written. A full-text index keeps a part of its state in the connection, also after a commit.
    pub(crate) written_virtual_tables: BTreeSet<String>,
    pub(crate) facts: StatementFacts,
    /// Whether the connection may differ from a new one, also if the statement fails.
    pub(crate) has_changed_connection: bool,
    /// Whether a savepoint may be open, which the next command must not meet.
    pub(crate) has_used_savepoint: bool,
    /// Why the last action was denied. SQLite itself only says "not authorized".
    pub(crate) denial: Option<String>,
}

type Verdict = Result<Authorization, String>;

impl Guard {
    pub(crate) fn authorize(&mut self, ctx: AuthContext<'_>) -> Authorization {
        if self.mode == Mode::Library {
            return Authorization::Allow;
        }
        self.note(ctx.action);
        self.judge(ctx).unwrap_or_else(|reason| {
            self.denial = Some(reason);
            Authorization::Deny
        })
    }

    fn note(&mut self, action: AuthAction<'_>) {
        use AuthAction::*;
        let facts = &mut self.facts;
        if let Read { table_name, .. } | Insert { table_name } | Update { table_name, .. } | Delete { table_name } =
            action
        {
            for name in self.virtual_tables.iter().filter(|name| is_part_of(table_name, name)) {
                facts.uses_virtual_table = true;
                if !matches!(action, Read { .. }) {
                    self.written_virtual_tables.insert(name.clone());
                    self.has_changed_connection |= table_name[name.len()..].eq_ignore_ascii_case("_config");
                }
            }
        }
        match action {
            Recursive => facts.is_recursive = true,
            Savepoint { .. } => self.has_used_savepoint = true,
            Function { function_name } => {
                facts.calls_function = true;
                // It writes a full-text index from a `SELECT`.
                self.has_changed_connection |= function_name.eq_ignore_ascii_case("optimize");
            }
            AlterTable { table_name, .. } => {
                facts.changes_schema = true;
                facts.altered_table = Some(table_name.to_owned());
            }
            DropIndex { table_name, .. } => {
                facts.changes_schema = true;
                facts.table_of_dropped_index = Some(table_name.to_owned());
            }
            Select | Transaction { .. } | Pragma { .. } => {}
            Read { table_name, column_name } => {
                // Each `CREATE` reads the rowid of its own row there.
                let reads =
                    if column_name == "ROWID" { &mut facts.reads_catalog_rowid } else { &mut facts.reads_catalog };
                *reads |= table_name == "sqlite_master" || is_statistics(table_name);
            }
            Insert { table_name } | Update { table_name, .. } | Delete { table_name } => {
                facts.changes_schema |= is_statistics(table_name);
                if !has_prefix(table_name, "sqlite_") && !facts.written_tables.contains(table_name) {
                    facts.written_tables.insert(table_name.to_owned());
                }
            }
            CreateTable { table_name } | CreateTempTable { table_name } if !has_prefix(table_name, "sqlite_") => {
                facts.changes_schema = true;
                facts.created_table = Some(table_name.to_owned());
            }
            DropTable { table_name } => {
                facts.changes_schema = true;
                facts.dropped_table = Some(table_name.to_owned());
            }
            _ => facts.changes_schema = true,
        }
        self.has_changed_connection |= facts.changes_schema;
    }

    fn judge(&mut self, ctx: AuthContext<'_>) -> Verdict {
        use AuthAction::*;
        let mode = self.mode;
        let deny = |reason: &str| Err(reason.to_owned());
        let is_replicated = matches!(mode, Mode::Command | Mode::Script);
        match ctx.action {
            Transaction { operation } if mode.is_script() && operation != TransactionOperation::Rollback => {
                Ok(Authorization::Ignore)
            }
            Transaction { .. } => {
                deny("each command or query is one transaction by itself; leave out BEGIN, COMMIT and ROLLBACK")
            }
            Attach { .. } | Detach { .. } => {
                deny("only one database is replicated, so there is no ATTACH and no VACUUM INTO")
            }
            Insert { .. } if ctx.database_name == Some("temp") && !mode.is_script() => {
                deny("temporary tables are not replicated; use WITH, or an ordinary table")
            }
            Pragma { pragma_name, pragma_value } => {
                self.judge_pragma(&pragma_name.to_ascii_lowercase(), pragma_value, ctx.database_name)
            }
            Function { function_name } if is_replicated && MEMBER_FUNCTIONS.contains(&function_name) => {
                Err(format!("{function_name}() differs between members, so only a query can use it"))
            }
            Read { table_name: name, .. } | CreateVtable { module_name: name, .. }
                if is_replicated && name.eq_ignore_ascii_case("dbstat") =>
            {
                deny("dbstat differs between members, so only a query can use it")
            }
            Analyze { table_name } if mode != Mode::OldCommand && is_library_table(table_name) => {
                Ok(Authorization::Ignore)
            }
            Read { table_name, .. } if table_name.eq_ignore_ascii_case(MIGRATIONS_TABLE) => Ok(Authorization::Allow),
            CreateTable { table_name }
            | CreateTempTable { table_name }
            | CreateTempTrigger { table_name, .. }
            | CreateTempView { view_name: table_name }
                if is_replicated || mode == Mode::Schema =>
            {
                judge_table(table_name)
            }
            Read { table_name, .. }
            | Insert { table_name }
            | Update { table_name, .. }
            | Delete { table_name }
            | DropTable { table_name }
            | AlterTable { table_name, .. }
            | CreateIndex { table_name, .. }
            | CreateTrigger { table_name, .. } => judge_table(table_name),
            _ => Ok(Authorization::Allow),
        }
    }

    fn judge_pragma(&mut self, name: &str, value: Option<&str>, database: Option<&str>) -> Verdict {
        use Authorization::{Allow, Ignore};
        self.facts.checks_integrity |= matches!(name, "quick_check" | "integrity_check");
        self.facts.reads_data_version |= name == "data_version";
        // Full-text search and R-trees use `data_version` and `page_size` themselves, and `ALTER TABLE` uses `quick_check`.
        let is_constant = value.is_none()
            && (matches!(name, "page_size" | "encoding" | "foreign_keys") || FLAG_PRAGMAS.contains(&name));
        match (self.mode, name, value) {
            (Mode::OldCommand | Mode::Query, "data_version", _) => Ok(Allow),
            (Mode::OldCommand, ..) if DESCRIBING_PRAGMAS[..OLD_DESCRIBING_PRAGMAS].contains(&name) => Ok(Allow),
            (Mode::OldCommand, ..) => Err(format!("PRAGMA {name} needs all members to run a newer build")),
            (Mode::Script | Mode::Schema, "foreign_keys", Some(value)) => {
                self.has_changed_connection = true;
                self.facts.wants_keys = Some(is_on(value));
                Ok(Ignore)
            }
            (Mode::Schema, "writable_schema", Some(_)) => {
                self.has_changed_connection = true;
                self.facts.writes_schema = true;
                Ok(Allow)
            }
            (_, "data_version", None) if database.is_some() => Ok(Allow),
            _ if is_constant || DESCRIBING_PRAGMAS.contains(&name) || STORED_PRAGMAS.contains(&name) => Ok(Allow),
            (Mode::Query, ..) if MEMBER_PRAGMAS.contains(&name) => Ok(Allow),
            (Mode::Query, ..) => Err(format!("a query cannot use PRAGMA {name}")),
            (_, _, Some(value)) if FLAG_PRAGMAS.contains(&name) => {
                self.has_changed_connection = true;
                self.facts.flag = Some(format!("PRAGMA {name} = {}", is_on(value)));
                Ok(Allow)
            }
            (_, "defer_foreign_keys", Some(value)) if is_on(value) => {
                self.has_changed_connection = true;
                self.facts.defers_keys = true;
                Ok(Allow)
            }
            // Switching it off would forget the violations so far.
            (_, "defer_foreign_keys", Some(_)) => Ok(Ignore),
            (Mode::Script, "writable_schema", Some(_)) => {
                Err("PRAGMA writable_schema could damage all members. Load a dump with sqlite3, and then use \
                     raft-sqlite import"
                    .to_owned())
            }
            (Mode::Script | Mode::Schema, ..) => Ok(Ignore),
            (_, "foreign_keys", Some(value)) if self.are_keys_off || is_on(value) => Ok(Ignore),
            (_, "foreign_keys", _) => {
                Err("PRAGMA foreign_keys = OFF lasts for one command. Make it the first statement of the \
                command that needs it"
                    .to_owned())
            }
            (_, "optimize", _) => Err("PRAGMA optimize differs between members; use ANALYZE".to_owned()),
            _ if MEMBER_PRAGMAS.contains(&name) => {
                Err(format!("PRAGMA {name} differs between members, so only a query can use it"))
            }
            _ => {
                Err(format!("PRAGMA {name} is not available, because the library manages the file and the connections"))
            }
        }
    }
}

/// The table that lists the applied migrations. The application may read it.
pub(crate) const MIGRATIONS_TABLE: &str = "raft_sqlite_migrations";

pub(crate) fn is_library_table(name: &str) -> bool {
    name.eq_ignore_ascii_case("raft_records") || has_prefix(name, "raft_sqlite_")
}

fn judge_table(name: &str) -> Verdict {
    if is_library_table(name) {
        Err(format!("the table {name} belongs to the library"))
    } else {
        Ok(Authorization::Allow)
    }
}

/// Returns whether a table is this virtual table, or may be one of its inner tables.
pub(crate) fn is_part_of(table: &str, virtual_table: &str) -> bool {
    has_prefix(table, virtual_table) && matches!(table.as_bytes().get(virtual_table.len()), None | Some(b'_'))
}

fn is_statistics(table: &str) -> bool {
    has_prefix(table, "sqlite_stat")
}

fn has_prefix(name: &str, prefix: &str) -> bool {
    name.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
}

/// Reads the value of a PRAGMA as SQLite does.
fn is_on(value: &str) -> bool {
    ["on", "yes", "true"].iter().any(|word| value.eq_ignore_ascii_case(word))
        || value.parse::<u8>().is_ok_and(|number| number != 0)
}

/// Returns whether a statement is `PRAGMA foreign_keys = OFF`, which has an effect only before a transaction begins.
pub(crate) fn turns_keys_off(sql: &str) -> bool {
    first_letters(sql)
        .strip_prefix("pragmaforeignkeys")
        .is_some_and(|value| ["off", "no", "false", "0"].contains(&value))
}

/// Returns the flags that a script sets, without running it.
pub(crate) fn flags_in(script: &str) -> Vec<String> {
    let flag = |statement: &str| {
        let letters = first_letters(statement);
        FLAG_PRAGMAS.iter().find_map(|name| {
            let value = letters.strip_prefix("pragma")?.strip_prefix(&name.replace('_', ""))?;
            (!value.is_empty()).then(|| format!("PRAGMA {name} = {}", is_on(value)))
        })
    };
    script.split(';').filter_map(flag).collect()
}
