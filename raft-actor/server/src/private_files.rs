//! Keeps other users of the machine from reading data and secrets.

use std::fs::{DirBuilder, File};
use std::io;
use std::path::Path;

/// Creates a directory for its owner alone, unless it exists. Those above it get the usual permissions.
pub fn create_directory(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)
}

/// If standard output is a plain file, lets only its owner read it, and returns it.
#[cfg(unix)]
pub fn restrict_stdout() -> Option<File> {
    use std::os::fd::AsFd;
    use std::os::unix::fs::PermissionsExt;

    let file = File::from(std::io::stdout().as_fd().try_clone_to_owned().ok()?);
    // A file that has content already is a log, which others may need.
    let found = file.metadata().ok().filter(|found| found.is_file() && found.len() == 0)?;
    // Ignore an error, because the file may belong to another user.
    let _ = file.set_permissions(PermissionsExt::from_mode(found.permissions().mode() & 0o700));
    Some(file)
}

#[cfg(not(unix))]
pub fn restrict_stdout() -> Option<File> {
    None
}
