//! Erases the kept responses in a purge.

use std::sync::Arc;

use super::{SessionKey, Sessions, record_changed_key};
use crate::encoding::accounted_answer_size;

impl Sessions {
    /// Empties the answers of all sessions and idempotency keys. An empty one still shows that its command was applied.
    pub(crate) fn erase_answers(&mut self) {
        self.erase_key_results();
        for (name, client) in &mut self.clients {
            for (sequence, answer) in Arc::make_mut(client).answers.iter_mut().filter(|(_, answer)| !answer.is_empty())
            {
                self.bytes -= accounted_answer_size(&std::mem::take(answer));
                record_changed_key(&mut self.changed, || SessionKey::Answer(name.clone(), *sequence));
            }
        }
    }
}
