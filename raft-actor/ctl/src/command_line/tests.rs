//! Gives the printed commands to a real shell, and its words to the parser.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;
use std::process;

use clap::{ArgMatches, CommandFactory};
use raft_actor::handle::JoiningNode;
use raft_actor_server::internal::Peer;
use serde_json::json;

use super::*;
use crate::messages::deliver_command;
use crate::new_cluster_commands::NewClusterPlan;
use crate::options::RaftCtl;
use crate::tables::format_joining;
use crate::user_text::printable;

const TEXTS: [&str; 14] = [
    "ada",
    "",
    "-1001234",
    "--all",
    "a b",
    "it's",
    "a\tb",
    "a\n",
    "\u{1b}1\u{9b}'\\ü",
    "$HOME `id` \"!\"",
    "*",
    "~",
    "{a,b}#",
    "^\\",
];
const IPV6: &str = "[::1]:7104";

/// Returns the words that bash makes of a line. A pattern without quotes fails.
#[track_caller]
fn split(line: &str) -> Vec<OsString> {
    assert_eq!(printable(line), line);
    let script = format!("printf '%s\\0' {line}");
    let output = process::Command::new("bash").args(["-O", "failglob", "-c", &script]).output().expect("bash runs");
    assert!(output.status.success(), "{line}: {output:?}");
    let words = output.stdout.strip_suffix(&[0]).expect("a word").split(|byte| *byte == 0);
    words.map(|word| OsString::from_vec(word.to_vec())).collect()
}

/// Returns the arguments of the innermost command.
#[track_caller]
fn parse(line: impl Display) -> ArgMatches {
    let line = line.to_string();
    let mut matches =
        RaftCtl::command().try_get_matches_from(split(&line)).unwrap_or_else(|error| panic!("{line}: {error}"));
    while let Some((_, inner)) = matches.remove_subcommand() {
        matches = inner;
    }
    matches
}

fn text_of<'a>(matches: &'a ArgMatches, argument: &str) -> Option<&'a str> {
    matches.get_one::<String>(argument).map(String::as_str)
}

#[test]
fn command_that_ends_a_hold_names_its_filter() {
    for text in TEXTS {
        let matches = parse(deliver_command(Some(text), Some(text), Some(text)));
        let key = text_of(&matches, "receiver").or(text_of(&matches, "receiver_as_json"));
        assert_eq!([text_of(&matches, "entity_type"), key, text_of(&matches, "kind")], [Some(text); 3]);
    }
    let matches = parse(deliver_command(None, Some("a\0b"), None));
    assert_eq!(text_of(&matches, "receiver_as_json"), Some("a\0b"));
    assert!(parse(deliver_command(None, None, None)).get_flag("all"));
}

#[test]
fn operand_keeps_its_text_before_further_options() {
    for text in TEXTS {
        let matches = parse(CommandLine::raftctl("jobs resume").operand(text).option("--group", 7));
        assert_eq!(text_of(&matches, "job"), Some(text));
        assert_eq!(matches.get_one("group"), Some(&7_u64));
    }
}

#[test]
fn paths_keep_their_bytes() {
    let names = TEXTS.into_iter().filter(|text| !text.is_empty()).map(OsString::from);
    for path in names.chain([OsString::from_vec(b"caf\xe9".to_vec())]).map(PathBuf::from) {
        let line = CommandLine::raftctl("recover --fatal-entry").path("--data-dir", &path);
        let matches = parse(line.paths("--evidence", [&path, &path]));
        let found = ["data_dir", "evidence"].map(|name| matches.get_many::<PathBuf>(name).expect("it is given"));
        let found = Vec::from_iter(found.into_iter().flatten().map(|found| found.strip_prefix(".").unwrap_or(found)));
        assert_eq!(found, [&path; 3]);
    }
}

#[track_caller]
fn assert_adds_node_4(line: &str, url: &str) {
    let matches = parse(&line[line.find("raftctl").expect("a command")..]);
    let peer: &Peer = matches.get_one("peer").expect("it is required");
    assert_eq!((peer.id, peer.address.as_str()), (4, IPV6));
    assert_eq!(text_of(&matches, "node"), Some(url));
}

#[test]
fn command_that_adds_a_node_takes_ipv6() {
    let waiting = json!({ "node_id": 4, "address": IPV6, "is_reached": true, "has_other_disk": false });
    let waiting: JoiningNode = serde_json::from_value(waiting).expect("a node");
    let url = "http://[::1]:8101/admin";
    assert_adds_node_4(&format_joining(&[waiting], url, &CommandLine::default()), url);
}

#[test]
fn commands_of_a_new_cluster_keep_names_paths_and_addresses() {
    let plan = NewClusterPlan {
        program: "",
        cluster: "-a\nb",
        node: 1,
        address: "[::1]:7101",
        data_dir: Path::new("my data"),
        others: &[(4, IPV6)],
        is_copy: false,
    };
    let text = plan.commands();
    let commands = Vec::from_iter(text.lines().filter_map(|line| line.strip_prefix("  ")));
    let [first, other, add] = commands[..] else { panic!("{text}") };
    let expected = "PROGRAM|node|--id|1|--cluster=-a\nb|--data-dir|my data|--listen|[::1]:7101|--http|[::1]:8101|--join|--peer|\
                    1=[::1]:7101,4=[::1]:7104";
    assert_eq!(split(first), Vec::from_iter(expected.split('|')));
    assert!(split(other).contains(&IPV6.into()), "{other}");
    assert_adds_node_4(add, "http://[::1]:8101");
}

/// Returns the commands of `raftctl` in the examples of a command's help, and in those of its subcommands.
fn examples(command: &clap::Command) -> Vec<String> {
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let lines = help.lines().filter(|line| line.starts_with("  "));
    let parts = lines.flat_map(|line| line.split('#').take(1)).flat_map(|line| line.split(['|', '>', ';', '&']));
    let own = parts.filter_map(|part| Some(part[part.find("raftctl ")?..].to_owned()));
    own.chain(command.get_subcommands().flat_map(examples)).collect()
}

#[test]
fn examples_of_the_help_are_accepted() {
    let examples = examples(&RaftCtl::command());
    assert!(examples.len() > 30, "{examples:?}");
    examples.into_iter().for_each(|example| drop(parse(example)));
}

#[test]
fn negative_number_is_a_key() {
    assert_eq!(text_of(&parse("raftctl locate -1001234 --json"), "entity"), Some("-1001234"));
    assert_eq!(text_of(&parse("raftctl messages drop --to -1001234"), "receiver"), Some("-1001234"));
    assert_eq!(text_of(&parse("raftctl entities --prefix -100"), "prefix"), Some("-100"));
}

fn read_sources(directory: &Path) -> Vec<String> {
    let paths = std::fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path());
    let read = |path: PathBuf| {
        if path.is_dir() { read_sources(&path) } else { vec![std::fs::read_to_string(path).expect("a text")] }
    };
    paths.filter(|path| path.is_dir() || path.extension() == Some("rs".as_ref())).flat_map(read).collect()
}

/// Checks the options of a command within a sentence, up to the first word of prose or a placeholder for a subcommand. Returns their number.
fn check_options(raftctl: &clap::Command, advice: &str) -> usize {
    let mut command = raftctl;
    let mut count = 0;
    let mut follows_option = false;
    for word in advice.split(' ') {
        let option = word.strip_prefix("--").and_then(|name| name.split(['=', '{', '`']).next());
        if let Some(name) = option {
            assert!(command.get_arguments().any(|known| known.get_long() == Some(name)), "raftctl {advice}");
            count += 1;
        } else if let Some(inner) = command.find_subcommand(word) {
            command = inner;
        } else if !follows_option && (word.starts_with(char::is_lowercase) || command.has_subcommands()) {
            break;
        }
        follows_option = option.is_some();
    }
    count
}

/// `raftctl` also prints the advice of nodes, which is fixed text with placeholders.
#[test]
fn advice_of_all_packages_names_options_that_its_command_has() {
    let mut raftctl = RaftCtl::command();
    raftctl.build();
    let packages = ["ctl/src", "src", "server/src", "entities/src", "sqlite/src", "../raft-transport/src"];
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut count = 0;
    for source in packages.iter().flat_map(|package| read_sources(&root.join(package))) {
        let joined = String::from_iter(source.split("\\\n").map(str::trim_start));
        let code = joined.lines().filter(|line| !line.trim_start().starts_with("//"));
        for rest in code.flat_map(|line| line.split("raftctl ").skip(1)) {
            let advice = rest.split(['.', ',', ';', ':', '(', ')', '"', '\\', '#', '|', '&']).next().unwrap_or(rest);
            count += check_options(&raftctl, advice);
        }
    }
    assert!(count > 40, "only {count} options were found");
}
