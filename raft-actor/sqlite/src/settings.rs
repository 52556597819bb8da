//! What commands depend on besides the application's rows. It comes from the log, and is stored in the database.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor::{Bytes, revision};
use rusqlite::{Connection, OptionalExtension, Result, ffi};
use serde::{Deserialize, Serialize};

use crate::catalog::{has_table, texts};
use crate::errors::error;
use crate::functions::Moment;
use crate::guard::MIGRATIONS_TABLE;

/// Default for the maximum number of steps of a command. SQLite takes one to three seconds for them.
pub(crate) const STEPS_MAX: u64 = 100_000_000;
/// The date in unit tests that apply no preamble: the beginning of 2027.
const UNIX_MS_OF_TESTS: u64 = 1_798_761_600_000;

pub(crate) const CREATE_RECORDS: &str =
    "CREATE TABLE IF NOT EXISTS main.raft_records (key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID";
const CREATE_TABLES: &str = "CREATE TABLE IF NOT EXISTS main.raft_sqlite_settings (id INTEGER PRIMARY KEY, settings BLOB NOT NULL);
    CREATE TABLE IF NOT EXISTS main.raft_sqlite_migrations (number INTEGER PRIMARY KEY, script TEXT NOT NULL, applied_at TEXT NOT NULL)";

/// How a build runs SQL.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Engine {
    /// Its version of SQLite.
    pub(crate) sqlite: String,
    /// The other versions that give the same results, according to the application.
    pub(crate) accepted: Vec<String>,
    pub(crate) steps_max: u64,
    /// Its Rust functions, each with the version that it needs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) functions: BTreeMap<String, u32>,
}

impl Default for Engine {
    fn default() -> Self {
        Self {
            sqlite: rusqlite::version().to_owned(),
            accepted: Vec::new(),
            steps_max: STEPS_MAX,
            functions: BTreeMap::new(),
        }
    }
}

impl Engine {
    /// Fails unless this build gets the same results as the leader's. Another version of SQLite may choose another plan, so that
    /// rows get other ids, or accept other SQL.
    pub(crate) fn check_fits(&self, leader: &Self) -> Result<(), String> {
        let own = &self.sqlite;
        let its = &leader.sqlite;
        if own == its || self.accepted.contains(its) || leader.accepted.contains(own) {
            return Ok(());
        }
        Err(format!(
            "the leader has run this entry with SQLite {its}, and this build has SQLite {own}, whose results may differ. Run a build with \
             {its} here, or see docs/reference/SQLITE.md#another-version-of-sqlite"
        ))
    }
}

/// A leader's note in its preambles.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Note {
    pub(crate) engine: Engine,
    /// The leader's schema, if its database has had no command.
    pub(crate) schema: Option<String>,
    /// Whether the members must have that schema too. Before version 0.2.0, a program could edit its text after the founding.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) requires_schema: bool,
    /// The flags that the leader's schema sets.
    #[serde(default)]
    pub(crate) flags: Vec<String>,
    pub(crate) migrations: Vec<String>,
    /// Whether a member that is connected to the leader lacks one of these migrations.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_older_build: bool,
}

/// What the last note has said of the builds that apply the next commands.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct KnownBuilds {
    /// The number of migrations that the leader lists.
    pub(crate) migrations: usize,
    /// See [`Note::has_older_build`].
    pub(crate) has_older_build: bool,
}

/// The one row of `raft_sqlite_settings`, as MessagePack.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Settings {
    /// Whether the database holds nothing but this member's own schema, which the first leader's replaces.
    pub(crate) is_provisional: bool,
    /// The PRAGMAs of the schema.
    pub(crate) flags: Vec<String>,
    /// The date and the log time of the last preamble, and its seed.
    pub(crate) unix_ms: u64,
    pub(crate) time_ms: u64,
    pub(crate) seed: Bytes,
    /// The engine of the last leader. `None` before the first preamble.
    pub(crate) leader: Option<Engine>,
    /// Why the next migration was refused, if it was.
    pub(crate) refusal: Option<String>,
    /// The revision at the last preamble, or 0 if version 0.1.3 has applied that.
    #[serde(default)]
    pub(crate) revision: u32,
    /// The leader's free space, if deletions need a limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) scarce_bytes: Option<u64>,
    /// `None` if version 0.1.4 has applied the last note.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) builds: Option<KnownBuilds>,
    /// The number of applied migrations when a call was last refused because it needs the next ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) early_call_at: Option<usize>,
    /// The text of the program's schema. `None` after an import, and if a version before 0.2.0 has written the settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) schema: Option<String>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            is_provisional: false,
            flags: Vec::new(),
            unix_ms: UNIX_MS_OF_TESTS,
            time_ms: 0,
            seed: Bytes::new(),
            leader: None,
            refusal: None,
            scarce_bytes: None,
            builds: None,
            early_call_at: None,
            schema: None,
            revision: revision::NEWEST,
        }
    }
}

impl Settings {
    /// Returns `None` for a database of version 0.1.2.
    pub(crate) fn read(db: &Connection) -> Result<Option<Self>> {
        if !has_table(db, "raft_sqlite_settings")? {
            return Ok(None);
        }
        let stored = db
            .query_row("SELECT settings FROM main.raft_sqlite_settings", [], |row| row.get::<_, Vec<u8>>(0))
            .optional()?;
        let settings = stored.and_then(|stored| rmp_serde::from_slice(&stored).ok());
        settings.map(Some).ok_or_else(|| error(ffi::SQLITE_CORRUPT, "the row of raft_sqlite_settings cannot be read"))
    }

    pub(crate) fn create_tables(db: &Connection) -> Result<()> {
        db.execute_batch(CREATE_TABLES)
    }

    /// Makes a new database one of version 0.1.2, whose commands can read the list of tables.
    pub(crate) fn drop_tables(db: &Connection) -> Result<()> {
        db.execute_batch("DROP TABLE main.raft_sqlite_settings; DROP TABLE main.raft_sqlite_migrations")
    }

    pub(crate) fn write(&self, db: &Connection) -> Result<()> {
        let stored = rmp_serde::to_vec_named(self).expect("the settings are texts and numbers");
        // A `REPLACE` would change `last_insert_rowid()`, which a command by the old rules can see.
        db.execute(
            "INSERT INTO main.raft_sqlite_settings VALUES (1, ?1) ON CONFLICT DO UPDATE SET settings = ?1",
            [stored],
        )
        .map(drop)
    }

    /// Returns the date at this log time, or `None` before the first preamble.
    pub(crate) fn date_at(&self, time: Duration) -> Option<Duration> {
        self.leader.is_some().then(|| Duration::from_millis(self.moment(0, crate::preambles::millis(time)).unix_ms))
    }

    /// Returns the date and the seed of the entry with this index and log time.
    pub(crate) fn moment(&self, index: u64, time_ms: u64) -> Moment {
        let unix_ms = self.unix_ms.saturating_add(time_ms.saturating_sub(self.time_ms));
        Moment { unix_ms, seed: self.seed[..].try_into().unwrap_or_default(), index }
    }
}

/// Returns the scripts of the migrations that the database has had.
pub(crate) fn applied_migrations(db: &Connection) -> Result<Vec<String>> {
    if has_table(db, MIGRATIONS_TABLE)? {
        texts(db, "SELECT script FROM main.raft_sqlite_migrations ORDER BY number")
    } else {
        Ok(Vec::new())
    }
}
