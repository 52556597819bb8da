//! Uses the public items that a7a3dc3d added to `raft_actor_spec`.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;

use raft_actor::consensus::{Effect, Input, Raft};
use raft_actor_spec::properties;
use raft_actor_spec::refinement::{Observation, Refinement, StepTranslator};
use raft_actor_spec::rules::{
    Action, BrokenRule, Cluster, Index, Log, Position, Read, Server, ServerId, Term, TermHistory, Voters,
};

use super::any;

fn observation_api() {
    let (Observation::FirstStart { .. }
    | Observation::Restart { .. }
    | Observation::Wipe
    | Observation::Act { .. }
    | Observation::ReadArrived { .. }
    | Observation::ReadEnded { .. }) = any::<Observation>();
    let _ = Observation::FirstStart(any::<Server>(), any::<Index>());
    let _ = Observation::Restart(any::<Position>());
    let _ = Observation::Act(any::<Action>());
    let _ = Observation::ReadArrived(any::<u64>(), any::<Term>());
    let _ = Observation::ReadEnded(any::<u64>(), any::<Option<Index>>());
    implements!(Observation: Clone + Debug + Eq + Hash + Send + Sync);
}

fn refinement_api() {
    let _: Cluster = any::<Refinement>().cluster;
    let _: Result<(), BrokenRule> = Refinement::observe(any::<&mut Refinement>(), any::<u64>(), any::<&Observation>());
    implements!(Refinement: Clone + Debug + Default + Eq + Hash + Send + Sync);
}

fn step_translator_api() {
    StepTranslator::started(any::<&mut StepTranslator>(), any::<&Raft>(), any::<&mut Vec<Observation>>());
    StepTranslator::before(any::<&mut StepTranslator>(), any::<&Input>(), any::<&mut Vec<Observation>>());
    StepTranslator::after(
        any::<&mut StepTranslator>(),
        any::<&Raft>(),
        any::<&[Effect]>(),
        any::<&mut Vec<Observation>>(),
    );
    implements!(StepTranslator: Clone + Debug + Default + Hash + Send + Sync);
}

fn action_api() {
    let (Action::EnterTerm { .. }
    | Action::Campaign
    | Action::Vote { .. }
    | Action::Lead { .. }
    | Action::Append { .. }
    | Action::Truncate { .. }
    | Action::Store { .. }
    | Action::Commit { .. }
    | Action::Learn { .. }
    | Action::Apply { .. }
    | Action::Snapshot { .. }
    | Action::Purge { .. }
    | Action::LoseEntries { .. }
    | Action::Answer { .. }) = any::<Action>();
    let _ = Action::EnterTerm(any::<Term>());
    let _ = Action::Vote(any::<ServerId>());
    let _ = Action::Lead(any::<Term>());
    let _ = Action::Append(any::<Term>(), any::<Option<Voters>>());
    let _ = Action::Truncate(any::<Index>());
    let _ = Action::Store(any::<Position>());
    let _ = Action::Commit(any::<Term>(), any::<Index>());
    let _ = Action::Learn(any::<Position>());
    let _ = Action::Apply(any::<Position>());
    let _ = Action::Snapshot(any::<Position>());
    let _ = Action::Purge(any::<Index>());
    let _ = Action::LoseEntries(any::<Position>());
    let _ = Action::Answer(any::<Read>(), any::<Index>());
    implements!(Action: Clone + Debug + Eq + Hash + Send + Sync);
}

fn cluster_api() {
    let _ = Cluster { servers: any::<BTreeMap<ServerId, Server>>(), terms: any::<BTreeMap<Term, TermHistory>>() };
    let _: Read = Cluster::read(any::<&Cluster>(), any::<Term>());
    let _: Result<(), BrokenRule> = Cluster::act(any::<&mut Cluster>(), any::<ServerId>(), any::<&Action>());
    implements!(Cluster: Clone + Debug + Default + Eq + Hash + Send + Sync);
}

fn log_api<A: Fn(&ServerId) -> bool>() {
    let _ = Log { terms: any::<Vec<Term>>(), configurations: any::<BTreeMap<Index, Voters>>() };
    let _: Option<Position> = Log::position(any::<&Log>(), any::<Index>());
    let _: Position = Log::end(any::<&Log>());
    let _: bool = Log::contains(any::<&Log>(), any::<Position>());
    let _: Log = Log::through(any::<&Log>(), any::<Index>());
    let _: bool = Log::has_quorum(any::<&Log>(), any::<A>());
    implements!(Log: Clone + Debug + Default + Eq + Hash + Send + Sync);
}

fn read_api() {
    implements!(Read: Clone + Debug + Eq + Hash + Send + Sync);
}

fn server_api() {
    let _ =
        Server { term: any::<Term>(), log: any::<Log>(), snapshot: any::<Index>(), lost: any::<Option<Position>>() };
    implements!(Server: Clone + Debug + Default + Eq + Hash + Send + Sync);
}

fn term_history_api() {
    let _ = TermHistory {
        candidates: any::<BTreeMap<ServerId, Position>>(),
        votes: any::<BTreeMap<ServerId, ServerId>>(),
        leader: any::<Option<ServerId>>(),
        log: any::<Log>(),
        stored: any::<BTreeMap<ServerId, Index>>(),
        commit: any::<Index>(),
    };
    implements!(TermHistory: Clone + Debug + Default + Eq + Hash + Send + Sync);
}

fn functions_of_properties() {
    let _: Result<(), BrokenRule> = properties::check(any::<&Cluster>(), any::<&Cluster>());
}
