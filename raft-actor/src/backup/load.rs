//! Reads the state in a backup as the program's own type.

use std::path::Path;

use super::error::{BackupError, io_error};
use super::file::BackupFile;
use crate::state_machine::StateMachine;
use crate::state_machine::guard::survey_snapshot;
use crate::state_machine::old_state::name_fields;
use crate::state_machine::{Sessions, load_any_schema};

/// Returns the state in a backup file. It needs no cluster, runs the state's [migrations](crate::migrations), and changes no file. So a
/// test can prove that the next release loads last night's data.
///
/// ```
/// use raft_actor::backup::{load, save};
/// # use raft_actor::internal::test_counter::Counter;
/// # let place = tempfile::tempdir()?;
/// # let file = place.path().join("monday.backup");
///
/// save(&file, "example", &Counter::default())?;
/// let counter: Counter = load(&file)?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
/// As for [`BackupFile::open`]. [`BackupError::Unloadable`] if the type cannot read the state, would drop stored values, or has a
/// lower [version](StateMachine::version) than the state. A state with a handwritten [`Snapshot`](crate::Snapshot) gets that error too:
/// give [`BackupFile::state`] to its `load`.
pub fn load<S: StateMachine>(path: impl AsRef<Path>) -> Result<S, BackupError> {
    let path = path.as_ref();
    let unloadable = |why| BackupError::Unloadable { path: path.to_owned(), why };
    let backup = BackupFile::open(path)?;
    let mut body = backup.snapshot().body();
    let sessions = Sessions::load(&mut body).map_err(io_error("read", path))?;
    let (state, unread) = load_any_schema::<S>(&mut body).map_err(unloadable)?;
    sessions.versions().check(state.version()).map_err(unloadable)?;
    if unread.is_empty() {
        return Ok(state);
    }
    let dropped = survey_snapshot(&state, backup.snapshot(), &unread).fields;
    if dropped.is_empty() {
        return Ok(state);
    }
    Err(unloadable(format!(
        "it would drop the stored values of {}. Keep the stored name of a field that was moved or renamed, or write a migration",
        name_fields(&dropped)
    )))
}
