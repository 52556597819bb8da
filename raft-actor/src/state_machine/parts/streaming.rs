//! Streams a frozen state as the file of a snapshot, for a backup. No disk is involved, and the log stays as it is.

use std::io::{self, Write};
use std::panic::resume_unwind;
use std::thread::{Builder, scope};

use raft_actor_core::{GroupId, SnapshotMeta};

use super::background::start_in_background;
use super::saving::panicked;
use crate::contained_panics::contain_panic;
use crate::state_machine::formats::snapshots::{PipeReader, SnapshotError, SnapshotStore, pipe, write_snapshot};

/// A snapshot that is being written to a pipe.
pub(crate) struct StreamedSnapshot {
    pub(crate) group: GroupId,
    pub(crate) meta: SnapshotMeta,
    /// The version of the file's format.
    pub(crate) format: u32,
    pub(crate) bytes: Box<dyn io::Read + Send>,
}

/// Writes the sessions and the state.
type WriteState<'a> = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'a>;
/// Reads back what a [`WriteState`] has written.
pub(crate) type CheckState = fn(&mut dyn io::Read) -> Result<(), SnapshotError>;

/// Returns the whole file. This is for a host that may start no thread to write it while the caller reads.
pub(crate) fn write_to_memory(
    header: (GroupId, &SnapshotMeta, u32),
    write: WriteState<'_>,
    check: Option<CheckState>,
) -> Result<Vec<u8>, SnapshotError> {
    let mut state = Vec::new();
    let mut file = Vec::new();
    contain_panic(|| write(&mut state))
        .map_err(|panic| panicked("save", &*panic))?
        .and_then(|()| write_snapshot(&mut file, header, &mut |out| out.write_all(&state)))
        .map_err(|source| SnapshotError::Machine { action: "save", source })?;
    check.map_or(Ok(()), |check| check(&mut state.as_slice())).map(|()| file)
}

/// Begins to write the file on another thread, which drops `guard` when it has dropped the state. `on_flaw` gets the error if
/// the state machine is the cause of a failure.
pub(crate) fn stream(
    store: SnapshotStore,
    (meta, format): (SnapshotMeta, u32),
    write: WriteState<'static>,
    check: Option<CheckState>,
    guard: Box<dyn Send>,
    on_flaw: Box<dyn FnOnce(String) + Send>,
) -> PipeReader {
    let (mut writer, reader) = pipe(&store);
    let work = move || {
        let mut write = Some(write);
        let mut fill = |out: &mut dyn Write| match (write.take().expect("a snapshot is filled once"), check) {
            (write, Some(check)) => write_and_check(&store, write, check, out),
            (write, None) => write(out),
        };
        let header = (store.group(), &meta, format);
        let written = contain_panic(|| write_snapshot(&mut writer, header, &mut fill));
        let written = written.unwrap_or_else(|panic| Err(io::Error::other(panicked("save", &*panic))));
        if let Err(error) = &written {
            crate::log::warn!(%error, "a backup was not written to its end");
            if !writer.has_failed() {
                on_flaw(error.to_string());
            }
        }
        // A reader that has seen the end may ask for the next backup at once.
        drop((write, guard));
        writer.end(written);
    };
    start_in_background(Box::new(work));
    reader
}

/// Writes a state to `out`, while another thread checks the same bytes.
fn write_and_check(
    store: &SnapshotStore,
    write: WriteState<'_>,
    check: CheckState,
    out: &mut dyn Write,
) -> io::Result<()> {
    let (mut copy, mut copied) = pipe(store);
    let runtime = tokio::runtime::Handle::try_current().ok();
    scope(|scope| {
        let checker = Builder::new().name("raft-check".to_owned()).spawn_scoped(scope, move || {
            let _runtime = runtime.as_ref().map(tokio::runtime::Handle::enter);
            check(&mut copied)
        })?;
        let written = write(&mut Tee { out, copy: &mut copy });
        copy.end(Ok(()));
        let checked = checker.join().unwrap_or_else(|panic| resume_unwind(panic));
        written.and(checked.map_err(io::Error::other))
    })
}

/// Writes everything twice.
struct Tee<'a> {
    out: &'a mut dyn Write,
    copy: &'a mut dyn Write,
}

impl Write for Tee<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // This fails if the check has ended early. Its result says whether that is an error.
        drop(self.copy.write_all(bytes));
        self.out.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
