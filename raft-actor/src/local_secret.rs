//! The secret by which the nodes and tools of one user on one machine know each other, without any option.
//!
//! It is a directory with two random tokens that only this user can read. A visitor who comes through a proxy, and a page in the
//! user's browser, can reach a loopback port, but not these files.

use std::fs::DirBuilder;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use subtle::ConstantTimeEq;
use tempfile::NamedTempFile;

use crate::text_files::read_text_file;

/// Minimum length of a token, so that a file that was emptied or cut off admits no guess.
const TOKEN_BYTES_MIN: usize = 32;

/// The directory of the tokens. They are read for each request, so deleting a file revokes its token.
#[derive(Debug, Clone)]
pub struct LocalSecret {
    directory: PathBuf,
}

/// What the holder of one of the two tokens may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalRights {
    /// Read the status, the metrics and the events.
    Read,
    /// Do everything.
    Administer,
}

/// Why the local secret cannot be kept.
#[derive(Debug, thiserror::Error)]
pub enum LocalSecretError {
    /// No directory is known.
    #[error(
        "cannot keep the local secret, because this user has no home directory; set XDG_CONFIG_HOME to a private directory"
    )]
    NoHome,
    /// A file cannot be created or read.
    #[error(
        "cannot keep the local secret in {path}: {source}; let this user read that file, or set XDG_CONFIG_HOME to a private directory that this user can write"
    )]
    Io {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A file is no secret any more.
    #[error(
        "the local secret in {path} is damaged, or open to all users of this machine; delete that file to get a new one"
    )]
    Spoilt {
        /// The file.
        path: PathBuf,
    },
}

impl LocalSecret {
    /// Finds this user's secret, and creates it if there is none.
    ///
    /// # Errors
    /// If it cannot be created or read, or is not private.
    pub fn open() -> Result<Self, LocalSecretError> {
        let chosen = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
        let configuration = chosen.or_else(|| Some(std::env::home_dir()?.join(".config")));
        Self::open_in(configuration.ok_or(LocalSecretError::NoHome)?.join("raft-actor"))
    }

    /// Like [`open`](Self::open), in this directory.
    ///
    /// # Errors
    /// Those of `open`.
    pub fn open_in(directory: PathBuf) -> Result<Self, LocalSecretError> {
        let secret = Self { directory };
        secret.token(LocalRights::Administer)?;
        secret.token(LocalRights::Read)?;
        Ok(secret)
    }

    /// Returns the directory of the files.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the file of a token.
    pub fn path(&self, rights: LocalRights) -> PathBuf {
        self.directory.join(match rights {
            LocalRights::Read => "read.token",
            LocalRights::Administer => "administer.token",
        })
    }

    /// Returns a token, and creates it if there is none.
    ///
    /// # Errors
    /// Those of [`open`](Self::open).
    pub fn token(&self, rights: LocalRights) -> Result<String, LocalSecretError> {
        let path = self.path(rights);
        let read = || {
            if !path.try_exists()? {
                self.create(&path)?;
            }
            Ok::<_, io::Error>((read_text_file(&path)?, is_open_to_all(&path)?))
        };
        match read() {
            Ok((text, false)) if text.trim().len() >= TOKEN_BYTES_MIN => Ok(text.trim().to_owned()),
            Ok(_) => Err(LocalSecretError::Spoilt { path }),
            Err(source) => Err(LocalSecretError::Io { path, source }),
        }
    }

    /// Returns what the sender of a token may do, if it is one of the two.
    ///
    /// # Errors
    /// Those of [`open`](Self::open), unless the token is that of the other file.
    pub fn rights_of(&self, token: &str) -> Result<Option<LocalRights>, LocalSecretError> {
        let mut outcome = Ok(None);
        for rights in [LocalRights::Read, LocalRights::Administer] {
            match self.token(rights) {
                Ok(known) if is_same_token(token, &known) => return Ok(Some(rights)),
                Ok(_) => {}
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }

    /// Returns the sentence that tells a refused client where the secret is.
    pub fn advice(&self) -> String {
        format!(
            "raftctl finds the local secret by itself, if the node's user runs it on this machine. Other clients send the header \
             Authorization: Bearer TOKEN, with the token in {}, or with that in {} for the status and the metrics",
            self.path(LocalRights::Administer).display(),
            self.path(LocalRights::Read).display()
        )
    }

    /// Several nodes may start at once, so the file appears whole, and the first one wins.
    fn create(&self, path: &Path) -> io::Result<()> {
        let mut directory = DirBuilder::new();
        #[cfg(unix)]
        std::os::unix::fs::DirBuilderExt::mode(&mut directory, 0o700);
        directory.recursive(true).create(&self.directory)?;
        // Only its owner can read a temporary file.
        let mut file = NamedTempFile::new_in(&self.directory)?;
        writeln!(file, "{}", new_token())?;
        file.as_file().sync_all()?;
        match file.persist_noclobber(path) {
            Err(failure) if failure.error.kind() != ErrorKind::AlreadyExists => Err(failure.error),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

/// Returns a token that cannot be guessed.
#[allow(clippy::disallowed_methods, reason = "a token must not follow from a seed")]
pub fn new_token() -> String {
    hex::encode(rand::random::<[u8; 32]>())
}

/// Compares two tokens in a time that does not reveal where they differ. An empty token equals none.
pub fn is_same_token(sent: &str, known: &str) -> bool {
    !known.is_empty() && bool::from(sent.as_bytes().ct_eq(known.as_bytes()))
}

/// Returns the token in a header of the form `Bearer TOKEN`. That of any other header is empty, so that the request is refused.
pub fn token_in(header: &[u8]) -> &str {
    let (scheme, token) = str::from_utf8(header).ok().and_then(|text| text.split_once(' ')).unwrap_or_default();
    if scheme.eq_ignore_ascii_case("bearer") { token.trim() } else { "" }
}

/// Returns whether all users of this machine may read or write a file.
///
/// # Errors
/// If the file cannot be found.
#[cfg(unix)]
pub fn is_open_to_all(path: &Path) -> io::Result<bool> {
    use std::os::unix::fs::PermissionsExt;

    Ok(path.metadata()?.permissions().mode() & 0o006 != 0)
}

/// Other systems keep a user's directory private.
#[cfg(not(unix))]
pub fn is_open_to_all(_: &Path) -> io::Result<bool> {
    Ok(false)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn nodes_that_start_together_get_one_secret() {
        let home = tempfile::tempdir().expect("a directory");
        let token = || LocalSecret::open_in(home.path().join("a/b")).unwrap().token(LocalRights::Administer).unwrap();
        let tokens =
            std::thread::scope(|scope| [(); 8].map(|()| scope.spawn(token)).map(|thread| thread.join().unwrap()));
        assert!(tokens.iter().all(|token| *token == tokens[0] && token.len() == 64));
    }

    #[test]
    fn each_token_has_its_rights_until_its_file_is_deleted() {
        let home = tempfile::tempdir().expect("a directory");
        let secret = LocalSecret::open_in(home.path().to_owned()).unwrap();
        let [reader, owner] = [LocalRights::Read, LocalRights::Administer].map(|rights| secret.token(rights).unwrap());
        let rights = |token: &str| secret.rights_of(token).unwrap();
        assert_eq!([rights(&reader), rights(&owner)], [Some(LocalRights::Read), Some(LocalRights::Administer)]);
        assert_eq!([rights(""), rights(&owner[..63])], [None, None]);
        fs::remove_file(secret.path(LocalRights::Administer)).unwrap();
        assert_eq!(rights(&owner), None);

        fs::write(secret.path(LocalRights::Administer), "").unwrap();
        assert!(matches!(secret.rights_of(""), Err(LocalSecretError::Spoilt { .. })));
        assert_eq!(rights(&reader), Some(LocalRights::Read));
    }

    #[cfg(unix)]
    #[test]
    fn secret_is_private() {
        use std::os::unix::fs::PermissionsExt;

        let home = tempfile::tempdir().expect("a directory");
        let secret = LocalSecret::open_in(home.path().join("new")).unwrap();
        let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
        assert_eq!([mode(secret.directory()), mode(&secret.path(LocalRights::Read))], [0o700, 0o600]);
        fs::set_permissions(secret.path(LocalRights::Read), PermissionsExt::from_mode(0o644)).unwrap();
        assert!(matches!(secret.token(LocalRights::Read), Err(LocalSecretError::Spoilt { .. })));
    }

    #[test]
    fn token_may_be_saved_with_a_byte_order_mark() {
        let home = tempfile::tempdir().expect("a directory");
        let secret = LocalSecret::open_in(home.path().to_owned()).unwrap();
        let token = new_token();
        fs::write(secret.path(LocalRights::Read), format!("\u{feff}{token}\r\n")).unwrap();
        assert_eq!(secret.rights_of(&token).unwrap(), Some(LocalRights::Read));
    }
}
