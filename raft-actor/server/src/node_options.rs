//! The options of the command `node`, as a part of an application's own command line.

use std::collections::BTreeMap;
use std::ffi::OsString;

use clap::builder::Resettable;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, CommandFactory, FromArgMatches, Id, Parser};

use crate::application::Application;
use crate::config::{ConfigError, ValidatedConfig, variable_name};
use crate::options::name_clashes::{has_name, note_of_prefixes, prefixed};
use crate::options::{self, Node, command_line};
use crate::program::Program;

/// A hidden option, whose default lists the names that the application uses itself.
const TAKEN: &str = "raft-taken-names";

/// The options of an [embedded](crate::Server::embed) node, which are those of the command `node`. Add them to your own with
/// `#[command(flatten)]`. Like those, they can also come from `--config` and from environment variables.
///
/// Make this the last field. If one of your options has the same name, the node's option then gets a prefix, as in `--raft-config`.
/// It cannot see the global options of a parent command. If one of those clashes, use [`PrefixedNodeOptions`].
///
/// A program with another kind of configuration calls `NodeOptions::parse_from(["shop", "--config", path])`.
#[derive(Debug, Clone, Default)]
pub struct NodeOptions {
    /// The values on the command line, by the name of their option. A switch has none.
    typed: BTreeMap<String, Vec<OsString>>,
    taken: Vec<String>,
}

fn app_option() -> Arg {
    let help =
        "Address for the public, with the application's routes and the health checks, but no route for operators";
    options::app_option().help(help)
}

/// Returns the options with their names.
fn offered() -> Vec<(String, Arg)> {
    let parser = command_line(Program::named(""), &|option| option);
    let options = parser.find_subcommand("node").into_iter().flat_map(Command::get_arguments).cloned();
    let options = options.chain([app_option()]).filter_map(|option| {
        let name = option.get_long()?.to_owned();
        let threads = "Threads for HTTP, and as many for the shards of entities [default: half of the cores]";
        let option = if name == "host-threads" { option.help(threads) } else { option };
        Some((name, option))
    });
    options.collect()
}

impl NodeOptions {
    /// Adds the file and the variables, and checks the result, as the command `node` does.
    pub(crate) fn read(&self, application: &Application) -> Result<ValidatedConfig, ConfigError> {
        let program = application.program.name;
        let mut args: Vec<OsString> = vec![program.into(), "node".into()];
        for (name, values) in self.typed.clone() {
            args.extend(values.is_empty().then(|| format!("--{name}").into()));
            args.extend(
                values.into_iter().map(|value| OsString::from_iter([OsString::from(format!("--{name}=")), value])),
            );
        }
        // All other variables with the program's name belong to the application.
        let variables = offered().into_iter().filter_map(|(name, _)| {
            let value = std::env::var_os(self.variable_of(program, &name))?;
            Some((variable_name(program, &name).into(), value))
        });
        let parser = command_line(application.program, &|option| application.service.adapt_option(option));
        let parser =
            parser.mut_subcommand("node", |node| node.arg(app_option()).override_usage(format!("{program} [OPTIONS]")));
        Ok(ValidatedConfig::read(&parser, Vec::new(), args, variables.collect())?.0)
    }

    fn variable_of(&self, program: &str, option: &str) -> String {
        variable_name(program, &if self.is_taken(option) { prefixed(option) } else { option.to_owned() })
    }

    /// Returns a line for the end of an error, if some options have other names in this program than in the error.
    pub(crate) fn note_of_prefixes(&self) -> String {
        if self.taken.len() == offered().len() {
            return "\nIn this program, all options of the node begin with --raft-".to_owned();
        }
        note_of_prefixes(&self.taken).map(|note| format!("\n{note}")).unwrap_or_default()
    }

    fn is_taken(&self, name: &str) -> bool {
        self.taken.iter().any(|taken| taken == name)
    }

    /// Warns of each protection that is off while the application would silently take its usual option.
    pub(crate) fn warn_of_renamed_protections(&self, node: &Node) {
        let has_https = node.https.is_on();
        for (name, is_on) in [
            ("tokens", node.access.tokens.is_some()),
            ("tls-cert", node.tls.tls_cert.is_some()),
            ("https", has_https),
            ("https-cert", has_https),
        ] {
            if !is_on && self.is_taken(name) {
                crate::log::warn!("--{name} does not protect the node of this program; set --{}", prefixed(name));
            }
        }
    }

    fn add_to(mut command: Command, prefixes_all: bool) -> Command {
        let mut taken = Vec::new();
        for (name, mut option) in offered() {
            // Without its feature `string`, clap takes only static names. A program builds its parser once.
            let id: &'static str = prefixed(&name).leak();
            if prefixes_all || command.get_arguments().any(|own| has_name(own, &name)) {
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
}

impl Args for NodeOptions {
    fn augment_args(command: Command) -> Command {
        Self::add_to(command, false)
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
                let values = if option.get_action().takes_values() { matches.get_raw(&id) } else { None };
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

/// [`NodeOptions`] that all have the prefix, as in `--raft-id` and `SHOP_RAFT_ID`.
#[derive(Debug, Clone, Default)]
pub struct PrefixedNodeOptions(NodeOptions);

impl From<PrefixedNodeOptions> for NodeOptions {
    fn from(options: PrefixedNodeOptions) -> Self {
        options.0
    }
}

impl Args for PrefixedNodeOptions {
    fn augment_args(command: Command) -> Command {
        NodeOptions::add_to(command, true)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for PrefixedNodeOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        NodeOptions::from_arg_matches(matches).map(Self)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.update_from_arg_matches(matches)
    }
}
