//! The state machine: its directory, its commands and queries, and the framework's records.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use raft_actor::internal::Rollback;
use raft_actor::revision;
use raft_actor::state_machine::{DamageReporter, MachineStart, Preamble, PreambleOutcome, Reader};
use raft_actor::{ApplyContext, Digest, OnDisk, Records, Snapshot, StateMachine};
use rusqlite::{Connection, OptionalExtension, Result, ffi};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::calls::Callable;
use crate::damage::DamageWatch;
use crate::errors::{Failure, error};
use crate::first_database::create_if_empty;
use crate::guard::{Mode, flags_in, turns_keys_off};
use crate::old_rules::{self, RuleSet};
use crate::own_files::OwnFiles;
use crate::preambles::{check_keys, millis};
use crate::purge::PurgeState;
use crate::readers::Readers;
use crate::rules::Transaction;
use crate::scripts::{warn_of_long_comment, without_internal_tables};
use crate::settings::{Note, Settings, applied_migrations};
use crate::space::Space;
use crate::writer::{Plan, Setup, Writer};
use crate::{Function, Rows, SqlError, Statement, digest};

pub(crate) const FILE: &str = "state.db";
pub(crate) const WAL_FILE: &str = "state.db-wal";
/// The directory for the copies of the database that snapshots are made from and loaded from.
pub(crate) const COPIES: &str = "copies";
/// Minimum for the limit of steps. A tenth of it must be far above what the caches of a connection can save.
const STEPS_MIN: u64 = 1_000_000;
/// Number of commits between two looks at the size of SQLite's log.
const COMMITS_PER_LOOK: u32 = 64;
/// Maximum number of commands that wait for a later commit.
const DEFERRED_MAX: usize = 64;

/// A SQLite database as a state machine. A command runs all its statements or none, and a query runs one that only reads.
///
/// To run Rust inside a transaction, use a [`Function`]. A database with a function runs
/// [one build at a time](raft_actor::manual::guide::databases#releases), and so does any state machine that contains this one.
///
/// A state machine that contains this one must pass on `version`, `reader`, `digest`, `frees_space` and `on_disk`. If it implements
/// [`OnDisk`] itself, it must pass on all methods: without preambles, its group keeps the rules of version 0.1.2. Each of its commands
/// has a commit of its own, and can apply one list of statements. A query in its `apply` sees all earlier commands, but not this one.
pub struct Sqlite {
    pub(crate) readers: Arc<Readers>,
    pub(crate) writer: Writer,
    pub(crate) directory: PathBuf,
    pub(crate) damage: DamageWatch,
    /// What this build tells the others while it leads.
    pub(crate) own: Note,
    /// `None` in a database of version 0.1.2.
    pub(crate) settings: Option<Settings>,
    /// Whether the next commit has to write the settings.
    pub(crate) has_unwritten_settings: bool,
    pub(crate) applied_migrations: usize,
    pub(crate) is_supervised: bool,
    asks_for_supervision: bool,
    /// Each snapshot or digest in progress has a clone.
    pub(crate) frozen: Arc<()>,
    /// The writer's generation when the readers were renewed.
    readers_generation: u64,
    commits: u32,
    /// Whether no other state machine contains this one. That one could read between two commands, and would miss a deferred one.
    shares_commits: bool,
    /// The command that has just succeeded.
    last_command: Option<(Plan, Vec<Statement>)>,
    /// The commands whose transaction is still open.
    deferred: Vec<(Plan, Vec<Statement>, Records)>,
    pub(crate) purge: PurgeState,
    pub(crate) space: Arc<Space>,
    pub(crate) files: OwnFiles,
}

impl Sqlite {
    /// Opens the file `state.db` in a directory of its own.
    ///
    /// A new cluster begins with the `schema` of its first leader, and its database records that text. An edit would change no table,
    /// so change the tables with [migrations](Self::with_migrations). A new member with another text serves nothing. An imported or
    /// restored database records the text with which it is first opened, as does one from before this check.
    ///
    /// # Errors
    /// If the files cannot be used, are in use or are damaged, or if `schema` is not valid. Also if the file is a database from
    /// elsewhere, which has to be [imported](crate::import), or if it has recorded another schema. The error then has the recorded
    /// text. White space and comments do not count.
    pub fn open(directory: impl Into<PathBuf>, schema: &str) -> io::Result<Self> {
        let schema = &without_internal_tables(schema);
        warn_of_long_comment("the schema", schema);
        let directory = std::path::absolute(directory.into())?;
        fs::create_dir_all(directory.join(COPIES))?;
        let mut files = OwnFiles::lock(&directory)?;
        // A crash may have left copies behind.
        fs::remove_dir_all(directory.join(COPIES)).and_then(|()| fs::create_dir(directory.join(COPIES)))?;
        let file = directory.join(FILE);
        let damage = DamageWatch::new(&directory);
        keep_temporary_files_in(&directory).map_err(|error| damage.describe(error))?;
        damage.check_if_marked(&file)?;
        create_if_empty(&file, schema, &damage)?;
        let writer = Writer::open(file.clone(), Setup::default()).map_err(|error| damage.describe(error))?;
        files.remember(&directory);
        let mut machine = Self {
            readers: Arc::new(Readers::new(file, damage.clone())),
            writer,
            space: Space::new(&directory),
            directory,
            damage,
            own: Note { schema: Some(schema.to_owned()), flags: flags_in(schema), ..Note::default() },
            settings: None,
            has_unwritten_settings: false,
            applied_migrations: 0,
            is_supervised: false,
            asks_for_supervision: true,
            frozen: Arc::default(),
            readers_generation: 0,
            commits: 0,
            shares_commits: false,
            last_command: None,
            deferred: Vec::new(),
            purge: PurgeState::default(),
            files,
        };
        machine.read_settings().map_err(|error| machine.damage.describe(error))?;
        machine.check_schema()?;
        Ok(machine)
    }

    /// Lists the scripts that change the schema, in order. The first one has the number 1. Add new ones at the end.
    ///
    /// Each is applied once, as soon as all members list it, and the group's [version](raft_actor::RaftHandle::version) then is its
    /// number. A script runs with foreign keys off, which are checked at its end. If it fails, it changes nothing.
    ///
    /// All members run the leader's text of a script, and the table `raft_sqlite_migrations` lists the applied ones. [`SqlError`]
    /// says what a script may contain.
    ///
    /// # Errors
    /// If the database has had more scripts, or another one under one of these numbers. Comments and the white space between words do not
    /// count. Also if a script that it has not had contains statements behind `-- +goose Down`, `-- +migrate Down` or `-- migrate:down`.
    pub fn with_migrations(mut self, scripts: impl IntoIterator<Item = impl AsRef<str>>) -> io::Result<Self> {
        self.own.migrations = scripts.into_iter().map(|script| without_internal_tables(script.as_ref())).collect();
        self.check_migrations()?;
        self.note_pending_migration();
        Ok(self)
    }

    /// Lets a function that panics in a command stop its member, and not only fail the call. With mixed builds, that keeps a member from
    /// refusing a call that another build has applied. `supervised()` on the builder overrides this.
    #[must_use]
    pub fn unsupervised(mut self) -> Self {
        self.asks_for_supervision = false;
        self
    }

    /// Lists a function that commands and queries can call.
    ///
    /// # Panics
    /// If another function has its name.
    #[must_use]
    pub fn with_function<A, T, E>(mut self, function: Function<A, T, E>) -> Self
    where
        A: DeserializeOwned + Send + 'static,
        T: Serialize + DeserializeOwned + Send + 'static,
        E: Serialize + DeserializeOwned + Send + 'static,
    {
        let name = function.name;
        let since = function.since;
        assert!(
            self.own.engine.functions.insert(name.to_owned(), since).is_none(),
            "two functions have the name {name}"
        );
        self.add_function(name, Arc::new(function));
        self
    }

    /// Sets after how many steps of SQLite's virtual machine a command is refused. The default is 100 million, which is enough to
    /// update some million rows, and the minimum is one million. A migration may take 100 times as many. All members use the
    /// leader's limit.
    #[must_use]
    pub fn with_steps_max(mut self, steps: u64) -> Self {
        self.own.engine.steps_max = steps.max(STEPS_MIN);
        self
    }

    /// Declares that another version of SQLite, such as `"3.55.0"`, gives the same results for this program's commands. Otherwise a
    /// member [applies no command](raft_actor::manual::reference::sqlite#another-version-of-sqlite) of a leader with that version.
    #[must_use]
    pub fn with_compatible_sqlite(mut self, version: &str) -> Self {
        self.own.engine.accepted.push(version.to_owned());
        self
    }

    fn add_function(&mut self, name: &'static str, function: Arc<dyn Callable>) {
        if let Some(table) = function.hash_table() {
            crate::log::warn!(
                "the function {name} takes {table}, whose order differs between members. If its writes or its result depend on that order, \
                 the members diverge. Take a BTreeMap or a BTreeSet instead. Another order is a changed rule, which needs a new \
                 migration if you allow mixed builds; see docs/guide/DATABASES.md#adding-or-changing-a-function"
            );
        }
        Arc::make_mut(&mut self.writer.functions.by_name).insert(name, function);
        self.readers.set_functions(self.writer.functions.clone());
    }

    /// Reads what the library keeps in a database that was just opened or replaced.
    pub(crate) fn read_settings(&mut self) -> Result<()> {
        self.space.measure(self.writer.db())?;
        self.settings = Settings::read(self.writer.db())?;
        self.applied_migrations = applied_migrations(self.writer.db())?.len();
        self.readers.set_revision(self.settings.as_ref().map_or(0, |settings| settings.revision));
        self.readers.renew(self.flags());
        self.note_pending_migration();
        Ok(())
    }

    /// Writes the settings in the transaction that the next commit ends.
    pub(crate) fn store_settings(&mut self, settings: Settings) -> Result<()> {
        let db = begin_unless_open(self.writer.db())?;
        Settings::create_tables(db).and_then(|()| settings.write(db))?;
        if settings.flags != self.flags() {
            self.readers.renew(&settings.flags);
        }
        self.readers.set_revision(settings.revision);
        self.settings = Some(settings);
        self.note_pending_migration();
        Ok(())
    }

    fn flags(&self) -> &[String] {
        self.settings.as_ref().map_or(&[], |settings| &settings.flags)
    }

    fn note_pending_migration(&self) {
        let next = self.applied_migrations + 1;
        let refusal = self.settings.as_ref().and_then(|settings| settings.refusal.clone());
        let waits = || format!("migration {next} waits until all members are running and list it");
        self.readers.set_pending_migration((next <= self.own.migrations.len()).then(|| refusal.unwrap_or_else(waits)));
    }

    fn run_command(&mut self, ctx: &ApplyContext<'_>, statements: Vec<Statement>) -> Result<Vec<Rows>, Failure> {
        // A shared transaction may have to run again after its responses are known, which a function could notice.
        let has_call = statements.iter().any(|statement| statement.as_call().is_some());
        if has_call && !self.deferred.is_empty() {
            self.commit_transaction().map_err(Failure::Local)?;
        }
        self.writer.revision = ctx.revision();
        let has_failed_functions = old_rules::has_failed_functions(ctx.revision());
        self.writer.functions.undoes_panics = self.is_supervised && has_failed_functions;
        self.writer.functions.refuses_misfits = self.may_differ_from_other_builds() && ctx.nesting.may_await_snapshot();
        self.writer.functions.json = old_rules::json_texts(ctx.revision());
        let rules = RuleSet::of(ctx.revision());
        let of_tests = Settings::default();
        let settings = self.settings.as_ref().unwrap_or(&of_tests);
        let plan = Plan {
            moment: settings.moment(ctx.index().get(), millis(ctx.time())),
            steps_max: settings.leader.as_ref().unwrap_or(&self.own.engine).steps_max,
            are_keys_off: rules.mode() == Mode::Command
                && matches!(&statements[..], [first, _, ..] if turns_keys_off(&first.sql)),
        };
        if self.settings.is_some() || !rules.keeps_connection() || rules != self.writer.rules() {
            self.writer.use_setup(rules, &settings.flags);
        }
        let is_old_database = !rules.has_settings() && settings.is_provisional;
        let is_deletion = || Self::frees_space(&statements) && (has_failed_functions || !has_call);
        let scarce_bytes = if settings.scarce_bytes.is_some() && is_deletion() { settings.scarce_bytes } else { None };
        let work = |transaction: &mut Transaction<'_>| {
            if let Some(free_bytes) = scarce_bytes {
                return transaction.delete_within(free_bytes, &statements);
            }
            if is_old_database {
                Settings::drop_tables(transaction.db())?;
            }
            run_statements(transaction, plan, rules, &statements)
        };
        let results = match self.extend_batch(plan, &work)? {
            Some(results) => results,
            None => self.writer.transact(plan, &work)?,
        };
        if is_old_database {
            self.settings = None;
            self.readers.set_revision(0);
        } else if let Some(settings) = self.settings.as_mut().filter(|settings| settings.is_provisional) {
            settings.is_provisional = false;
            settings.write(self.writer.db()).map_err(Failure::Local)?;
        } else if self.shares_commits && !has_call && scarce_bytes.is_none() {
            self.last_command = Some((plan, statements));
        }
        Ok(results)
    }

    /// Runs a command in the transaction of the commands before it, because a commit costs more than most commands. Returns `None` if it
    /// needs a transaction of its own. The earlier ones are then committed, if need be after a second run, which has the same effect.
    fn extend_batch<T>(
        &mut self,
        plan: Plan,
        work: &dyn Fn(&mut Transaction<'_>) -> Result<T>,
    ) -> Result<Option<T>, Failure> {
        if self.deferred.is_empty() {
            return Ok(None);
        }
        if plan.are_keys_off || !self.writer.can_extend() {
            return self.commit_transaction().map(|()| None).map_err(Failure::Local);
        }
        if let Some(results) = self.writer.extend(plan, work).map_err(Failure::Local)? {
            return Ok(Some(results));
        }
        for (plan, statements, records) in std::mem::take(&mut self.deferred) {
            let again = self
                .writer
                .transact(plan, &|transaction| run_statements(transaction, plan, RuleSet::default(), &statements));
            again.map_err(|failure| match failure {
                Failure::Refused(refusal) => Failure::Local(error(
                    ffi::SQLITE_INTERNAL,
                    format!("a second run of a command has failed: {refusal}"),
                )),
                local => local,
            })?;
            self.commit_with(Some(&records)).map_err(Failure::Local)?;
        }
        Ok(None)
    }

    /// Writes the records of the deferred commands, and then these. Most commands replace the same ones, so only the last value is written.
    fn write_records(&self, records: Option<&Records>) -> Result<()> {
        let db = begin_unless_open(self.writer.db())?;
        if self.has_unwritten_settings
            && let Some(settings) = &self.settings
        {
            settings.write(db)?;
        }
        let mut latest = BTreeMap::new();
        latest.extend(self.deferred.iter().map(|(.., records)| records).chain(records).flat_map(Records::iter));
        for (key, value) in latest {
            match value {
                Some(value) => {
                    db.prepare_cached("REPLACE INTO main.raft_records VALUES (?, ?)")?.execute([key, value])?
                }
                None => db.prepare_cached("DELETE FROM main.raft_records WHERE key = ?")?.execute([key])?,
            };
        }
        Ok(())
    }

    fn commit_transaction(&mut self) -> Result<()> {
        self.commit_with(None)
    }

    /// Commits the open transaction, after adding these records.
    fn commit_with(&mut self, records: Option<&Records>) -> Result<()> {
        self.write_records(records).inspect_err(|_| self.writer.drop_uncommitted())?;
        let last_deferred = self.deferred.pop().map(|(.., records)| records);
        (self.deferred, self.last_command) = Default::default();
        self.has_unwritten_settings = false;
        let db = self.writer.db();
        self.space.measure(db)?;
        db.prepare_cached("COMMIT")?.execute([]).inspect_err(|_| self.writer.drop_uncommitted())?;
        // The commands are in the database now, whatever fails afterwards.
        records.into_iter().chain(&last_deferred).for_each(Records::report_committed);
        self.restore_lost_files();
        self.writer.reopen_if_stale()?;
        if std::mem::replace(&mut self.readers_generation, self.writer.generation) != self.writer.generation {
            self.readers.renew(self.flags());
        }
        if self.settings.as_ref().is_some_and(|settings| settings.scarce_bytes.is_some()) {
            // The next deletion needs this space. If it stays taken, that one gets a lower limit.
            drop(self.writer.empty_wal(Duration::ZERO));
        }
        self.commits = (self.commits + 1) % COMMITS_PER_LOOK;
        // A snapshot keeps the log for long, so waiting would be in vain.
        if self.commits == 0 && Arc::strong_count(&self.frozen) == 1 {
            self.writer.limit_wal(fs::metadata(self.directory.join(WAL_FILE)).map_or(0, |file| file.len()))?;
        }
        Ok(())
    }
}

/// SQLite looks for temporary files in `/tmp` and the like, which a container may lack. It has one such setting for the whole
/// process, so the first database gets it, unless the operator has chosen a place.
fn keep_temporary_files_in(directory: &Path) -> Result<()> {
    let db = Connection::open_in_memory()?;
    let present = db.query_row("PRAGMA temp_store_directory", [], |row| row.get::<_, String>(0)).optional()?;
    let is_chosen = [present.map(Into::into), std::env::var_os("SQLITE_TMPDIR")]
        .into_iter()
        .flatten()
        .any(|path| Path::new(&path).is_dir());
    match directory.to_str() {
        Some(directory) if !is_chosen => db.pragma_update(None, "temp_store_directory", directory),
        _ => Ok(()),
    }
}

fn run_statements(
    transaction: &mut Transaction<'_>,
    plan: Plan,
    rules: RuleSet,
    statements: &[Statement],
) -> Result<Vec<Rows>> {
    let results = transaction.run_statements(rules.mode(), statements)?;
    if plan.are_keys_off || rules.checks_all_keys(transaction.db())? {
        check_keys(transaction)?;
    }
    Ok(results)
}

pub(crate) fn begin_unless_open(db: &Connection) -> Result<&Connection> {
    if db.is_autocommit() { db.prepare_cached("BEGIN")?.execute([]).map(|_| db) } else { Ok(db) }
}

impl StateMachine for Sqlite {
    type Command = Vec<Statement>;
    type Response = Result<Vec<Rows>, SqlError>;
    type Query = Statement;
    type Answer = Result<Rows, SqlError>;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, statements: Vec<Statement>) -> Self::Response {
        let judged = self
            .judge_build(ctx, &statements)
            .inspect_err(|reason| ctx.nesting.halt_at_unknown_command(reason.clone()));
        // The command of an enclosing state machine may apply further statements after a refusal.
        ctx.nesting.report_rollback(None);
        let refusal = match judged {
            Ok(Some(reason)) | Err(reason) => Some(reason),
            Ok(None) => self.halt_at_call_of_newer_builds(ctx, &statements),
        };
        if let Some(reason) = refusal {
            ctx.nesting.report_rollback(Some(Rollback::TooEarly));
            return Err(SqlError::new(ffi::SQLITE_ERROR, reason));
        }
        self.run_command(ctx, statements).map_err(|failure| match failure {
            Failure::Refused(refusal) => self.conclude_refusal(ctx, refusal),
            Failure::Local(error) => {
                let refusal = SqlError::of(&error);
                ctx.fail(self.damage.describe(error));
                refusal
            }
        })
    }

    fn query(&self, statement: Statement) -> Self::Answer {
        self.readers.query(&statement, None)
    }

    fn reader(&self) -> Option<Reader<Self>> {
        let readers = Arc::clone(&self.readers);
        Some(Reader::new(move |statement, caller| readers.query(&statement, Some(caller))))
    }

    fn version(&self) -> u32 {
        self.own.migrations.len() as u32
    }

    fn frees_space(statements: &Vec<Statement>) -> bool {
        !statements.is_empty() && statements.iter().all(Statement::frees_space)
    }

    fn digest(&self) -> Option<Digest> {
        let frozen = self.freeze();
        Some(Digest::of_bytes(|out| frozen.read(|db, damage| digest::write_rows(db, damage, out))))
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        Some(self)
    }
}

impl OnDisk for Sqlite {
    fn type_without_user_code(&self) -> Option<TypeId> {
        self.writer.functions.by_name.is_empty().then(TypeId::of::<Self>)
    }

    fn asks_for_supervision(&self) -> bool {
        self.asks_for_supervision && !self.writer.functions.by_name.is_empty()
    }

    fn commit(&mut self, records: &Records) -> io::Result<()> {
        self.commit_with(Some(records)).map_err(|error| self.damage.describe(error))
    }

    fn commit_or_defer(&mut self, records: &Records) -> io::Result<bool> {
        if let Some((plan, statements)) = self.last_command.take()
            && self.deferred.len() < DEFERRED_MAX
            && self.writer.can_extend()
        {
            self.deferred.push((plan, statements, records.clone()));
            return Ok(true);
        }
        self.commit(records).map(|()| false)
    }

    fn records(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let select = self.writer.db().prepare("SELECT key, value FROM main.raft_records");
        select
            .and_then(|mut select| select.query_map([], |row| row.try_into())?.collect())
            .map_err(|error| self.damage.describe(error))
    }

    /// The latest commits are in SQLite's write-ahead log. SQLite syncs the main file before it reuses that log.
    fn sync(&mut self) -> io::Result<()> {
        self.shrink_if_short();
        File::open(self.directory.join(WAL_FILE))?.sync_data()?;
        File::open(&self.directory)?.sync_all()
    }

    fn on_start(&mut self, start: &mut MachineStart) {
        self.is_supervised = start.offer_to_undo_panics();
        self.announce_functions(start);
        start.need_revision(revision::SQL_FUNCTIONS);
        self.shares_commits = start.is_machine::<Self>();
        self.space.announce(start);
    }

    /// A savepoint for each command would not do, because a statement can roll back the whole transaction.
    fn commits_each_command(&self) -> bool {
        true
    }

    fn preamble_note(&self) -> Option<Vec<u8>> {
        Some(self.encode_note(false))
    }

    fn apply_preamble(&mut self, preamble: &Preamble<'_>) -> io::Result<PreambleOutcome> {
        if !self.deferred.is_empty() {
            self.commit_transaction().map_err(|error| self.damage.describe(error))?;
        }
        self.apply_leaders_preamble(preamble)
    }

    fn on_loaded(&mut self, is_backup: bool) -> io::Result<()> {
        if is_backup && let Some(settings) = &mut self.settings {
            settings.schema = None;
        }
        self.check_schema()
    }

    fn date_at(&self, time: Duration) -> Option<Duration> {
        self.settings.as_ref()?.date_at(time)
    }

    /// A build that has withdrawn the migration reports nothing.
    fn refused_migration(&self) -> Option<&str> {
        if self.applied_migrations >= self.own.migrations.len() {
            return None;
        }
        self.settings.as_ref()?.refusal.as_deref()
    }

    fn erase_derived(&mut self) -> io::Result<()> {
        let committed = if self.deferred.is_empty() { Ok(()) } else { self.commit_transaction() };
        committed.and_then(|()| self.clean_indexes()).map_err(|error| self.damage.describe(error))
    }

    fn erase_deleted(&mut self) -> io::Result<()> {
        self.rewrite_files()
    }

    fn report_damage_to(&mut self, reporter: DamageReporter) {
        *self.damage.reporter() = Some(reporter);
    }
}

impl Drop for Sqlite {
    /// Only a connection that writes can copy SQLite's log into the database, and only if it closes last.
    fn drop(&mut self) {
        self.readers.renew(&[]);
    }
}
