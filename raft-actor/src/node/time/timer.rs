//! One timer for all groups of a host.
//!
//! Nodes check their deadlines after every message anyway. The timer only wakes them when nothing else does. It sleeps
//! until the earliest deadline. If that was moved to a later time meanwhile, the timer finds out when it wakes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::task::Poll;
use std::time::Duration;

use actix::prelude::*;
use raft_actor_core::Time;
use tokio::sync::Notify;

use crate::clock::Clock;
use crate::scheduler::WakeScheduler;

/// Wakes a node at the time that it has set its [`Alarm`] to.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Wake;

/// Maximum time for which the timer sleeps, even if no deadline is near.
const SLEEP_MAX: Duration = Duration::from_secs(3600);

/// How often the timer checks whether the thread is still behind, for an alarm that it has delayed.
const DELAY_STEP: Duration = Duration::from_millis(50);

/// The timer of a host. Clones share one timer.
#[derive(Clone)]
pub(crate) struct Timer {
    state: Rc<TimerState>,
}

struct TimerState {
    clock: Clock,
    scheduler: WakeScheduler,
    /// The times at which to check an alarm. A host may have a thousand groups, so the timer does not search all of them
    /// for the ones that are due. If an alarm was moved to a later time or dropped, the timer finds out when it checks.
    /// Alarms with the same time are ordered by their ids, so that a simulation repeats itself.
    queue: RefCell<BTreeMap<(Time, u64), Weak<AlarmState>>>,
    next_id: Cell<u64>,
    /// The time until which the timer currently sleeps.
    asleep_until: Cell<Time>,
    /// Wakes the timer because an alarm was set to an earlier time.
    earlier: Notify,
}

struct AlarmState {
    wake: Recipient<Wake>,
    /// The time that the alarm is set to.
    at: Cell<Time>,
    /// While the thread is behind, the alarm is delayed until this time at most.
    latest: Cell<Time>,
    /// The timer's queue may contain several times for this alarm. This is the earliest of them.
    queued: Cell<Time>,
}

/// The alarm of one node. Dropping it removes the node from the timer.
pub(crate) struct Alarm {
    id: u64,
    times: Rc<AlarmState>,
    state: Rc<TimerState>,
}

impl Timer {
    pub(crate) fn new(clock: Clock, scheduler: WakeScheduler) -> Self {
        let state = TimerState {
            clock,
            scheduler,
            queue: RefCell::default(),
            next_id: Cell::new(0),
            asleep_until: Cell::new(Time::ZERO),
            earlier: Notify::new(),
        };
        Self { state: Rc::new(state) }
    }

    /// Adds a node, and returns its alarm.
    pub(crate) fn alarm(&self, wake: Recipient<Wake>) -> Alarm {
        let never = || Cell::new(Time::NEVER);
        let times = Rc::new(AlarmState { wake, at: never(), latest: never(), queued: never() });
        let id = self.state.next_id.replace(self.state.next_id.get() + 1);
        Alarm { id, times, state: Rc::clone(&self.state) }
    }

    /// Wakes nodes when their alarms are due, for ever.
    pub(crate) async fn run(self) {
        let TimerState { clock, asleep_until, earlier, .. } = &*self.state;
        loop {
            let next = self.state.earliest();
            asleep_until.set(next);
            let mut sleep = pin!(clock.sleep_until(next));
            let mut moved = pin!(earlier.notified());
            poll_fn(|cx| match sleep.as_mut().poll(cx) {
                Poll::Ready(()) => Poll::Ready(()),
                Poll::Pending => moved.as_mut().poll(cx),
            })
            .await;
            self.state.wake_due();
        }
    }
}

impl TimerState {
    fn earliest(&self) -> Time {
        let first = self.queue.borrow().first_key_value().map_or(Time::NEVER, |((at, _), _)| *at);
        first.min(self.clock.now().after(SLEEP_MAX))
    }

    fn wake_due(&self) {
        let (now, is_behind) = (self.clock.now(), self.scheduler.is_behind());
        let mut queue = self.queue.borrow_mut();
        while let Some(due) = queue.first_entry().filter(|first| first.key().0 <= now) {
            let ((queued, id), alarm) = due.remove_entry();
            let Some(times) = alarm.upgrade() else { continue };
            if queued != times.queued.get() {
                // The alarm was set to an earlier time since, and has another entry in the queue.
                continue;
            }
            times.queued.set(Time::NEVER);
            if times.at.get() <= now && is_behind {
                times.at.set(times.latest.get().min(now.after(DELAY_STEP)));
            }
            if times.at.get() <= now {
                // The node sets its next alarm when it has handled this message.
                times.at.set(Time::NEVER);
                times.wake.do_send(Wake);
            } else if times.at.get() < Time::NEVER {
                times.queued.set(times.at.get());
                queue.insert((times.at.get(), id), alarm);
            }
        }
    }
}

impl Alarm {
    /// Allows the timer to wake the node only at `latest` if the thread is behind. Call this after [`set`](Self::set).
    pub(crate) fn allow_delay_until(&self, latest: Time) {
        self.times.latest.set(latest);
    }

    /// Sets the time at which to wake the node. Replaces the previous time.
    pub(crate) fn set(&self, at: Time) {
        self.times.at.set(at);
        self.times.latest.set(at);
        if at >= self.times.queued.get() {
            // The timer wakes at the earlier time and then finds the later one. Most alarms are moved to a later time
            // before they are due, so this saves an entry in the queue.
            return;
        }
        self.times.queued.set(at);
        self.state.queue.borrow_mut().insert((at, self.id), Rc::downgrade(&self.times));
        if at < self.state.asleep_until.get() {
            self.state.asleep_until.set(at);
            self.state.earlier.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::in_virtual_time;

    /// An actor that records the times at which it was woken, in milliseconds.
    struct WakeRecorder {
        clock: Clock,
        woken: Rc<RefCell<Vec<u64>>>,
    }

    impl Actor for WakeRecorder {
        type Context = Context<Self>;
    }

    impl Handler<Wake> for WakeRecorder {
        type Result = ();

        fn handle(&mut self, _: Wake, _: &mut Context<Self>) {
            self.woken.borrow_mut().push(self.clock.now().as_micros() / 1000);
        }
    }

    /// Runs a test in virtual time: when all tasks wait, the clock jumps to the next timer.
    fn with_timer<F: Future<Output = ()>>(test: impl FnOnce(Clock, Timer) -> F) {
        in_virtual_time(async move {
            let clock = Clock::start();
            let timer = Timer::new(clock.clone(), WakeScheduler::default());
            let task = actix_rt::spawn(timer.clone().run());
            test(clock, timer).await;
            task.abort();
        });
    }

    fn start_wake_recorder(clock: &Clock, timer: &Timer) -> (Alarm, Rc<RefCell<Vec<u64>>>) {
        let woken = Rc::<RefCell<Vec<u64>>>::default();
        let addr = WakeRecorder { clock: clock.clone(), woken: Rc::clone(&woken) }.start();
        (timer.alarm(addr.recipient()), woken)
    }

    async fn until(clock: &Clock, ms: u64) {
        clock.sleep_until(Time::from_millis(ms)).await;
    }

    #[test]
    fn each_node_is_woken_once_at_the_time_of_its_alarm() {
        with_timer(|clock, timer| async move {
            let (one, one_woken) = start_wake_recorder(&clock, &timer);
            let (other, other_woken) = start_wake_recorder(&clock, &timer);
            one.set(Time::from_millis(50));
            other.set(Time::from_millis(20));
            until(&clock, 1000).await;
            assert!(matches!(one_woken.borrow()[..], [50..=52]), "{one_woken:?}");
            assert!(matches!(other_woken.borrow()[..], [20..=22]), "{other_woken:?}");
        });
    }

    #[test]
    fn alarm_can_move_both_ways_while_timer_sleeps() {
        with_timer(|clock, timer| async move {
            let (alarm, woken) = start_wake_recorder(&clock, &timer);
            alarm.set(Time::from_millis(500));
            until(&clock, 10).await;
            alarm.set(Time::from_millis(100));
            until(&clock, 50).await;
            alarm.set(Time::from_millis(300));
            until(&clock, 1000).await;
            assert!(matches!(woken.borrow()[..], [300..=302]), "{woken:?}");
        });
    }

    #[test]
    fn unset_or_dropped_alarms_wake_no_node() {
        with_timer(|clock, timer| async move {
            let (_never, never_woken) = start_wake_recorder(&clock, &timer);
            let (gone, gone_woken) = start_wake_recorder(&clock, &timer);
            gone.set(Time::from_millis(10));
            drop(gone);
            until(&clock, 1000).await;
            assert!(never_woken.borrow().is_empty() && gone_woken.borrow().is_empty());
        });
    }

    #[test]
    fn often_moved_alarm_is_bounded_and_fires_once() {
        with_timer(|clock, timer| async move {
            let (alarm, woken) = start_wake_recorder(&clock, &timer);
            for ms in (100..1_000).chain((200..1_000).rev()) {
                alarm.set(Time::from_millis(ms));
            }
            alarm.set(Time::from_millis(300));
            assert_eq!(timer.state.queue.borrow().len(), 1);
            until(&clock, 2_000).await;
            assert!(matches!(woken.borrow()[..], [300..=302]), "{woken:?}");
        });
    }

    #[test]
    fn past_alarm_fires_at_once() {
        with_timer(|clock, timer| async move {
            let (alarm, woken) = start_wake_recorder(&clock, &timer);
            until(&clock, 40).await;
            alarm.set(Time::ZERO);
            until(&clock, 100).await;
            assert!(matches!(woken.borrow()[..], [40..=42]), "{woken:?}");
        });
    }
}
