//! Puts many mutations into one build, each behind a switch, because a build takes far longer than finding a mutation.
//!
//! A function that mutations change becomes a `match` with one copy of its body for each of them. This relies on the
//! layout that rustfmt gives the code.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;

use super::mutation_list::{Mutation, StaleMutation};

/// The environment variable that names the mutation to switch on.
pub(super) const VARIABLE: &str = "RAFT_MUTATION";
const SWITCH: &str = include_str!("../../mutations/switch.rs.in");

/// The changed bodies of each function, by its file, its lines and the mutation.
type ChangedBodies<'a> = BTreeMap<(&'a str, usize, usize), BTreeMap<&'a str, String>>;

/// Adds the mutations to `texts`, which may already contain other changes. Returns the names of those that were added.
/// The others change more than the bodies of functions, and need builds of their own.
pub(super) fn add_behind_switches<'a>(
    mutations: &'a [Mutation],
    read: impl Fn(&str) -> io::Result<String>,
    texts: &mut BTreeMap<String, String>,
) -> Result<BTreeSet<&'a str>, StaleMutation> {
    let load = |texts: &mut BTreeMap<String, String>, file: &str| {
        let unreadable = |source| StaleMutation::Unreadable { file: file.to_owned(), source };
        let text = texts.remove(file).map_or_else(|| read(file), Ok).map_err(unreadable)?;
        Ok(texts.entry(file.to_owned()).or_insert(text).clone())
    };
    let mut bodies = ChangedBodies::new();
    let mut added = BTreeSet::new();
    for mutation in mutations {
        let mut with_it = bodies.clone();
        let mut fits = true;
        for replacement in &mutation.replacements {
            let text = load(texts, &replacement.file)?;
            let lines: Vec<&str> = text.lines().collect();
            let changed =
                replacement.place(&lines).ok().and_then(|place| body_around(&lines, place)).and_then(|body| {
                    let copies = with_it.entry((&replacement.file, body.start, body.end)).or_default();
                    let copy = copies.entry(&mutation.name).or_insert_with(|| lines[body].join("\n"));
                    replacement.apply(copy).ok().map(|changed| *copy = changed)
                });
            fits &= changed.is_some();
        }
        if fits {
            bodies = with_it;
            added.insert(mutation.name.as_str());
        }
    }
    // From the end of each file, so that the lines of the other functions stay where they are.
    for ((file, start, end), copies) in bodies.iter().rev() {
        let text = with_switch(&load(texts, file)?.lines().collect::<Vec<_>>(), *start..*end, copies);
        texts.insert((*file).to_owned(), text);
    }
    let roots = bodies.keys().filter_map(|(file, ..)| Some(format!("{}/src/lib.rs", file.split_once("/src/")?.0)));
    for root in roots.collect::<BTreeSet<_>>() {
        let text = load(texts, &root)? + SWITCH;
        texts.insert(root, text);
    }
    Ok(added)
}

/// Returns the line with which the innermost function before this line begins.
fn function_before(lines: &[&str], line: usize) -> Option<usize> {
    // A visibility such as `pub(in crate::node)` has two words.
    let is_modifier = |word: &&str| word.starts_with("pub") || word.starts_with("crate::") || *word == "async";
    let is_start = |line: &&str| line.split_whitespace().find(|word| !is_modifier(word)) == Some("fn");
    lines[..line].iter().rposition(is_start)
}

/// Returns the lines of the function body that contains `place`, if it can be switched.
fn body_around(lines: &[&str], place: Range<usize>) -> Option<Range<usize>> {
    let head = function_before(lines, place.start)?;
    let start = head + lines[head..].iter().position(|line| line.ends_with('{'))? + 1;
    let closing = format!("{}}}", &lines[head][..lines[head].len() - lines[head].trim_start().len()]);
    let end = start + lines[start..].iter().position(|line| *line == closing)?;
    // The copies would have different types. Only an iterator without further bounds can be boxed.
    let signature = lines[head..start].concat();
    let is_opaque =
        signature.split_once("-> impl ").is_some_and(|(_, of)| !of.starts_with("Iterator") || of.contains('+'));
    (start <= place.start && place.end <= end && !is_opaque).then_some(start..end)
}

fn with_switch(lines: &[&str], body: Range<usize>, copies: &BTreeMap<&str, String>) -> String {
    let head = function_before(lines, body.start).unwrap_or(body.start);
    let is_iterator = lines[head..body.start].concat().contains("-> impl ");
    let arm = |pattern: String, body: &str| match is_iterator {
        true => format!("{pattern} => Box::new({{\n{body}\n}}) as Box<dyn Iterator<Item = _>>,\n"),
        false => format!("{pattern} => {{\n{body}\n}}\n"),
    };
    let arms: String = copies.iter().map(|(name, copy)| arm(format!("{name:?}"), copy)).collect();
    let unchanged = arm("_".to_owned(), &lines[body.clone()].join("\n"));
    let before = lines[..body.start].join("\n");
    let after = lines[body.end..].join("\n");
    format!("{before}\nmatch crate::chosen_mutation() {{\n{arms}{unchanged}}}\n{after}\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mutants::parse;

    #[test]
    fn only_changes_within_functions_get_a_switch() {
        let list = "== adds\n@@ a/src/lib.rs\n-a - B\n+a + B\n== doubles\n@@ a/src/lib.rs\n-const B: u8 = 1;\n+const B: u8 = 2;";
        let list = parse("list", list).expect("it is well formed");
        let mut texts = BTreeMap::new();
        let read = |_: &str| Ok("pub fn f(a: u8) -> u8 {\n    a - B\n}\nconst B: u8 = 1;\n".to_owned());
        assert_eq!(add_behind_switches(&list, read, &mut texts).expect("both apply"), ["adds"].into());
        let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        let switched = r#"match crate::chosen_mutation() { "adds" => { a + B } _ => { a - B } } } const B: u8 = 1;"#;
        assert_eq!(words(&texts["a/src/lib.rs"]), words(&format!("pub fn f(a: u8) -> u8 {{ {switched} {SWITCH}")));
    }
}
