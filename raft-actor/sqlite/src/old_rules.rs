//! What a group does in earlier [revisions](revision). Members of two releases apply the same log, so none of this may change.

use std::path::Path;

use raft_actor::revision;
use rusqlite::{Connection, OpenFlags, Result};

use crate::connection::{GuardedConnection, open_plain};
use crate::guard::Mode;
use crate::rows::JsonTexts;

/// Returns whether commands can call Rust functions, and the [other rules](revision::SQL_FUNCTIONS) hold that version 0.1.3 lacks.
pub(crate) fn has_functions(revision: u32) -> bool {
    revision >= revision::SQL_FUNCTIONS
}

/// Returns whether a function's panic can be a refusal, and the [other rules](revision::FAILED_FUNCTIONS) hold that version 0.1.4 lacks.
pub(crate) fn has_failed_functions(revision: u32) -> bool {
    revision >= revision::FAILED_FUNCTIONS
}

/// Returns how the function of a command parses texts.
pub(crate) fn json_texts(revision: u32) -> JsonTexts {
    if revision >= revision::TEXT_COLUMNS {
        JsonTexts::Parsed
    } else if has_failed_functions(revision) {
        JsonTexts::Required
    } else {
        JsonTexts::Kept
    }
}

/// The rules of the connection that writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct RuleSet {
    /// Whether they are those of version 0.1.2.
    is_old: bool,
}

impl RuleSet {
    pub(crate) fn of(revision: u32) -> Self {
        Self { is_old: revision < revision::PREAMBLES }
    }

    pub(crate) fn open(self, file: &Path) -> Result<GuardedConnection> {
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE;
        let db = if self.is_old { Connection::open(file)? } else { open_plain(file, flags)? };
        GuardedConnection::new(db, !self.is_old)
    }

    pub(crate) fn mode(self) -> Mode {
        if self.is_old { Mode::OldCommand } else { Mode::Command }
    }

    /// By the old rules, commands use the member's clock and random numbers, take any number of steps, and are not checked at their end.
    pub(crate) fn guards_commands(self) -> bool {
        !self.is_old
    }

    /// By the old rules, commands see what earlier ones have left in the connection: `last_insert_rowid()`, the flags of the schema,
    /// and in `changes()` the 1 of the framework's record. So it is not opened again, and commands share no transaction.
    pub(crate) fn keeps_connection(self) -> bool {
        self.is_old
    }

    /// By the old rules, a database has no table of settings.
    pub(crate) fn has_settings(self) -> bool {
        !self.is_old
    }

    /// Returns whether all keys are checked at the end of a command. That refuses more than `COMMIT` does.
    pub(crate) fn checks_all_keys(self, db: &Connection) -> Result<bool> {
        let deferred = "SELECT 1 FROM sqlite_schema WHERE sql LIKE '%INITIALLY%DEFERRED%'";
        Ok(self.is_old && db.prepare_cached(deferred)?.exists([])?)
    }
}
