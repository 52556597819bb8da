//! Stand-ins and set-up that the unit tests of several modules share.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Wake;

use actix::{Actor, Addr, Context, Handler, Message, WeakRecipient};
use raft_actor_core::{LogIndex, LogPosition, Term};

use crate::member_recipient::{Deliver, MemberRecipient};

pub(crate) fn position(term: u64, index: u64) -> LogPosition {
    LogPosition::new(Term::new(term), LogIndex::new(index))
}

/// Runs a test in virtual time: when all tasks wait, the clock jumps to the next timer.
pub(crate) fn in_virtual_time(test: impl Future<Output = ()>) {
    // With one type for all tests, the runtime is compiled only once.
    let test: std::pin::Pin<&mut dyn Future<Output = ()>> = std::pin::pin!(test);
    let paused = || tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    actix_rt::System::with_tokio_rt(|| paused().expect("a runtime")).block_on(test);
}

/// A waker that counts how often it was woken.
#[derive(Default)]
pub(crate) struct CountingWaker(AtomicUsize);

impl CountingWaker {
    pub(crate) fn count(&self) -> usize {
        self.0.load(Ordering::SeqCst)
    }
}

impl Wake for CountingWaker {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}

/// Returns the address of an actor that plays a member in a test. Like that of a real member, it does not keep the actor
/// running.
pub(crate) fn recipient_of<A, M>(actor: &Addr<A>) -> MemberRecipient<M>
where
    A: Actor<Context = Context<A>> + Handler<M>,
    M: Message<Result = ()> + Send + 'static,
{
    MemberRecipient::new(Arc::new(actor.downgrade().recipient()))
}

impl<M: Message<Result = ()> + Send + 'static> Deliver<M> for WeakRecipient<M> {
    fn deliver(&self, message: M) {
        if let Some(actor) = self.upgrade() {
            actor.do_send(message);
        }
    }

    fn is_running(&self) -> bool {
        self.upgrade().is_some_and(|actor| actor.connected())
    }
}

/// A node that drops all messages without answering them.
pub(crate) struct UnresponsiveNode;

impl Actor for UnresponsiveNode {
    type Context = Context<Self>;
}

impl<M: Message<Result = ()>> Handler<M> for UnresponsiveNode {
    type Result = ();

    fn handle(&mut self, _: M, _: &mut Context<Self>) {}
}

/// Returns the header of an identity file, a snapshot or a backup with this content, and the right length and checksum.
/// It has the magic bytes and the version of the file `like`.
pub(crate) fn sealed_header(like: &[u8], content: &[u8]) -> Vec<u8> {
    let length = u32::try_from(content.len()).expect("a header is small").to_le_bytes();
    let mut header = [&like[..12], &length[..], content].concat();
    let crc = crc32fast::hash(&header);
    header.extend_from_slice(&crc.to_le_bytes());
    header
}
