//! Tests the log's actor without a host.

use std::sync::Mutex;
use std::task::Waker;

use raft_actor_core::{Entry, HardState, LogIndex, LogPosition, LogWrite, Payload, Term, Time};

use super::*;
use crate::clock::TimeSource;
use crate::log_storage::{LogReader, MemoryLog, RecoveredGroup};
use crate::member_recipient::MemberKey;
use crate::tests::{UnresponsiveNode, in_virtual_time, recipient_of};

/// A log that records the calls that it receives. By default it claims to be durable.
#[derive(Default)]
struct RecordingLog {
    log: MemoryLog,
    calls: Arc<Mutex<Vec<&'static str>>>,
    is_volatile: bool,
    refuses_next_write: bool,
}

impl LogStorage for RecordingLog {
    fn groups(&self) -> Vec<GroupId> {
        self.log.groups()
    }
    fn recover(&mut self, group: GroupId) -> Result<RecoveredGroup, LogError> {
        self.log.recover(group)
    }
    fn write(&mut self, writes: &[GroupWrite]) -> Result<(), LogError> {
        self.calls.lock().unwrap().push("write");
        if std::mem::take(&mut self.refuses_next_write) { Err(LogError::Stopped) } else { self.log.write(writes) }
    }
    fn sync(&mut self) -> Result<(), LogError> {
        self.log.sync()
    }
    fn reader(&self) -> Arc<dyn LogReader> {
        self.log.reader()
    }
    fn is_volatile(&self) -> bool {
        self.is_volatile
    }
    fn idle(&mut self) -> Result<bool, LogError> {
        self.calls.lock().unwrap().push("idle");
        Ok(false)
    }
}

fn one_queue() -> SharedLogState {
    SharedLogState::new([MemberRecipient::absent()])
}

/// Returns where the log sends its answers to the node of group 1.
fn reply_recipients_for(member: &Addr<UnresponsiveNode>) -> LogReplyRecipients {
    LogReplyRecipients { group: 1.into(), failed: recipient_of(member), space_notices: recipient_of(member) }
}

fn persist(seq: WriteSeq, hard_state: Option<HardState>, log: Option<LogWrite>) -> Persist {
    Persist { member: MemberKey::default(), seq, write: GroupWrite { group: 1.into(), hard_state, log } }
}

/// Orders a write in a turn of its own.
fn submit(writer: &mut LogWriter, write: Persist) {
    writer.submit(write);
    writer.flush();
}

/// Returns a write of group 1 that stores this term. Its sequence number is the term.
fn persist_term(term: u64) -> Persist {
    let hard_state = Some(HardState { term: Term::new(term), vote: None, damage: None });
    persist(WriteSeq::new(term), hard_state, None)
}

#[actix_rt::test]
async fn failed_log_confirms_no_further_writes() {
    let storage = RecordingLog { is_volatile: true, refuses_next_write: true, ..RecordingLog::default() };
    let mut orders =
        LogStorageActor::new(Box::new(storage), Clock::start(), one_queue()).start_on_node_thread().1.remove(0);
    assert!(!orders.submit(persist_term(1)));
    assert!(!orders.submit(persist_term(2)), "it would confirm the one before");
}

#[actix_rt::test]
async fn only_diskless_log_is_written_synchronously() {
    let seq = WriteSeq::new(1);
    let hard_state = HardState { term: Term::new(4), vote: None, damage: None };
    let write = || persist(seq, Some(hard_state), None);
    let mut orders = LogStorageActor::new(Box::new(MemoryLog::new()), Clock::start(), one_queue())
        .start_on_node_thread()
        .1
        .remove(0);
    assert!(orders.submit(write()));
    let LogWriter::Here { storage, .. } = &orders else { panic!("it is volatile") };
    assert_eq!(storage.lock().recover(1.into()).unwrap().hard_state, hard_state);
    let durable = RecordingLog::default();
    let mut orders =
        LogStorageActor::new(Box::new(durable), Clock::start(), one_queue()).start_on_node_thread().1.remove(0);
    assert!(!orders.submit(write()));
}

#[actix_rt::test]
async fn write_before_group_registration_is_executed() {
    let share = one_queue();
    let addr = LogStorageActor::new(Box::<RecordingLog>::default(), Clock::start(), share.clone()).start();
    let mut orders = share.queueing_writers(&addr.clone().recipient()).remove(0);
    submit(&mut orders, persist_term(1));
    // The log's actor does not perform this write yet, because it does not know where to send the confirmation.
    addr.send(Flush).await.expect("it runs");
    assert_eq!(share.counters.read().writes, 0);
    let client = UnresponsiveNode.start();
    addr.send(reply_recipients_for(&client)).await.expect("it runs");
    addr.send(Flush).await.expect("it runs");
    assert_eq!(share.counters.read().writes, 1);
}

/// The group starts again from its durable data. A write of its earlier run would change that data behind its back.
#[actix_rt::test]
async fn waiting_write_of_stopped_group_is_dropped() {
    let share = one_queue();
    let addr = LogStorageActor::new(Box::<RecordingLog>::default(), Clock::start(), share.clone()).start();
    let mut orders = share.queueing_writers(&addr.clone().recipient()).remove(0);
    submit(&mut orders, persist_term(1));
    addr.send(ForgetLogReplyRecipients(1.into())).await.expect("it runs");
    let client = UnresponsiveNode.start();
    addr.send(reply_recipients_for(&client)).await.expect("it runs");
    addr.send(Flush).await.expect("it runs");
    assert_eq!(share.counters.read().writes, 0);
}

#[test]
fn background_work_does_not_delay_writes() {
    in_virtual_time(async {
        let clock = Clock::start();
        let log = RecordingLog::default();
        let share = one_queue();
        let calls = Arc::clone(&log.calls);
        let addr = LogStorageActor::new(Box::new(log), clock.clone(), share.clone()).start();
        let client = UnresponsiveNode.start();
        let mut orders = share.queueing_writers(&addr.clone().recipient()).remove(0);
        addr.do_send(reply_recipients_for(&client));
        for seq in 1..=200 {
            submit(&mut orders, persist_term(seq));
            clock.sleep(Duration::from_millis(5)).await;
        }
        assert_eq!(*calls.lock().unwrap(), ["write"; 200]);
        assert_eq!(share.counters.read(), LogCounts { syncs: 200, writes: 200, ..LogCounts::default() });
        clock.sleep(10 * IDLE_AFTER).await;
        assert_eq!(calls.lock().unwrap()[200..], ["idle"], "once, for it had no more to do");
    });
}

/// A clock that always shows the same time. The next call that reads it runs `then`, so that a test can act while the
/// log waits.
#[derive(Default)]
struct HookedClock {
    then: Mutex<Option<Box<dyn FnOnce() + Send>>>,
}

impl TimeSource for HookedClock {
    fn now(&self) -> Time {
        let then = self.then.lock().unwrap().take();
        then.into_iter().for_each(|act| act());
        Time::ZERO
    }
    fn wake_at(&self, _: Time, _: &Waker) {}
    fn duration_of(&self, _: SimulatedWork) -> Duration {
        Duration::ZERO
    }
}

#[actix_rt::test]
async fn log_thread_waits_briefly_to_batch_writes() {
    let watched = Arc::<HookedClock>::default();
    let share = one_queue();
    let arbiter = Arbiter::new();
    let clock = Clock::of(watched.clone());
    let log = LogStorageActor::start_on_own_thread(&arbiter.handle(), Box::new(MemoryLog::new()), clock, share.clone());
    let client = UnresponsiveNode.start();
    log.send(reply_recipients_for(&client)).await.expect("it runs");
    let mut orders = share.queueing_writers(&log.clone().recipient()).remove(0);
    let append = |indices: std::ops::RangeInclusive<u64>| {
        let seq = WriteSeq::new(*indices.end());
        let noops = indices.map(|index| Entry {
            position: LogPosition::new(Term::new(1), LogIndex::new(index)),
            payload: Payload::Noop,
        });
        persist(seq, None, Some(LogWrite::Append(noops.collect())))
    };
    submit(&mut orders, append(1..=8));
    log.send(Flush).await.expect("it runs");
    assert_eq!(share.counters.read(), LogCounts { syncs: 1, writes: 1, entries: 8, ..LogCounts::default() });
    let same = share.clone();
    let late = append(10..=12);
    *watched.then.lock().unwrap() = Some(Box::new(move || same.queues[0].lock().push(late)));
    submit(&mut orders, append(9..=9));
    log.send(Flush).await.expect("it runs");
    assert_eq!(share.counters.read(), LogCounts { syncs: 2, writes: 3, entries: 12, ..LogCounts::default() });
    // Now no more writes arrive, and the clock still does not advance. The log must stop waiting all the same.
    submit(&mut orders, append(13..=13));
    log.send(Flush).await.expect("it runs");
    assert_eq!(share.counters.read(), LogCounts { syncs: 3, writes: 4, entries: 13, ..LogCounts::default() });
}
