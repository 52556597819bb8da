//! No code decides by the words of a message, so each message can be reworded.

use crate::source::sources;
use crate::{CRATES, assert_none};

const SEARCHES: &str = "contains starts_with ends_with find rfind matches replace replacen split split_once rsplit_once \
    strip_prefix strip_suffix trim_start_matches trim_end_matches";
/// How the code calls the text of an error.
const MESSAGES: [&str; 7] = ["error", "message", "reason", "detail", "advice", "why", "to_string()"];

/// The searches that have no value to look at, as the end of a path and the beginning of the argument.
const ALLOWED: [(&str, &str); 13] = [
    // A released decoder of commands returns only text. The words come from serde itself.
    ("state_machine/api/variants.rs", "before_name"),
    // Serde names a repeated field only in its text. The words come from serde itself.
    ("encoding/unwritten/probes.rs", "before"),
    // These only avoid a repetition, whatever the words are.
    ("encoding/tokens.rs", "\"field `\""),
    ("sqlite/src/readers.rs", "&reason"),
    // clap puts this before each message, and names options only in its text.
    ("server/src/embedded.rs", "\"error: \""),
    ("config/value_origins.rs", "&format!(\"--{name}\")"),
    // The bundled SQLite has one code for all these errors.
    ("sqlite/src/catalog.rs", "\"non-deterministic\""),
    ("sqlite/src/connection.rs", "\"not authorized\""),
    ("sqlite/src/damage.rs", "\"PRIMARY KEY order\""),
    ("sqlite/src/errors.rs", "words"),
    ("sqlite/src/readers.rs", "words"),
    ("sqlite/src/schema_changes.rs", "words"),
    ("sqlite/src/writer.rs", "\"malformed database schema\""),
];

/// Returns the arguments of the calls that search a message for more than a character, or any text for several words.
fn searches(code: &str) -> Vec<&str> {
    let mut found = Vec::new();
    for call in SEARCHES.split_whitespace().map(|name| format!(".{name}(")) {
        for (at, _) in code.match_indices(&call) {
            let receiver = code[..at].trim_end();
            let argument = code[at + call.len()..].trim_start();
            let literal = argument.strip_prefix('"').and_then(|rest| rest.split('"').next()).unwrap_or_default();
            let is_phrase = literal.trim().contains(' ') && literal.split(' ').any(is_word);
            let is_character = argument.trim_start_matches('[').starts_with(['\'', '|']);
            if is_phrase || (!is_character && MESSAGES.iter().any(|name| receiver.ends_with(name))) {
                found.extend(argument.lines().next());
            }
        }
    }
    found
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|letter| letter.is_ascii_lowercase())
}

#[test]
fn product_searches_no_message() {
    let mut found = Vec::new();
    let folders = CRATES.into_iter().filter(|folder| !["tests", "raft-actor/ctl/src"].contains(folder));
    for file in folders.flat_map(sources).filter(|file| !file.is_test()) {
        let code: String = file.product_code().flat_map(|(_, line)| [line, "\n"]).collect();
        for argument in searches(&code) {
            if !ALLOWED.iter().any(|(path, begin)| file.path.ends_with(path) && argument.starts_with(begin)) {
                found.push(format!("{}: {argument}", file.path));
            }
        }
    }
    assert_none(found, "let the error carry a value, such as a variant or a `Remedy`");
}

#[test]
fn scanner_tells_messages_from_syntax() {
    for code in ["text.contains(\"unknown variant\")", "it.to_string()\n.replace(WORDS, new)", "message.find(\"a\")"] {
        assert_eq!(searches(code).len(), 1, "{code}");
    }
    assert!(searches("url.contains(\"://\"); why.replace('\\n', \" \"); pem.contains(\"PRIVATE KEY\")").is_empty());
}
