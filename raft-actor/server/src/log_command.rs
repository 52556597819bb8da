//! The command `log`, which prints the commands of a data directory.
//!
//! It starts no node, so it takes no options from variables or a file, and has a parser of its own.

use std::ffi::OsString;
use std::fmt::Display;
use std::io::{self, BufWriter, ErrorKind, Write, stderr, stdout};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, FromArgMatches};
use raft_actor::internal::log::OneLine;
use raft_actor::internal::remote;
use raft_actor::recovery::{RecoveryError, StoredCommand, StoredLog};
use raft_actor::{GroupId, LogIndex};

use crate::config::ConfigError;
use crate::data_dir::ProgramRecord;
use crate::input::with_path_parsers;
use crate::service::Service;

const NAME: &str = "log";
const CHOOSE_SHARD: &str = "Group 1 is the directory, and the others are shards. raftctl locate KEY names the group of an entity, \
    and the nodes that have it";

#[derive(Args)]
struct Options {
    /// The data directory of one node, which may be running. That of dev has one for each node: DIR/1, DIR/2, ..
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Print only this group. For entities, raftctl locate KEY names it [default: all groups]
    #[arg(long, value_name = "N")]
    group: Option<u64>,
    /// Begin at this entry [default: the first that no snapshot has replaced]
    #[arg(long, value_name = "INDEX")]
    from: Option<u64>,
    /// Print one JSON object for each command
    #[arg(long)]
    json: bool,
}

/// Why nothing more can be printed.
#[derive(Debug, thiserror::Error)]
enum LogFailure {
    #[error("{0}")]
    WrongOption(String),
    #[error(transparent)]
    Read(#[from] RecoveryError),
    #[error("cannot write the output: {0}")]
    Write(#[from] io::Error),
}

/// Returns the parser of the command.
pub(crate) fn parser(program: &str) -> clap::Command {
    let example = format!(
        "Example, for node 1 of dev:\n  {program} log --data-dir raft-data/1\n  {program} log --data-dir raft-data/1 --group 1 --from 120 --json"
    );
    let about = "Print the commands that a data directory holds; changes nothing";
    with_path_parsers(Options::augment_args(clap::Command::new(NAME)).about(about).after_help(example))
}

/// Runs the command, if the arguments ask for it. They begin with the name of the program.
pub(crate) fn run_if_asked(program: &str, service: &dyn Service, args: &[OsString]) -> Option<ExitCode> {
    let args = args.get(1..).filter(|args| args.first().is_some_and(|command| command == NAME))?;
    let matches = parser(program).bin_name(format!("{program} {NAME}")).try_get_matches_from(args);
    let options = match matches.and_then(|matches| Options::from_arg_matches(&matches)) {
        Ok(options) => options,
        Err(error) => return Some(ConfigError::usage(error, String::new()).print_as(program).into()),
    };
    let mut printer = Printer { program, service, options, out: BufWriter::new(stdout()), is_complete: true };
    Some(match printer.print_all() {
        Ok(()) => ExitCode::from(u8::from(!printer.is_complete)),
        // The reader has all that it wants, as with `| head`.
        Err(LogFailure::Write(error)) if error.kind() == ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(failure) => {
            let _ = writeln!(stderr(), "{program}: {}", OneLine(&failure));
            ExitCode::from(if matches!(failure, LogFailure::WrongOption(_)) { 2 } else { 1 })
        }
    })
}

struct Printer<'a> {
    program: &'a str,
    service: &'a dyn Service,
    options: Options,
    out: BufWriter<io::Stdout>,
    /// Whether all entries so far could be read.
    is_complete: bool,
}

impl Printer<'_> {
    fn print_all(&mut self) -> Result<(), LogFailure> {
        let path = self.options.data_dir.clone();
        if let Some(owner) = ProgramRecord::read(&path).name.filter(|owner| owner != self.program) {
            let advice = format!("run {owner} log, or choose another --data-dir");
            return Err(LogFailure::WrongOption(format!("{} holds the data of {owner}; {advice}", path.display())));
        }
        let groups = match self.options.group {
            Some(group) => [GroupId::new(group)].into(),
            None if self.service.has_entities() => StoredLog::groups(&path).map_err(|error| self.explain(error))?,
            None => [remote::GROUP].into(),
        };
        if groups.is_empty() {
            self.note("this node has no log yet, because it is a member of no group")?;
        } else if groups.len() > 1 && self.options.from.is_some() {
            let reason = format!("each group has its own indexes, so --from needs --group N. {CHOOSE_SHARD}");
            return Err(LogFailure::WrongOption(reason));
        } else if groups.len() > 1 {
            self.note(format_args!("{} groups follow each other; --group N prints one. {CHOOSE_SHARD}", groups.len()))?;
        }
        groups.into_iter().try_for_each(|group| self.print_group(group))?;
        Ok(self.out.flush()?)
    }

    /// Adds what the options have to do with an error.
    fn explain(&self, error: RecoveryError) -> LogFailure {
        let first_node = self.options.data_dir.join("1");
        LogFailure::WrongOption(match error {
            RecoveryError::NoData { path } if ProgramRecord::read(&first_node).name.is_some() => {
                let path = path.display();
                let first_node = first_node.display();
                format!("{path} holds the nodes of dev; choose one of them, as in --data-dir {first_node}")
            }
            RecoveryError::NoGroup { .. } if self.service.has_entities() => format!("{error}. {CHOOSE_SHARD}"),
            RecoveryError::NoData { .. } | RecoveryError::NoGroup { .. } => error.to_string(),
            _ => return error.into(),
        })
    }

    fn print_group(&mut self, group: GroupId) -> Result<(), LogFailure> {
        let from = LogIndex::new(self.options.from.unwrap_or(1).max(1));
        let log = StoredLog::open(&self.options.data_dir, group, from).map_err(|error| self.explain(error))?;
        let first = log.first_index();
        let last = log.last_index();
        let committed = log.committed_index();
        let of_group = if self.service.has_entities() { format!("group {group}: ") } else { String::new() };
        if from < first {
            let replaced = first.prev();
            self.note(format_args!(
                "{of_group}a snapshot has replaced the entries through {replaced}, so their commands are gone"
            ))?;
        }
        let mut last_printed = None;
        for command in log {
            match command {
                Ok(command) => {
                    self.print_command(group, &command, command.index > committed)?;
                    last_printed = Some(command.index);
                }
                Err(error) => {
                    self.is_complete = false;
                    self.note(format_args!("{of_group}{error}"))?;
                }
            }
        }
        match last_printed {
            None => {
                let from = from.max(first);
                self.note(format_args!("{of_group}no command from entry {from} on; the log ends at {last}"))?;
            }
            Some(index) if index > committed => self.note(format_args!(
                "{of_group}the entries after {committed} may be uncommitted, because a node does not store its commit \
                 index. raftctl status shows that of a running node"
            ))?,
            Some(_) => {}
        }
        Ok(())
    }

    fn print_command(&mut self, group: GroupId, stored: &StoredCommand, may_be_uncommitted: bool) -> io::Result<()> {
        let StoredCommand { index, term, session, key_hash, failed_handlers, .. } = stored;
        let out = &mut self.out;
        let command = self.service.command_to_json(stored);
        if self.options.json {
            write!(out, r#"{{"index":{index},"term":{term},"command":{command},"group":{group}"#)?;
            if let Some((client, sequence)) = session {
                write!(out, r#","client":{},"sequence":{sequence}"#, serde_json::Value::from(client.as_str()))?;
            }
            if let Some(hash) = key_hash {
                write!(out, r#","key_hash":"{hash:032x}""#)?;
            }
            if let Some(handlers) = failed_handlers {
                write!(out, r#","failed_handlers":{handlers:?}"#)?;
            }
            return writeln!(out, r#","maybe_uncommitted":{may_be_uncommitted}}}"#);
        }
        if self.service.has_entities() {
            write!(out, "group {group}  ")?;
        }
        write!(out, "entry {index}  term {term}  {command}")?;
        if let Some((client, sequence)) = session {
            write!(out, "  client {client:?} sequence {sequence}")?;
        }
        if let Some(hash) = key_hash {
            write!(out, "  idempotency key with hash {hash:032x}")?;
        }
        match failed_handlers.as_deref() {
            Some([]) => write!(out, "  (has panicked, and was not applied)")?,
            Some(handlers) => write!(out, "  (the handlers {handlers:?} have panicked, and were not applied)")?,
            None => {}
        }
        writeln!(out, "{}", if may_be_uncommitted { "  (may be uncommitted)" } else { "" })
    }

    /// Writes to standard error, so that the output has only commands. On a terminal, the note follows those printed before.
    fn note(&mut self, text: impl Display) -> io::Result<()> {
        self.out.flush()?;
        let _ = writeln!(stderr(), "{}: {}", self.program, OneLine(text));
        Ok(())
    }
}
