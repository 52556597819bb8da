//! The schemas and the writes of `raft-bench sqlite`, for the cluster and for plain SQLite.

use clap::ValueEnum;
use raft_actor_sqlite::{Function, Statement};
use rusqlite::Connection;

const INSERT: &str = "INSERT INTO notes (text) VALUES (?)";
const TEXT: &str =
    "A note of one hundred bytes has enough different words to give a full-text index some ordinary work.";
const BALANCE: &str = "SELECT balance FROM accounts WHERE id = ?";
const SET_BALANCE: &str = "UPDATE accounts SET balance = ? WHERE id = ?";
const FULL_TEXT: &str = "CREATE VIRTUAL TABLE words USING fts5(text, content = notes, content_rowid = id);
    CREATE TRIGGER index_note AFTER INSERT ON notes BEGIN INSERT INTO words (rowid, text) VALUES (new.id, new.text); END;";

pub(super) const TRANSFER: Function<i64, ()> = Function::new("transfer", |db, amount| {
    for (id, change) in [(1, -amount), (2, amount)] {
        let balance: Vec<i64> = db.run(Statement::new(BALANCE).bind(id))?.parse()?;
        db.run(Statement::new(SET_BALANCE).bind(balance[0] + change).bind(id))?;
    }
    Ok(())
});

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Workload {
    /// Inserts a row with 100 bytes
    Insert,
    /// The same beside 100 other tables, each with an index
    Tables,
    /// The row has a deferred foreign key, as with Django
    Keys,
    /// A trigger adds the row to an FTS5 index
    FullText,
    /// Full-text and tables
    FullTextTables,
    /// Full-text, tables and keys
    Worst,
    /// A Rust function reads and writes two balances
    Transfer,
}

impl Workload {
    pub(super) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    pub(super) fn schema(self) -> String {
        let has_key = matches!(self, Self::Keys | Self::Worst);
        let key = if has_key { ", author DEFAULT 1 REFERENCES accounts DEFERRABLE INITIALLY DEFERRED" } else { "" };
        let mut schema = format!(
            "CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL, at DEFAULT CURRENT_TIMESTAMP{key}); CREATE TABLE large (text);
             CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance); INSERT INTO accounts VALUES (1, 0), (2, 0);"
        );
        if matches!(self, Self::FullText | Self::FullTextTables | Self::Worst) {
            schema += FULL_TEXT;
        }
        if matches!(self, Self::Tables | Self::FullTextTables | Self::Worst) {
            let table =
                |n| format!("CREATE TABLE t{n} (id INTEGER PRIMARY KEY, a, b, c{key}); CREATE INDEX i{n} ON t{n} (a);");
            schema.extend((0..100).map(table));
        }
        schema
    }

    pub(super) fn statement(self) -> Statement {
        if self == Self::Transfer { TRANSFER.with(1).into() } else { Statement::new(INSERT).bind(TEXT) }
    }

    pub(super) fn write_plain(self, db: &mut Connection) -> rusqlite::Result<()> {
        if self != Self::Transfer {
            return db.prepare_cached(INSERT)?.execute([TEXT]).map(drop);
        }
        let db = db.transaction()?;
        for (id, change) in [(1, -1), (2, 1)] {
            let balance: i64 = db.prepare_cached(BALANCE)?.query_row([id], |row| row.get(0))?;
            db.prepare_cached(SET_BALANCE)?.execute([balance + change, id])?;
        }
        db.commit()
    }
}
