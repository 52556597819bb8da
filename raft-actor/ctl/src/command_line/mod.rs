//! Builds the commands that `raftctl` prints, so that a shell and the parser get back exactly the values that went in.

#[cfg(all(test, unix))]
mod tests;

use std::fmt::{self, Display};
use std::path::Path;

use raft_actor_server::internal::{quote, quote_path};

/// A command for a shell, or some of its options. It prints as one line.
#[derive(Debug, Clone, Default)]
#[must_use]
pub(super) struct CommandLine {
    /// Each is quoted already.
    words: Vec<String>,
    /// An operand that looks like an option, and so has to come last, behind `--`.
    last_operand: Option<String>,
}

impl CommandLine {
    /// Begins a command of `raftctl` with fixed words, such as `jobs resume`.
    pub(super) fn raftctl(words: &'static str) -> Self {
        Self::program("raftctl").fixed(words)
    }

    /// Returns the command that adds a node through the member at `url`.
    pub(super) fn add_through(url: &str, id: impl Display, address: &str) -> Self {
        Self::program("raftctl").option("--node", url).fixed("add").peers([(id, address)])
    }

    pub(super) fn program(name: &str) -> Self {
        Self::default().word(quote(name))
    }

    /// Adds words that need no quotes, such as `--yes`. There may be none.
    pub(super) fn fixed(self, words: &'static str) -> Self {
        words.split_whitespace().fold(self, |line, word| line.word(word.to_owned()))
    }

    /// Adds the command's only operand.
    pub(super) fn operand(self, value: impl Display) -> Self {
        let value = value.to_string();
        if value.starts_with('-') { Self { last_operand: Some(quote(value)), ..self } } else { self.word(quote(value)) }
    }

    /// Adds an option with its value. `name` includes the hyphens.
    pub(super) fn option(self, name: &'static str, value: impl Display) -> Self {
        let value = value.to_string();
        let separator = if value.starts_with('-') { '=' } else { ' ' };
        self.word(format!("{name}{separator}{}", quote(value)))
    }

    /// Adds an option if it has a value.
    pub(super) fn optional(self, name: &'static str, value: Option<impl Display>) -> Self {
        value.into_iter().fold(self, |line, value| line.option(name, value))
    }

    /// Adds an option that takes several numbers, unless there are none.
    pub(super) fn numbers(self, name: &'static str, numbers: &[u64]) -> Self {
        self.list(name, Vec::from_iter(numbers.iter().map(u64::to_string)))
    }

    pub(super) fn path(self, name: &'static str, path: impl AsRef<Path>) -> Self {
        self.paths(name, [path])
    }

    /// Adds an option that takes paths, unless there are none.
    pub(super) fn paths(self, name: &'static str, paths: impl IntoIterator<Item: AsRef<Path>>) -> Self {
        self.list(name, Vec::from_iter(paths.into_iter().map(|path| quote_path(path.as_ref()))))
    }

    /// Adds `ID=HOST:PORT` for each node, with commas between them.
    pub(super) fn peers<'a>(self, peers: impl IntoIterator<Item = (impl Display, &'a str)>) -> Self {
        let peers = Vec::from_iter(peers.into_iter().map(|(id, address)| format!("{id}={}", quote(address))));
        self.word(peers.join(","))
    }

    /// Adds the options of another line.
    pub(super) fn options_of(self, other: &Self) -> Self {
        other.words.iter().cloned().fold(self, Self::word)
    }

    fn list(self, name: &'static str, words: Vec<String>) -> Self {
        if words.is_empty() { self } else { words.into_iter().fold(self.fixed(name), Self::word) }
    }

    fn word(mut self, word: String) -> Self {
        self.words.push(word);
        self
    }
}

impl Display for CommandLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.words.join(" "))?;
        self.last_operand.iter().try_for_each(|operand| write!(f, " -- {operand}"))
    }
}
