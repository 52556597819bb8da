//! Tests that a log which is cut in front of a damage is not asked who the voters are.

use super::*;
use crate::log_storage::LogError;

/// Writes the log of node 1 in group 2: each configuration is followed by 300 commands.
fn log_with_configurations(configurations: &[Configuration]) -> SimDisk {
    let disk = disk_with_groups(&[(2, configurations[0].clone())]);
    let mut wal = open(&disk).expect("it is intact");
    for (configuration, at) in configurations[1..].iter().zip((302..).step_by(301)) {
        let payload = Payload::Configuration(Box::new(configuration.clone()));
        let first = Entries::from(vec![Entry { position: LogPosition::new(Term::new(3), index(at)), payload }]);
        for entries in [first, commands(3, at + 1..=at + 300)] {
            let write = GroupWrite { group: 2.into(), hard_state: None, log: Some(LogWrite::Append(entries)) };
            wal.write(&[write]).expect("a write");
        }
    }
    wal.close().expect("it closes");
    disk
}

fn open(disk: &SimDisk) -> Result<Wal, LogError> {
    Wal::open_on(disk.process(), Path::new(DATA).join("wal"), options())
}

/// The first node of a grown cluster waits for repair, and its voters are still known.
#[test]
fn founder_of_grown_cluster_waits_for_repair() {
    let disk = log_with_configurations(&[voters_of([1]), voters_of(1..=3)]);
    damage(&disk, 150);
    let cut = open(&disk).expect("it has peers").recover(2.into()).expect("a group");
    assert_eq!(cut.log.configuration().voters.len(), 1);
    let found = inspect_on(&disk.process(), DATA).expect("it can be read");
    assert_eq!(found.groups[0].voters, voters_of(1..=3).voters);
    let told = recover_now(&disk.fork()).expect("it can be recovered").groups.remove(0);
    assert_eq!((told.voters, told.lost), (voters_of(1..=3).voters, Some((index(150), index(602)))));

    // It is damaged again before the repair is complete.
    let mut wal = open(&disk).expect("it is cut");
    wal.close().expect("it closes");
    drop(wal);
    damage(&disk, 50);
    open(&disk).expect("it still has peers");
    assert!(recover_now(&disk).expect("it can be recovered").groups[0].may_have_lost_more);
}

/// The lost entry is the configuration that added its peers.
#[test]
fn node_waits_for_repair_of_lost_configuration() {
    let disk = disk_with_groups(&[(2, voters_of([1]))]);
    let large = WalOptions { segment_bytes: 1 << 20, ..options() };
    let mut wal = Wal::open_on(disk.process(), Path::new(DATA).join("wal"), large).expect("it is intact");
    let position = LogPosition::new(Term::new(3), index(302));
    let grown = Entries::from(vec![Entry { position, payload: Payload::Configuration(Box::new(voters_of(1..=3))) }]);
    for entries in [grown, commands(3, 303..=310)] {
        let write = GroupWrite { group: 2.into(), hard_state: None, log: Some(LogWrite::Append(entries)) };
        wal.write(&[write]).expect("a write");
    }
    wal.close().expect("it closes");
    drop(wal);
    damage(&disk, 302);
    let cut = open(&disk).expect("it has met peers").recover(2.into()).expect("a group");
    assert!(cut.hard_state.damage.is_some() && cut.log.last().index <= index(301));
}

#[test]
fn damaged_sole_voter_is_refused_but_learner_is_not() {
    let with_learner = |voter: u64, learner: u64| {
        let mut configuration = voters_of([voter]);
        configuration.learners.insert(learner.into());
        configuration
    };
    for (last, is_refused) in [(voters_of([1]), true), (with_learner(1, 2), true), (with_learner(2, 1), false)] {
        let disk = log_with_configurations(&[voters_of(1..=3), last.clone()]);
        damage(&disk, 150);
        let refusal = open(&disk).err().map(|error| error.to_string());
        assert_eq!(refusal.is_some_and(|text| text.contains("no other voter")), is_refused, "{last:?}");
    }
}
