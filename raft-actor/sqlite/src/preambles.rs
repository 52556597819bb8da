//! Applies what a leader writes before its commands: the date and the seed, the first schema, and migrations.

use std::cell::Cell;
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::{Duration, SystemTime};

use raft_actor::state_machine::{Preamble, PreambleOutcome};
use raft_actor::{Bytes, Snapshot};
use rusqlite::config::DbConfig;
use rusqlite::{OpenFlags, ffi};
use tempfile::TempDir;

use crate::connection::open_plain;
use crate::edits::refuse_edit;
use crate::errors::{Failure, error};
use crate::functions::Moment;
use crate::guard::Mode;
use crate::machine::{COPIES, FILE};
use crate::old_rules::RuleSet;
use crate::rules::Transaction;
use crate::settings::{CREATE_RECORDS, KnownBuilds, Note, STEPS_MAX, Settings};
use crate::writer::{Plan, Setup, Writer};
use crate::{Sqlite, catalog, digest};

/// A script may take this many times the steps of a command, because it may rebuild the largest table.
const SCRIPT_STEPS_FACTOR: u64 = 100;

pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

pub(crate) fn unix_ms(date: SystemTime) -> u64 {
    date.duration_since(SystemTime::UNIX_EPOCH).map_or(0, millis)
}

/// Creates a database with the library's tables and those of `schema`, in one transaction.
///
/// Version 0.1.2 ignored `PRAGMA foreign_keys` there, and its logs may build on the result. So `obeys_keys` says which way is tried first.
pub(crate) fn create(file: &Path, schema: &str, moment: Moment, obeys_keys: bool) -> Result<(), Failure> {
    let mut writer = Writer::open(file.to_owned(), Setup::default())?;
    let plan = Plan { moment, steps_max: STEPS_MAX * SCRIPT_STEPS_FACTOR, are_keys_off: false };
    let mut attempt = |obeys_keys| {
        writer.transact(plan, &|transaction| {
            transaction.db().execute_batch(CREATE_RECORDS)?;
            Settings::create_tables(transaction.db())?;
            transaction.may_switch_keys = obeys_keys;
            transaction.run_script(Mode::Schema, schema)?;
            if transaction.has_switched_keys {
                check_keys(transaction)?;
            }
            Settings { is_provisional: true, flags: transaction.flags.clone(), ..Settings::default() }
                .write(transaction.db())
        })
    };
    match attempt(obeys_keys) {
        Err(Failure::Refused(_)) => attempt(!obeys_keys),
        outcome => outcome,
    }?;
    Ok(writer.db().execute_batch("COMMIT")?)
}

/// Refuses a transaction that has run without foreign keys, if it has broken one.
pub(crate) fn check_keys(transaction: &Transaction<'_>) -> rusqlite::Result<()> {
    let broken = transaction.find_broken_key()?;
    broken.map_or(Ok(()), |broken| {
        Err(error(ffi::SQLITE_CONSTRAINT_FOREIGNKEY, format!("FOREIGN KEY constraint failed: {broken}")))
    })
}

/// Hashes what is written to it.
#[derive(Default)]
struct Hash(DefaultHasher);

impl io::Write for Hash {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Sqlite {
    /// Leaves a transaction open.
    pub(crate) fn apply_leaders_preamble(&mut self, preamble: &Preamble<'_>) -> io::Result<PreambleOutcome> {
        let unsupported = |reason: String| io::Error::new(ErrorKind::Unsupported, reason);
        let note = (!preamble.note.is_empty()).then(|| rmp_serde::from_slice::<Note>(preamble.note)).transpose();
        let note = note.map_err(|error| unsupported(format!("the leader's note is of a newer build: {error}")))?;
        let mut next = self.settings.clone().unwrap_or_default();
        next.schema = next.schema.or_else(|| self.own.schema.clone());
        next.unix_ms = millis(preamble.unix_time);
        next.time_ms = millis(preamble.time);
        next.seed = Bytes::copy_from_slice(&preamble.seed);
        let moment = next.moment(preamble.index.get(), next.time_ms);
        let mut reached = preamble.version;
        let mut outcome = PreambleOutcome::default();
        next.scarce_bytes = preamble.scarce_bytes;
        next.revision = preamble.revision;
        self.writer.revision = preamble.revision;
        if let Some(Note { engine, schema, requires_schema, flags, migrations, has_older_build }) = note {
            next.builds = Some(KnownBuilds { migrations: migrations.len(), has_older_build });
            let takes_schema = preamble.is_first && self.settings.as_ref().is_none_or(|own| own.is_provisional);
            let schema = if takes_schema { schema } else { None };
            let wanted = migrations.len().min(preamble.version as usize);
            if schema.is_some() || wanted > self.applied_migrations {
                self.own.engine.check_fits(&engine).map_err(unsupported)?;
            }
            if let Some(schema) = schema {
                if requires_schema {
                    refuse_edit(self.own.schema.as_deref(), &schema).map_err(unsupported)?;
                }
                next.flags = self.begin_with(&schema, moment)?;
            } else if next.leader.is_none() {
                next.flags = self.keep_usable(flags)?;
            }
            if wanted > self.applied_migrations {
                self.writer.use_setup(RuleSet::default(), &next.flags);
                let plan = Plan {
                    moment,
                    steps_max: engine.steps_max.saturating_mul(SCRIPT_STEPS_FACTOR),
                    are_keys_off: true,
                };
                next.refusal = self.migrate(plan, &migrations[..wanted])?;
                reached = if next.refusal.is_some() { 0 } else { reached };
            }
            outcome.ends_replay = next.leader.is_some_and(|last| last.sqlite != engine.sqlite);
            next.is_provisional = false;
            next.leader = Some(engine);
        }
        self.store_settings(next).map_err(|error| self.damage.describe(error))?;
        outcome.version = reached.max(self.applied_migrations as u32);
        Ok(outcome)
    }

    /// Returns which flags of the leader's schema an imported database gets, or one of version 0.1.2.
    fn keep_usable(&self, mut flags: Vec<String>) -> io::Result<Vec<String>> {
        if flags.iter().any(|flag| flag.contains("like"))
            && let Err(failure) = catalog::check_schema(self.writer.db(), &flags)
        {
            let Failure::Refused(refusal) = Failure::from(failure) else {
                return Err(io::Error::other(format!("SQLite cannot read the schema in {}", self.directory.display())));
            };
            crate::log::error!("PRAGMA case_sensitive_like of the schema has no effect, because {refusal}");
            flags.retain(|flag| !flag.contains("like"));
        }
        Ok(flags)
    }

    /// Makes the leader's schema the first state, and returns its flags. A crash before the next commit repeats this.
    fn begin_with(&mut self, schema: &str, moment: Moment) -> io::Result<Vec<String>> {
        let place = TempDir::new_in(self.directory.join(COPIES))?;
        let file = place.path().join(FILE);
        create(&file, schema, moment, true)?;
        let first = open_plain(&file, OpenFlags::SQLITE_OPEN_READ_WRITE).map_err(io::Error::other)?;
        // Version 0.1.2 may have created this database on top of rows that no log has.
        if self.settings.is_none() {
            let mut own_hash = Hash::default();
            let mut first_hash = Hash::default();
            self.freeze().read(|own, damage| digest::write_rows(own, damage, &mut own_hash))?;
            digest::write_rows(&first, &self.damage, &mut first_hash)?;
            if own_hash.0.finish() != first_hash.0.finish() {
                return Err(io::Error::other(format!(
                    "the database in {} has other tables or rows than the cluster begins with. Move that directory away, and start the node \
                     again. To begin a cluster with these rows, see docs/guide/DATABASES.md#import-and-export",
                    self.directory.display()
                )));
            }
        }
        let keep_record =
            |(key, value)| first.execute("INSERT INTO raft_records VALUES (?, ?)", [key, value]).map(drop);
        raft_actor::OnDisk::records(self)?.into_iter().try_for_each(keep_record).map_err(io::Error::other)?;
        drop(first);
        self.replace_by(&file)?;
        Ok(self.settings.iter().flat_map(|settings| settings.flags.clone()).collect())
    }

    /// Applies those of the scripts that the database lacks, up to the first one that is refused. Returns why it was.
    fn migrate(&mut self, plan: Plan, scripts: &[String]) -> io::Result<Option<String>> {
        let applied = self.applied_migrations;
        let running = Cell::new(0);
        let mut end = scripts.len();
        let mut refusal = None;
        while end > applied {
            let run_scripts = |transaction: &mut Transaction<'_>| {
                Settings::create_tables(transaction.db())?;
                let mut defect = None;
                for (script, number) in scripts[..end].iter().zip(1_u32..).skip(applied) {
                    running.set(number as usize);
                    transaction.db().set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, false)?;
                    transaction.run_script(Mode::Script, script).and_then(|()| check_keys(transaction))?;
                    let list = "INSERT INTO main.raft_sqlite_migrations VALUES (?, ?, CURRENT_TIMESTAMP)";
                    transaction.db().execute(list, (number, script))?;
                    // A later script may remove it again.
                    defect = transaction.find_added_defect()?.map(|reason| defect.take().unwrap_or((number, reason)));
                }
                let Some((number, reason)) = defect else { return Ok(()) };
                running.set(number as usize);
                Err(error(
                    ffi::SQLITE_ERROR,
                    format!("{reason}. If another cluster has had this script, add one that removes that part"),
                ))
            };
            match self.writer.transact(plan, &run_scripts) {
                Ok(()) => break,
                Err(Failure::Local(error)) => return Err(self.damage.describe(error)),
                // A statement can roll back the whole transaction, so the scripts before this one have to run again.
                Err(Failure::Refused(error)) => {
                    end = running.get().saturating_sub(1);
                    refusal = Some(format!("migration {} was refused: {error}", running.get()));
                }
            }
        }
        if end > self.own.migrations.len().max(applied) {
            self.writer.db().execute_batch("ROLLBACK").map_err(|error| self.damage.describe(error))?;
            let reason = format!(
                "the group has applied migration {end}, and this build lists only {}",
                self.own.migrations.len()
            );
            return Err(io::Error::new(ErrorKind::Unsupported, reason));
        }
        (applied + 1..=end).for_each(|number| crate::log::info!("migration {number} is applied"));
        if let Some(refusal) = &refusal {
            crate::log::error!(
                "{refusal}. It has changed nothing. Correct the script or the rows; the next leader tries again"
            );
        }
        self.applied_migrations = end.max(applied);
        Ok(refusal)
    }
}
