//! Uses the public items that d442502c added to `raft_simulator`.

use std::time::SystemTime;

use raft_actor::StateMachine;
use raft_actor::collections::{AskOutbox, OutboxStep};
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor::nested::ActorField;
use raft_actor_core::NodeId;
use raft_simulator::programs::World;
use raft_simulator::{RareSituationCounts, Sim, SimCluster};
use serde::Serialize;

use super::super::any;

fn rare_situation_counts_api() {
    let _: u64 = any::<RareSituationCounts>().mistake_rolled_back;
    let _: u64 = any::<RareSituationCounts>().mistake_joined_with_other_build;
    let _: u64 = any::<RareSituationCounts>().mistake_repaired_as_advised;
    let _: u64 = any::<RareSituationCounts>().mistake_operator_looked;
    let _: u64 = any::<RareSituationCounts>().mistake_advice_kept_results;
    let _: u64 = any::<RareSituationCounts>().mistake_field_was_lost;
    let _: u64 = any::<RareSituationCounts>().mistake_field_was_found;
    let _: u64 = any::<RareSituationCounts>().mistake_loss_accepted;
    let _: u64 = any::<RareSituationCounts>().release_rolled_out;
    let _: u64 = any::<RareSituationCounts>().release_stopped_all;
    let _: u64 = any::<RareSituationCounts>().release_stalled;
    let _: u64 = any::<RareSituationCounts>().release_was_held;
    let _: u64 = any::<RareSituationCounts>().release_loss_accepted;
    let _: u64 = any::<RareSituationCounts>().release_needed_old_build;
    let _: u64 = any::<RareSituationCounts>().release_replay_accepted;
    let _: u64 = any::<RareSituationCounts>().repair_source_was_outvoted_and_behind;
    let _: u64 = any::<RareSituationCounts>().replay_of_same_build_accepted;
    let _: u64 = any::<RareSituationCounts>().build_changed_back_after_snapshot;
}

fn sim_api<S: StateMachine, A1: Into<NodeId>, A2: Into<NodeId>>() {
    Sim::<S>::limit_frames(any::<&mut Sim<S>>(), any::<A1>(), any::<A2>(), any::<Option<u64>>());
    Sim::<S>::kill_connections_in_silence(any::<&mut Sim<S>>(), any::<A1>(), any::<A2>());
    Sim::<S>::set_election_priority(any::<&mut Sim<S>>(), any::<A1>(), any::<u8>());
}

fn sim_cluster_api<S: StateMachine, F, M: Serialize + Send + 'static>()
where
    F: ActorField<Root = S, Actor: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>>,
{
    let _: SimCluster<S> = SimCluster::<S>::outbox_of::<F, M>(any::<SimCluster<S>>());
}

fn world_api() {
    World::expect_standbys(any::<&mut World>());
    World::set_calendar_error(any::<&mut World>(), any::<NodeId>(), any::<i64>());
    let _: SystemTime = World::calendar(any::<&World>(), any::<NodeId>());
}
