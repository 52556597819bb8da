//! Holds back messages of elections until the election that they belong to is over.
//!
//! A message with a random delay arrives at a random time, and a campaign takes only a few milliseconds of a minute. So
//! this network delivers a late reply exactly when a candidate could mistake it for a reply to its current campaign.

use std::sync::Arc;

use raft_actor::NodeId;
use raft_actor::consensus::{Message, Term};
use raft_actor::envelope::{Body, Envelope};

use super::event_loop::{Engine, Event};
use super::message_delivery::DeliveryFault;
use super::network::SendingProcess;

/// Maximum number of messages held back at a time. Further ones arrive as usual.
const HELD_MAX: usize = 32;

/// Messages that are held back until their receivers send certain messages.
#[derive(Default)]
pub(super) struct HeldMessages {
    messages: Vec<HeldMessage>,
}

struct HeldMessage {
    envelope: Box<Envelope>,
    number: u64,
    sender: Arc<SendingProcess>,
    until: HeldMessageTrigger,
}

/// The kind of message that a server must send before a held-back message is delivered to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HeldMessageTrigger {
    /// The receiver must send a RequestVote for a later term than this one.
    Campaigns(Term),
    /// The receiver must send a reply to an AppendEntries.
    Follows,
}

impl HeldMessageTrigger {
    fn is_triggered_by(self, message: &Message) -> bool {
        match (self, message) {
            (Self::Campaigns(term), Message::RequestVote(_)) => message.term() > term,
            (Self::Follows, Message::AppendEntriesReply(_)) => true,
            (Self::Campaigns(_) | Self::Follows, _) => false,
        }
    }
}

impl HeldMessages {
    /// Removes and returns the held-back messages to `node` that become due because `node` sends `message`.
    fn take(&mut self, node: NodeId, message: &Message) -> Vec<HeldMessage> {
        let is_due = |held: &mut HeldMessage| held.envelope.to == node && held.until.is_triggered_by(message);
        self.messages.extract_if(.., is_due).collect()
    }
}

impl Engine {
    /// Holds back a message, at random. Returns the message if it is to travel as usual.
    pub(super) fn maybe_hold_message(
        &mut self,
        envelope: Box<Envelope>,
        number: u64,
        sender: &Arc<SendingProcess>,
    ) -> Option<Box<Envelope>> {
        let until = match &envelope.body {
            Body::Raft(message @ (Message::RequestVoteReply(_) | Message::TimeoutNow(_))) => {
                HeldMessageTrigger::Campaigns(message.term())
            }
            Body::Raft(Message::PreVoteReply(_)) => HeldMessageTrigger::Follows,
            _ => return Some(envelope),
        };
        if !self.chance.happens(self.noise.holding) || self.held.messages.len() == HELD_MAX {
            return Some(envelope);
        }
        self.held.messages.push(HeldMessage { envelope, number, sender: Arc::clone(sender), until });
        None
    }

    /// Delivers the held-back messages that waited for their receiver to send a message like `sent`.
    pub(super) fn release_held(&mut self, sent: &Envelope) {
        let Body::Raft(message) = &sent.body else { return };
        for HeldMessage { envelope, number, sender, until: _ } in self.held.take(sent.from, message) {
            let (delay, _) = self.link_delay((envelope.from, envelope.to), false);
            self.schedule_in(
                delay,
                Event::Deliver { envelope, number, sender, why: DeliveryFault { is_late: true, is_again: false } },
            );
        }
    }

    /// Drops the messages that are held back, when the network works again.
    pub(super) fn drop_held(&mut self) {
        for held in std::mem::take(&mut self.held).messages {
            self.checks.on_drop(&held.envelope);
        }
    }
}

pub(super) fn is_about_an_election(envelope: &Envelope) -> bool {
    let Body::Raft(message) = &envelope.body else { return false };
    match message {
        Message::PreVote(_)
        | Message::PreVoteReply(_)
        | Message::RequestVote(_)
        | Message::RequestVoteReply(_)
        | Message::TimeoutNow(_) => true,
        Message::AppendEntries(_) | Message::AppendEntriesReply(_) | Message::InstallSnapshot(_) => false,
    }
}
