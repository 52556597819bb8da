//! Converts the messages of an outbox.

use std::sync::Arc;

use super::{Outbox, PendingMessage};
use crate::collections::convert::ConvertItems;
use crate::collections::small::SmallMap;

impl<Old: Clone, New: Clone> ConvertItems<Old, New> for Outbox<Old> {
    type Converted = Outbox<New>;

    fn convert_items(self, mut convert: impl FnMut(Old) -> New) -> Outbox<New> {
        let Self { capacity, pushed, last_id, messages: old, ready, delayed, retries, is_paused, keys } = self;
        let mut messages = SmallMap::default();
        for (id, PendingMessage(message, attempt, stamp)) in old.iter() {
            messages.insert(*id, PendingMessage(Arc::new(convert(Old::clone(message))), *attempt, *stamp));
        }
        Outbox { capacity, pushed, last_id, messages, ready, delayed, retries, is_paused, keys }
    }
}
