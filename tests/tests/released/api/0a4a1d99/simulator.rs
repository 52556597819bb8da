//! Uses the public items that 0a4a1d99 added to `raft_simulator`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use actix::{Message, Recipient};
use raft_actor::StateMachine;
use raft_actor::handle::{Ask, Call};
use raft_actor::log_storage::sim_disk::SimDisk;
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor_core::NodeId;
use raft_simulator::programs::NoMachine;
use raft_simulator::{Fault, RareSituationCounts, Sim, SimClient};

use super::super::any;

fn rare_situation_counts_api() {
    let _: u64 = any::<RareSituationCounts>().founder_left_out;
    let _: u64 = any::<RareSituationCounts>().founded_with_other_id;
    let _: u64 = any::<RareSituationCounts>().entity_host_restarted;
    let _: u64 = any::<RareSituationCounts>().entity_key_refused;
    let _: u64 = any::<RareSituationCounts>().entity_job_refused;
    let _: u64 = any::<RareSituationCounts>().mistake_replayed_to_other_result;
    let _: u64 = any::<RareSituationCounts>().mistake_went_back;
    let _: u64 = any::<RareSituationCounts>().mistake_replay_accepted;
    let _: u64 = any::<RareSituationCounts>().mistake_outvoted;
    let _: u64 = any::<RareSituationCounts>().mistake_left_no_majority;
    let _: u64 = any::<RareSituationCounts>().mistake_repaired;
    let _: u64 = any::<RareSituationCounts>().mistake_repaired_against_majority;
    let _: u64 = any::<RareSituationCounts>().mistake_repair_met_a_crash;
    let _: u64 = any::<RareSituationCounts>().mistake_repair_lost_its_source;
    let _: u64 = any::<RareSituationCounts>().mistake_purged;
}

fn sim_api() {
    Sim::<NoMachine>::add_faults(any::<&mut Sim<NoMachine>>(), any::<&[Fault]>(), any::<Duration>());
    Sim::<NoMachine>::keep_default_state_checks(any::<&mut Sim<NoMachine>>());
    let _: Rc<Cell<NodeId>> = Sim::<NoMachine>::running_server(any::<&Sim<NoMachine>>());
    let _: SimDisk = Sim::<NoMachine>::disk(any::<&Sim<NoMachine>>(), any::<NodeId>());
    Sim::<NoMachine>::remove_files(any::<&Sim<NoMachine>>(), any::<NodeId>(), any::<&str>());
}

fn sim_client_api<S: StateMachine, M: Message<Result: Send> + Send + 'static>()
where
    S: HandlesCommand<M>,
{
    let _: Recipient<Call<M>> = SimClient::<S>::call_recipient::<M>(any::<&SimClient<S>>());
}

fn sim_client_ask_recipient_api<S: StateMachine, Q: Message<Result: Send> + Send + 'static>()
where
    S: HandlesQuery<Q>,
{
    let _: Recipient<Ask<Q>> = SimClient::<S>::ask_recipient::<Q>(any::<&SimClient<S>>());
}
