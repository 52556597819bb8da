//! Uses the public items that d442502c added to `raft_actor_core`.

use std::fmt::Debug;
use std::hash::Hash;

use raft_actor_core::{LocalChange, Message, NodeId, Precedence, Raft, Time};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::{any, iterator};

fn local_change_api() {
    let _: LocalChange = LocalChange::Precedence { from: any::<NodeId>(), precedence: any::<Precedence>() };
    let _: LocalChange = LocalChange::EntriesProgress { peer: any::<NodeId>(), at: any::<Time>() };
    let _: LocalChange = LocalChange::CheckReplication;
}

fn precedence_api() {
    let _: bool = any::<Precedence>().is_willing;
    let _: u8 = any::<Precedence>().priority;
    let _: Precedence = Precedence::HIGHEST;
    implements!(Precedence: Clone + Copy + Debug + DeserializeOwned + Eq + Hash + Ord + PartialEq + PartialOrd);
    implements!(Precedence: Send + Serialize + Sync);
}

fn raft_api() {
    let _: bool = Raft::is_request_for_whole_log(any::<&Raft>(), any::<&Message>());
    let _: Precedence = Raft::precedence(any::<&Raft>(), any::<NodeId>());
    let _: bool = Raft::has_just_given_way(any::<&Raft>());
    iterator::<(NodeId, Precedence)>(Raft::lower_precedences(any::<&Raft>()));
}
