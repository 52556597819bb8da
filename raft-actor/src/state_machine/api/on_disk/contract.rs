//! The contract of [`OnDisk`], as a test for your own state machine.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

use raft_actor_core::LogIndex;
use tempfile::TempDir;

use super::{LastCommit, OnDisk, Preamble, Records};
use crate::encoding::{decode, encode_answer, hash_value};
use crate::state_machine::api::apply_context::ApplyContext;
use crate::state_machine::api::digest::Digest;
use crate::state_machine::api::machine::StateMachine;

/// Tests a state machine [on disk](OnDisk), without a cluster. Call it from a `#[test]`.
///
/// `open` opens the state machine in a directory, which is empty or has its earlier files. `commands` are some typical ones.
/// **Put each kind of command that is refused after one that changes something.** States are compared by the answers to
/// `queries`, and by their [digests](StateMachine::digest).
///
/// | the test finds | with |
/// |---|---|
/// | random numbers or a clock in `apply` | the same commands in a second database |
/// | a refused command that undoes its batch, and one that does not see the batch | the same commands in larger batches |
/// | an effect or a response that depends on which commands share a commit | batches whose commits are [deferred](OnDisk::commit_or_defer) |
/// | data that a failed commit leaves without its records, and a false [report](Records::report_committed) | batches that lose their last commit, and are applied again |
/// | changes that are stored before their `commit`, or not with it | a state machine that is dropped within a batch |
/// | lost records | records that are written, replaced and removed |
/// | a snapshot or a digest that shows later commands, and a `load` that keeps old rows | snapshots that are loaded over later states |
///
/// It cannot show whether [`sync`](OnDisk::sync) reaches the disk.
///
/// # Panics
/// If the state machine breaks a rule. The message names the rule, and the command by its number, counted from 1.
#[track_caller]
pub fn check_on_disk<S: StateMachine>(
    open: impl Fn(&Path) -> io::Result<S>,
    commands: impl IntoIterator<Item = S::Command>,
    queries: impl IntoIterator<Item = S::Query>,
) {
    let check = || {
        let commands = commands.into_iter().map(|mut command| encode_answer(&mut command).map_err(io::Error::other));
        let queries = queries.into_iter().map(|mut query| encode_answer(&mut query).map_err(io::Error::other));
        let commands = commands.collect::<io::Result<_>>()?;
        let queries = queries.collect::<io::Result<_>>()?;
        Contract { open: &open, commands, queries }.check()
    };
    if let Err(error) = check() {
        panic!("the state machine breaks the contract of OnDisk: {error}");
    }
}

/// Numbers of commands in the batches that share a commit.
const BATCH_SIZES: [usize; 3] = [2, 3, usize::MAX];

struct Contract<'a, S> {
    open: &'a dyn Fn(&Path) -> io::Result<S>,
    commands: Vec<bytes::Bytes>,
    queries: Vec<bytes::Bytes>,
}

/// The hashes of the answers to all queries, and the digest.
type State = (Vec<u64>, Option<u64>);

/// What happens if each command is a batch of its own. Both lists have an item for each number of commands, from 0 on.
struct Expected {
    responses: Vec<u64>,
    states: Vec<State>,
}

/// A state machine, and the directory that is removed after it.
struct Database<S> {
    machine: S,
    directory: TempDir,
    last_commit: LastCommit,
}

impl<S: StateMachine> Contract<'_, S> {
    fn check(&self) -> io::Result<()> {
        let mut database = self.create()?;
        let mut expected = Expected { responses: vec![0], states: vec![self.state(&database)?] };
        for number in 1..=self.commands.len() {
            expected.responses.push(self.apply(&mut database, number)?);
            database.commit(number)?;
            expected.states.push(self.state(&database)?);
        }
        let has_changed = expected.states.iter().any(|state| *state != expected.states[0]);
        require(has_changed, "no query and no digest shows an effect of the commands, so nothing can be tested")?;
        self.check_batches(&expected, 1, "apply must not depend on random numbers, a clock or the order of a HashMap")?;
        let rule = if database.disk()?.commits_each_command() {
            "nothing may depend on how commands share a commit. A command must see the deferred ones, and a refused command must not \
             undo them. Read through the open transaction, or commit in OnDisk::commit_or_defer"
        } else {
            "a command must see the earlier ones of its batch, and a refused command must not undo them. Use a \
             savepoint for each command, or return true from OnDisk::commits_each_command"
        };
        BATCH_SIZES.into_iter().try_for_each(|size| self.check_batches(&expected, size, rule))?;
        self.check_restarts(&expected)?;
        BATCH_SIZES.into_iter().try_for_each(|size| self.check_failed_commits(&expected, size))?;
        [0, self.commands.len() / 2].into_iter().try_for_each(|taken_at| self.check_snapshot(&expected, taken_at))
    }

    fn check_batches(&self, expected: &Expected, size: usize, rule: &str) -> io::Result<()> {
        let mut database = self.create()?;
        for batch in Vec::from_iter(1..=self.commands.len()).chunks(size) {
            self.check_batch(&mut database, expected, batch, rule)?;
        }
        Ok(())
    }

    fn check_batch(
        &self,
        database: &mut Database<S>,
        expected: &Expected,
        batch: &[usize],
        rule: &str,
    ) -> io::Result<()> {
        let Some(&last) = batch.last() else { return Ok(()) };
        let mut is_same = true;
        let mut remaining = None;
        for &number in batch {
            let response = self.apply(database, number);
            let failed = |error| io::Error::other(format!("in a batch of the commands {batch:?}, {error}: {rule}"));
            is_same &= response.map_err(failed)? == expected.responses[number];
            remaining = database.end_command(number)?;
        }
        remaining.map_or(Ok(()), |records| database.commit_records(&records))?;
        is_same &= self.state(database)? == expected.states[last];
        require(is_same, &format!("a batch of the commands {batch:?} has another result than before: {rule}"))
    }

    /// Loses the commit at the end of each batch, and continues after the stored records, as a member does at its next start.
    fn check_failed_commits(&self, expected: &Expected, size: usize) -> io::Result<()> {
        let mut database = self.create()?;
        for batch in Vec::from_iter(1..=self.commands.len()).chunks(size) {
            database.disk()?.sync()?;
            for &number in batch {
                self.apply(&mut database, number)?;
                database.end_command(number)?;
            }
            let reported = database.last_commit.get().get();
            database = self.reopen(database)?;
            let head = database.records()?.remove(HEAD);
            let kept =
                batch.iter().position(|number| records_after(*number).remove(HEAD) == head).map_or(0, |at| at + 1);
            let stored = batch[0] - 1 + kept;
            let rule =
                format!("if the commit of the commands {batch:?} fails, the data must be that of the stored records");
            require(self.state(&database)? == expected.states[stored], &rule)?;
            require(reported <= stored as u64, &format!("command {reported} is reported as committed, but is lost"))?;
            self.check_batch(&mut database, expected, &batch[kept..], "a failed commit must leave nothing behind")?;
        }
        Ok(())
    }

    /// Loses each command once before its commit, and then applies it again.
    fn check_restarts(&self, expected: &Expected) -> io::Result<()> {
        let mut database = self.create()?;
        for number in 1..=self.commands.len() {
            self.apply(&mut database, number)?;
            database = self.reopen(database)?;
            let rule = format!("command {number} must leave nothing behind without its commit, or it is applied twice");
            require(self.state(&database)? == expected.states[number - 1], &rule)?;
            let is_same = self.apply(&mut database, number)? == expected.responses[number];
            database.commit(number)?;
            database.disk()?.sync()?;
            database = self.reopen(database)?;
            let rule = format!("command {number} must have the same result after a restart, and survive the next one");
            require(is_same && self.state(&database)? == expected.states[number], &rule)?;
            require(database.records()? == records_after(number), "commit must write, replace and remove records")?;
        }
        Ok(())
    }

    /// Freezes the state after some commands, applies the others, and then loads the snapshot.
    fn check_snapshot(&self, expected: &Expected, taken_at: usize) -> io::Result<()> {
        let mut database = self.create()?;
        let last = self.commands.len();
        let mut saved = Vec::new();
        let apply_and_commit =
            |database: &mut Database<S>, number| self.apply(database, number).and(database.commit(number));
        (1..=taken_at).try_for_each(|number| apply_and_commit(&mut database, number))?;
        let frozen = database.machine.freeze();
        let digest = database.machine.digest();
        (taken_at + 1..=last).try_for_each(|number| apply_and_commit(&mut database, number))?;
        require(compute(digest)? == expected.states[taken_at].1, "a digest must not show later commands")?;
        S::save(frozen, &mut saved)?;
        S::check_saved(&mut saved.as_slice())?;

        database.disk()?.sync()?;
        database.machine.load(&mut saved.as_slice())?;
        database = self.reopen(database)?;
        let state = self.state(&database)?;
        let records = database.records()?;
        let belongs_to = |number| state == expected.states[number] && records == records_after(number);
        let is_consistent = belongs_to(last) || belongs_to(taken_at) || records.is_empty();
        require(
            is_consistent,
            "after a crash between load and commit, the records must be those of the state, or none",
        )?;

        for mut database in [database, self.create()?] {
            database.machine.load(&mut saved.as_slice())?;
            database.commit(taken_at)?;
            let rule = "a snapshot must hold the state as it was at freeze, and load must replace everything";
            require(self.state(&database)? == expected.states[taken_at], rule)?;
            (taken_at + 1..=last).try_for_each(|number| apply_and_commit(&mut database, number))?;
            let rule = "commands must have the same effects after a load; the snapshot may lack a counter or an index";
            require(self.state(&database)? == expected.states[last], rule)?;
        }
        Ok(())
    }

    fn create(&self) -> io::Result<Database<S>> {
        let directory = TempDir::new()?;
        let mut database =
            Database { machine: (self.open)(directory.path())?, directory, last_commit: LastCommit::tracked() };
        super::MachineStart::run(&mut database.machine);
        if let Some(note) = database.disk()?.preamble_note() {
            let preamble = Preamble::for_test(1, Duration::from_secs(1_800_000_000), database.machine.version(), &note);
            let reached = database.disk()?.apply_preamble(&preamble)?.version;
            require(reached == preamble.version, &format!("the migration to version {} is refused", reached + 1))?;
            database.commit(0)?;
        }
        Ok(database)
    }

    fn reopen(&self, Database { machine, directory, last_commit }: Database<S>) -> io::Result<Database<S>> {
        drop(machine);
        let mut machine = (self.open)(directory.path())?;
        super::MachineStart::run(&mut machine);
        Ok(Database { machine, directory, last_commit })
    }

    /// Returns the hash of the command's response.
    fn apply(&self, Database { machine, .. }: &mut Database<S>, number: usize) -> io::Result<u64> {
        let mut ctx =
            ApplyContext::for_test(number as u64, Duration::from_secs(number as u64)).with_version(machine.version());
        let response = machine.apply(&mut ctx, decode(&self.commands[number - 1]).map_err(io::Error::other)?);
        if let Some(error) = ctx.nesting.failed {
            require(false, &format!("command {number} calls ctx.fail, which is only for a failing disk: {error}"))?;
        }
        hash_value(response)
    }

    fn state(&self, Database { machine, .. }: &Database<S>) -> io::Result<State> {
        let answer = |query: &bytes::Bytes| hash_value(machine.query(decode(query).map_err(io::Error::other)?));
        Ok((self.queries.iter().map(answer).collect::<io::Result<_>>()?, compute(machine.digest())?))
    }
}

impl<S: StateMachine> Database<S> {
    fn disk(&mut self) -> io::Result<&mut dyn OnDisk> {
        self.machine.on_disk().ok_or_else(|| io::Error::other("StateMachine::on_disk must return Some(self)"))
    }

    /// Commits the batch that ends with this command.
    fn commit(&mut self, number: usize) -> io::Result<()> {
        self.commit_records(&self.changed_records(number))
    }

    fn commit_records(&mut self, records: &Records) -> io::Result<()> {
        self.disk()?.commit(records).map_err(|error| failed_commit(records, &error))
    }

    /// Does what a member does after each command. Returns what is left to commit if the batch ends here.
    fn end_command(&mut self, number: usize) -> io::Result<Option<Records>> {
        let records = self.changed_records(number);
        if !self.disk()?.commits_each_command() {
            return Ok(Some(records));
        }
        let is_deferred = self.disk()?.commit_or_defer(&records).map_err(|error| failed_commit(&records, &error))?;
        Ok(is_deferred.then_some(Records { changes: Vec::new(), ..records }))
    }

    fn changed_records(&self, number: usize) -> Records {
        let mut changes: BTreeMap<_, _> =
            records_after(number.saturating_sub(1)).into_keys().map(|key| (key, None)).collect();
        changes.extend(records_after(number).into_iter().map(|(key, value)| (key, Some(value.into()))));
        let through = LogIndex::new(number as u64);
        let last_commit = self.last_commit.clone();
        Records { through, changes: changes.into_iter().collect(), last_commit }
    }

    fn records(&mut self) -> io::Result<BTreeMap<Vec<u8>, Vec<u8>>> {
        Ok(self.disk()?.records()?.into_iter().collect())
    }
}

fn failed_commit(records: &Records, error: &io::Error) -> io::Error {
    io::Error::other(format!("the commit after command {} fails: {error}", records.through))
}

/// The key of the record that each commit replaces.
const HEAD: &[u8] = &[0];

/// Returns a record that each commit replaces, and an empty one that the next commit removes. Their keys are no text.
fn records_after(number: usize) -> BTreeMap<Vec<u8>, Vec<u8>> {
    if number == 0 {
        return BTreeMap::new();
    }
    let bytes = (!number).to_le_bytes().to_vec();
    BTreeMap::from([(HEAD.to_vec(), bytes.clone()), (bytes, Vec::new())])
}

fn compute(digest: Option<Digest>) -> io::Result<Option<u64>> {
    digest.map(|digest| digest.compute(&|| true).map(|hash| hash.whole)).transpose()
}

fn require(holds: bool, rule: &str) -> io::Result<()> {
    if holds { Ok(()) } else { Err(io::Error::other(rule)) }
}
