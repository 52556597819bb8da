//! The options and commands of the programs, and the settings of the library.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use raft_actor::{QueueLimits, Settings};
use raft_actor_entities::EntityOptions;
use raft_transport::{ClientOptions, TcpOptions};

use super::{Facts, RAFTCTL, Row, assert_same, backquoted, leading_name, output, rows, workspace};
use crate::examples::example_path;

/// What a command prints for `-h`.
struct Help(String);

impl Help {
    fn of(program: impl AsRef<Path>, command: &str) -> Self {
        Self(output(Command::new(program.as_ref()).args(command.split_whitespace()).arg("-h")))
    }

    fn subcommands(&self) -> impl Iterator<Item = &str> {
        let lines = self.0.lines().skip_while(|line| *line != "Commands:").take_while(|line| !line.is_empty());
        lines.filter_map(|line| line.strip_prefix("  ")).map(leading_name).filter(|name| !["", "help"].contains(name))
    }

    /// Returns each option, with its default if that is one word, or with "required".
    fn options(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        let usage = self.0.lines().find(|line| line.starts_with("Usage:")).expect("a usage");
        let starts = self.0.match_indices("--").map(|(at, _)| at).filter(|at| {
            let before = self.0[..*at].rsplit('\n').next().unwrap_or_default();
            before == "      " || (before.len() == 6 && before.starts_with("  -"))
        });
        let starts = Vec::from_iter(starts.chain([self.0.len()]));
        let options = (1..starts.len()).map(move |next| {
            let text = &self.0[starts[next - 1]..starts[next]];
            let name = leading_name(text);
            let default = text.split_once("[default: ").and_then(|(_, rest)| rest.split(']').next());
            // The cluster stores the options of raft-kv's history, so clap has no default for them.
            let first = text.split_once(" in a new cluster").and_then(|(before, _)| before.rsplit("; ").next());
            let required = usage.split(' ').any(|word| word == name).then_some("required");
            (name, required.or(default).or(first).filter(|value| !value.contains(' ') && *value != "off"))
        });
        options.filter(|(name, _)| !["--help", "--version"].contains(name))
    }
}

fn fact(command: &str, (option, default): (&str, Option<&str>)) -> String {
    format!("{command} {option} {}", default.unwrap_or_default()).trim().to_owned()
}

/// Returns the options of a row, as [`Help::options`] does. The row has one default for each option, or one for all.
fn documented_options(row: &Row) -> impl Iterator<Item = (&str, Option<&str>)> {
    let defaults = row.cells[1].split([',', ';']).map(|value| value.trim().trim_matches('`'));
    let defaults =
        defaults.map(|value| (!value.contains(' ') && !["", "off", "none"].contains(&value)).then_some(value));
    backquoted(&row.cells[0]).map(leading_name).zip(defaults.cycle())
}

#[test]
fn settings_has_the_options_of_a_service() {
    let mut documented = Facts::new();
    let mut real = Facts::new();
    for command in ["node", "dev", "log"] {
        // Only the second program has a port of its own.
        for program in [env!("CARGO_BIN_EXE_raft-kv").into(), example_path("sqlite_service")] {
            real.extend(Help::of(program, command).options().map(|option| fact(command, option)));
        }
        for row in rows("SETTINGS.md") {
            if row.title == format!("option of `raft-kv {command}`")
                || (row.title == "option of both" && command != "log")
            {
                documented.extend(documented_options(&row).map(|option| fact(command, option)));
            }
        }
    }
    assert_same("SETTINGS.md", &documented, &real);
}

/// Returns the commands and options in a text such as `cert node ID.. [--days 365]` or `jobs [pause/resume]`.
fn facts_of_synopsis(synopsis: &str, is_global: impl Fn(&str) -> bool) -> Facts {
    let words = Vec::from_iter(synopsis.split(' ').map(|word| word.trim_matches(['[', ']', '.'])));
    let subcommands = words.get(1).filter(|word| word.starts_with(char::is_lowercase));
    let mut facts = Facts::from([words[0].to_owned()]);
    for subcommand in subcommands.unwrap_or(&"").split('/') {
        let command = format!("{} {subcommand}", words[0]).trim().to_owned();
        for (at, option) in words.iter().enumerate().filter(|(_, word)| word.starts_with("--") && !is_global(word)) {
            let default =
                words.get(at + 1).filter(|word| word.starts_with(|c: char| c.is_lowercase() || c.is_numeric()));
            facts.insert(fact(&command, (option, default.copied())));
        }
        facts.insert(command);
    }
    facts
}

#[test]
fn raftctl_has_the_commands_and_their_options() {
    let top = Help::of(RAFTCTL, "");
    let is_global = |name: &str| top.options().any(|(global, _)| global == name);
    let mut real = Facts::from_iter(top.options().map(|option| fact("", option)));
    let mut commands = Vec::from_iter(top.subcommands().map(str::to_owned));
    while let Some(command) = commands.pop() {
        let help = Help::of(RAFTCTL, &command);
        commands.extend(help.subcommands().map(|name| format!("{command} {name}")));
        for (name, default) in help.options().filter(|(name, _)| !is_global(name)) {
            real.insert(fact(&command, (name, default.filter(|value| *value != "required"))));
        }
        real.insert(command);
    }
    let mut documented = Facts::new();
    for row in rows("RAFTCTL.md") {
        if row.title == "command" {
            documented.extend(backquoted(&row.cells[0]).flat_map(|synopsis| facts_of_synopsis(synopsis, is_global)));
        } else if row.title == "option of every command" {
            documented.extend(documented_options(&row).map(|option| fact("", option)));
        }
    }
    assert_same("RAFTCTL.md", &documented, &real);
}

/// Reads the beginning of a text such as "4 MiB for each peer", "65 536" or "10s", in bytes or milliseconds.
fn quantity(text: &str) -> Option<u64> {
    let (number, rest) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != ' ').unwrap_or(text.len()));
    let unit = match leading_name(rest) {
        "KiB" => 1 << 10,
        "MiB" => 1 << 20,
        "GiB" => 1 << 30,
        "s" => 1_000,
        "min" => 60_000,
        _ => 1,
    };
    Some(number.replace(' ', "").parse::<u64>().ok()? * unit)
}

/// Returns the public fields and methods of a file whose doc comments name a number as their default.
fn documented_defaults(path: &str) -> BTreeMap<String, u64> {
    let text = fs::read_to_string(workspace().join(path)).expect("a source file");
    let mut defaults = BTreeMap::new();
    let mut comment = String::new();
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with("#[")) {
        if let Some(words) = line.strip_prefix("///") {
            comment.push_str(words);
            continue;
        }
        let default = comment.split_once("Default: ").and_then(|(_, rest)| quantity(rest));
        if let (Some(item), Some(default)) = (line.strip_prefix("pub "), default) {
            let name = leading_name(item.trim_start_matches("const ").trim_start_matches("fn "));
            defaults.insert(name.to_owned(), default);
        }
        comment.clear();
    }
    defaults
}

#[test]
fn api_docs_have_the_defaults_of_the_settings() {
    const ENTITY_OPTIONS: &str = "raft-actor/entities/src/protocol/options.rs";
    for (path, defaults) in [
        ("raft-actor/core/src/settings.rs", format!("{:#?}", Settings::default())),
        ("raft-actor/src/callers/permits.rs", format!("{:#?}", QueueLimits::default())),
        ("raft-transport/src/tcp/options.rs", format!("{:#?}", TcpOptions::default())),
        ("raft-transport/src/client/options.rs", format!("{:#?}", ClientOptions::default())),
        (ENTITY_OPTIONS, format!("{:#?}", EntityOptions::new(1))),
    ] {
        let documented = documented_defaults(path);
        let fields = defaults.lines().filter_map(|line| line.trim().split_once(": "));
        let mut real =
            BTreeMap::from_iter(fields.filter_map(|(name, value)| Some((name.to_owned(), quantity(value)?))));
        if path == ENTITY_OPTIONS {
            // Its fields are private, but those with numbers have the names of their methods.
            real.retain(|name, _| documented.contains_key(name));
        }
        let describe = |(name, default): (String, u64)| format!("{name} = {default}");
        assert_same(path, &documented.into_iter().map(describe).collect(), &real.into_iter().map(describe).collect());
    }
}
