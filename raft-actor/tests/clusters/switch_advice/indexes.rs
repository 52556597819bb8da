//! A release that turns a map into a table with a unique index.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};

use super::{NEW, Site, refusal, wait_until_in_charge, wait_until_ready_as_standby};
use crate::support::{host_on_disk, local_peers};

#[derive(Clone, Serialize, Deserialize)]
struct User {
    mail: String,
}

#[indexes(key = u64)]
impl User {
    #[index(unique)]
    fn by_mail(&self) -> String {
        self.mail.clone()
    }
}

#[replicated]
#[derive(Default)]
struct Before {
    users: StateMap<u64, User>,
}

#[handlers]
impl Before {
    fn put(&mut self, id: u64, mail: String) {
        self.users.insert(id, User { mail });
    }
}

#[replicated]
#[derive(Default)]
struct After {
    users: Table<u64, User>,
}

#[handlers]
impl After {
    fn owner(&self, mail: String) -> Option<u64> {
        self.users.by(User::BY_MAIL).get(&mail).map(|found| *found.key)
    }
}

const TWINS: &str = "the rows 1 and 3 have the same key in the unique index by_mail";

async fn put(raft: &RaftHandle<Before>, users: &[(u64, &str)]) {
    for (id, mail) in users {
        raft.put(*id, (*mail).to_owned()).await.expect("the old build serves");
    }
}

async fn assert_owners(raft: &RaftHandle<After>) {
    wait_until_in_charge(raft).await;
    for (id, mail) in [(1, "ada"), (2, "bob"), (3, "cyd")] {
        assert_eq!(raft.owner(mail.to_owned()).await.expect("the new build serves"), Some(id));
    }
}

#[actix_rt::test]
async fn duplicates_fail_the_trial_until_a_row_is_corrected() {
    let (mut site, old) = Site::found::<Before>(3).await;
    put(&old, &[(1, "ada"), (2, "bob"), (3, "ada")]).await;
    let new = site.run::<After>(1, NEW).await;
    let (advice, _) = refusal(&new, TWINS).await;
    assert!(advice.contains("Change or remove one of these rows"), "{advice}");
    put(&old, &[(3, "cyd")]).await;
    wait_until_ready_as_standby(&new).await;
    let _second = site.run::<After>(2, NEW).await;
    assert_owners(&new).await;
}

#[actix_rt::test]
async fn duplicate_after_the_trial_leaves_the_old_build_serving() {
    let (mut site, old) = Site::found::<Before>(3).await;
    put(&old, &[(1, "ada"), (2, "bob")]).await;
    let new = site.run::<After>(1, NEW).await;
    wait_until_ready_as_standby(&new).await;
    put(&old, &[(3, "ada")]).await;
    let second = site.run::<After>(2, NEW).await;
    refusal(&second, TWINS).await;
    put(&old, &[(3, "cyd")]).await;
    assert_owners(&new).await;
}

fn files_in(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for path in std::fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path()) {
        if path.is_dir() {
            files.extend(files_in(&path));
        } else {
            files.insert(path.clone(), std::fs::read(path).expect("a file"));
        }
    }
    files
}

#[actix_rt::test]
async fn start_without_a_trial_refuses_duplicates_and_changes_no_file() {
    let place = tempfile::tempdir().expect("a directory");
    let host = |build| {
        let host = host_on_disk(&Default::default(), place.path(), 1).peers(local_peers([1])).found_if_empty();
        host.executable(build).allow_mixed_builds()
    };
    let old = host(1).start(Before::default()).await.expect("it starts");
    put(&old, &[(1, "ada"), (2, "bob"), (3, "ada")]).await;
    old.snapshot().await.expect("a snapshot");
    old.shutdown().await;
    let before = files_in(place.path());
    let error = host(2).start(After::default()).await.expect_err("it cannot load the state");
    assert!(error.to_string().contains(TWINS), "{error}");
    assert!(files_in(place.path()) == before, "a file has changed");
}
