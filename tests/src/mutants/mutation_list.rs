//! The list of mutations.
//!
//! ```text
//! == name_of_the_mutation
//! What it breaks, with the section of the paper.
//! flags --nodes 5
//! scope two_terms
//! @@ path/of/the/file.rs
//! -        the lines as they are
//! +        the lines as they become
//! ```
//!
//! Text before the first `==` is for readers. `flags` contains arguments for `raft-sim`, and `scope` names the scope in
//! which `raft-verify` finds the mutation. Both are optional. There may be several `@@`.
//! White space around lines is ignored when they are compared.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::{fs, io};

/// The directory of the lists in the workspace.
const LISTS: &str = "tests/mutations";
/// Name of the file that contains no mutations, but code changes that are combined with each mutation.
const SECOND_OPINION: &str = "second_opinion.txt";

/// A deliberate bug: a change to the code that breaks one rule.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Mutation {
    /// The name of the mutation.
    pub name: String,
    /// The rule that the mutation breaks, in a sentence.
    pub breaks: String,
    /// Additional arguments for `raft-sim`.
    pub flags: Vec<String>,
    /// The scope in which `raft-verify` finds the mutation.
    pub scope: Option<String>,
    /// The changes to the code.
    pub replacements: Vec<Replacement>,
}

/// A replacement of some lines in a file.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Replacement {
    /// The path of the file, relative to the workspace.
    pub file: String,
    /// The lines of source code to replace.
    pub original: Vec<String>,
    /// The lines of source code that replace the original ones.
    pub mutated: Vec<String>,
}

/// Why a list of mutations cannot be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ListError {
    /// A file with mutations, or their directory, cannot be read.
    #[error("cannot read {path}: {source}")]
    Unreadable {
        /// Path of the file or directory that cannot be read.
        path: String,
        /// The error that the operating system reported.
        source: io::Error,
    },
    /// A list of mutations has a line that is not allowed at that position.
    #[error("{path}, line {line}: {what}")]
    Malformed {
        /// Path of the malformed list of mutations.
        path: String,
        /// The line number, from 1.
        line: usize,
        /// What is wrong with the line.
        what: &'static str,
    },
}

/// Why a mutation does not apply any more. The code has changed, and the mutation must be adapted.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StaleMutation {
    /// The source file that the mutation changes cannot be read.
    #[error("cannot read {file}: {source}")]
    Unreadable {
        /// Path of the source file that cannot be read.
        file: String,
        /// The error from reading the source file.
        source: io::Error,
    },
    /// The lines that the mutation replaces are missing in the source file, or occur more than once.
    #[error("{file} has these lines {found} times, and must have them once:\n{original}")]
    NotOnce {
        /// Path of the source file that the mutation changes.
        file: String,
        /// The lines that the mutation should replace.
        original: String,
        /// How often the lines occur in the file.
        found: usize,
    },
}

/// Returns all mutations in the order of the lists.
///
/// # Errors
/// If a list of mutations cannot be read.
pub fn mutations(workspace: &Path) -> Result<Vec<Mutation>, ListError> {
    let directory = workspace.join(LISTS);
    let unreadable = |source| ListError::Unreadable { path: LISTS.to_owned(), source };
    let mut names = Vec::new();
    for entry in fs::read_dir(&directory).map_err(unreadable)? {
        names.push(entry.map_err(unreadable)?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| name.ends_with(".txt") && name != SECOND_OPINION);
    names.sort();
    let mut all = Vec::new();
    for name in names {
        all.extend(read_mutation_file(&directory, &name)?);
    }
    Ok(all)
}

/// Returns the changes that are combined with each mutation. They switch off the checks that members run on themselves,
/// so that the simulation has to find the failure.
///
/// # Errors
/// If the file with these changes cannot be read.
pub fn disabled_self_checks(workspace: &Path) -> Result<Vec<Mutation>, ListError> {
    read_mutation_file(&workspace.join(LISTS), SECOND_OPINION)
}

fn read_mutation_file(directory: &Path, name: &str) -> Result<Vec<Mutation>, ListError> {
    let path = format!("{LISTS}/{name}");
    match fs::read_to_string(directory.join(name)) {
        Ok(text) => parse(&path, &text),
        Err(source) => Err(ListError::Unreadable { path, source }),
    }
}

/// Parses the mutations of one list. `path` is used in errors.
///
/// # Errors
/// If the list has a line that is not allowed at that position.
pub fn parse(path: &str, text: &str) -> Result<Vec<Mutation>, ListError> {
    let mut all: Vec<Mutation> = Vec::new();
    for (number, line) in text.lines().enumerate() {
        let wrong = |what| ListError::Malformed { path: path.to_owned(), line: number + 1, what };
        if let Some(name) = line.strip_prefix("== ") {
            all.push(Mutation { name: name.trim().to_owned(), ..Mutation::default() });
            continue;
        }
        // Text before the first mutation is for readers.
        let Some(mutation) = all.last_mut() else { continue };
        if let Some(file) = line.strip_prefix("@@ ") {
            let file = file.trim().to_owned();
            mutation.replacements.push(Replacement { file, ..Replacement::default() });
        } else if let Some(flags) = line.strip_prefix("flags ") {
            mutation.flags.extend(flags.split_whitespace().map(str::to_owned));
        } else if let Some(scope) = line.strip_prefix("scope ") {
            mutation.scope = Some(scope.trim().to_owned());
        } else if let Some(original) = line.strip_prefix('-') {
            let replacement = mutation.replacements.last_mut().ok_or_else(|| wrong("no @@ names its file"))?;
            if !replacement.mutated.is_empty() {
                return Err(wrong("a - after a +: begin another @@"));
            }
            replacement.original.push(original.to_owned());
        } else if let Some(mutated) = line.strip_prefix('+') {
            let replacement = mutation.replacements.last_mut().ok_or_else(|| wrong("no @@ names its file"))?;
            replacement.mutated.push(mutated.to_owned());
        } else if !line.trim().is_empty() {
            if !mutation.replacements.is_empty() {
                return Err(wrong("a line is removed with -, added with +, or begins with ==, @@, flags or scope"));
            }
            let separator = if mutation.breaks.is_empty() { "" } else { " " };
            mutation.breaks.push_str(separator);
            mutation.breaks.push_str(line.trim());
        }
    }
    Ok(all)
}

impl Replacement {
    /// Returns the text with these lines replaced.
    ///
    /// # Errors
    /// If the lines to replace do not occur exactly once in `text`.
    pub fn apply(&self, text: &str) -> Result<String, StaleMutation> {
        let lines: Vec<&str> = text.lines().collect();
        let place = self.place(&lines)?;
        let mutated = self.mutated.iter().map(String::as_str);
        let changed: Vec<&str> =
            lines[..place.start].iter().copied().chain(mutated).chain(lines[place.end..].iter().copied()).collect();
        Ok(changed.join("\n") + "\n")
    }

    /// Returns the lines to replace.
    pub(super) fn place(&self, lines: &[&str]) -> Result<Range<usize>, StaleMutation> {
        let count = self.original.len();
        let is_here = |at: &usize| {
            let here = lines[*at..].iter().take(count);
            count > 0 && here.map(|line| line.trim()).eq(self.original.iter().map(|line| line.trim()))
        };
        let places: Vec<usize> = (0..lines.len()).filter(is_here).collect();
        let [place] = places[..] else {
            let file = self.file.clone();
            let original = self.original.join("\n");
            return Err(StaleMutation::NotOnce { file, original, found: places.len() });
        };
        Ok(place..place + count)
    }
}

impl Mutation {
    /// Applies this mutation: adds the new texts of the files that it changes to `changed`, which may already contain
    /// changes of other mutations. `read` returns the original text of a file.
    ///
    /// # Errors
    /// If the mutation does not apply any more.
    pub fn apply(
        &self,
        read: impl Fn(&str) -> io::Result<String>,
        changed: &mut BTreeMap<String, String>,
    ) -> Result<(), StaleMutation> {
        for replacement in &self.replacements {
            let file = &replacement.file;
            let text = match changed.get(file) {
                Some(text) => text.clone(),
                None => read(file).map_err(|source| StaleMutation::Unreadable { file: file.clone(), source })?,
            };
            changed.insert(file.clone(), replacement.apply(&text)?);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str = "\
What this list is about.

== adds_instead
It adds.
And that is wrong.
flags --nodes 5
@@ src/lib.rs
-    a - b
-}
+    a + b
+}
";

    #[test]
    fn mutation_parses_name_text_flags_and_replacements() {
        let list = parse("list", LIST).expect("it is well formed");
        let [mutation] = &list[..] else { panic!("{list:?}") };
        assert_eq!(mutation.name, "adds_instead");
        assert_eq!(mutation.breaks, "It adds. And that is wrong.");
        assert_eq!(mutation.flags, ["--nodes", "5"]);
        assert_eq!(mutation.replacements[0].original, ["    a - b", "}"]);
        assert_eq!(mutation.replacements[0].mutated, ["    a + b", "}"]);
    }

    #[test]
    fn unique_lines_are_replaced_ignoring_indentation() {
        let list = parse("list", LIST).expect("it is well formed");
        let replacement = &list[0].replacements[0];
        let once = "fn f() {\n        a - b\n    }\nfn g() {}\n";
        assert_eq!(replacement.apply(once).expect("once"), "fn f() {\n    a + b\n}\nfn g() {}\n");
        for text in ["fn f() {}\n", &format!("{once}{once}")] {
            assert!(matches!(replacement.apply(text), Err(StaleMutation::NotOnce { .. })), "{text}");
        }
    }

    #[test]
    fn misplaced_line_is_refused_with_its_number() {
        for (list, line) in [("== a\n- b\n", 2), ("== a\n@@ f\n- b\n+ c\n- d\n", 5), ("== a\n@@ f\nwords\n", 3)] {
            let error = parse("list", list).expect_err(list).to_string();
            assert!(error.contains(&format!("line {line}")), "{error}");
        }
    }
}
