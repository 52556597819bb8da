//! Removes an unfinished file when the program is asked to end, for example with Ctrl-C.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

/// A file that is removed if the program is interrupted while this value exists.
pub(super) struct UnfinishedFile(Arc<Mutex<Option<PathBuf>>>);

impl UnfinishedFile {
    /// Calls `create`, which creates the file at `path`. An interruption meanwhile waits for it.
    pub(super) fn create<T, E>(path: PathBuf, create: impl FnOnce() -> Result<T, E>) -> Result<(T, Self), E> {
        let unfinished = Self(Arc::default());
        let mut place = unfinished.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Without a handler, an interruption only leaves the file behind. That is no reason to fail.
        #[cfg(unix)]
        let _ = remove_at_signal(Arc::clone(&unfinished.0));
        let created = create()?;
        *place = Some(path);
        drop(place);
        Ok((created, unfinished))
    }
}

impl Drop for UnfinishedFile {
    fn drop(&mut self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

/// Starts a thread that waits for SIGINT or SIGTERM, removes the file, and ends the process as a shell would report it.
#[cfg(unix)]
fn remove_at_signal(file: Arc<Mutex<Option<PathBuf>>>) -> std::io::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};

    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let (mut interrupt, mut terminate) = {
        let _entered = runtime.enter();
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?)
    };
    std::thread::spawn(move || {
        let kind = runtime.block_on(async {
            tokio::select! {
                _ = interrupt.recv() => SignalKind::interrupt(),
                _ = terminate.recv() => SignalKind::terminate(),
            }
        });
        if let Some(path) = file.lock().unwrap_or_else(PoisonError::into_inner).take() {
            // The file is gone already if it has just got its final name.
            let _ = std::fs::remove_file(path);
        }
        std::process::exit(128 + kind.as_raw_value());
    });
    Ok(())
}
