//! Reads the source code of the workspace as text, without comments and tests.

use std::fs;
use std::path::{Path, PathBuf};

/// One file of the workspace.
pub(crate) struct SourceFile {
    /// The path relative to the workspace, with `/` between directories.
    pub(crate) path: String,
    /// The complete text.
    pub(crate) text: String,
}

impl SourceFile {
    /// Returns the lines of product code with their numbers. Comments are removed, and the code ends before the
    /// `#[cfg(test)]` of an inline test module.
    pub(crate) fn product_code(&self) -> impl Iterator<Item = (usize, &str)> {
        let lines: Vec<&str> = self.text.lines().collect();
        let end = (0..lines.len())
            .find(|&at| {
                lines[at].trim() == "#[cfg(test)]"
                    && lines
                        .get(at + 1)
                        .is_some_and(|next| next.trim_start().starts_with("mod ") && next.ends_with('{'))
            })
            .unwrap_or(lines.len());
        lines.into_iter().take(end).enumerate().map(|(at, line)| (at + 1, without_comment(line)))
    }

    /// Returns whether the whole file contains only tests.
    pub(crate) fn is_test(&self) -> bool {
        self.path.split('/').any(|part| part == "tests" || part == "tests.rs" || part.ends_with("_tests.rs"))
    }
}

/// Removes the comment from a line. Two slashes within a string (`"http://"`) do not count.
fn without_comment(line: &str) -> &str {
    let mut in_string = false;
    let mut previous = ' ';
    for (at, c) in line.char_indices() {
        match c {
            '"' if previous != '\\' && previous != '\'' => in_string = !in_string,
            '/' if previous == '/' && !in_string => return &line[..at - 1],
            _ => {}
        }
        previous = c;
    }
    line
}

/// Returns the directory that contains the workspace's `Cargo.toml`.
pub(crate) fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the crate is in the workspace").to_path_buf()
}

/// Returns the text of one file of the workspace.
pub(crate) fn read(path: &str) -> String {
    let full = workspace().join(path);
    fs::read_to_string(&full).unwrap_or_else(|error| panic!("cannot read {}: {error}", full.display()))
}

/// Returns all Rust files in `folder` in a fixed order. It is an error if there are none.
pub(crate) fn sources(folder: &str) -> Vec<SourceFile> {
    files(folder, ".rs")
}

/// Returns all files in `folder` whose names have this ending, in a fixed order. It is an error if there are none.
pub(crate) fn files(folder: &str, ending: &str) -> Vec<SourceFile> {
    let root = workspace();
    let mut found = Vec::new();
    collect_files(&root.join(folder), ending, &mut found);
    found.sort();
    assert!(!found.is_empty(), "no files *{ending} in {folder}: was it moved?");
    let relative =
        |path: &Path| path.strip_prefix(&root).expect("it is in the workspace").to_string_lossy().replace('\\', "/");
    found.iter().map(|path| SourceFile { path: relative(path), text: fs::read_to_string(path).unwrap() }).collect()
}

fn collect_files(folder: &Path, ending: &str, found: &mut Vec<PathBuf>) {
    let Ok(entries) = fs::read_dir(folder) else { return };
    for entry in entries {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if path.is_dir() && name != "target" && !name.starts_with('.') {
            collect_files(&path, ending, found);
        } else if path.is_file() && name.ends_with(ending) {
            found.push(path);
        }
    }
}

/// Returns every place in the product code of `folder` that contains one of `words` as a whole word.
pub(crate) fn find_forbidden_words(folder: &str, words: &[&str]) -> Vec<String> {
    let mut found = Vec::new();
    for source in sources(folder).iter().filter(|source| !source.is_test()) {
        for (number, line) in source.product_code() {
            for word in words.iter().filter(|word| contains_word(word, line)) {
                found.push(format!("{}:{number}: `{word}` in: {}", source.path, line.trim()));
            }
        }
    }
    found
}

/// Returns whether `line` contains `word`, and not only as a part of a longer name.
fn contains_word(word: &str, line: &str) -> bool {
    let is_name = |c: char| c.is_alphanumeric() || c == '_';
    line.match_indices(word).any(|(at, _)| {
        let before = line[..at].chars().next_back();
        let after = line[at + word.len()..].chars().next();
        let starts = !word.starts_with(is_name) || !before.is_some_and(is_name);
        let ends = !word.ends_with(is_name) || !after.is_some_and(is_name);
        starts && ends
    })
}

/// Returns the keys in a `[section]` of a `Cargo.toml`.
pub(crate) fn manifest_keys(path: &str, section: &str) -> Vec<String> {
    let text = read(path);
    let header = format!("[{section}]");
    text.lines()
        .skip_while(|line| line.trim() != header)
        .skip(1)
        .take_while(|line| !line.starts_with('['))
        .filter_map(|line| line.split(['.', '=', ' ']).next())
        .filter(|key| !key.is_empty() && !key.starts_with('#'))
        .map(str::to_owned)
        .collect()
}

#[test]
fn scanner_finds_words_outside_comments_and_tests() {
    let text = "let a = std::fs::read(b); // tokio\nlet tokio_like = \"http://x\"; let c = 1; // std::net\n\
                #[cfg(test)]\nmod tests {\n    use tokio;\n}\n";
    let source = SourceFile { path: "x/src/a.rs".into(), text: text.into() };
    let code: Vec<&str> = source.product_code().map(|(_, line)| line).collect();
    assert_eq!(code.len(), 2);
    assert!(contains_word("std::fs", code[0]) && !contains_word("tokio", code[0]));
    assert!(!contains_word("tokio", code[1]) && contains_word("c", code[1]) && !contains_word("std::net", code[1]));
    assert!(contains_word(".await", "x.await?") && !contains_word(".await", "x.awaited()"));
}
