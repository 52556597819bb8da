//! What happens if an option of the application has the name of an option of the node.
//!
//! An option whose clap id is its name with the prefix, such as `raft-key-ttl`, then takes that id as its name. A node without such
//! an option is safe, or refuses to start. But a script that gave one of the others to the application would do harm, so the
//! program is refused.

use clap::{Arg, Command};

/// An option of the application that clashes with one of the node, which cannot take the prefix.
pub(crate) struct NameClash {
    /// The id of the application's option.
    pub(crate) field: String,
    /// The name of the node's option.
    pub(crate) option: String,
}

/// Returns the name of a node's option in a program that uses the plain name itself.
pub(crate) fn prefixed(name: &str) -> String {
    format!("raft-{name}")
}

/// Returns whether an option has this name or alias.
pub(crate) fn has_name(option: &Arg, name: &str) -> bool {
    option.get_long() == Some(name) || option.get_all_aliases().is_some_and(|aliases| aliases.contains(&name))
}

/// Returns the parser with the prefix on each option whose name the application's options, `own`, have taken.
pub(super) fn avoid_clashes(parser: Command, own: &Command) -> Result<Command, NameClash> {
    let is_taken = |name: &str| own.get_arguments().any(|option| has_name(option, name));
    let rename = |option: Arg| {
        let id = option.get_id().clone();
        let yields = option.get_long().is_some_and(|name| is_taken(name) && id.as_str() == prefixed(name));
        if yields { option.long(id) } else { option }
    };
    let parser = parser.mut_args(rename).mut_subcommands(|command| command.mut_args(rename));
    for option in parser.get_subcommands().flat_map(Command::get_arguments) {
        let name = option.get_long().unwrap_or_default();
        if let Some(own) = own.get_arguments().find(|own| has_name(own, name) || own.get_id() == option.get_id()) {
            return Err(NameClash { field: own.get_id().to_string(), option: name.to_owned() });
        }
    }
    Ok(parser)
}

/// Returns the plain names of the options that have got the prefix in this parser.
pub(crate) fn renamed_in(parser: &Command) -> Vec<String> {
    let options = parser.get_subcommands().flat_map(Command::get_arguments);
    let ids = options.filter_map(|option| option.get_long().filter(|name| option.get_id() == name));
    let mut names = Vec::from_iter(ids.filter_map(|id| id.strip_prefix("raft-")).map(str::to_owned));
    names.sort();
    names.dedup();
    names
}

/// Returns a sentence that says which options have the prefix, if any has.
pub(crate) fn note_of_prefixes(renamed: &[String]) -> Option<String> {
    let names = Vec::from_iter(renamed.iter().map(|name| format!("--{name} is --{}", prefixed(name))));
    (!names.is_empty()).then(|| format!("In this program, the node's {}", names.join(", ")))
}
