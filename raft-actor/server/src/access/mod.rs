//! Access control for the HTTP interface of a node. `--tokens` names the file that lists the clients and their roles.
//!
//! The module `list` parses the token file, and finds the holder of a token. This module keeps the access list up to
//! date while the node runs. The module `access_rules` adds the other credentials, and `http` says which role a request needs.

use std::convert::Infallible;
use std::io;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;

use crate::input::{read_text_file, read_text_file_lossy};

mod list;

pub(crate) use list::CredentialHolder;
pub use list::{AccessList, AccessListError};
pub use raft_transport::Role;

/// How often the token file is read. A token that was removed from it works for at most this time.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// Maximum number of revoked holders that one reload names, so that it does not push other lines out of the log.
const LOGGED_NAMES_MAX: usize = 100;

/// Why the token file or the local secret cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AccessError {
    /// The token file cannot be read.
    #[error("cannot read {path} (--tokens): {source}{}", super::advice::owner_advice(source).unwrap_or_default())]
    Unreadable {
        /// Path of the token file that cannot be read.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A line of the token file is not valid.
    #[error("{path} (--tokens), {source}")]
    Invalid {
        /// Path of the token file with the invalid line.
        path: PathBuf,
        /// The number of the invalid line, and why it is not valid.
        source: AccessListError,
    },
    /// The secret that protects the routes for operators by default cannot be created or read.
    #[error(
        "{reason}. Or protect the routes for operators with --secret or --tokens; docs/operate/SECURITY.md says more"
    )]
    #[non_exhaustive]
    LocalSecret {
        /// The cause, and what to do.
        reason: String,
    },
    /// The token file has no entry.
    #[error(
        "{path} (--tokens) names nobody, so no request would be allowed; add a line with \
         raftctl token administer NAME --tokens {}",
        crate::shell_words::quote_path(path)
    )]
    Empty {
        /// Path of the token file that has no entry.
        path: PathBuf,
    },
}

/// A node's current access list, and the token file that it is read from.
#[derive(Debug)]
pub(crate) struct ReloadableAccessList {
    path: PathBuf,
    /// The list in force. Requests wait only while a complete list takes its place. Long answers are notified of that.
    list: AssertUnwindSafe<watch::Sender<Arc<AccessList>>>,
    /// Locked during a reload, so that reloads happen one after the other. No request needs it.
    last_read: Mutex<LastRead>,
}

#[derive(Debug)]
struct LastRead {
    /// The content of the token file, to notice when it changes.
    text: String,
    /// The last warning, so that it is not repeated every few seconds.
    warning: Option<String>,
}

impl ReloadableAccessList {
    /// Reads the access list from the token file at `path`.
    ///
    /// # Errors
    /// If the token file cannot be read, has an invalid line, or has no entry.
    pub(crate) fn open(path: &Path) -> Result<Self, AccessError> {
        let text = read_text_file(path).map_err(|source| unreadable(path, source))?;
        let list = Arc::new(parse_access_list(path, &text)?);
        if list.is_empty() {
            return Err(AccessError::Empty { path: path.to_owned() });
        }
        let last_read = Mutex::new(LastRead { text, warning: None });
        Ok(Self { path: path.to_owned(), list: AssertUnwindSafe(watch::Sender::new(list)), last_read })
    }

    /// Returns the current access list.
    pub(crate) fn list(&self) -> Arc<AccessList> {
        Arc::clone(&self.list.borrow())
    }

    /// Returns the role that a certificate with these names has on the Raft port.
    pub(crate) fn role_of_certificate(&self, names: &[String]) -> Option<Role> {
        self.list.borrow().role_on_raft_port(names)
    }

    /// Reads the token file again whenever it changes. Run this as long as the node runs.
    pub(crate) async fn reload_on_change(self: Arc<Self>) -> Infallible {
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            let guard = Arc::clone(&self);
            // Reading can take long, for example from a network drive. If the thread panics, the old list remains.
            let _ = tokio::task::spawn_blocking(move || guard.reload()).await;
        }
    }

    /// Returns a receiver that is notified of each change of the list.
    pub(crate) fn changes(&self) -> watch::Receiver<Arc<AccessList>> {
        self.list.subscribe()
    }

    /// Reads the token file again. If it cannot be used, keeps the old access list and logs a warning.
    pub(super) fn reload(&self) {
        let mut present = self.lock_last_read();
        // A byte that is no UTF-8 must not keep a token alive.
        let read = read_text_file_lossy(&self.path).map_err(|source| unreadable(&self.path, source));
        let path = self.path.display();
        let kept = "The list that was read before stays in force, with all its tokens";
        let warning = match read {
            Err(error) => Some(format!("{error}. {kept}")),
            // An editor may empty the file before it writes the new text.
            Ok(text) if text.trim().is_empty() => {
                Some(format!("{path} (--tokens) is empty; to shut everybody out, leave a comment in it. {kept}"))
            }
            Ok(text) if text == present.text => None,
            Ok(text) => match parse_access_list(&self.path, &text) {
                Ok(list) => {
                    crate::log::info!("{path} has changed, and counts from now on");
                    self.replace(list);
                    present.text = text;
                    None
                }
                // A mistake in another line must not keep a token alive.
                Err(error) => {
                    self.replace(self.list().confirmed_by(&text));
                    present.text.clear();
                    Some(format!(
                        "{error}. Until that is corrected, no token is added, and only those with a valid line stay in force"
                    ))
                }
            },
        };
        if warning != present.warning
            && let Some(warning) = &warning
        {
            crate::log::warn!("{warning}");
        }
        present.warning = warning;
    }

    fn replace(&self, list: AccessList) {
        let list = Arc::new(list.after(&self.list()));
        let before = self.list.send_replace(Arc::clone(&list));
        let mut revoked = before.holders_missing_in(&list);
        for name in revoked.by_ref().take(LOGGED_NAMES_MAX) {
            crate::log::info!("a token or certificate of {name} is revoked, and its streams end");
        }
        if let more @ 1.. = revoked.count() {
            crate::log::info!("{more} more tokens or certificates are revoked");
        }
    }

    fn lock_last_read(&self) -> MutexGuard<'_, LastRead> {
        self.last_read.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn unreadable(path: &Path, source: io::Error) -> AccessError {
    AccessError::Unreadable { path: path.to_owned(), source }
}

fn parse_access_list(path: &Path, text: &str) -> Result<AccessList, AccessError> {
    text.parse().map_err(|source| AccessError::Invalid { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// With a search through the list for each line, this test would take many minutes.
    #[test]
    fn large_list_reloads_and_requests_need_no_lock_of_a_reload() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("tokens");
        let others: String = (0..100_000).map(|number| format!("read sha256:{number:064x} user\n")).collect();
        let ada = AccessList::line(Role::Read, "a", "ada");
        fs::write(&path, format!("{ada}\n{others}")).expect("a temporary directory");
        let guard = ReloadableAccessList::open(&path).expect("a list");
        let reload = guard.lock_last_read();
        let before = guard.list();
        assert!(before.holder_of_token("a").is_some());
        drop(reload);
        fs::write(&path, format!("# {ada}\nwrong\n{others}")).expect("a temporary directory");
        guard.reload();
        assert_eq!(before.holders_missing_in(&guard.list()).collect::<Vec<_>>(), ["ada"]);
    }

    #[test]
    fn access_file_reloads_unless_broken() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("tokens");
        let write = |text: &str| fs::write(&path, text).expect("a temporary directory");
        write("# nobody yet");
        assert!(matches!(ReloadableAccessList::open(&path), Err(AccessError::Empty { .. })));
        write(&AccessList::line(Role::Read, "old", "ada"));
        let guard = ReloadableAccessList::open(&path).expect("a list");
        let works = |token: &str| guard.list().holder_of_token(token).is_some();
        assert!(works("old"));

        write(&format!("read old ada\n{}", AccessList::line(Role::Read, "old", "ada")));
        guard.reload();
        assert!(
            works("old") && guard.lock_last_read().warning.as_ref().is_some_and(|warning| warning.contains("line 1"))
        );
        write("");
        guard.reload();
        assert!(works("old"), "an editor may empty the file before it writes the new text");
        write(&AccessList::line(Role::Read, "new", "ada"));
        guard.reload();
        assert!(works("new") && !works("old") && guard.lock_last_read().warning.is_none());
        fs::remove_file(&path).expect("it is there");
        guard.reload();
        assert!(works("new"));

        let line = AccessList::line(Role::Read, "new", "ada");
        for revoked in
            [format!("# {line}").into_bytes(), format!("#{line}\nread").into(), b"read".into(), b"# M\xfcller".into()]
        {
            write(&format!("\u{feff}{line}"));
            guard.reload();
            assert!(works("new"));
            fs::write(&path, &revoked).expect("a temporary directory");
            guard.reload();
            assert!(!works("new"), "{revoked:?}");
        }
    }
}
