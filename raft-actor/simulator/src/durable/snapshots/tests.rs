use std::time::Duration;

use raft_actor::Settings;
use raft_actor::internal::test_counter::Counter;

use super::*;
use crate::SimCluster;

#[test]
fn snapshot_reader_follows_format_and_detects_flips() {
    let settings = Settings { snapshot_entries: 5, ..Settings::default() };
    let cluster = SimCluster::<Counter>::of(1).settings(settings);
    let played = cluster.run_script(3, |sim| {
        sim.run_for(Duration::from_secs(5))?;
        for number in 0..12 {
            sim.write(1, 1_u64 << number);
            sim.run_for(Duration::from_millis(50))?;
        }
        let disk = sim.engine.node(1.into()).disk.clone();
        let group = GroupId::new(1);
        let directory = format!("{}/{group}", crate::disk_readers::SNAPSHOT_DIRECTORY);
        let mut reader = SnapshotReader::new(disk.clone(), directory, group);
        assert!(reader.follow().unwrap());
        assert!(!reader.follow().unwrap(), "nothing has changed since");
        let newest = reader.newest().unwrap().clone();
        assert!(newest.position.index >= LogIndex::new(10), "{newest:?}");
        assert!(newest.configuration.is_voter(1.into()));
        let (applied, state) = newest.machine.split_first_chunk().expect("the index comes first");
        assert_eq!(u64::from_le_bytes(*applied), newest.position.index.get());
        let Counter(bits) = rmp_serde::from_slice(state).expect("only what the state machine saved");
        assert_eq!(bits & 0b111, 0b111, "the first three commands");
        assert!(!newest.sessions.is_empty(), "even without answers, there are some bytes");
        let path = reader.newest_name().unwrap();
        let bytes = disk.with_durable(&path, <[u8]>::to_vec).unwrap();
        assert_eq!(decode_snapshot(&path, &bytes, group), Ok(newest));
        assert!(decode_snapshot(&path, &bytes, GroupId::new(2)).is_err());
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1 << (at % 8);
            assert!(decode_snapshot(&path, &changed, group).is_err(), "byte {at}");
            assert!(decode_snapshot(&path, &bytes[..at], group).is_err(), "cut at {at}");
        }

        // An older snapshot that is completed late must not make the reader read the newest one again.
        assert!(disk.flip_bit(&path, 100, 0));
        let process = disk.process();
        let older = path.with_file_name("00000000000000000001-1-3-00000000.snapshot");
        process.create(&older).unwrap().sync_data().unwrap();
        process.sync_directory(older.parent().unwrap()).unwrap();
        assert!(!reader.follow().unwrap());
        Ok(())
    });
    played.unwrap_or_else(|failure| panic!("{failure}"));
}
