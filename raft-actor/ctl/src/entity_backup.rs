//! Checks and describes the backup of a whole cluster of entities.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::Path;

use raft_actor::backup::BackupWriter;
use raft_actor_entities::{AdminError, BackupCheck, BackupSummary};
use raft_actor_server::internal::{PENDING_RESTORE_FILE, ProgramRecord};
use serde_json::{Value, json};

use super::errors::{Failure, file_error};
use super::printer::is_stdio_name;
use super::progress::{ProgressLine, format_size};
use super::tables::format_ids;
use super::user_text::printable;

/// Number of bytes that are read at once.
const PIECE_BYTES: usize = 256 << 10;

/// Maximum number of replicas, and of pairs of shards, that the text of a salvage lists.
const LINES_MAX: usize = 20;

pub(crate) const MIRROR_WARNING: &str = "If the program has a mirror, save its database first, because its scans will delete all rows that \
    the backup lacks. They begin when you delete its stored positions. Restored jobs run at once, unless the hosts have --pause-jobs.";

pub(super) fn unusable(error: AdminError) -> Failure {
    Failure::EntityBackup(Box::new(error))
}

/// Checks a backup that arrives, if its first piece shows that it is one of entities.
#[derive(Default)]
pub(super) struct DownloadCheck {
    has_entities: Option<bool>,
    check: BackupCheck,
}

impl DownloadCheck {
    /// Checks the next piece. Returns `false` if the backup is of another kind.
    pub(super) fn takes(&mut self, piece: &[u8]) -> Result<bool, Failure> {
        if !*self.has_entities.get_or_insert_with(|| BackupCheck::recognizes(piece)) {
            return Ok(false);
        }
        self.check.push(piece).map(|()| true).map_err(unusable)
    }

    /// Checks the end. Returns `None` if the backup is of another kind.
    pub(super) fn finish(self) -> Result<Option<BackupSummary>, Failure> {
        (self.has_entities == Some(true)).then(|| self.check.finish().map_err(unusable)).transpose()
    }
}

/// An open file that was checked.
pub(super) struct EntityBackup {
    pub(super) file: File,
    pub(super) summary: BackupSummary,
}

impl EntityBackup {
    /// Returns whether the file begins like a backup of entities.
    pub(super) fn is_in(mut file: &File) -> bool {
        let mut beginning = [0; 8];
        let read = file.rewind().and_then(|()| file.read_exact(&mut beginning));
        read.is_ok() && BackupCheck::recognizes(&beginning)
    }

    /// Checks all of the file. Errors call it `path`.
    pub(super) fn check(mut file: File, path: &Path, progress: &ProgressLine) -> Result<Self, Failure> {
        file.rewind().map_err(file_error("read", path))?;
        let mut check = BackupCheck::default();
        for_each_piece(progress.reading(&file), path, |piece| check.push(piece).map_err(unusable))?;
        file.rewind().map_err(file_error("read", path))?;
        Ok(Self { file, summary: check.finish().map_err(unusable)? })
    }

    /// Copies the backup into an empty data directory. The host that starts there restores it.
    pub(super) fn leave_in(self, data_dir: &Path) -> Result<BackupSummary, Failure> {
        raft_actor_server::internal::create_directory(data_dir)
            .map_err(file_error("create the directory", data_dir))?;
        let harmless = ["lost+found", &format!("{PENDING_RESTORE_FILE}.partial")];
        let entries = data_dir.read_dir().and_then(Iterator::collect::<Result<Vec<_>, _>>);
        if entries
            .map_err(file_error("list", data_dir))?
            .iter()
            .any(|entry| harmless.iter().all(|name| entry.file_name() != *name))
        {
            let advice = "it is not empty. Name a new directory; or leave out --data-dir, for a new cluster that runs";
            return Err(file_error("restore into", data_dir)(io::Error::other(advice)));
        }
        let mut writer = BackupWriter::create(data_dir.join(PENDING_RESTORE_FILE))?;
        for_each_piece(self.file, Path::new("the backup"), |piece| Ok(writer.append_unchecked(piece)?))?;
        writer.finish_unchecked()?;
        let program = ProgramRecord { has_entities: true, ..ProgramRecord::default() };
        program.write(data_dir).map_err(file_error("name the program in", data_dir))?;
        Ok(self.summary)
    }
}

/// Passes all that can be read to `take`. Errors call the file `path`.
pub(super) fn for_each_piece(
    mut file: impl Read,
    path: &Path,
    mut take: impl FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut piece = vec![0; PIECE_BYTES];
    while let length @ 1.. = file.read(&mut piece).map_err(file_error("read", path))? {
        take(&piece[..length])?;
    }
    Ok(())
}

/// Returns the name with which a sentence about a backup begins.
pub(super) fn name_of_backup(file: &Path) -> String {
    if is_stdio_name(file) { "The backup".to_owned() } else { printable(file.display()) }
}

/// Describes a backup that was checked, as text and as JSON.
pub(super) fn describe(file: &Path, summary: &BackupSummary) -> (String, Value) {
    let BackupSummary { cluster, shards, entities, size_bytes, .. } = summary;
    let name = name_of_backup(file);
    let size = format_size(*size_bytes);
    let mut object =
        json!({ "file": file, "cluster": cluster, "shards": shards, "entities": entities, "bytes": size_bytes });
    if let Value::Object(report) = json!(summary.salvage) {
        report.into_iter().for_each(|(field, value)| object[field] = value);
    }
    (format!("{name} has {entities} entities in the {shards} shards of cluster {cluster:?} ({size}, checked)"), object)
}

/// Returns the lines that say what a salvaged backup may lack, each behind a line break.
pub(super) fn describe_salvage(summary: &BackupSummary) -> String {
    let Some(report) = &summary.salvage else { return String::new() };
    let list = |numbers: Option<String>, sentence: &str| numbers.map(|numbers| format!("{sentence}: {numbers}."));
    let mut lines = Vec::from_iter(list(
        format_ids(&report.shards_lost),
        "These shards are LOST with all their entities, and all messages that they ever had are in doubt",
    ));
    lines.extend(list(
        format_ids(&report.shards_possibly_old),
        "These shards had no leader, and may lack their last acknowledged calls",
    ));
    lines.extend(lines.is_empty().then(|| "All shards had their leaders, so the backup lacks nothing.".to_owned()));
    lines.extend(report.notes.iter().take(LINES_MAX).map(|note| format!("  {}", printable(note))));
    lines.push(format!("{} messages between shards are in doubt.", report.messages_in_doubt));
    lines.extend(report.doubts.iter().take(LINES_MAX).map(|doubt| {
        let kinds = [
            (doubt.lost, "lost (sent, but never applied)"),
            (doubt.unsent, "unsent (applied, but the sender's change is lost)"),
            (doubt.unconfirmed, "unconfirmed (probably applied)"),
        ];
        let kinds = kinds.iter().filter(|(count, _)| *count > 0).map(|(count, kind)| format!("{count} {kind}"));
        format!("  from shard {} to shard {}: {}", doubt.from, doubt.to, Vec::from_iter(kinds).join(", "))
    }));
    lines.extend(
        (report.notes.len().max(report.doubts.len()) > LINES_MAX)
            .then(|| "raftctl inspect FILE --json lists more.".to_owned()),
    );
    lines.extend(list(
        format_ids(&report.answering_hosts),
        "These hosts have answered. If another one runs and has its disk, salvage again at that host",
    ));
    lines.extend(list(
        format_ids(&report.silent_hosts),
        "These hosts have not answered. If one still has its disk, start it, and salvage again",
    ));
    lines.push(MIRROR_WARNING.to_owned());
    lines.iter().flat_map(|line| ["\n", line]).collect()
}
