//! Checks that the files and functions named in `docs/internals/PROTOCOL.md` exist.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

fn package_directory() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read_protocol_doc() -> String {
    let path = package_directory().join("../../docs/internals/PROTOCOL.md");
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// `docs/internals/PROTOCOL.md` names the files in these folders by their path from the root of the repository, and all others by
/// their path in this package.
const OUTSIDE: [&str; 3] = ["raft-actor/", "raft-transport/", "tests/tests/"];

/// Returns the files named between backticks, with the function if there is one: `file.rs:function`, `file.rs`,
/// `name.story`.
fn code_references(document: &str) -> BTreeSet<(PathBuf, Option<String>)> {
    let quoted = document.split('`').skip(1).step_by(2);
    let named = quoted.filter_map(|quoted| {
        let (file, item) = quoted.split_once(':').map_or((quoted, None), |(file, item)| (file, Some(item.to_owned())));
        let is_file = file.ends_with(".rs") || file.ends_with(".story");
        let folder = if OUTSIDE.iter().any(|folder| file.starts_with(folder)) {
            "../.."
        } else if file.starts_with("tests/") || file.starts_with("src/") {
            ""
        } else {
            "src"
        };
        is_file.then(|| (Path::new(folder).join(file), item))
    });
    named.collect()
}

/// Returns whether a Rust file contains the function or, for `Handle<M>`, the handler.
fn defines_item(text: &str, item: &str) -> bool {
    if item.starts_with("Handle<") {
        return text.contains(&format!("impl {item} for "));
    }
    let ends_name = |rest: &str| !rest.starts_with(|next: char| next.is_alphanumeric() || next == '_');
    text.match_indices(&format!("fn {item}")).any(|(at, found)| ends_name(&text[at + found.len()..]))
}

#[test]
fn protocol_page_names_only_existing_code() {
    let places = code_references(&read_protocol_doc());
    assert!(places.len() > 80, "the document names only {} places", places.len());
    for (file, item) in places {
        let path = package_directory().join(&file);
        let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        if let Some(item) = item {
            assert!(defines_item(&text, &item), "{} has no `{item}`", file.display());
        }
    }
}

/// The doc comments of the tests number the sentences of the paper. No number is missing.
#[test]
fn every_sentence_of_the_paper_has_a_test() {
    let folder = package_directory().join("tests/paper");
    let files = std::fs::read_dir(&folder).expect("the tests of the paper are part of the package");
    let texts = files.map(|file| std::fs::read_to_string(file.expect("a readable folder").path()).expect("a text"));
    let text: String = texts.collect();
    let doc_lines = text.lines().filter(|line| line.starts_with("/// §"));
    let numbers = doc_lines.filter_map(|line| line.split_once(", ")?.1.split_once(':')?.0.parse::<u32>().ok());
    assert_eq!(numbers.collect::<BTreeSet<_>>(), (1..=26).collect());
}

/// The document does not list the stories, so each of them has to say which rule it shows.
#[test]
fn every_story_begins_with_a_comment() {
    let files =
        std::fs::read_dir(package_directory().join("tests/stories")).expect("the stories are part of the package");
    for path in files.map(|file| file.expect("a readable folder").path()) {
        let is_story = path.extension().is_some_and(|extension| extension == "story");
        let text = std::fs::read_to_string(&path).expect("a text");
        assert!(!is_story || text.starts_with("# "), "{} does not say what it shows", path.display());
    }
}
