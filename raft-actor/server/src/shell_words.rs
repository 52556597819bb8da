//! Quotes the values in the commands that messages advise, so that a shell gives them back unchanged.

use std::ffi::OsStr;
use std::path::Path;

use raft_actor::internal::log::needs_escape;

/// The parser would take `-a` for an option, and `~` for the home directory, even in quotes.
pub fn quote_path(path: &Path) -> String {
    let is_ambiguous = path.to_string_lossy().starts_with(['-', '~']);
    if is_ambiguous { quote(Path::new(".").join(path)) } else { quote(path) }
}

/// Quotes a word for a shell, if it needs that. `shlex` would leave control characters as they are, so a word that cannot be printed
/// gets the form `$'a\tb'` of POSIX.1-2024.
pub fn quote(word: impl AsRef<OsStr>) -> String {
    let word = word.as_ref();
    match word.to_str() {
        Some(text) if !text.contains(needs_escape) => shlex::try_quote(text).expect("it has no NUL").into_owned(),
        Some(_) | None => format!("$'{}'", word.as_encoded_bytes().escape_ascii()),
    }
}
