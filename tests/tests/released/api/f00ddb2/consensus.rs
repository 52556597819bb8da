//! Uses the public items that f00ddb2 added to `raft_actor::consensus`.

use std::fmt::Debug;
use std::hash::Hash;
use std::time::Duration;

use raft_actor::consensus::{
    DamageId, Dice, Log, LogIndex, LogPosition, Loss, Membership, Message, MovedServer, NodeId, Raft, Room, Time,
    TransferRefusal, Upkeep, UpkeepRules, VoteRefusal, WaitingServer,
};

use super::{any, iterator};

fn damage_id_api() {
    let _: DamageId = DamageId::GIVEN_UP;
    let _: bool = DamageId::is_found_by_storage(any::<DamageId>());
}

fn dice_api() {
    let _: Dice = Dice::from_seed(any::<u64>());
    implements!(Dice: Clone + Debug + Send + Sync);
}

fn log_api() {
    iterator::<LogPosition>(Log::terms(any::<&Log>()));
}

fn loss_api() {
    let _: u64 = any::<Loss>().number;
    let _: NodeId = any::<Loss>().member;
    let _: LogIndex = any::<Loss>().acknowledged;
    let _: LogIndex = any::<Loss>().holds;
    implements!(Loss: Copy + Debug + Eq + Send + Sync);
}

fn moved_server_api() {
    let _ = MovedServer { id: any::<NodeId>(), address: any::<String>(), left: any::<Vec<String>>() };
    implements!(MovedServer: Clone + Debug + Eq + Send + Sync);
}

fn raft_api() {
    Raft::set_room(any::<&mut Raft>(), any::<Room>());
    let _: Room = Raft::room(any::<&Raft>());
    Raft::postpone_snapshots(any::<&mut Raft>(), any::<u64>());
    let _: bool = Raft::is_snapshot_postponed(any::<&Raft>());
    let _: Option<(Time, Time)> = Raft::election_timer(any::<&Raft>());
    let _: Option<Time> = Raft::lease_until(any::<&Raft>());
    let _: bool = Raft::is_asking_for_pre_votes(any::<&Raft>());
    iterator::<NodeId>(Raft::votes_granted(any::<&Raft>()));
    let _: Option<VoteRefusal> = Raft::vote_refusal(any::<&Raft>(), any::<NodeId>(), any::<&Message>());
    let _: Option<LogIndex> = Raft::next_index(any::<&Raft>(), any::<NodeId>());
    let _: Option<Loss> = Raft::latest_loss(any::<&Raft>());
    let _: bool = Raft::is_repairing(any::<&Raft>(), any::<NodeId>());
    Raft::cannot_apply(any::<&mut Raft>());
    let _: bool = Raft::can_apply(any::<&Raft>());
}

fn room_api() {
    let (Room::Enough | Room::Low | Room::Full) = any::<Room>();
    implements!(Room: Copy + Debug + Default + Eq + Hash + Send + Sync);
}

fn transfer_refusal_api() {
    let _ = TransferRefusal::CannotApply { to: any::<NodeId>() };
}

fn upkeep_api() {
    let _: Upkeep = Upkeep::new(any::<UpkeepRules>());
    Upkeep::moved(any::<&mut Upkeep>(), any::<MovedServer>());
    Upkeep::lost(any::<&mut Upkeep>(), any::<NodeId>());
    let _: Time = Upkeep::next_look(any::<&Upkeep>(), any::<&Raft>());
    let _: Option<Membership> =
        Upkeep::look(any::<&mut Upkeep>(), any::<&Raft>(), any::<&[WaitingServer]>(), any::<Time>());
    implements!(Upkeep: Clone + Debug + Send + Sync);
}

fn upkeep_rules_api() {
    let _ = UpkeepRules { adds_servers: any::<bool>(), replaces_after: any::<Option<Duration>>() };
    implements!(UpkeepRules: Copy + Debug + Default + Eq + Send + Sync);
}

fn vote_refusal_api() {
    let _ = VoteRefusal::TermPassed;
    let _ = VoteRefusal::LeaderAlive;
    let _ = VoteRefusal::CannotVote;
    let _ = VoteRefusal::VotedForAnother;
    let _ = VoteRefusal::LogOutdated;
    let _: &'static str = VoteRefusal::name(any::<VoteRefusal>());
    implements!(VoteRefusal: Copy + Debug + Eq + Hash + Send + Sync);
}

fn waiting_server_api() {
    let _ = WaitingServer { id: any::<NodeId>(), address: any::<String>() };
    implements!(WaitingServer: Clone + Debug + Eq + Send + Sync);
}
