use proptest::prelude::*;

use super::*;

fn to_vecs(commands: &Commands) -> Vec<Vec<u8>> {
    commands.iter().map(<[u8]>::to_vec).collect()
}

fn first_command(run: &CommandRun) -> &[u8] {
    run.iter().next().expect("no run is empty")
}

/// Generates lists of small, large and empty commands.
fn any_command_lists() -> impl Strategy<Value = Vec<Vec<u8>>> {
    let length = prop_oneof![8 => 0..40_usize, 1 => 4_090..4_100_usize, 1 => 9_000..9_001_usize];
    let command = (any::<u8>(), length).prop_map(|(byte, length)| vec![byte; length]);
    proptest::collection::vec(command, 0..30)
}

proptest! {
    #[test]
    fn commands_split_and_join_like_a_vec(list in any_command_lists(), cut in 0..31_usize) {
        let commands: Commands = list.iter().cloned().map(Bytes::from).collect();
        prop_assert_eq!(to_vecs(&commands), list.clone());
        prop_assert_eq!((commands.len(), commands.is_empty()), (list.len(), list.is_empty()));
        prop_assert_eq!(commands.each().map(Vec::from).collect::<Vec<_>>(), list.clone());

        let cut = cut.min(list.len());
        let mut first = commands.clone();
        let later = first.split_off(cut);
        prop_assert_eq!((to_vecs(&first), to_vecs(&later)), (list[..cut].to_vec(), list[cut..].to_vec()));
        prop_assert!(first.runs.iter().chain(&later.runs).all(|run| !run.is_empty()));
        first.append(later);
        prop_assert_eq!(first, commands);
    }

    #[test]
    fn command_sizes_equal_entry_sizes(list in any_command_lists(), cut in 0..31_usize) {
        let commands: Commands = list.iter().cloned().map(Bytes::from).collect();
        let later = commands.clone().split_off(cut.min(list.len()));
        for run in &later.runs {
            let mut sum = 0;
            let sizes = run.iter().map(|command| u64::from(Entry::size_bytes_of(offset_as_u32(command.len()))));
            let sums: Vec<u64> = sizes.map(|size| { sum += size; sum }).collect();
            prop_assert_eq!(run.cumulative_bytes().collect::<Vec<_>>(), sums);
            prop_assert_eq!(run.size_bytes(), sum);
        }
    }
}

#[test]
fn only_small_commands_share_a_buffer() {
    let large = Bytes::from(vec![7; CommandPacker::COPIED_BYTES_MAX + 1]);
    let small = || Bytes::from_static(b"small");
    let commands: Commands = [small(), small(), large.clone(), small()].into_iter().collect();
    assert_eq!(commands.runs.iter().map(CommandRun::len).collect::<Vec<_>>(), [2, 1, 1]);
    assert_eq!(first_command(&commands.runs[1]).as_ptr(), large.as_ptr());
}

#[test]
fn packer_appends_without_moving_commands() {
    let mut packer = CommandPacker::default();
    assert!(packer.is_empty());
    packer.copy(b"one");
    let first = packer.take();
    let place = first_command(&first.runs[0]).as_ptr();
    assert!(packer.is_empty());
    (0..10_000_u32).for_each(|n| packer.copy(&n.to_le_bytes()));
    let more = packer.take();
    assert!(more.iter().eq((0..10_000_u32).map(u32::to_le_bytes)));
    let first = first_command(&first.runs[0]);
    assert_eq!((first, first.as_ptr()), (&b"one"[..], place));
    assert!(packer.take().is_empty());
}

#[test]
fn changing_commands_leaves_clones_untouched() {
    let mut commands: Commands = ["a1", "b1", "a2", "c1"].into_iter().map(Bytes::from).collect();
    let kept = commands.clone();
    let mut part = commands.split_off(1);
    part.change(|command| command[0] == b'a', |command| command[1] = b'!');
    assert_eq!(to_vecs(&part), [b"b1", b"a!", b"c1"]);
    assert_eq!(to_vecs(&kept), [b"a1", b"b1", b"a2", b"c1"]);
}

fn packed(packer: &mut CommandPacker, commands: &[&[u8]]) -> Commands {
    commands.iter().for_each(|command| packer.copy(command));
    packer.take()
}

#[test]
fn command_is_prepended_within_the_room_of_each_batch() {
    let mut packer = CommandPacker::leaving_room(4);
    for _ in 0..2 {
        let mut commands = packed(&mut packer, &[b"a", b"bc"]);
        assert!(commands.iter().eq([&b"a"[..], b"bc"]), "the room is no command");
        commands.prepend(b"time");
        assert!(commands.iter().eq([&b"time"[..], b"a", b"bc"]));
        assert_eq!(commands.runs.len(), 1);
    }
}

#[test]
fn prepending_changes_no_clone_and_fits_any_length() {
    for (room, first) in [(4, &b"time"[..]), (4, b"longer"), (0, b"time")] {
        let mut commands = packed(&mut CommandPacker::leaving_room(room), &[b"a"]);
        let clone = commands.clone();
        commands.prepend(first);
        assert!(commands.iter().eq([first, b"a"]));
        assert!(clone.iter().eq([b"a"]));
    }
}
