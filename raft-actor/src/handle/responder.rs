//! Callers that wait for a membership change or a leadership transfer. They wait at this node, or at another node that
//! forwarded the request.

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::callers::ReplySink;
use crate::envelope::{ForwardError, ForwardReply};

/// The outcome of a membership change or a leadership transfer, which can be sent to another node.
pub(crate) trait ForwardableOutcome: Send + Sized + 'static {
    /// Encodes the outcome for the node that forwarded the request.
    fn to_wire(self) -> Result<Bytes, ForwardError>;
}

/// The caller that waits for an outcome. If this is dropped without an answer, the caller learns that the outcome is
/// unknown.
pub(crate) struct Responder<O: ForwardableOutcome>(Option<ReplyTarget<O>>);

enum ReplyTarget<O> {
    /// A caller at this node, whose future waits for the outcome.
    Here(oneshot::Sender<O>),
    /// A caller at another node, which has forwarded the request. `id` is the id of its Forward.
    Remote { id: u64, outlet: ReplySink },
}

impl<O: ForwardableOutcome> Responder<O> {
    /// Returns a caller at this node, and the receiver on which it waits.
    pub(crate) fn local() -> (Self, oneshot::Receiver<O>) {
        let (sender, receiver) = oneshot::channel();
        (Self(Some(ReplyTarget::Here(sender))), receiver)
    }

    /// Returns a caller at another node, which forwarded the request under this id.
    pub(crate) fn remote(id: u64, outlet: ReplySink) -> Self {
        Self(Some(ReplyTarget::Remote { id, outlet }))
    }

    /// Returns whether the request was forwarded to this node. Such a request is never forwarded again.
    pub(crate) fn is_remote(&self) -> bool {
        matches!(self.0, Some(ReplyTarget::Remote { .. }))
    }

    /// Sends the outcome to the caller.
    pub(crate) fn answer(mut self, outcome: O) {
        match self.0.take() {
            // The receiver may have been dropped; ignore the error.
            Some(ReplyTarget::Here(sender)) => drop(sender.send(outcome)),
            Some(ReplyTarget::Remote { id, outlet }) => outlet(reply(id, outcome.to_wire())),
            None => {}
        }
    }
}

impl<O: ForwardableOutcome> Drop for Responder<O> {
    fn drop(&mut self) {
        // A caller at this node needs no message: it notices that its channel is closed, and looks up why the node
        // stopped.
        if let Some(ReplyTarget::Remote { id, outlet }) = self.0.take() {
            outlet(reply(id, Err(ForwardError::Unknown)));
        }
    }
}

fn reply(id: u64, outcome: Result<Bytes, ForwardError>) -> ForwardReply {
    ForwardReply { id, first: 0, outcomes: vec![outcome] }
}
