//! Tests snapshot files that were damaged after they were written.

use super::*;

/// Flips a bit anywhere in the file before the transfer starts. If it flips during the transfer, the follower refuses
/// the snapshot (see the next test).
#[test]
fn corrupt_snapshot_is_reported_and_not_sent() {
    let size = write(&open(&SimDisk::new(1)), 9).id().size_bytes;
    for offset in [0, 9, 14, 20, 1_000, 100_000, 299_000, size - 17, size - 1] {
        in_virtual_time(async {
            let mut world = TransferFixture::new();
            let file = write(&world.leader, 9);
            let name = world.leader_disk.files().pop().expect("it is there");
            assert!(world.leader_disk.flip_bit(&name, offset, 3));
            world.send(5, 7, &file);
            match world.run(deliver_all).await {
                Some(Event::Unreadable(DataForPeerUnreadable::Snapshot { id, error })) => {
                    assert_eq!(id, file.id());
                    let words = error.to_string();
                    assert!(words.contains(".snapshot is damaged") && words.contains("in its place"), "{words}");
                }
                end => panic!("{end:?}"),
            }
            assert_eq!(world.sent_bytes, 0, "nothing of it leaves");
            let told_at = world.clock.now();
            assert!(matches!(world.run(deliver_all).await, Some(Event::Unreachable)), "the core tries again");
            assert!(world.clock.now() > told_at, "not at once: another one has to be taken first");
            // The node takes a new snapshot, which replaces the damaged one.
            let file = write(&world.leader, 9);
            world.send(5, 8, &file);
            world.assert_arrives(&file).await;
        });
    }
}

/// A small file is verified at once. A large one is verified part by part, while it is sent.
#[test]
fn corrupt_part_of_large_snapshot_is_reported() {
    in_virtual_time(async {
        let mut world = TransferFixture::new();
        let meta = write(&open(&SimDisk::new(1)), 9).meta().clone();
        let file = world.leader.write(&meta, |out| out.write_all(&vec![7; 20 << 20])).expect("a sound disk");
        let name = world.leader_disk.files().pop().expect("it is there");
        assert!(world.leader_disk.flip_bit(&name, 1_000, 3));
        world.send(5, 7, &file);
        let end = world.run(deliver_all).await;
        assert!(matches!(end, Some(Event::Unreadable(DataForPeerUnreadable::Snapshot { .. }))), "{end:?}");
        assert_eq!(world.sent_bytes, 0, "the damaged part does not leave");
    });
}

#[test]
fn snapshot_corrupted_in_transfer_is_not_resent() {
    in_virtual_time(async {
        let mut world = TransferFixture::new();
        let file = write(&world.leader, 9);
        let name = world.leader_disk.files().pop().expect("it is there");
        let disk = world.leader_disk.clone();
        world.send(5, 7, &file);
        let mut sent = 0;
        let end = world
            .run(|in_flight| {
                let before = sent;
                sent += in_flight.iter().map(chunk_bytes).sum::<u64>();
                if before < 100_000 && sent >= 100_000 {
                    assert!(disk.flip_bit(&name, 250_000, 3));
                }
                deliver_all(in_flight)
            })
            .await;
        assert!(matches!(end, Some(Event::Unreachable)), "the follower has refused it: {end:?}");
        world.send(5, 8, &file);
        let end = world.run(deliver_all).await;
        assert!(matches!(end, Some(Event::Unreadable(DataForPeerUnreadable::Snapshot { .. }))), "{end:?}");
        assert_eq!(world.sent_bytes, 0);
    });
}
