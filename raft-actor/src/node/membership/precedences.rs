//! Tells the other members that this one should rather not lead, and shows what they have said.

use raft_actor_core::{NodeId, Precedence, Time};

use crate::envelope::Carried;
use crate::node::MemberSetup;
use crate::node::context::{Order, PartContext};
use crate::node::parts::Part;
use crate::node::status::StatusPublisher;

/// After how many election timeouts the status is checked for reports that are no longer repeated.
const CHECK_AFTER: u32 = 3;

/// The last report of this member, and when it was sent.
#[derive(Default)]
pub(in crate::node) struct PrecedenceReporter(Option<(Precedence, Time)>);

impl PrecedenceReporter {
    /// Lets the next message bring a report, because a member may lack the last one.
    pub(in crate::node) fn repeat_soon(&mut self) {
        self.0 = None;
    }

    /// Call this before each message of the protocol is handled, so that the report arrives ahead of the reply.
    #[inline]
    pub(in crate::node) fn report_if_due(&mut self, cx: &PartContext<'_>, sender: NodeId) {
        let own = cx.raft.precedence(cx.raft.id());
        if own != Precedence::HIGHEST {
            self.report(cx, own, sender);
        }
    }

    #[cold]
    fn report(&mut self, cx: &PartContext<'_>, own: Precedence, sender: NodeId) {
        let repeat_after = cx.raft.settings().election_timeout_min();
        if self.0.is_some_and(|(reported, at)| reported == own && cx.now.since(at) < repeat_after) {
            return;
        }
        self.0 = Some((own, cx.now));
        for member in cx.raft.log().configuration().members().into_iter().filter(|id| *id != cx.node()) {
            // The connection to a member that has just returned may not be open yet.
            if !cx.send(member, Carried::Precedence(own)) && member == sender {
                self.repeat_soon();
            }
        }
    }
}

/// Keeps the precedences in the status up to date.
pub(crate) struct ShownPrecedences {
    check_at: Time,
}

impl Part for ShownPrecedences {
    fn from_setup(_: &MemberSetup) -> Self {
        Self { check_at: Time::NEVER }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.check_at
    }
}

impl ShownPrecedences {
    /// Lets the status show a report once the core has it.
    pub(in crate::node) fn on_report(&mut self, now: Time) {
        self.check_at = now;
    }

    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>, status: &mut StatusPublisher) {
        let lower: Box<[_]> = cx.raft.lower_precedences().collect();
        let check_after = cx.raft.settings().election_timeout_min() * CHECK_AFTER;
        self.check_at = if lower.is_empty() { Time::NEVER } else { cx.now.after(check_after) };
        if status.set_precedences(lower) {
            cx.order(Order::ReplanSpread);
        }
    }
}
