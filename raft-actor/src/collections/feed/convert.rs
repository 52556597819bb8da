//! Converts the events of a feed.

use super::Feed;
use crate::collections::convert::ConvertItems;
use crate::collections::small::SmallQueue;

impl<Old: Clone, New: Clone> ConvertItems<Old, New> for Feed<Old> {
    type Converted = Feed<New>;

    fn convert_items(self, mut convert: impl FnMut(Old) -> New) -> Feed<New> {
        let Self { events_max, bytes_max, events: mut old, bytes, compacted, aging, reserve } = self;
        let mut events = SmallQueue::new();
        // The sizes stay, because larger ones would push out events that a consumer has yet to read.
        while let Some((index, size, event)) = old.pop_front() {
            events.push_back((index, size, convert(event)));
        }
        Feed { events_max, bytes_max, events, bytes, compacted, aging, reserve: reserve.for_converted_events() }
    }
}
