//! Protects the file into which standard output is redirected.

use std::fs::File;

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

/// Does nothing on this system.
#[cfg(not(unix))]
pub fn restrict_stdout() -> Option<File> {
    None
}
