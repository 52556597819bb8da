//! Lets test scripts drop, hold back or duplicate single messages.

use raft_actor::consensus::NodeId;
use raft_actor::envelope::Envelope;

use super::event_loop::{Engine, Event};
use super::faults::FaultKind;

/// What happens to a message that is sent; see [`Sim::intercept`](crate::Sim::intercept).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InterceptAction {
    /// The message arrives.
    Arrives,
    /// The message is lost, without notice.
    Lost,
    /// The message is held back until the script [releases](crate::Sim::send_held) it.
    Held,
    /// The message arrives, and a copy is held back. The script can inspect the copy, or let it arrive later as a
    /// duplicate.
    Copied,
}

type InterceptRule = Box<dyn FnMut(&Envelope) -> InterceptAction>;

/// A script's rule for messages, and the messages that it holds back.
#[derive(Default)]
pub(super) struct ActiveInterceptRule {
    rule: Option<InterceptRule>,
    /// The messages that are held back, in the order in which they were sent.
    held: Vec<Envelope>,
}

impl Engine {
    pub(crate) fn intercept(&mut self, rule: impl FnMut(&Envelope) -> InterceptAction + 'static) {
        self.interception.rule = Some(Box::new(rule));
    }

    pub(crate) fn intercept_nothing(&mut self) {
        self.interception.rule = None;
    }

    pub(crate) fn held(&self) -> impl Iterator<Item = &Envelope> {
        self.interception.held.iter()
    }

    pub(crate) fn send_held(&mut self) {
        self.send_held_if(|_| true);
    }

    pub(crate) fn send_held_if(&mut self, mut wanted: impl FnMut(&Envelope) -> bool) {
        let released: Vec<Envelope> = self.interception.held.extract_if(.., |envelope| wanted(envelope)).collect();
        for envelope in released {
            self.schedule_delivery(Box::new(envelope), false);
        }
    }

    pub(crate) fn send_newest_held(&mut self) {
        if let Some(envelope) = self.interception.held.pop() {
            self.schedule_delivery(Box::new(envelope), false);
        }
    }

    pub(crate) fn discard_held(&mut self) {
        self.interception.held.clear();
    }

    /// Applies the script's rule to a message. Returns the message if it is to arrive.
    pub(super) fn apply_intercept_rule(&mut self, envelope: Box<Envelope>) -> Option<Box<Envelope>> {
        let Some(rule) = &mut self.interception.rule else { return Some(envelope) };
        match rule(&envelope) {
            InterceptAction::Arrives => Some(envelope),
            InterceptAction::Lost => {
                self.tally.count(FaultKind::Loss);
                self.checks.on_drop(&envelope);
                None
            }
            InterceptAction::Held => {
                self.tally.count(FaultKind::Delay);
                self.interception.held.push(*envelope);
                None
            }
            InterceptAction::Copied => {
                self.interception.held.push((*envelope).clone());
                Some(envelope)
            }
        }
    }

    /// Drops all messages from and to a server, because its connections are closed.
    pub(super) fn drop_messages_of(&mut self, id: NodeId) {
        let is_of = |envelope: &Envelope| envelope.from == id || envelope.to == id;
        self.interception.held.retain(|envelope| !is_of(envelope));
        self.schedule.retain(|event| !matches!(event, Event::Deliver { envelope, .. } if is_of(envelope)));
    }
}
