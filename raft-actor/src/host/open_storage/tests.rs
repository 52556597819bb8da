//! A crash may interrupt the founding of a cluster after each step. The next start continues there.

use std::path::Path;

use super::*;
use crate::host::RaftHost;
use crate::host::reconcile_group::recover;

fn builder(path: &Path) -> HostBuilder {
    RaftHost::builder()
        .node(1)
        .data_dir(path)
        .log_segment_bytes(64 << 10)
        .peers((1..=3).map(|id| (id, "somewhere")))
        .found_if_empty()
}

/// An opened host and its only group.
pub(in crate::host) struct OpenedHost {
    identity: Identity,
    pub(in crate::host) storage: Box<dyn LogStorage>,
    pub(in crate::host) recovered: RecoveredGroup,
    pub(in crate::host) snapshots: SnapshotStore,
    _directory: Option<DataDirectory>,
}

fn open_with(mut builder: HostBuilder) -> Result<OpenedHost, StartError> {
    let HostStorage { identity, directory, mut storage, home, .. } = open(&mut builder, Some(GROUP))?;
    let snapshots = home.snapshots(GROUP)?;
    let recovered = recover(storage.as_mut(), GROUP, &home, &snapshots)?;
    Ok(OpenedHost { identity, storage, recovered, snapshots, _directory: directory })
}

/// Opens host 1 of three in this directory.
pub(in crate::host) fn open_in(path: &Path) -> Result<OpenedHost, StartError> {
    open_with(builder(path))
}

/// Creates a directory that has an identity and no log.
fn create_identity_without_log(path: &Path) -> Identity {
    let (identity, _) = new_identity(&mut builder(path), NodeId::from(1));
    DataDirectory::open(path).and_then(|mut directory| directory.store(&identity)).expect("stores");
    identity
}

fn is_founded_once(opened: &OpenedHost) -> bool {
    let log = &opened.recovered.log;
    let voters: Vec<u64> = log.configuration().voters.iter().map(|id| id.get()).collect();
    log.last() == LogPosition::new(Term::new(1), LogIndex::new(1)) && voters == [1, 2, 3] && opened.identity.has_log
}

#[test]
fn founding_resumes_after_crash_before_log() {
    let place = tempfile::tempdir().expect("a directory");
    let identity = create_identity_without_log(place.path());
    let opened = open_in(place.path()).expect("opens");
    assert!(is_founded_once(&opened));
    assert_eq!(opened.identity.directory, identity.directory, "peers may remember it");
}

#[test]
fn founding_resumes_after_crash_before_first_entry() {
    let place = tempfile::tempdir().expect("a directory");
    create_identity_without_log(place.path());
    drop(
        Wal::open(place.path().join("wal"), WalOptions { segment_bytes: 64 << 10, ..WalOptions::default() })
            .expect("opens"),
    );
    assert!(is_founded_once(&open_in(place.path()).expect("opens")));
}

#[test]
fn crash_before_log_is_recorded_founds_only_once() {
    let place = tempfile::tempdir().expect("a directory");
    let mut identity = create_identity_without_log(place.path());
    drop(open_in(place.path()).expect("opens"));
    // Restore the state before the last step of the founding: the log contains the founding entry, and the identity
    // file does not record that yet.
    identity.has_log = false;
    std::fs::remove_file(place.path().join("identity")).expect("removes");
    let wal = place.path().join("wal");
    let aside = place.path().join("aside");
    std::fs::rename(&wal, &aside).expect("moves");
    DataDirectory::open(place.path()).and_then(|mut directory| directory.store(&identity)).expect("stores");
    std::fs::rename(&aside, &wal).expect("moves back");
    assert!(is_founded_once(&open_in(place.path()).expect("opens")));
    assert!(is_founded_once(&open_in(place.path()).expect("opens")), "and again");
}

#[test]
fn lost_log_is_not_founded_again() {
    let place = tempfile::tempdir().expect("a directory");
    drop(open_in(place.path()).expect("opens"));
    std::fs::remove_dir_all(place.path().join("wal")).expect("removes");
    assert!(open_in(place.path()).is_err());
}

#[test]
fn directory_of_another_node_or_cluster_is_refused() {
    let place = tempfile::tempdir().expect("a directory");
    drop(open_in(place.path()).expect("opens"));
    assert!(open_with(builder(place.path()).node(2)).is_err());
    assert!(open_with(builder(place.path()).cluster("another")).is_err());
    assert!(is_founded_once(&open_in(place.path()).expect("opens")));
}

#[test]
fn joiner_has_empty_log_and_stays_a_joiner() {
    let place = tempfile::tempdir().expect("a directory");
    for _ in 0..2 {
        let opened = open_with(builder(place.path()).join()).expect("opens");
        assert_eq!(opened.recovered.log.last(), LogPosition::ZERO);
    }
    let error = open_in(place.path()).err();
    assert!(matches!(error, Some(StartError::LogMissing { .. })), "it founds nothing later either");
}

#[test]
fn log_of_another_directory_is_refused() {
    let place = tempfile::tempdir().expect("a directory");
    let [own, of_peer, of_former_disk] = ["own", "peer", "former"].map(|name| place.path().join(name));
    drop((open_in(&own), open_with(builder(&of_peer).node(2)), open_in(&of_former_disk)));
    std::fs::rename(own.join("wal"), place.path().join("aside")).expect("moves");
    for (other, node) in [(of_peer, 2), (of_former_disk, 1)] {
        std::fs::rename(other.join("wal"), own.join("wal")).expect("moves");
        let error = open_in(&own).err().expect("refused").to_string();
        assert!(error.contains(&format!("was written by node {node} in another data directory")), "{error}");
        std::fs::remove_dir_all(own.join("wal")).expect("removes");
    }
    std::fs::rename(place.path().join("aside"), own.join("wal")).expect("moves");
    assert!(is_founded_once(&open_in(&own).expect("opens with its own log")));
}

#[test]
fn recovered_directory_accepts_only_its_own_log() {
    let place = tempfile::tempdir().expect("a directory");
    let [own, earlier] = ["own", "earlier"].map(|name| place.path().join(name));
    let former = open_in(&own).expect("opens").identity.directory;
    drop(open_in(&earlier));
    crate::recovery::recover(&own).expect("recovers");
    let recovered = DataDirectory::open(&own).expect("opens").identity().expect("it has one").directory;
    let owner = |directory: DirectoryId| own.join(format!("wal/owner-1-{:016x}", directory.0));
    // Earlier builds leave the former name.
    std::fs::rename(owner(recovered), owner(former)).expect("the recovery has renamed the file");
    drop(open_in(&own).expect("its log names the new id"));

    std::fs::remove_dir_all(own.join("wal")).expect("removes");
    std::fs::rename(earlier.join("wal"), own.join("wal")).expect("moves");
    let error = open_in(&own).err().expect("refused").to_string();
    assert!(error.contains("was written by node 1 in another data directory"), "{error}");
}
