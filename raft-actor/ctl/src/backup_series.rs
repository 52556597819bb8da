//! Backups in a directory, named by their time, of which only the newest are kept.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::errors::Failure;
use super::errors::file_error;

/// The backups of one cluster, or of one of its groups, in a directory.
pub(super) struct BackupSeries<'a> {
    directory: &'a Path,
    /// The beginning of their names: the cluster's name, escaped for use in a file name, and the group.
    prefix: String,
}

impl<'a> BackupSeries<'a> {
    pub(super) fn new(directory: &'a Path, cluster: &str, group: Option<u64>) -> Self {
        let safe = |byte: u8| match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' => char::from(byte).to_string(),
            _ => format!("%{byte:02X}"),
        };
        let cluster: String = cluster.bytes().map(safe).collect();
        // An escaped name has no dot, so no other cluster has the same prefix.
        let group = group.map(|group| format!(".group-{group}")).unwrap_or_default();
        Self { directory, prefix: format!("{cluster}{group}-") }
    }

    /// Returns the path of a backup that begins at this time, such as `shop-20260131T020000Z.backup`.
    pub(super) fn path_at(&self, time: SystemTime) -> PathBuf {
        let time = humantime::format_rfc3339_seconds(time).to_string().replace(['-', ':'], "");
        self.directory.join(format!("{}{time}.backup", self.prefix))
    }

    /// Removes all backups but `newest` and the latest others, so that `keep` remain. Also removes what killed commands
    /// have left before those. Returns the removed files.
    pub(super) fn prune(&self, newest: &Path, keep: usize) -> Result<Vec<PathBuf>, Failure> {
        let entries = fs::read_dir(self.directory).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let files = entries
            .map_err(file_error("list", self.directory))?
            .into_iter()
            .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));
        let ours = files.filter(|entry| entry.file_name().to_str().is_some_and(|name| self.is_member(name)));
        let mut paths: Vec<PathBuf> = ours.map(|entry| entry.path()).filter(|path| path != newest).collect();
        paths.sort();
        let mut kept = 1;
        while kept < keep
            && let Some(path) = paths.pop()
        {
            kept += usize::from(path.extension().is_some_and(|end| end == "backup"));
        }
        paths.iter().try_for_each(|path| fs::remove_file(path).map_err(file_error("remove the old backup", path)))?;
        Ok(paths)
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
        let removed = series.prune(&days[0], 2).expect("they are ours");
        assert_eq!(removed, [unfinished(0), days[1].clone(), days[2].clone()]);
        assert_eq!(fs::read_dir(dir.path()).expect("a directory").count(), 5);
    }
}
