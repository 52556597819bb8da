//! Reports the panics of a leader's rehearsals, and lets the operator drop the timer of a plain actor that fails.

use std::collections::BTreeSet;
use std::sync::PoisonError;
use std::time::Duration;

use raft_actor_core::{LogIndex, Time};
use tokio::sync::oneshot;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::handle::DropTimerError;
use crate::node::context::PartContext;
use crate::node::status::StatusPublisher;
use crate::state_machine::supervision::{HandlerPanic, Rehearsed};

/// A panic with the same handler and place is logged once in this time.
const LOGGED_FOR: Duration = Duration::from_secs(3_600);
/// After this many lines in that time, only panics at other places are logged, and after twice as many none.
const LINES_MAX: usize = 512;

type Answer = oneshot::Sender<Result<String, DropTimerError>>;

#[derive(Default)]
pub(in crate::node) struct FailingHandlers {
    count: u64,
    /// The hashes of the places, and of the handlers with their places.
    logged: BTreeSet<u64>,
    forgets_at: Time,
    timer: Option<String>,
    dropping: Option<TimerToDrop>,
}

struct TimerToDrop {
    name: String,
    /// Whether a rehearsal has got the order. One that was running already knows nothing of it.
    is_sent: bool,
    /// The last entry of the alarm that drops it, once that is proposed.
    index: Option<LogIndex>,
    deadline: Time,
    answer: Answer,
}

/// A panic poisons each lock that its handler holds, and the library cannot reach a lock outside the state. Only the text of a later
/// panic shows that.
fn advice_for(panic_text: &str) -> &'static str {
    if panic_text.contains(&format!("{:?}", PoisonError::new(()))) {
        "An earlier panic has poisoned a lock, so this call may be healthy. Restart this node to clear the lock, and let the handler \
         ignore the poison with unwrap_or_else(PoisonError::into_inner)"
    } else {
        "Correct it"
    }
}

impl FailingHandlers {
    pub(super) fn on_rehearsed(&mut self, cx: &PartContext<'_>, rehearsed: &Rehearsed, is_alarm: bool) {
        rehearsed.panics.iter().for_each(|panic| self.report(cx, panic));
        if is_alarm {
            self.timer.clone_from(&rehearsed.failing_timer);
            match &mut self.dropping {
                Some(TimerToDrop { is_sent: false, .. }) => {}
                Some(dropping) if rehearsed.has_dropped_timer => {
                    dropping.index = Some(cx.raft.log().last().index.plus(rehearsed.commands.len() as u64));
                }
                Some(TimerToDrop { index: None, name, .. }) if self.timer.as_ref() == Some(name) => {
                    self.end_drop(DropTimerError::Handwritten {})
                }
                Some(TimerToDrop { index: None, .. }) => self.end_drop(DropTimerError::NoneFails {}),
                Some(_) | None => {}
            }
        }
    }

    fn report(&mut self, cx: &PartContext<'_>, HandlerPanic { index, name, text, place }: &HandlerPanic) {
        self.count += 1;
        if self.forgets_at <= cx.now {
            self.logged = BTreeSet::new();
            self.forgets_at = cx.now.after(LOGGED_FOR);
        }
        let place = place.as_deref().unwrap_or("an unknown place");
        let of_place = xxh3_64(place.as_bytes());
        let is_new_place = self.logged.len() < 2 * LINES_MAX && self.logged.insert(of_place);
        if (is_new_place || self.logged.len() < LINES_MAX)
            && self.logged.insert(xxh3_64_with_seed(name.as_bytes(), of_place))
        {
            crate::log::error!(node = %cx.node(), group = %cx.group(), %index, panic = ?format!("{text:.1000}"),
                "the handler of {name} has panicked at {place}, and has changed nothing. {}; see \
                 docs/guide/STATE_MACHINES.md#supervision", advice_for(text));
        }
    }

    /// A database has rolled back a command whose handler has panicked. Each member does that, so only the leader counts it.
    pub(in crate::node) fn count_undone_panic(&mut self, cx: &PartContext<'_>) {
        self.count += u64::from(cx.is_leader());
    }

    /// The alarm has another deadline, so a command may have cancelled the timer.
    pub(in crate::node) fn on_alarm_moved(&mut self) {
        self.timer = None;
        if self.dropping.as_ref().is_some_and(|dropping| dropping.index.is_none()) {
            self.end_drop(DropTimerError::NoneFails {});
        }
    }

    pub(in crate::node) fn drop_timer(&mut self, cx: &PartContext<'_>, timeout: Duration, answer: Answer) {
        match self.timer.clone() {
            _ if !cx.is_leader() => drop(answer.send(Err(DropTimerError::NotLeader { leader: cx.raft.leader() }))),
            None => drop(answer.send(Err(DropTimerError::NoneFails {}))),
            Some(_) if self.dropping.is_some() => drop(answer.send(Err(DropTimerError::Unknown {}))),
            Some(name) => {
                self.dropping =
                    Some(TimerToDrop { name, is_sent: false, index: None, deadline: cx.now.after(timeout), answer })
            }
        }
    }

    pub(in crate::node) fn is_dropping(&self) -> bool {
        self.dropping.is_some()
    }

    /// Returns the name of the timer that the next rehearsal of an alarm has to drop.
    pub(super) fn send_timer_to_drop(&mut self) -> Option<String> {
        let dropping = self.dropping.as_mut()?;
        dropping.is_sent = true;
        Some(dropping.name.clone())
    }

    fn end_drop(&mut self, error: DropTimerError) {
        self.dropping.take().into_iter().for_each(|dropping| drop(dropping.answer.send(Err(error.clone()))));
    }

    pub(super) fn on_refused(&mut self) {
        self.end_drop(DropTimerError::Unknown {});
    }

    pub(super) fn on_role_change(&mut self) {
        self.timer = None;
        self.on_refused();
    }

    pub(super) fn next_deadline(&self) -> Time {
        self.dropping.as_ref().map_or(Time::NEVER, |dropping| dropping.deadline)
    }

    pub(super) fn run(&mut self, cx: &PartContext<'_>, status: &mut StatusPublisher) {
        status.set_failing_handlers(self.count, self.timer.as_deref());
        if let Some(done) =
            self.dropping.take_if(|dropping| dropping.index.is_some_and(|index| index <= cx.raft.applied()))
        {
            crate::log::warn!(node = %cx.node(), group = %cx.group(), "the operator has dropped {}", done.name);
            status.publish(cx);
            drop(done.answer.send(Ok(done.name)));
        } else if self.next_deadline() <= cx.now {
            self.end_drop(DropTimerError::Unknown {});
        }
    }
}
