//! Uses the public items of `raft_actor::{handle, clock, events, observer, remote, state_machine}`.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::{Debug, Display};
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use raft_actor::clock::{Clock, TimeSource, Work};
use raft_actor::consensus::{
    Effect, GroupId, Input, LogIndex, LogPosition, Message, NodeId, PeerState, Raft, ReplicationOrder, Role, Round,
    Term, Time,
};
use raft_actor::events::{ConfigurationSummary, Event, EventKind, Events, MessageSummary};
use raft_actor::handle::{MembershipStatus, PeerStatus, PendingRead, PendingWrite, PendingWrites, StatusWatch};
use raft_actor::observer::Observer;
use raft_actor::remote::{GROUP, Malformed, SESSION_WINDOW, Sequence};
use raft_actor::state_machine::{Owner, SnapshotId};
use raft_actor::{ReadError, StateMachine, Status, StopReason, WriteError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Machine, any, future, take};

fn compile_check_of_clock() {
    let _: Clock = Clock::start();
    let _: Clock = Clock::of(any::<Arc<dyn TimeSource>>());
    let _: Time = Clock::now(any::<&Clock>());
    future::<()>(Clock::sleep_until(any::<&Clock>(), any::<Time>()));
    future::<()>(Clock::sleep(any::<&Clock>(), any::<Duration>()));
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<Clock>();
}

fn compile_check_of_time_source() {
    struct Mine;
    impl TimeSource for Mine {
        fn now(&self) -> Time {
            any()
        }
        fn wake_at(&self, _: Time, _: &Waker) {
            any()
        }
        fn duration_of(&self, _: Work) -> Duration {
            any()
        }
    }
    let _: Time = <Mine as TimeSource>::now(any::<&Mine>());
    <Mine as TimeSource>::wake_at(any::<&Mine>(), any::<Time>(), any::<&Waker>());
    let _: Duration = <Mine as TimeSource>::duration_of(any::<&Mine>(), any::<Work>());
    let _: bool = <Mine as TimeSource>::takes_no_time(any::<&Mine>());
}

fn compile_check_of_work() {
    match any::<Work>() {
        Work::Sync => {}
        Work::Apply { entries } => take::<(usize,)>((entries,)),
        Work::Save => {}
        Work::Load => {}
    }
    take::<[Work; 4]>([Work::Sync, Work::Apply { entries: any::<usize>() }, Work::Save, Work::Load]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Work>();
}

fn compile_check_of_events() {
    future::<Option<Arc<Event>>>(Events::next(any::<&mut Events>()));
    let _: Option<Arc<Event>> = Events::try_next(any::<&mut Events>());
    fn is<T: Send + Sync + Debug>() {}
    is::<Events>();
}

fn compile_check_of_message_summary() {
    match any::<MessageSummary>() {
        MessageSummary::PreVote { term, last, .. } => take::<(Term, LogPosition)>((term, last)),
        MessageSummary::PreVoteReply { term, granted, .. } => take::<(Term, bool)>((term, granted)),
        MessageSummary::RequestVote { term, last, leadership_transfer, .. } => {
            take::<(Term, LogPosition, bool)>((term, last, leadership_transfer))
        }
        MessageSummary::RequestVoteReply { term, granted, .. } => take::<(Term, bool)>((term, granted)),
        MessageSummary::AppendEntries { term, prev, last, entries, commit_index, round, .. } => {
            take::<(Term, LogPosition, LogPosition, u64, LogIndex, Round)>((
                term,
                prev,
                last,
                entries,
                commit_index,
                round,
            ))
        }
        MessageSummary::AppendEntriesReply { term, round, success, index, .. } => {
            take::<(Term, Round, bool, LogIndex)>((term, round, success, index))
        }
        MessageSummary::InstallSnapshot { term, through, round, .. } => {
            take::<(Term, LogPosition, Round)>((term, through, round))
        }
        MessageSummary::TimeoutNow { term, .. } => take::<(Term,)>((term,)),
        _ => {}
    }
    fn is<
        T: Clone
            + Eq
            + PartialEq
            + Send
            + Sync
            + for<'a> From<&'a Message>
            + for<'a> From<&'a ReplicationOrder>
            + Serialize
            + Debug,
    >() {
    }
    is::<MessageSummary>();
}

fn compile_check_of_event() {
    let Event { node, group, term, at, kind, .. } = any::<Event>();
    let _: (NodeId, GroupId, Term, Time, EventKind) = (node, group, term, at, kind);
    let _: &str = Event::name(any::<&Event>());
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + Debug>() {}
    is::<Event>();
}

fn compile_check_of_event_kind() {
    match any::<EventKind>() {
        EventKind::RoleChanged { from, role, leader_id, .. } => {
            take::<(Role, Role, Option<NodeId>)>((from, role, leader_id))
        }
        EventKind::Voted { candidate, .. } => take::<(NodeId,)>((candidate,)),
        EventKind::MessageSent { from, to, message, .. } => {
            take::<(NodeId, NodeId, MessageSummary)>((from, to, message))
        }
        EventKind::MessageReceived { from, to, message, .. } => {
            take::<(NodeId, NodeId, MessageSummary)>((from, to, message))
        }
        EventKind::Appended { first, last, .. } => take::<(LogPosition, LogPosition)>((first, last)),
        EventKind::Truncated { from_index, .. } => take::<(LogIndex,)>((from_index,)),
        EventKind::Durable { index, .. } => take::<(LogIndex,)>((index,)),
        EventKind::Committed { index, .. } => take::<(LogIndex,)>((index,)),
        EventKind::Applied { index, .. } => take::<(LogIndex,)>((index,)),
        EventKind::ConfigurationChanged(a) => take::<(ConfigurationSummary,)>((a,)),
        EventKind::SnapshotStarted {} => {}
        EventKind::SnapshotTaken { through, .. } => take::<(LogPosition,)>((through,)),
        EventKind::SnapshotFailed {} => {}
        EventKind::SnapshotSent { from, to, through, .. } => take::<(NodeId, NodeId, LogPosition)>((from, to, through)),
        EventKind::SnapshotInstalled { through, .. } => take::<(LogPosition,)>((through,)),
        EventKind::LogReset { to, .. } => take::<(LogPosition,)>((to,)),
        EventKind::Purged { through_index, .. } => take::<(LogIndex,)>((through_index,)),
        EventKind::PeerUnreachable { peer, .. } => take::<(NodeId,)>((peer,)),
        EventKind::Stopped { reason, .. } => take::<(String,)>((reason,)),
        EventKind::Lost { count, .. } => take::<(u64,)>((count,)),
        _ => {}
    }
    take::<[EventKind; 3]>([
        EventKind::ConfigurationChanged(any::<ConfigurationSummary>()),
        EventKind::SnapshotStarted {},
        EventKind::SnapshotFailed {},
    ]);
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + Debug>() {}
    is::<EventKind>();
}

fn compile_check_of_configuration_summary() {
    let ConfigurationSummary { index, committed, voters, voters_outgoing, learners, addresses, .. } =
        any::<ConfigurationSummary>();
    let _: (LogIndex, bool, BTreeSet<NodeId>, BTreeSet<NodeId>, BTreeSet<NodeId>, BTreeMap<NodeId, String>) =
        (index, committed, voters, voters_outgoing, learners, addresses);
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + Debug>() {}
    is::<ConfigurationSummary>();
}

fn compile_check_of_status_watch() {
    let _: Arc<Status> = StatusWatch::latest(any::<&StatusWatch>());
    future::<Result<Arc<Status>, StopReason>>(StatusWatch::changed(any::<&mut StatusWatch>()));
    future::<Result<Arc<Status>, StopReason>>(StatusWatch::wait_for(
        any::<&mut StatusWatch>(),
        any::<fn(&Status) -> bool>(),
    ));
    future::<Result<Arc<Status>, StopReason>>(StatusWatch::leading(any::<&mut StatusWatch>()));
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<StatusWatch>();
}

fn compile_check_of_pending_read() {
    fn is<T: Future<Output = Result<<Machine as StateMachine>::Answer, ReadError>> + Send + Sync>() {}
    is::<PendingRead<Machine>>();
}

fn compile_check_of_pending_write() {
    fn is<T: Future<Output = Result<<Machine as StateMachine>::Response, WriteError>> + Send + Sync>() {}
    is::<PendingWrite<Machine>>();
}

fn compile_check_of_pending_writes() {
    fn is<T: Future<Output = Vec<Result<<Machine as StateMachine>::Response, WriteError>>> + Send + Sync + Unpin>() {}
    is::<PendingWrites<Machine>>();
}

fn compile_check_of_membership_status() {
    let MembershipStatus { voters, learners, .. } = any::<MembershipStatus>();
    let _: (Vec<NodeId>, Vec<NodeId>) = (voters, learners);
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + Debug>() {}
    is::<MembershipStatus>();
}

fn compile_check_of_peer_status() {
    let PeerStatus { match_index, state, last_contact, .. } = any::<PeerStatus>();
    let _: (LogIndex, PeerState, Option<Duration>) = (match_index, state, last_contact);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Serialize + Debug>() {}
    is::<PeerStatus>();
}

fn compile_check_of_observer() {
    struct Mine;
    impl Observer for Mine {
        fn before(&self, _: GroupId, _: &Raft, _: &Input) {
            any()
        }
        fn after(&self, _: GroupId, _: &Raft, _: &[Effect]) {
            any()
        }
    }
    <Mine as Observer>::before(any::<&Mine>(), any::<GroupId>(), any::<&Raft>(), any::<&Input>());
    <Mine as Observer>::after(any::<&Mine>(), any::<GroupId>(), any::<&Raft>(), any::<&[Effect]>());
}

fn compile_check_of_group() {
    let _: GroupId = GROUP;
}

fn compile_check_of_session_window() {
    let _: u64 = SESSION_WINDOW;
}

fn compile_check_of_malformed() {
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Error + Debug + Display>() {}
    is::<Malformed>();
}

fn compile_check_of_encode() {
    let _: Result<Bytes, Malformed> = raft_actor::remote::encode(any::<&u64>());
}

fn compile_check_of_decode() {
    let _: Result<u64, Malformed> = raft_actor::remote::decode(any::<&[u8]>());
}

fn compile_check_of_sequence() {
    let it: Sequence<'_> =
        Sequence { client: any::<&str>(), sequence: any::<u64>(), acknowledged: any::<u64>(), may_open: any::<bool>() };
    let Sequence { client: _, sequence: _, acknowledged: _, may_open: _ } = it;
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Sequence<'_>>();
}

fn compile_check_of_frame() {
    let _: Result<Bytes, Malformed> = raft_actor::remote::frame(any::<Option<Sequence<'_>>>(), any::<&[u8]>());
}

fn compile_check_of_keep_alive() {
    let _: Result<Bytes, Malformed> = raft_actor::remote::keep_alive(any::<&str>(), any::<u64>());
}

fn compile_check_of_owner() {
    let it: Owner = Owner { cluster: any::<Arc<str>>(), group: any::<GroupId>() };
    let Owner { cluster: _, group: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug + Display>() {}
    is::<Owner>();
}

fn compile_check_of_snapshot_id() {
    let it: SnapshotId =
        SnapshotId { position: any::<LogPosition>(), size_bytes: any::<u64>(), checksum: any::<u32>() };
    let SnapshotId { position: _, size_bytes: _, checksum: _ } = it;
    fn is<T: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<SnapshotId>();
}
