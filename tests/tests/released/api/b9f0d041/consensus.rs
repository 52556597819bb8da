//! Uses the public items that b9f0d041 added to `raft_actor_core`.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::time::Duration;

use raft_actor_core::prefetch::back;
use raft_actor_core::{
    Configuration, DirectoryId, Effects, FollowerNotice, GroupId, InflightWindow, Introduction, IntroductionRules,
    LocalChange, LogIndex, Message, NodeId, Raft, Round, SenderObjection, Term, Time, WriteSeq,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::{any, iterator};

fn configuration_api() {
    iterator::<DirectoryId>(Configuration::founding(any::<&Configuration>()));
}

fn follower_notice_api() {
    let _: FollowerNotice = FollowerNotice::DiskFull;
    let _: FollowerNotice = FollowerNotice::CannotLead;
    implements!(FollowerNotice: Clone + Copy + Debug + DeserializeOwned + Eq + Hash + PartialEq + Send + Serialize);
    implements!(FollowerNotice: Sync);
}

fn introduction_rules_api() {
    let _: bool = any::<IntroductionRules>().trusts_founding;
    let _: Option<Configuration> = any::<IntroductionRules>().founds;
    let _: BTreeSet<NodeId> = any::<IntroductionRules>().expected_founders;
    let _: bool = any::<IntroductionRules>().searches_group;
    implements!(IntroductionRules: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync);
}

fn sender_objection_api() {
    let _: SenderObjection = SenderObjection::OtherDisk;
    let _: SenderObjection = SenderObjection::OtherFounding;
    let _: SenderObjection = SenderObjection::NeedsIntroduction;
    implements!(SenderObjection: Clone + Copy + Debug + Eq + Hash + PartialEq + Send + Sync);
}

fn introduction_api() {
    let _: bool = Introduction::searches_group(any::<&Introduction>());
    implements!(Introduction: Clone + Debug + DeserializeOwned + Eq + Hash + PartialEq + Send + Serialize + Sync);
}

fn group_id_api() {
    implements!(GroupId: Display + From<u64>);
}

fn log_index_api() {
    implements!(LogIndex: Display);
}

fn node_id_api() {
    implements!(NodeId: Display + From<u64>);
}

fn round_api() {
    implements!(Round: Display);
}

fn term_api() {
    implements!(Term: Display);
}

fn write_seq_api() {
    implements!(WriteSeq: Display);
}

fn inflight_window_api() {
    let _: u64 = InflightWindow::bytes(any::<&InflightWindow>());
    InflightWindow::record_ack(
        any::<&mut InflightWindow>(),
        any::<u64>(),
        any::<u64>(),
        any::<Duration>(),
        any::<Duration>(),
    );
    implements!(InflightWindow: Clone + Copy + Debug + Default + Send + Sync);
}

fn local_change_api() {
    let _: LocalChange = LocalChange::ReplacesDisk;
    let _: LocalChange = LocalChange::GroupIsNew;
    let _: LocalChange = LocalChange::PeerBuild { peer: any::<NodeId>(), sends_introductions: any::<bool>() };
    let _: LocalChange =
        LocalChange::FollowerNotice { from: any::<NodeId>(), term: any::<Term>(), notice: any::<FollowerNotice>() };
}

fn back_api<T>() {
    back::<T>(any::<&VecDeque<T>>());
}

fn raft_api() {
    let _: Option<FollowerNotice> = Raft::notice_for(any::<&Raft>(), any::<NodeId>(), any::<&Message>());
    let _: Raft = Raft::with_introductions(any::<Raft>(), any::<IntroductionRules>());
    let _: Option<Introduction> = Raft::introduction(any::<&Raft>(), any::<NodeId>());
    let _: bool = Raft::is_introduction_needed(any::<&Raft>());
    let _: bool = Raft::must_confirm_vote(any::<&Raft>(), any::<&Message>());
    let _: bool = Raft::must_introduce_candidate(any::<&Raft>(), any::<&Message>());
    Raft::step_introduction(
        any::<&mut Raft>(),
        any::<Time>(),
        any::<NodeId>(),
        any::<Introduction>(),
        any::<&mut Effects>(),
    );
    let _: Vec<NodeId> = Raft::awaited_founders(any::<&Raft>());
    let _: Option<bool> = Raft::has_expected_group(any::<&Raft>(), any::<NodeId>());
    let _: Option<DirectoryId> = Raft::disk_of(any::<&Raft>(), any::<NodeId>());
    let _: Option<SenderObjection> = Raft::objection_to_message(any::<&Raft>(), any::<NodeId>(), any::<&Message>());
    let _: Option<SenderObjection> = Raft::objection_to_leader(any::<&Raft>(), any::<NodeId>(), any::<Term>());
    let _: Option<SenderObjection> = Raft::objection_to_forwarder(any::<&Raft>(), any::<NodeId>());
    let _: Option<SenderObjection> = Raft::objection_to(any::<&Raft>(), any::<NodeId>());
}
