//! Backups in a directory, named by their time, of which only the newest are kept.
//!
//! A cluster that was founded, restored or recovered again has the old name, but may lack the old data. So a backup replaces only
//! those of its own history.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use raft_actor::internal::backup::BackupLineage;
use raft_actor_entities::BackupCheck;

use super::errors::{Failure, file_error};

/// Number of bytes of a backup of entities within which it names its history.
const BEGINNING_BYTES: u64 = 4 << 10;

/// The bytes of a cluster's name that are escaped in the name of a file.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

/// The history that a backup comes from.
enum Lineage {
    Group(BackupLineage),
    Entities(u64),
}

impl Lineage {
    /// Returns `None` if the file does not say, or cannot be read.
    fn of(path: &Path) -> Option<Self> {
        let mut beginning = Vec::new();
        File::open(path).ok()?.take(BEGINNING_BYTES).read_to_end(&mut beginning).ok()?;
        if !BackupCheck::recognizes(&beginning) {
            return BackupLineage::read(path).ok().map(Self::Group);
        }
        let mut check = BackupCheck::default();
        check.push(&beginning).ok()?;
        check.hash_of_histories().map(Self::Entities)
    }

    fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Group(own), Self::Group(other)) => own.is_same(other),
            (Self::Entities(own), Self::Entities(other)) => own == other,
            (Self::Group(_), Self::Entities(_)) | (Self::Entities(_), Self::Group(_)) => false,
        }
    }
}

/// What [`BackupSeries::prune`] has done with older files.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Pruned {
    pub(super) removed: Vec<PathBuf>,
    /// The backups that were kept, because they are not known to be of the newest one's history.
    pub(super) foreign: Vec<PathBuf>,
}

/// The backups of one cluster, or of one of its groups, in a directory.
pub(super) struct BackupSeries<'a> {
    directory: &'a Path,
    /// The beginning of their names: the cluster's name, escaped for use in a file name, and the group.
    prefix: String,
}

impl<'a> BackupSeries<'a> {
    pub(super) fn new(directory: &'a Path, cluster: &str, group: Option<u64>) -> Self {
        let cluster = utf8_percent_encode(cluster, ESCAPED);
        // An escaped name has no dot, so no other cluster has the same prefix.
        let group = group.map(|group| format!(".group-{group}")).unwrap_or_default();
        Self { directory, prefix: format!("{cluster}{group}-") }
    }

    /// Returns the path of a backup that begins at this time, such as `shop-20260131T020000Z.backup`.
    pub(super) fn path_at(&self, time: SystemTime) -> PathBuf {
        let time = humantime::format_rfc3339_seconds(time).to_string().replace(['-', ':'], "");
        self.directory.join(format!("{}{time}.backup", self.prefix))
    }

    /// Removes the backups of the history of `newest`, except that one and the latest others, so that `keep` remain. Also removes what
    /// killed commands have left before those.
    pub(super) fn prune(&self, newest: &Path, keep: usize) -> Result<Pruned, Failure> {
        let own = Lineage::of(newest);
        self.prune_among(newest, keep, |path| match (&own, Lineage::of(path)) {
            (Some(own), Some(other)) => own.is_same(&other),
            (None, _) | (_, None) => false,
        })
    }

    fn prune_among(&self, newest: &Path, keep: usize, is_own: impl Fn(&Path) -> bool) -> Result<Pruned, Failure> {
        let is_complete = |path: &Path| path.extension().is_some_and(|end| end == "backup");
        let entries = fs::read_dir(self.directory).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let files = entries
            .map_err(file_error("list", self.directory))?
            .into_iter()
            .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));
        let ours = files.filter(|entry| entry.file_name().to_str().is_some_and(|name| self.is_member(name)));
        let mut paths: Vec<PathBuf> = ours.map(|entry| entry.path()).filter(|path| path != newest).collect();
        paths.sort();
        let foreign = paths.extract_if(.., |path| is_complete(path) && !is_own(path)).collect();
        let mut kept = 1;
        while kept < keep
            && let Some(path) = paths.pop()
        {
            kept += usize::from(is_complete(&path));
        }
        paths.iter().try_for_each(|path| fs::remove_file(path).map_err(file_error("remove the old backup", path)))?;
        Ok(Pruned { removed: paths, foreign })
    }

    fn is_member(&self, name: &str) -> bool {
        let Some(rest) = name.strip_prefix(&self.prefix) else { return false };
        rest.trim_end_matches(".partial").replace(|digit: char| digit.is_ascii_digit(), "0")
            == "00000000T000000Z.backup"
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Otherwise `--keep` would not recognize the backups of an earlier release.
    #[test]
    fn file_names_keep_their_escapes() {
        let path = BackupSeries::new(Path::new(""), "Az9-_.~ /ü%", Some(2)).path_at(SystemTime::UNIX_EPOCH);
        assert_eq!(path, Path::new("Az9-_%2E%7E%20%2F%C3%BC%25.group-2-19700101T000000Z.backup"));
    }

    #[test]
    fn only_old_backups_of_the_same_cluster_are_removed() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let [series, other] = ["shop", "shop-2/a"].map(|cluster| BackupSeries::new(dir.path(), cluster, None));
        let day = |number: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(number * 86_400);
        let days = [1, 2, 3, 4].map(|number| series.path_at(day(number)));
        assert!(days[0].ends_with("shop-19700102T000000Z.backup"), "{days:?}");
        let unfinished = |number| series.path_at(day(number)).with_extension("backup.partial");
        let others = [unfinished(0), unfinished(5), other.path_at(day(0)), dir.path().join("shop-monday.backup")];
        days.iter().chain(&others).for_each(|path| fs::write(path, "").expect("a temporary directory"));
        // The newest backup has an early name, because the clock was wrong.
        let unreadable = series.prune(&days[0], 2).expect("a directory");
        assert_eq!(unreadable, Pruned { removed: Vec::new(), foreign: days[1..].to_vec() });
        let removed = series.prune_among(&days[0], 2, |_| true).expect("they are ours").removed;
        assert_eq!(removed, [unfinished(0), days[1].clone(), days[2].clone()]);
        assert_eq!(fs::read_dir(dir.path()).expect("a directory").count(), 5);
    }
}
