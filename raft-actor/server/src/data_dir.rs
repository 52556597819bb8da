//! The files that a service keeps in its data directory, beside those of the library.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::path::Path;

use crate::failure::Failure;

const HAS_PORT: &str = "app";
const HAS_ENTITIES: &str = "entities";
const EMBEDDED_AT: &str = "embedded:";

/// The file that has the [`ProgramRecord`].
pub const PROGRAM_FILE: &str = "program";
/// The directory for the database of a state machine on disk.
pub const STATE_DIRECTORY: &str = "state";
/// The file in a new data directory with a backup of entities, which the first start restores.
pub const PENDING_RESTORE_FILE: &str = "restore.backup";

/// Creates a directory for its owner alone, unless it exists. Those above it get the usual permissions.
pub fn create_directory(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)
}

/// Which program a data directory or a backup belongs to.
///
/// The record is a text. Its first line is the name of the program, and each further line names a property. Unknown ones are ignored.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProgramRecord {
    /// `None` if it is unknown.
    pub name: Option<String>,
    /// Whether its command `node` needs `--app`.
    pub has_port: bool,
    /// Whether it runs entities, and not one state machine.
    pub has_entities: bool,
}

impl ProgramRecord {
    /// Reads the text of a record.
    pub fn parse(text: &str) -> Self {
        // A crash can leave zeros in a new file.
        let mut lines = text.trim_matches('\0').lines().map(str::trim);
        let name = lines.next().filter(|name| !name.is_empty()).map(str::to_owned);
        let has = |property| lines.clone().any(|line| line == property);
        Self { name, has_port: has(HAS_PORT), has_entities: has(HAS_ENTITIES) }
    }

    /// Returns the scope of the routes for operators, if this text is the record of an [embedded](crate::Server::embed) node. Such a
    /// program takes its options without the command `node`.
    pub fn embedded_scope(text: &str) -> Option<&str> {
        text.lines().skip(1).find_map(|line| line.trim().strip_prefix(EMBEDDED_AT))
    }

    pub(crate) fn text(&self, embedded_at: Option<&str>) -> String {
        let scope = embedded_at.map(|scope| format!("{EMBEDDED_AT}{scope}"));
        let name = self.name.as_deref().unwrap_or_default();
        let lines = [Some(name), self.has_port.then_some(HAS_PORT), self.has_entities.then_some(HAS_ENTITIES)];
        lines.into_iter().flatten().chain(scope.as_deref()).collect::<Vec<_>>().join("\n")
    }

    /// Returns the record of a data directory. It is the default if there is none.
    pub fn read(data_dir: &Path) -> Self {
        Self::parse(&crate::input::read_text_file(&data_dir.join(PROGRAM_FILE)).unwrap_or_default())
    }

    /// Stores the record in a data directory, unless that has it already.
    pub fn write(&self, data_dir: &Path) -> io::Result<()> {
        if Self::read(data_dir) == *self {
            return Ok(());
        }
        write_record(&self.text(None), data_dir)
    }

    /// Refuses the data directory of another program, because this one would add commands that the other cannot apply.
    pub(crate) fn check_owns(&self, data_dir: &Path) -> Result<(), Failure> {
        let found = Self::read(data_dir);
        let owner = match &found.name {
            Some(name) if found.name != self.name => format!("the program {name}"),
            _ if found == Self::default() || found.has_entities == self.has_entities => return Ok(()),
            _ if found.has_entities => "a program with entities".to_owned(),
            _ => "a program without entities".to_owned(),
        };
        Err(Failure::OtherProgram { path: data_dir.to_owned(), owner, record: data_dir.join(PROGRAM_FILE) })
    }
}

/// Stores the text of a [`ProgramRecord`], unless the directory has it already.
pub(crate) fn write_record(text: &str, data_dir: &Path) -> io::Result<()> {
    let path = data_dir.join(PROGRAM_FILE);
    if crate::input::read_text_file(&path).is_ok_and(|stored| stored.trim_end() == text) {
        return Ok(());
    }
    let mut options = File::options();
    let next = path.with_extension("tmp");
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    // There is such a file only after a crash.
    let _ = fs::remove_file(&next);
    writeln!(options.write(true).create_new(true).open(&next)?, "{text}")?;
    fs::rename(next, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_fits_only_the_same_name_and_kind() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        for (stored, starting, fits) in [
            ("", "bank\nentities", true),
            ("\0\0\0", "shop", true),
            ("shop\r\nlater\r\n", "shop\napp", true),
            ("\nentities", "bank\nentities", true),
            ("\nentities", "shop", false),
            ("shop", "shop\nentities", false),
            ("shop", "raft-kv", false),
        ] {
            ProgramRecord::parse(stored).write(dir.path()).expect("a temporary directory");
            assert_eq!(ProgramRecord::parse(starting).check_owns(dir.path()).is_ok(), fits, "{stored:?} {starting:?}");
        }
    }
}
