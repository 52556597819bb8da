//! Decodes a feed.

use raft_actor_core::LogIndex;
use serde::Deserialize;

use super::{Aging, KeptEvent, Reserve};
use crate::collections::small::SmallQueue;
use crate::encoding::SizeInBuild;
use crate::state_machine::dropped_feeds;

/// The stored fields of a [feed](super::Feed). It has the same name, because decoders see that.
#[derive(Deserialize)]
pub(super) struct Feed<E: Clone> {
    events_max: u64,
    bytes_max: u64,
    events: SmallQueue<KeptEvent<E>>,
    bytes: SizeInBuild,
    compacted: LogIndex,
    #[serde(default)]
    aging: Option<Box<Aging>>,
}

impl<E: Clone> From<Feed<E>> for super::Feed<E> {
    fn from(Feed { events_max, bytes_max, events, bytes, compacted, aging }: Feed<E>) -> Self {
        let feed = Self { events_max, bytes_max, events, bytes, compacted, aging, reserve: Reserve::new() };
        dropped_feeds::note_decoded(feed.reserve.identity(), feed.last_index());
        feed
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde::Serialize;

    use super::{Deserialize, LogIndex};
    use crate::collections::Feed;
    use crate::encoding::encode_to_bytes;
    use crate::extension::Hooks;
    use crate::migrations::{ConvertItems, schema};
    use crate::state_machine::{ApplyContext, StateMachine, load_any_schema};

    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Feeds(Feed<u8>, Feed<u8>);

    /// The stored text says what the migration does with the second feed. The first one is always replaced.
    fn migrate((how, _first, second): (String, Feed<u8>, Feed<u8>)) -> Feeds {
        let second = match how.as_str() {
            "move" => second,
            "clone" => Feed::clone(&second),
            "convert" => second.convert_items(|event| event + 1),
            _ => Feed::with_limits(1, 1),
        };
        Feeds(Feed::default(), second)
    }

    impl StateMachine for Feeds {
        type Command = ();
        type Response = ();
        type Query = ();
        type Answer = ();

        const HOOKS: Hooks<Self> = {
            let mut hooks = Hooks::<Self>::DEFAULT;
            hooks.schema = schema!(1, migrate(0 = migrate));
            hooks
        };

        fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {}

        fn query(&self, (): ()) {}
    }

    fn feed_with_event_at(index: u64) -> Feed<u8> {
        let mut feed = Feed::default();
        feed.push(1, &ApplyContext::for_test(index, Duration::ZERO));
        feed
    }

    fn lowest_position(feed: &Feed<u8>) -> u64 {
        (0..100).find(|&after| feed.after(LogIndex::new(after), |_| true).into_events().is_ok()).unwrap()
    }

    #[test]
    fn new_feed_of_a_migration_refuses_positions_before_the_dropped_events() {
        for (how, expected) in [("move", [5, 0]), ("clone", [5, 0]), ("convert", [5, 0]), ("replace", [9, 9])] {
            let stored = encode_to_bytes(&(how, feed_with_event_at(5), feed_with_event_at(9))).unwrap();
            let (Feeds(first, second), _) = load_any_schema(&mut &stored[..]).unwrap();
            assert_eq!([&first, &second].map(lowest_position), expected, "{how}");
        }
        assert_eq!(lowest_position(&Feed::default()), 0);
    }
}
