//! The inbox of a node, which holds the messages for all its members.
//!
//! An actix mailbox costs an allocation for each message, and hands them over one by one. Here a sender pushes its message
//! under a mutex, and the node takes all of them at once. The senders limit the number of their messages: peers and remote
//! clients by their flow control credit, and handles by the capacity of their client queue.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Wake, Waker};

use super::messages::MemberMessage;
use crate::log_storage::Persisted;
use crate::member_recipient::{Deliver, MemberKey, MemberRecipient};

/// A message and the member that it is for. The node takes the message out when it handles it.
pub(super) type Mail = (MemberKey, Option<MemberMessage>);

/// The messages that wait for a node. Any thread may add some.
#[derive(Default)]
pub(crate) struct Inbox(Mutex<InboxState>);

#[derive(Default)]
struct InboxState {
    mail: Vec<Mail>,
    /// The members whose client queues are no longer empty.
    with_requests: Vec<MemberKey>,
    /// Wakes the node. The first message after a turn takes it.
    node: Option<Waker>,
    is_closed: bool,
    /// The number of slots that were ever used, and those of them that no member has now.
    slots: usize,
    free_slots: Vec<usize>,
    last_serial: u64,
}

impl Inbox {
    /// Returns the address of a new member. The first message to it has to be [`StartMember`](super::StartMember).
    pub(crate) fn new_address(self: &Arc<Self>) -> MemberAddress {
        let mut state = self.lock();
        let slot = state.free_slots.pop().unwrap_or(state.slots);
        state.slots = state.slots.max(slot + 1);
        state.last_serial += 1;
        let key = MemberKey { slot, serial: state.last_serial };
        let state = Arc::new(AddressState { inbox: Arc::clone(self), key, is_running: AtomicBool::new(true) });
        MemberAddress { inbox: Arc::clone(self), key, state }
    }

    /// Drops all messages, also later ones, and makes the node stop.
    pub(crate) fn close(&self) {
        let mut state = self.lock();
        state.is_closed = true;
        // Dropping a message answers its caller, which may send another one. So drop them without the lock.
        let _mail = std::mem::take(&mut state.mail);
        wake_node(state);
    }

    /// Moves the messages into the empty `mail`, and appends the members with requests. The next message wakes `node`.
    /// Returns false if the inbox is closed.
    pub(super) fn take(&self, mail: &mut Vec<Mail>, with_requests: &mut VecDeque<MemberKey>, node: &Waker) -> bool {
        let mut state = self.lock();
        std::mem::swap(mail, &mut state.mail);
        with_requests.extend(state.with_requests.drain(..));
        state.node.get_or_insert_with(|| node.clone());
        !state.is_closed
    }

    fn push(&self, member: MemberKey, message: impl Into<MemberMessage>) {
        let Some(mut state) = self.lock_if_open() else { return };
        state.mail.push((member, Some(message.into())));
        wake_node(state);
    }

    /// Returns the state to add something to, or `None` if the inbox is closed.
    fn lock_if_open(&self) -> Option<MutexGuard<'_, InboxState>> {
        Some(self.lock()).filter(|state| !state.is_closed)
    }

    fn lock(&self) -> MutexGuard<'_, InboxState> {
        // No panic can leave the lists half changed, so continue with a poisoned mutex.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Unlocks the inbox, and wakes the node unless an earlier message has done that.
fn wake_node(mut state: MutexGuard<'_, InboxState>) {
    let node = state.node.take();
    drop(state);
    node.into_iter().for_each(Waker::wake);
}

impl Deliver<Persisted> for Inbox {
    fn deliver(&self, Persisted(writes): Persisted) {
        let Some(mut state) = self.lock_if_open() else { return };
        state.mail.extend(writes.into_iter().map(|(member, seq)| (member, Some(MemberMessage::Persisted(seq)))));
        wake_node(state);
    }

    fn is_running(&self) -> bool {
        !self.lock().is_closed
    }
}

/// The address of a member, for all its messages. It does not keep the member running.
#[derive(Clone)]
pub(crate) struct MemberAddress {
    /// Copies of the fields of `state`, so that a sender need not read the member's memory.
    inbox: Arc<Inbox>,
    key: MemberKey,
    pub(super) state: Arc<AddressState>,
}

pub(super) struct AddressState {
    inbox: Arc<Inbox>,
    key: MemberKey,
    is_running: AtomicBool,
}

impl MemberAddress {
    /// Queues a message. It is dropped if the member has stopped.
    pub(crate) fn do_send(&self, message: impl Into<MemberMessage>) {
        self.inbox.push(self.key, message);
    }

    /// Returns the address for one type of message.
    pub(crate) fn recipient<M: Into<MemberMessage>>(&self) -> MemberRecipient<M> {
        MemberRecipient::new(Arc::clone(&self.state) as _)
    }

    pub(super) fn key(&self) -> MemberKey {
        self.key
    }

    /// Returns the waker with which the member's client queue tells the node that it has requests.
    pub(super) fn requests_waker(&self) -> Waker {
        Waker::from(Arc::clone(&self.state))
    }

    /// Records that the member has stopped, and frees its slot.
    pub(super) fn close(&self) {
        self.state.is_running.store(false, Ordering::Release);
        self.inbox.lock().free_slots.push(self.key.slot);
    }
}

impl<M: Into<MemberMessage>> Deliver<M> for AddressState {
    fn deliver(&self, message: M) {
        self.inbox.push(self.key, message);
    }

    fn is_running(&self) -> bool {
        self.is_running.load(Ordering::Acquire)
    }
}

impl Wake for AddressState {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let Some(mut state) = self.inbox.lock_if_open() else { return };
        state.with_requests.push(self.key);
        wake_node(state);
    }
}

#[cfg(test)]
mod tests {
    use raft_actor_core::NodeId;
    use tokio::sync::oneshot;

    use super::*;
    use crate::handle::DirectRequest;
    use crate::node::HostSilent;
    use crate::tests::CountingWaker;

    #[test]
    fn node_is_woken_once_for_a_batch() {
        let inbox = Arc::<Inbox>::default();
        let node = Arc::<CountingWaker>::default();
        let member = inbox.new_address();
        let waker = Waker::from(Arc::clone(&node));
        let mut mail = Vec::new();
        let mut with_requests = VecDeque::new();
        assert!(inbox.take(&mut mail, &mut with_requests, &waker));
        (1..=3).for_each(|host| member.do_send(HostSilent(NodeId::new(host))));
        member.requests_waker().wake();
        assert!(inbox.take(&mut mail, &mut with_requests, &waker));
        assert_eq!((node.count(), mail.len(), Vec::from(with_requests)), (1, 3, vec![member.key()]));
    }

    #[test]
    fn next_member_in_a_slot_has_another_key() {
        let inbox = Arc::<Inbox>::default();
        let first = inbox.new_address();
        let second = inbox.new_address();
        first.close();
        let third = inbox.new_address();
        assert_eq!([&first, &second, &third].map(|member| member.key().slot), [0, 1, 0]);
        assert_ne!(first.key(), third.key());
        assert!(!first.recipient::<HostSilent>().is_running() && third.recipient::<HostSilent>().is_running());
    }

    #[test]
    fn closed_inbox_drops_waiting_and_later_messages() {
        let inbox = Arc::<Inbox>::default();
        let member = inbox.new_address();
        let ask = || {
            let (answer, answered) = oneshot::channel();
            member.do_send(DirectRequest::StatusAndEvents(answer));
            answered
        };
        let earlier = ask();
        inbox.close();
        for mut answered in [earlier, ask()] {
            assert!(matches!(answered.try_recv(), Err(oneshot::error::TryRecvError::Closed)));
        }
    }
}
