//! Uses the public items of `raft_actor::consensus`: part 1, from `CommandPacker` to `Round`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};
use std::hash::Hash;

use bytes::Bytes;
use raft_actor::consensus::{
    CommandPacker, CommandRun, Commands, Configuration, DamageId, DirectoryId, Effect, Effects, Entries, Entry,
    EntryPacker, GroupId, HardState, LeaseReads, LogIndex, LogPosition, LogWrite, Membership, MembershipRefusal,
    Message, NodeId, Payload, ProposalId, ProposalOutcome, ReadId, ReplicationOrder, Role, Round, Run, SnapshotMeta,
    SnapshotOrder, Term, TransferOutcome, Wish, WriteSeq,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{any, iterator, take};

fn compile_check_of_command_packer() {
    let _: usize = CommandPacker::COPIED_BYTES_MAX;
    let _: CommandPacker = CommandPacker::with_room(any::<usize>(), any::<usize>());
    let _: bool = CommandPacker::is_empty(any::<&CommandPacker>());
    CommandPacker::push(any::<&mut CommandPacker>(), any::<Bytes>());
    CommandPacker::copy(any::<&mut CommandPacker>(), any::<&[u8]>());
    let _: Commands = CommandPacker::take(any::<&mut CommandPacker>());
    fn is<T: Default + Send + Sync + Debug>() {}
    is::<CommandPacker>();
}

fn compile_check_of_command_run() {
    let _: usize = CommandRun::len(any::<&CommandRun>());
    let _: bool = CommandRun::is_empty(any::<&CommandRun>());
    iterator::<&[u8]>(CommandRun::iter(any::<&CommandRun>()));
    let _: Bytes = CommandRun::get(any::<&CommandRun>(), any::<usize>());
    let _: CommandRun = CommandRun::part(any::<&CommandRun>(), any::<usize>(), any::<usize>());
    fn is<T: Clone + Send + Sync>() {}
    is::<CommandRun>();
}

fn compile_check_of_commands() {
    let _: usize = Commands::len(any::<&Commands>());
    let _: bool = Commands::is_empty(any::<&Commands>());
    iterator::<&[u8]>(Commands::iter(any::<&Commands>()));
    iterator::<Bytes>(Commands::each(any::<&Commands>()));
    Commands::append(any::<&mut Commands>(), any::<Commands>());
    let _: Commands = Commands::split_off(any::<&mut Commands>(), any::<usize>());
    Commands::change(any::<&mut Commands>(), any::<fn(&[u8]) -> bool>(), any::<fn(&mut [u8])>());
    fn is<T: Clone + Default + Eq + From<Vec<Bytes>> + FromIterator<Bytes> + PartialEq + Send + Sync + Debug>() {}
    is::<Commands>();
}

fn compile_check_of_configuration() {
    let it: Configuration = Configuration {
        voters: any::<BTreeSet<NodeId>>(),
        voters_outgoing: any::<BTreeSet<NodeId>>(),
        learners: any::<BTreeSet<NodeId>>(),
        addresses: any::<BTreeMap<NodeId, String>>(),
        directories: any::<BTreeMap<NodeId, DirectoryId>>(),
        wish: any::<Option<Wish>>(),
        lease_reads: any::<Option<LeaseReads>>(),
    };
    let Configuration {
        voters: _,
        voters_outgoing: _,
        learners: _,
        addresses: _,
        directories: _,
        wish: _,
        lease_reads: _,
    } = it;
    let _: Configuration = Configuration::of_voters(any::<Vec<(NodeId, &str)>>());
    let _: Configuration = Configuration::with_lease_reads(any::<Configuration>(), any::<LeaseReads>());
    let _: bool = Configuration::is_joint(any::<&Configuration>());
    let _: bool = Configuration::is_settled(any::<&Configuration>());
    let _: bool = Configuration::leads_to(any::<&Configuration>(), any::<&Membership>());
    iterator::<&BTreeSet<NodeId>>(Configuration::voter_sets(any::<&Configuration>()));
    let _: bool = Configuration::is_voter(any::<&Configuration>(), any::<NodeId>());
    let _: bool = Configuration::is_member(any::<&Configuration>(), any::<NodeId>());
    let _: BTreeSet<NodeId> = Configuration::members(any::<&Configuration>());
    let _: u32 = Configuration::size_bytes(any::<&Configuration>());
    fn is<T: Clone + Default + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<Configuration>();
}

fn compile_check_of_wish() {
    let it: Wish = Wish { voters: any::<BTreeSet<NodeId>>(), learners: any::<BTreeSet<NodeId>>() };
    let Wish { voters: _, learners: _ } = it;
    fn is<T: Clone + Default + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<Wish>();
}

fn compile_check_of_effect() {
    match any::<Effect>() {
        Effect::Persist { seq, hard_state, log } => {
            take::<(WriteSeq, Option<HardState>, Option<LogWrite>)>((seq, hard_state, log))
        }
        Effect::Send { to, message } => take::<(NodeId, Message)>((to, message)),
        Effect::Replicate(a) => take::<(ReplicationOrder,)>((a,)),
        Effect::Apply { through } => take::<(LogIndex,)>((through,)),
        Effect::TakeSnapshot => {}
        Effect::SendSnapshot(a) => take::<(SnapshotOrder,)>((a,)),
        Effect::InstallSnapshot(a) => take::<(SnapshotMeta,)>((a,)),
        Effect::DropSnapshot { position } => take::<(LogPosition,)>((position,)),
        Effect::Proposed { id, outcome } => take::<(ProposalId, ProposalOutcome)>((id, outcome)),
        Effect::MembershipChange { id, outcome } => {
            take::<(ProposalId, Result<LogPosition, MembershipRefusal>)>((id, outcome))
        }
        Effect::Transfer { id, outcome } => take::<(ProposalId, TransferOutcome)>((id, outcome)),
        Effect::ReadReady { id, index } => take::<(ReadId, LogIndex)>((id, index)),
        Effect::ReadRefused { id, leader } => take::<(ReadId, Option<NodeId>)>((id, leader)),
        Effect::RoleChanged { role, term, leader, noop } => {
            take::<(Role, Term, Option<NodeId>, Option<LogIndex>)>((role, term, leader, noop))
        }
        Effect::Halt { violation } => take::<(String,)>((violation,)),
    }
    take::<[Effect; 15]>([
        Effect::Persist {
            seq: any::<WriteSeq>(),
            hard_state: any::<Option<HardState>>(),
            log: any::<Option<LogWrite>>(),
        },
        Effect::Send { to: any::<NodeId>(), message: any::<Message>() },
        Effect::Replicate(any::<ReplicationOrder>()),
        Effect::Apply { through: any::<LogIndex>() },
        Effect::TakeSnapshot,
        Effect::SendSnapshot(any::<SnapshotOrder>()),
        Effect::InstallSnapshot(any::<SnapshotMeta>()),
        Effect::DropSnapshot { position: any::<LogPosition>() },
        Effect::Proposed { id: any::<ProposalId>(), outcome: any::<ProposalOutcome>() },
        Effect::MembershipChange { id: any::<ProposalId>(), outcome: any::<Result<LogPosition, MembershipRefusal>>() },
        Effect::Transfer { id: any::<ProposalId>(), outcome: any::<TransferOutcome>() },
        Effect::ReadReady { id: any::<ReadId>(), index: any::<LogIndex>() },
        Effect::ReadRefused { id: any::<ReadId>(), leader: any::<Option<NodeId>>() },
        Effect::RoleChanged {
            role: any::<Role>(),
            term: any::<Term>(),
            leader: any::<Option<NodeId>>(),
            noop: any::<Option<LogIndex>>(),
        },
        Effect::Halt { violation: any::<String>() },
    ]);
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Effect>();
}

fn compile_check_of_effects() {
    let _: Effects = Effects::new();
    Effects::push(any::<&mut Effects>(), any::<Effect>());
    iterator::<Effect>(Effects::drain(any::<&mut Effects>()));
    let _: usize = Effects::len(any::<&Effects>());
    let _: &[Effect] = Effects::as_slice(any::<&Effects>());
    let _: bool = Effects::is_empty(any::<&Effects>());
    fn is<T: Default + Send + Sync + Debug>() {}
    is::<Effects>();
}

fn compile_check_of_log_write() {
    match any::<LogWrite>() {
        LogWrite::Append(a) => take::<(Entries,)>((a,)),
        LogWrite::Replace(a) => take::<(Entries,)>((a,)),
        LogWrite::Reset { to } => take::<(LogPosition,)>((to,)),
        LogWrite::Purge { through } => take::<(LogIndex,)>((through,)),
    }
    take::<[LogWrite; 4]>([
        LogWrite::Append(any::<Entries>()),
        LogWrite::Replace(any::<Entries>()),
        LogWrite::Reset { to: any::<LogPosition>() },
        LogWrite::Purge { through: any::<LogIndex>() },
    ]);
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<LogWrite>();
}

fn compile_check_of_proposal_outcome() {
    match any::<ProposalOutcome>() {
        ProposalOutcome::Appended { first } => take::<(LogPosition,)>((first,)),
        ProposalOutcome::NotLeader { leader } => take::<(Option<NodeId>,)>((leader,)),
        ProposalOutcome::Overloaded => {}
        ProposalOutcome::HandingOver => {}
    }
    take::<[ProposalOutcome; 4]>([
        ProposalOutcome::Appended { first: any::<LogPosition>() },
        ProposalOutcome::NotLeader { leader: any::<Option<NodeId>>() },
        ProposalOutcome::Overloaded,
        ProposalOutcome::HandingOver,
    ]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<ProposalOutcome>();
}

fn compile_check_of_replication_order() {
    let it: ReplicationOrder = ReplicationOrder {
        peer: any::<NodeId>(),
        term: any::<Term>(),
        prev: any::<LogPosition>(),
        through: any::<LogPosition>(),
        commit: any::<LogIndex>(),
        round: any::<Round>(),
    };
    let ReplicationOrder { peer: _, term: _, prev: _, through: _, commit: _, round: _ } = it;
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<ReplicationOrder>();
}

fn compile_check_of_snapshot_order() {
    let it: SnapshotOrder = SnapshotOrder {
        peer: any::<NodeId>(),
        term: any::<Term>(),
        round: any::<Round>(),
        position: any::<LogPosition>(),
    };
    let SnapshotOrder { peer: _, term: _, round: _, position: _ } = it;
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<SnapshotOrder>();
}

fn compile_check_of_entries() {
    let _: Entries = Entries::new();
    let _: Entries = Entries::of_commands(any::<LogPosition>(), any::<Commands>());
    let _: usize = Entries::len(any::<&Entries>());
    let _: bool = Entries::is_empty(any::<&Entries>());
    let _: Option<LogPosition> = Entries::first_position(any::<&Entries>());
    let _: Option<LogIndex> = Entries::first_index(any::<&Entries>());
    let _: Option<LogPosition> = Entries::last_position(any::<&Entries>());
    iterator::<Entry>(Entries::iter(any::<&Entries>()));
    iterator::<Run<'_>>(Entries::runs(any::<&Entries>()));
    Entries::append(any::<&mut Entries>(), any::<Entries>());
    let _: Entries = Entries::range(any::<&Entries>(), any::<LogIndex>(), any::<LogIndex>());
    Entries::truncate_after(any::<&mut Entries>(), any::<LogIndex>());
    let _: u64 = Entries::size_bytes(any::<&Entries>());
    let _: usize = Entries::command_bytes(any::<&Entries>());
    let _: usize = Entries::overhead_bytes(any::<&Entries>());
    iterator::<LogPosition>(Entries::positions(any::<&Entries>()));
    fn is<
        T: Clone
            + Default
            + Eq
            + From<Vec<Entry>>
            + FromIterator<Entry>
            + PartialEq
            + Send
            + Sync
            + Serialize
            + DeserializeOwned
            + Debug,
    >() {
    }
    is::<Entries>();
}

fn compile_check_of_entry_packer() {
    let _: EntryPacker = EntryPacker::with_room(any::<usize>(), any::<usize>());
    let _: &mut CommandPacker = EntryPacker::at(any::<&mut EntryPacker>(), any::<LogPosition>());
    EntryPacker::noop(any::<&mut EntryPacker>(), any::<LogPosition>());
    EntryPacker::configuration(any::<&mut EntryPacker>(), any::<LogPosition>(), any::<Configuration>());
    let _: Entries = EntryPacker::finish(any::<EntryPacker>());
    fn is<T: Default + Send + Sync>() {}
    is::<EntryPacker>();
}

fn compile_check_of_run() {
    match any::<Run<'_>>() {
        Run::Commands(a, b) => take::<(LogPosition, &CommandRun)>((a, b)),
        Run::Noop(a) => take::<(LogPosition,)>((a,)),
        Run::Configuration(a, b) => take::<(LogPosition, &Configuration)>((a, b)),
    }
    take::<[Run<'_>; 3]>([
        Run::Commands(any::<LogPosition>(), any::<&CommandRun>()),
        Run::Noop(any::<LogPosition>()),
        Run::Configuration(any::<LogPosition>(), any::<&Configuration>()),
    ]);
    let _: LogPosition = Run::first(any::<&Run<'_>>());
    let _: usize = Run::count(any::<&Run<'_>>());
    let _: LogPosition = Run::last(any::<&Run<'_>>());
    fn is<T: Clone + Copy + Send + Sync>() {}
    is::<Run<'_>>();
}

fn compile_check_of_entry() {
    let it: Entry = Entry { position: any::<LogPosition>(), payload: any::<Payload>() };
    let Entry { position: _, payload: _ } = it;
    let _: u32 = Entry::size_bytes(any::<&Entry>());
    let _: u32 = Entry::size_bytes_of(any::<u32>());
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<Entry>();
}

fn compile_check_of_hard_state() {
    let it: HardState =
        HardState { term: any::<Term>(), vote: any::<Option<NodeId>>(), damage: any::<Option<DamageId>>() };
    let HardState { term: _, vote: _, damage: _ } = it;
    fn is<T: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<HardState>();
}

fn compile_check_of_payload() {
    match any::<Payload>() {
        Payload::Noop => {}
        Payload::Command(a) => take::<(Bytes,)>((a,)),
        Payload::Configuration(a) => take::<(Box<Configuration>,)>((a,)),
    }
    take::<[Payload; 3]>([
        Payload::Noop,
        Payload::Command(any::<Bytes>()),
        Payload::Configuration(any::<Box<Configuration>>()),
    ]);
    fn is<T: Clone + Eq + PartialEq + Send + Sync + Serialize + DeserializeOwned + Debug>() {}
    is::<Payload>();
}

fn compile_check_of_damage_id() {
    let DamageId(_) = DamageId(any::<u64>());
    fn is<
        T: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Serialize + DeserializeOwned + Debug + Hash,
    >() {
    }
    is::<DamageId>();
}

fn compile_check_of_directory_id() {
    let DirectoryId(_) = DirectoryId(any::<u64>());
    fn is<
        T: Clone
            + Copy
            + Eq
            + Ord
            + PartialEq
            + PartialOrd
            + Send
            + Sync
            + Serialize
            + DeserializeOwned
            + Debug
            + Display
            + Hash,
    >() {
    }
    is::<DirectoryId>();
}

fn compile_check_of_group_id() {
    let _: GroupId = GroupId::new(any::<u64>());
    let _: u64 = GroupId::get(any::<GroupId>());
    fn is<
        T: Clone
            + Copy
            + Eq
            + From<u64>
            + Ord
            + PartialEq
            + PartialOrd
            + Send
            + Sync
            + Serialize
            + DeserializeOwned
            + Debug
            + Display
            + Hash,
    >() {
    }
    is::<GroupId>();
}

fn compile_check_of_log_index() {
    let _: LogIndex = LogIndex::ZERO;
    let _: LogIndex = LogIndex::new(any::<u64>());
    let _: u64 = LogIndex::get(any::<LogIndex>());
    let _: LogIndex = LogIndex::next(any::<LogIndex>());
    let _: LogIndex = LogIndex::prev(any::<LogIndex>());
    let _: LogIndex = LogIndex::plus(any::<LogIndex>(), any::<u64>());
    let _: LogIndex = LogIndex::minus(any::<LogIndex>(), any::<u64>());
    let _: u64 = LogIndex::since(any::<LogIndex>(), any::<LogIndex>());
    fn is<
        T: Clone
            + Copy
            + Default
            + Eq
            + Ord
            + PartialEq
            + PartialOrd
            + Send
            + Sync
            + Serialize
            + DeserializeOwned
            + Debug
            + Display
            + Hash,
    >() {
    }
    is::<LogIndex>();
}

fn compile_check_of_log_position() {
    let it: LogPosition = LogPosition { term: any::<Term>(), index: any::<LogIndex>() };
    let LogPosition { term: _, index: _ } = it;
    let _: LogPosition = LogPosition::ZERO;
    let _: LogPosition = LogPosition::new(any::<Term>(), any::<LogIndex>());
    let _: bool = LogPosition::rules_out(any::<LogPosition>(), any::<LogPosition>());
    fn is<
        T: Clone
            + Copy
            + Default
            + Eq
            + Ord
            + PartialEq
            + PartialOrd
            + Send
            + Sync
            + Serialize
            + DeserializeOwned
            + Debug
            + Display
            + Hash,
    >() {
    }
    is::<LogPosition>();
}

fn compile_check_of_node_id() {
    let _: NodeId = NodeId::new(any::<u64>());
    let _: u64 = NodeId::get(any::<NodeId>());
    fn is<
        T: Clone
            + Copy
            + Eq
            + From<u64>
            + Ord
            + PartialEq
            + PartialOrd
            + Send
            + Sync
            + Serialize
            + DeserializeOwned
            + Debug
            + Display
            + Hash,
    >() {
    }
    is::<NodeId>();
}

fn compile_check_of_proposal_id() {
    let ProposalId(_) = ProposalId(any::<u64>());
    fn is<T: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Debug + Hash>() {}
    is::<ProposalId>();
}

fn compile_check_of_read_id() {
    let ReadId(_) = ReadId(any::<u64>());
    fn is<T: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Debug + Hash>() {}
    is::<ReadId>();
}

fn compile_check_of_round() {
    let _: Round = Round::ZERO;
    let _: Round = Round::new(any::<u64>());
    let _: u64 = Round::get(any::<Round>());
    let _: Round = Round::next(any::<Round>());
    fn is<
        T: Clone
            + Copy
            + Default
            + Eq
            + Ord
            + PartialEq
            + PartialOrd
            + Send
            + Sync
            + Serialize
            + DeserializeOwned
            + Debug
            + Display
            + Hash,
    >() {
    }
    is::<Round>();
}
