//! The options of the command `node`, as a part of an application's own command line.

use std::collections::BTreeMap;
use std::ffi::OsString;

use clap::builder::Resettable;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, CommandFactory, FromArgMatches, Id, Parser};

use crate::application::Application;
use crate::config::{ConfigError, ValidatedConfig, variable_name};
use crate::options::{HOST_THREADS, HTTP_IDLE_TIMEOUT, command_line};
use crate::program::Program;

/// A hidden option, whose default lists the names that the application uses itself.
const TAKEN: &str = "raft-taken-names";

/// The options of an [embedded](crate::Server::embed) node, which are those of the command `node`. Add them to your own with
/// `#[command(flatten)]`. Like those, they can also come from `--config` and from environment variables.
///
/// Make this the last field. If one of your options has the same name, the node's option then gets a prefix, as in `--raft-config`.
///
/// A program with another kind of configuration calls `NodeOptions::parse_from(["shop", "--config", path])`.
#[derive(Debug, Clone, Default)]
pub struct NodeOptions {
    /// The values on the command line, by the name of their option. A switch has none.
    typed: BTreeMap<String, Vec<OsString>>,
    taken: Vec<String>,
}

/// Returns the options with their names. The application sets the threads and the timeouts of its HTTP server itself.
fn offered() -> Vec<(String, Arg)> {
    let parser = command_line(Program::named(""), &|option| option, |command| command);
    let options = parser.find_subcommand("node").into_iter().flat_map(Command::get_arguments).cloned();
    let options = options.filter_map(|option| {
        let name = option.get_long().filter(|name| *name != HTTP_IDLE_TIMEOUT)?.to_owned();
        let threads = "Threads for the shards of entities [default: half of the cores]";
        let option = if name == HOST_THREADS { option.help(threads) } else { option };
        Some((name, option))
    });
    options.collect()
}

fn prefixed(name: &str) -> String {
    format!("raft-{name}")
}

impl NodeOptions {
    /// Adds the file and the variables, and checks the result, as the command `node` does.
    pub(crate) fn read(self, application: &Application) -> Result<ValidatedConfig, ConfigError> {
        let program = application.program.name;
        let mut args: Vec<OsString> = vec![program.into(), "node".into()];
        for (name, values) in self.typed {
            args.extend(values.is_empty().then(|| format!("--{name}").into()));
            args.extend(
                values.into_iter().map(|value| OsString::from_iter([OsString::from(format!("--{name}=")), value])),
            );
        }
        // All other variables with the program's name belong to the application.
        let variables = offered().into_iter().filter_map(|(name, _)| {
            let shown = if self.taken.contains(&name) { prefixed(&name) } else { name.clone() };
            Some((variable_name(program, &name).into(), std::env::var_os(variable_name(program, &shown))?))
        });
        let parser =
            command_line(application.program, &|option| application.service.adapt_option(option), |command| command);
        let parser = parser.mut_subcommand("node", |node| node.override_usage(format!("{program} [OPTIONS]")));
        Ok(ValidatedConfig::read(&parser, args, variables.collect())?.0)
    }
}

impl Args for NodeOptions {
    fn augment_args(mut command: Command) -> Command {
        let mut taken = Vec::new();
        for (name, mut option) in offered() {
            // Without its feature `string`, clap takes only static names. A program builds its parser once.
            let id: &'static str = prefixed(&name).leak();
            if command.get_arguments().any(|own| own.get_long() == Some(&name)) {
                option = option.long(id);
                taken.push(&*name.leak());
            }
            // A value may still come from the file, so `read` checks which options need or exclude each other.
            let option =
                option.required(false).requires(Resettable::<Id>::Reset).conflicts_with(Resettable::<Id>::Reset);
            command = command.arg(option.id(id).help_heading("Raft node"));
        }
        command.arg(Arg::new(TAKEN).long(TAKEN).hide(true).num_args(0..).default_values(taken))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for NodeOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut options = Self::default();
        options.update_from_arg_matches(matches).map(|()| options)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.taken = matches.get_many::<String>(TAKEN).into_iter().flatten().cloned().collect();
        for (name, option) in offered() {
            let id = prefixed(&name);
            if matches.value_source(&id).is_some_and(|source| source != ValueSource::DefaultValue) {
                let values = matches.get_raw(&id).filter(|_| option.get_action().takes_values());
                self.typed.insert(name, values.into_iter().flatten().map(OsString::from).collect());
            }
        }
        Ok(())
    }
}

impl CommandFactory for NodeOptions {
    fn command() -> Command {
        Self::augment_args(Command::new("node"))
    }

    fn command_for_update() -> Command {
        Self::command()
    }
}

impl Parser for NodeOptions {}
