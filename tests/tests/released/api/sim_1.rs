//! Uses the public items of `raft_transport::sim`: part 1, from `Disks` to `check_within`.

use std::error::Error;
use std::fmt::{Debug, Display};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_actor::consensus::{
    Configuration, Effect, GroupId, HardState, Input, LogIndex, LogPosition, NodeId, Payload, Raft, Time,
};
use raft_actor::envelope::Envelope;
use raft_actor::log_storage::sim_disk::SimDisk;
use raft_transport::sim::checker::{Checker, Disks, Durable, Situations, Stored, Verdict, Violation};
use raft_transport::sim::durable::{
    Damage, DurableReader, DurableSnapshot, DurableState, PayloadKind, Record, RecordPlace, RecordSubject,
    SnapshotReader,
};
use raft_transport::sim::history::{Action, Answer, History, Key, Operation, OperationId, Outcome, Value};
use raft_transport::sim::linearizable::{Counterexample, Refused, STEPS_MAX};

use super::{any, iterator, take};

fn compile_check_of_disks() {
    struct Mine;
    impl Disks for Mine {
        fn disk(&self, _: NodeId) -> Option<&dyn Durable> {
            any()
        }
    }
    let _: Option<&dyn Durable> = <Mine as Disks>::disk(any::<&Mine>(), any::<NodeId>());
}

fn compile_check_of_durable() {
    struct Mine;
    impl Durable for Mine {
        fn hard_state(&self) -> HardState {
            any()
        }
        fn snapshot(&self) -> LogPosition {
            any()
        }
        fn snapshot_is_sound(&self) -> bool {
            any()
        }
        fn base(&self) -> LogPosition {
            any()
        }
        fn last(&self) -> LogPosition {
            any()
        }
        fn position_at(&self, _: LogIndex) -> Option<LogPosition> {
            any()
        }
        fn entry(&self, _: LogIndex) -> Option<Stored<'_>> {
            any()
        }
    }
    let _: HardState = <Mine as Durable>::hard_state(any::<&Mine>());
    let _: LogPosition = <Mine as Durable>::snapshot(any::<&Mine>());
    let _: bool = <Mine as Durable>::snapshot_is_sound(any::<&Mine>());
    let _: LogPosition = <Mine as Durable>::base(any::<&Mine>());
    let _: LogPosition = <Mine as Durable>::last(any::<&Mine>());
    let _: Option<LogPosition> = <Mine as Durable>::position_at(any::<&Mine>(), any::<LogIndex>());
    let _: Option<Stored<'_>> = <Mine as Durable>::entry(any::<&Mine>(), any::<LogIndex>());
}

fn compile_check_of_stored() {
    let it: Stored<'_> = Stored {
        position: any::<LogPosition>(),
        kind: any::<PayloadKind>(),
        content: any::<u64>(),
        configuration: any::<Option<&Configuration>>(),
    };
    let Stored { position: _, kind: _, content: _, configuration: _ } = it;
    let _: Stored<'_> = Stored::of(any::<LogPosition>(), any::<&Payload>());
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Stored<'_>>();
}

fn compile_check_of_situations() {
    let Situations {
        leader_elected,
        figure_8,
        figure_8_overwritten,
        configuration_rolled_back,
        suffix_truncated,
        late_persisted,
        snapshot_over_conflict,
        snapshot_taken,
        snapshot_installed,
        appends_overtook_snapshot,
        transfer_resumed,
        log_reset_at_start,
        damage_repaired,
        step_down_with_writes_pending,
        step_down_with_uncommitted,
        step_down_by_stuck_disk,
        contested_pre_vote,
        contested_election,
        election_without_winner,
        read_over_leader_change,
        read_by_lease,
        commit_after_restart,
        inherited_entries_committed,
        joint_configuration_committed,
        leader_removed,
        answered_from_memory,
        came_when_forgotten,
        told_to_campaign,
        leadership_handed_over,
        transfer_timed_out,
        ..
    } = any::<Situations>();
    let _: (
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
        u64,
    ) = (
        leader_elected,
        figure_8,
        figure_8_overwritten,
        configuration_rolled_back,
        suffix_truncated,
        late_persisted,
        snapshot_over_conflict,
        snapshot_taken,
        snapshot_installed,
        appends_overtook_snapshot,
        transfer_resumed,
        log_reset_at_start,
        damage_repaired,
        step_down_with_writes_pending,
        step_down_with_uncommitted,
        step_down_by_stuck_disk,
        contested_pre_vote,
        contested_election,
        election_without_winner,
        read_over_leader_change,
        read_by_lease,
        commit_after_restart,
        inherited_entries_committed,
        joint_configuration_committed,
        leader_removed,
        answered_from_memory,
        came_when_forgotten,
        told_to_campaign,
        leadership_handed_over,
        transfer_timed_out,
    );
    iterator::<(&str, u64)>(Situations::rows(any::<&Situations>()));
    Situations::add(any::<&mut Situations>(), any::<&Situations>());
    fn is<T: Clone + Default + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Situations>();
}

fn compile_check_of_verdict() {
    let _: Verdict = any::<Result<(), Violation>>();
}

fn compile_check_of_violation() {
    let it: Violation = Violation { invariant: any::<&str>(), node: any::<Option<NodeId>>(), what: any::<String>() };
    let Violation { invariant: _, node: _, what: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Error + Debug + Display>() {}
    is::<Violation>();
}

fn compile_check_of_checker() {
    let _: Checker = Checker::new();
    let _: bool = Checker::is_voter(any::<&Checker>(), any::<NodeId>());
    Checker::at(any::<&mut Checker>(), any::<Time>());
    let _: Verdict = Checker::started(any::<&mut Checker>(), any::<NodeId>(), any::<&Raft>(), any::<&dyn Durable>());
    Checker::crashed(any::<&mut Checker>(), any::<NodeId>());
    Checker::wiped(any::<&mut Checker>(), any::<NodeId>());
    Checker::destroys(any::<&mut Checker>(), any::<NodeId>());
    let _: Verdict = Checker::has_destroyed(any::<&mut Checker>(), any::<NodeId>(), any::<&dyn Durable>());
    let _: bool = Checker::has_part(any::<&Checker>(), any::<NodeId>());
    Checker::damaged(any::<&mut Checker>(), any::<NodeId>());
    let _: bool = Checker::is_whole(any::<&Checker>(), any::<NodeId>());
    let _: bool = Checker::rests(any::<&Checker>(), any::<NodeId>());
    let _: bool = Checker::is_running(any::<&Checker>(), any::<NodeId>());
    Checker::before(any::<&mut Checker>(), any::<NodeId>(), any::<&Input>(), any::<Time>());
    let _: Verdict =
        Checker::after(any::<&mut Checker>(), any::<NodeId>(), any::<&Raft>(), any::<&[Effect]>(), any::<&dyn Disks>());
    let _: Verdict = Checker::leaves(any::<&mut Checker>(), any::<&Envelope>(), any::<&dyn Disks>());
    let _: Verdict =
        Checker::applied(any::<&mut Checker>(), any::<NodeId>(), any::<LogPosition>(), any::<u64>(), any::<u64>());
    let _: Verdict = Checker::told_expired(any::<&Checker>(), any::<&str>(), any::<u64>());
    Checker::holds(any::<&mut Checker>(), any::<NodeId>(), any::<LogIndex>());
    let _: Verdict = Checker::loaded(any::<&mut Checker>(), any::<NodeId>(), any::<LogIndex>());
    let _: Verdict = Checker::durable_changed(any::<&mut Checker>(), any::<NodeId>(), any::<&dyn Durable>());
    let _: Verdict = Checker::recheck(any::<&Checker>(), any::<&dyn Disks>());
    let _: &Situations = Checker::situations(any::<&Checker>());
    let _: LogPosition = Checker::committed(any::<&Checker>());
    fn is<T: Default + Send + Sync + Debug>() {}
    is::<Checker>();
}

fn compile_check_of_record_place() {
    let it: RecordPlace = RecordPlace {
        path: any::<PathBuf>(),
        offset: any::<u64>(),
        length: any::<u64>(),
        group: any::<GroupId>(),
        subject: any::<RecordSubject>(),
    };
    let RecordPlace { path: _, offset: _, length: _, group: _, subject: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<RecordPlace>();
}

fn compile_check_of_record_subject() {
    match any::<RecordSubject>() {
        RecordSubject::HardState(a) => take::<(HardState,)>((a,)),
        RecordSubject::Entry(a) => take::<(LogPosition,)>((a,)),
    }
    take::<[RecordSubject; 2]>([
        RecordSubject::HardState(any::<HardState>()),
        RecordSubject::Entry(any::<LogPosition>()),
    ]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<RecordSubject>();
}

fn compile_check_of_durable_snapshot() {
    let it: DurableSnapshot = DurableSnapshot {
        position: any::<LogPosition>(),
        configuration: any::<Configuration>(),
        configured_at: any::<LogPosition>(),
        sessions: any::<Vec<u8>>(),
        machine: any::<Vec<u8>>(),
    };
    let DurableSnapshot { position: _, configuration: _, configured_at: _, sessions: _, machine: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<DurableSnapshot>();
}

fn compile_check_of_snapshot_reader() {
    let _: SnapshotReader = SnapshotReader::new(any::<SimDisk>(), any::<&str>(), any::<GroupId>());
    let _: Option<&DurableSnapshot> = SnapshotReader::newest(any::<&SnapshotReader>());
    let _: Option<&Path> = SnapshotReader::newest_file(any::<&SnapshotReader>());
    let _: bool = SnapshotReader::is_sound(any::<&SnapshotReader>());
    let _: Result<bool, Damage> = SnapshotReader::follow(any::<&mut SnapshotReader>());
    fn is<T: Send + Sync + Debug>() {}
    is::<SnapshotReader>();
}

fn compile_check_of_durable_state() {
    let _: HardState = DurableState::hard_state(any::<&DurableState>());
    let _: LogPosition = DurableState::base(any::<&DurableState>());
    let _: LogPosition = DurableState::last(any::<&DurableState>());
    let _: Option<LogPosition> = DurableState::position_at(any::<&DurableState>(), any::<LogIndex>());
    let _: bool = DurableState::contains(any::<&DurableState>(), any::<LogPosition>());
    let _: Option<&Record> = DurableState::entry(any::<&DurableState>(), any::<LogIndex>());
    iterator::<&Record>(DurableState::entries(any::<&DurableState>()));
    let _: &Configuration = DurableState::configuration(any::<&DurableState>());
    let _: Option<LogIndex> = DurableState::changed_from(any::<&DurableState>());
    fn is<T: Clone + Default + Send + Sync + Debug>() {}
    is::<DurableState>();
}

fn compile_check_of_payload_kind() {
    match any::<PayloadKind>() {
        PayloadKind::Noop => {}
        PayloadKind::Command => {}
        PayloadKind::Configuration => {}
    }
    take::<[PayloadKind; 3]>([PayloadKind::Noop, PayloadKind::Command, PayloadKind::Configuration]);
    fn is<T: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Debug>() {}
    is::<PayloadKind>();
}

fn compile_check_of_record() {
    let it: Record = Record {
        position: any::<LogPosition>(),
        kind: any::<PayloadKind>(),
        payload_hash: any::<u64>(),
        configuration: any::<Option<Arc<Configuration>>>(),
    };
    let Record { position: _, kind: _, payload_hash: _, configuration: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Record>();
}

fn compile_check_of_payload_hash() {
    let _: u64 = raft_transport::sim::durable::payload_hash(any::<&[u8]>());
}

fn compile_check_of_damage() {
    let it: Damage = Damage { path: any::<PathBuf>(), offset: any::<u64>(), what: any::<&str>() };
    let Damage { path: _, offset: _, what: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Error + Debug + Display>() {}
    is::<Damage>();
}

fn compile_check_of_durable_reader() {
    let _: DurableReader = DurableReader::new(any::<SimDisk>(), any::<&str>());
    let _: &SimDisk = DurableReader::disk(any::<&DurableReader>());
    let _: &DurableState = DurableReader::state(any::<&DurableReader>(), any::<GroupId>());
    iterator::<(GroupId, &DurableState)>(DurableReader::groups(any::<&DurableReader>()));
    let _: Result<bool, Damage> = DurableReader::follow(any::<&mut DurableReader>());
    let _: Result<(), Damage> = DurableReader::reread(any::<&mut DurableReader>());
    let _: Result<(), Damage> = DurableReader::check(any::<&mut DurableReader>());
    let _: Vec<RecordPlace> = DurableReader::earlier_records(any::<&DurableReader>());
    let _: Vec<RecordPlace> = DurableReader::last_batch_records(any::<&DurableReader>());
    fn is<T: Clone + Send + Sync + Debug>() {}
    is::<DurableReader>();
}

fn compile_check_of_key() {
    let _: Key = any::<u64>();
}

fn compile_check_of_value() {
    let _: Value = any::<u64>();
}

fn compile_check_of_action() {
    match any::<Action>() {
        Action::Get => {}
        Action::Put(a) => take::<(Value,)>((a,)),
        Action::Delete => {}
        Action::Cas { expect, value } => take::<(Option<Value>, Value)>((expect, value)),
    }
    take::<[Action; 4]>([
        Action::Get,
        Action::Put(any::<Value>()),
        Action::Delete,
        Action::Cas { expect: any::<Option<Value>>(), value: any::<Value>() },
    ]);
    fn is<T: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Debug + Display>() {}
    is::<Action>();
}

fn compile_check_of_answer() {
    match any::<Answer>() {
        Answer::Found(a) => take::<(Option<Value>,)>((a,)),
        Answer::Changed { index, previous } => take::<(Option<u64>, Option<Value>)>((index, previous)),
        Answer::Mismatch { current } => take::<(Option<Value>,)>((current,)),
    }
    take::<[Answer; 3]>([
        Answer::Found(any::<Option<Value>>()),
        Answer::Changed { index: any::<Option<u64>>(), previous: any::<Option<Value>>() },
        Answer::Mismatch { current: any::<Option<Value>>() },
    ]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug + Display>() {}
    is::<Answer>();
}

fn compile_check_of_outcome() {
    match any::<Outcome>() {
        Outcome::Done(a) => take::<(Answer,)>((a,)),
        Outcome::Failed => {}
        Outcome::Unknown => {}
    }
    take::<[Outcome; 3]>([Outcome::Done(any::<Answer>()), Outcome::Failed, Outcome::Unknown]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug + Display>() {}
    is::<Outcome>();
}

fn compile_check_of_operation() {
    let it: Operation = Operation {
        client: any::<u64>(),
        key: any::<Key>(),
        action: any::<Action>(),
        called_us: any::<u64>(),
        returned_us: any::<Option<u64>>(),
        outcome: any::<Outcome>(),
    };
    let Operation { client: _, key: _, action: _, called_us: _, returned_us: _, outcome: _ } = it;
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug + Display>() {}
    is::<Operation>();
}

fn compile_check_of_operation_id() {
    fn is<T: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Debug>() {}
    is::<OperationId>();
}

fn compile_check_of_history() {
    let _: OperationId =
        History::called(any::<&mut History>(), any::<u64>(), any::<Key>(), any::<Action>(), any::<u64>());
    History::returned(any::<&mut History>(), any::<OperationId>(), any::<u64>(), any::<Outcome>());
    let _: &[Operation] = History::operations(any::<&History>());
    fn is<T: Clone + Default + Send + Sync + Debug>() {}
    is::<History>();
}

fn compile_check_of_steps_max() {
    let _: u64 = STEPS_MAX;
}

fn compile_check_of_refused() {
    match any::<Refused>() {
        Refused::NotLinearizable(a) => take::<(Counterexample,)>((a,)),
        Refused::Undecided { key, operations, steps_max } => take::<(Key, usize, u64)>((key, operations, steps_max)),
        _ => {}
    }
    take::<[Refused; 2]>([
        Refused::NotLinearizable(any::<Counterexample>()),
        Refused::Undecided { key: any::<Key>(), operations: any::<usize>(), steps_max: any::<u64>() },
    ]);
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Error + Debug + Display>() {}
    is::<Refused>();
}

fn compile_check_of_counterexample() {
    let it: Counterexample =
        Counterexample { key: any::<Key>(), operations: any::<Vec<Operation>>(), of: any::<usize>() };
    let Counterexample { key: _, operations: _, of: _ } = it;
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug + Display>() {}
    is::<Counterexample>();
}

fn compile_check_of_check() {
    let _: Result<(), Refused> = raft_transport::sim::linearizable::check(any::<&[Operation]>());
}

fn compile_check_of_check_within() {
    let _: Result<(), Refused> = raft_transport::sim::linearizable::check_within(any::<&[Operation]>(), any::<u64>());
}
