//! The contract test finds the usual mistakes of a state machine on disk.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use raft_actor::{ApplyContext, OnDisk, Records, Snapshot, StateMachine, check_on_disk};

type Content = (Vec<u8>, Vec<(Vec<u8>, Vec<u8>)>);

/// Distinct numbers in a file, with one mistake that has a name.
struct Numbers {
    file: PathBuf,
    numbers: Vec<u8>,
    mistake: &'static str,
    deferred: Vec<Records>,
}

fn read(file: &Path) -> Content {
    serde_json::from_slice(&std::fs::read(file).unwrap_or_default()).unwrap_or_default()
}

impl Numbers {
    fn store(&self, records: Vec<(Vec<u8>, Vec<u8>)>) -> io::Result<()> {
        std::fs::write(&self.file, serde_json::to_vec(&(&self.numbers, records))?)
    }
}

impl StateMachine for Numbers {
    type Command = u8;
    type Response = bool;
    type Query = ();
    type Answer = Vec<u8>;

    fn apply(&mut self, _: &mut ApplyContext<'_>, number: u8) -> bool {
        let seen = if self.mistake == "defers, stale read" { read(&self.file).0 } else { self.numbers.clone() };
        let is_new = !seen.contains(&number);
        self.numbers.extend(is_new.then_some(number));
        match self.mistake {
            "rollback" | "rollback of one command" | "defers, rollback" if !is_new => self.numbers = read(&self.file).0,
            "defers, own commit" if !is_new && !self.deferred.is_empty() => {
                self.commit(&Records::for_test(0)).expect("a file")
            }
            "defers, own commit without records" if !is_new => self.store(read(&self.file).1).expect("a file"),
            "defers, false report" => self.deferred.iter().for_each(Records::report_committed),
            "autocommit" => self.store(read(&self.file).1).expect("a file"),
            "random" => self.numbers.extend(self.file.to_string_lossy().bytes()),
            _ => {}
        }
        is_new
    }

    fn query(&self, (): ()) -> Vec<u8> {
        self.numbers.clone()
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        Some(self)
    }
}

impl OnDisk for Numbers {
    fn commit(&mut self, records: &Records) -> io::Result<()> {
        let mut all = BTreeMap::from_iter(self.records()?);
        for (key, value) in std::mem::take(&mut self.deferred).iter().chain([records]).flat_map(Records::iter) {
            match value {
                Some(value) => all.insert(key.to_vec(), value.to_vec()),
                None if self.mistake == "keeps records" => None,
                None => all.remove(key),
            };
        }
        self.store(Vec::from_iter(all))
    }

    fn records(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        Ok(read(&self.file).1)
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn commits_each_command(&self) -> bool {
        self.mistake == "rollback of one command" || self.mistake.starts_with("defers")
    }

    fn commit_or_defer(&mut self, records: &Records) -> io::Result<bool> {
        if !self.mistake.starts_with("defers") {
            return self.commit(records).map(|()| false);
        }
        self.deferred.push(records.clone());
        Ok(true)
    }
}

impl Snapshot for Numbers {
    type Frozen = Result<Vec<u8>, PathBuf>;

    fn freeze(&self) -> Self::Frozen {
        if self.mistake == "late freeze" { Err(self.file.clone()) } else { Ok(self.numbers.clone()) }
    }

    fn save(frozen: Self::Frozen, out: &mut dyn Write) -> io::Result<()> {
        out.write_all(&frozen.unwrap_or_else(|file| read(&file).0))
    }

    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        self.numbers.retain(|_| self.mistake == "merging load");
        input.read_to_end(&mut self.numbers)?;
        if self.mistake == "early load" { self.store(self.records()?) } else { Ok(()) }
    }
}

#[test]
fn each_mistake_is_named() {
    let verdict = |mistake| {
        let open = move |directory: &Path| {
            let file = directory.join("numbers");
            Ok(Numbers { numbers: read(&file).0, file, mistake, deferred: Vec::new() })
        };
        let outcome = std::panic::catch_unwind(|| check_on_disk(open, [1, 2, 3, 1, 4], [()]));
        outcome.map_or_else(|panic| *panic.downcast().expect("a text"), |()| "passes".to_owned())
    };
    for (mistake, expected) in [
        ("none", "passes"),
        ("rollback of one command", "passes"),
        ("rollback", "[3, 4] has another result than before: a command must see the earlier ones of its batch"),
        ("defers", "passes"),
        ("defers, own commit", "passes"),
        ("defers, stale read", "how commands share a commit"),
        ("defers, rollback", "how commands share a commit"),
        ("defers, own commit without records", "commands [3, 4] fails, the data must be that of the stored records"),
        ("defers, false report", "command 1 is reported as committed, but is lost"),
        ("random", "random numbers"),
        ("autocommit", "command 1 must leave nothing behind"),
        ("keeps records", "remove records"),
        ("late freeze", "as it was at freeze"),
        ("merging load", "load must replace everything"),
        ("early load", "between load and commit"),
    ] {
        assert!(verdict(mistake).contains(expected), "{mistake}: {}", verdict(mistake));
    }
}
