//! Uses the public items of `raft_transport::sim`: part 3, from `Transit` to `Sim`.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::consensus::{GroupId, LogIndex, Membership, NodeId};
use raft_actor::envelope::Envelope;
use raft_actor::log_storage::sim_disk::{Happened, Keep};
use raft_actor::remote::Sequence;
use raft_actor::transport::Refusal;
use raft_actor::{StateMachine, Status};
use raft_transport::sim::checker::{Situations, Violation};
use raft_transport::sim::durable::{Damage, DurableReader};
use raft_transport::sim::{Call, Chance, Outcome, Request, Return, Seen, Sim, Ticket, Transit, Workload};

use super::{Machine, any, iterator, take};

fn compile_check_of_transit() {
    match any::<Transit>() {
        Transit::Arrives => {}
        Transit::Lost => {}
        Transit::Held => {}
        Transit::Copied => {}
    }
    take::<[Transit; 4]>([Transit::Arrives, Transit::Lost, Transit::Held, Transit::Copied]);
    fn is<T: Clone + Copy + Eq + PartialEq + Send + Sync + Debug>() {}
    is::<Transit>();
}

fn compile_check_of_ticket() {
    fn is<T: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Debug>() {}
    is::<Ticket>();
}

fn compile_check_of_call() {
    let it: Call<'_, Machine> = Call {
        request: any::<u64>(),
        group: any::<GroupId>(),
        client: any::<usize>(),
        node: any::<NodeId>(),
        at_us: any::<u64>(),
        what: any::<&Request<<Machine as StateMachine>::Command, <Machine as StateMachine>::Query>>(),
    };
    let Call { request: _, group: _, client: _, node: _, at_us: _, what: _ } = it;
    fn is<T: Send + Sync + Debug>() {}
    is::<Call<'_, Machine>>();
}

fn compile_check_of_return() {
    let it: Return<'_, Machine> = Return {
        request: any::<u64>(),
        group: any::<GroupId>(),
        client: any::<usize>(),
        node: any::<NodeId>(),
        at_us: any::<u64>(),
        index: any::<Option<LogIndex>>(),
        outcome: any::<Outcome<&<Machine as StateMachine>::Response, &<Machine as StateMachine>::Answer>>(),
    };
    let Return { request: _, group: _, client: _, node: _, at_us: _, index: _, outcome: _ } = it;
    fn is<T: Send + Sync + Debug>() {}
    is::<Return<'_, Machine>>();
}

fn compile_check_of_workload() {
    struct Mine;
    impl Workload<Machine> for Mine {
        fn next(
            &mut self,
            _: usize,
            _: &mut Chance,
        ) -> Request<<Machine as StateMachine>::Command, <Machine as StateMachine>::Query> {
            any()
        }
    }
    let _: Request<<Machine as StateMachine>::Command, <Machine as StateMachine>::Query> =
        <Mine as Workload<Machine>>::next(any::<&mut Mine>(), any::<usize>(), any::<&mut Chance>());
    <Mine as Workload<Machine>>::called(any::<&mut Mine>(), any::<&Call<'_, Machine>>());
    let _: Result<(), String> =
        <Mine as Workload<Machine>>::returned(any::<&mut Mine>(), any::<&Return<'_, Machine>>());
    let _: Result<(), String> = <Mine as Workload<Machine>>::finished(any::<&mut Mine>());
}

fn compile_check_of_sim() {
    Sim::<Machine>::add_clients(any::<&mut Sim<Machine>>(), any::<usize>());
    Sim::<Machine>::quiet_clients(any::<&mut Sim<Machine>>());
    Sim::<Machine>::slow_disk(any::<&mut Sim<Machine>>(), any::<u64>(), any::<Duration>());
    Sim::<Machine>::kill_after(any::<&mut Sim<Machine>>(), any::<u64>(), any::<u32>());
    Sim::<Machine>::fail_next_sync(any::<&mut Sim<Machine>>(), any::<u64>());
    Sim::<Machine>::fill_disk(any::<&mut Sim<Machine>>(), any::<u64>(), any::<u64>());
    Sim::<Machine>::mend_disk(any::<&mut Sim<Machine>>(), any::<u64>());
    let _: bool = Sim::<Machine>::damage_disk(any::<&mut Sim<Machine>>(), any::<u64>());
    let _: bool = Sim::<Machine>::rot_disk(any::<&mut Sim<Machine>>(), any::<u64>(), any::<usize>());
    let _: bool = Sim::<Machine>::rot_snapshot(any::<&mut Sim<Machine>>(), any::<u64>());
    Sim::<Machine>::crash_machine_keeping(any::<&mut Sim<Machine>>(), any::<u64>(), any::<Keep>());
    let _: Happened = Sim::<Machine>::happened_to_disk(any::<&Sim<Machine>>(), any::<u64>());
    Sim::<Machine>::jump_clock(any::<&mut Sim<Machine>>(), any::<u64>(), any::<Duration>());
    Sim::<Machine>::slow_machine(any::<&mut Sim<Machine>>(), any::<u64>(), any::<Duration>());
    Sim::<Machine>::speak_of(any::<&mut Sim<Machine>>(), any::<u64>());
    let _: GroupId = Sim::<Machine>::create_group(any::<&mut Sim<Machine>>(), any::<Vec<NodeId>>());
    Sim::<Machine>::destroy_group(any::<&mut Sim<Machine>>(), any::<u64>());
    Sim::<Machine>::stop_group(any::<&mut Sim<Machine>>(), any::<u64>());
    Sim::<Machine>::open_group(any::<&mut Sim<Machine>>(), any::<u64>());
    let _: bool = Sim::<Machine>::is_destroyed(any::<&Sim<Machine>>(), any::<u64>());
    let _: bool = Sim::<Machine>::change_membership(any::<&mut Sim<Machine>>(), any::<u64>(), any::<Membership>());
    let _: bool =
        Sim::<Machine>::transfer_leadership(any::<&mut Sim<Machine>>(), any::<u64>(), any::<Option<NodeId>>());
    let _: BTreeSet<NodeId> = Sim::<Machine>::voters(any::<&Sim<Machine>>());
    Sim::<Machine>::intercept(any::<&mut Sim<Machine>>(), any::<fn(&Envelope) -> Transit>());
    Sim::<Machine>::intercept_nothing(any::<&mut Sim<Machine>>());
    iterator::<&Envelope>(Sim::<Machine>::held(any::<&Sim<Machine>>()));
    Sim::<Machine>::let_go(any::<&mut Sim<Machine>>());
    Sim::<Machine>::let_go_if(any::<&mut Sim<Machine>>(), any::<fn(&Envelope) -> bool>());
    Sim::<Machine>::let_newest_go(any::<&mut Sim<Machine>>());
    Sim::<Machine>::forget_held(any::<&mut Sim<Machine>>());
    let _: Result<(), Violation> = Sim::<Machine>::recover(any::<&mut Sim<Machine>>(), any::<Duration>());
    let _: Option<Ticket> = Sim::<Machine>::send(
        any::<&mut Sim<Machine>>(),
        any::<u64>(),
        any::<Request<<Machine as StateMachine>::Command, <Machine as StateMachine>::Query>>(),
    );
    let _: Option<Ticket> = Sim::<Machine>::write_sequenced(
        any::<&mut Sim<Machine>>(),
        any::<u64>(),
        any::<Sequence<'_>>(),
        any::<<Machine as StateMachine>::Command>(),
    );
    let _: bool = Sim::<Machine>::try_again(any::<&mut Sim<Machine>>(), any::<Ticket>(), any::<u64>());
    let _: Option<Ticket> =
        Sim::<Machine>::write(any::<&mut Sim<Machine>>(), any::<u64>(), any::<<Machine as StateMachine>::Command>());
    let _: Option<Ticket> =
        Sim::<Machine>::read(any::<&mut Sim<Machine>>(), any::<u64>(), any::<<Machine as StateMachine>::Query>());
    let _: Option<Ticket> =
        Sim::<Machine>::read_lease(any::<&mut Sim<Machine>>(), any::<u64>(), any::<<Machine as StateMachine>::Query>());
    let _: Option<Outcome<&<Machine as StateMachine>::Response, &<Machine as StateMachine>::Answer>> =
        Sim::<Machine>::outcome(any::<&Sim<Machine>>(), any::<Ticket>());
    let _: bool = Sim::<Machine>::is_back(any::<&Sim<Machine>>(), any::<Ticket>());
    Sim::<Machine>::cut(any::<&mut Sim<Machine>>(), any::<u64>(), any::<u64>());
    Sim::<Machine>::mend(any::<&mut Sim<Machine>>(), any::<u64>(), any::<u64>());
    Sim::<Machine>::hang_up(any::<&mut Sim<Machine>>(), any::<u64>(), any::<u64>());
    Sim::<Machine>::isolate(any::<&mut Sim<Machine>>(), any::<u64>());
    Sim::<Machine>::mend_network(any::<&mut Sim<Machine>>());
    let _: Vec<Seen> = Sim::<Machine>::running(any::<&Sim<Machine>>());
    let _: Option<Seen> = Sim::<Machine>::seen(any::<&Sim<Machine>>(), any::<u64>());
    let _: Option<Arc<Status>> = Sim::<Machine>::status(any::<&Sim<Machine>>(), any::<u64>());
    let _: Situations = Sim::<Machine>::situations(any::<&Sim<Machine>>());
    let _: Result<DurableReader, Damage> = Sim::<Machine>::durable(any::<&Sim<Machine>>(), any::<u64>());
    let _: Option<Refusal> = Sim::<Machine>::refusal(any::<&Sim<Machine>>(), any::<u64>(), any::<u64>());
    let _: Result<NodeId, Violation> = Sim::<Machine>::await_leader(any::<&mut Sim<Machine>>());
    let _: Result<(), Violation> =
        Sim::<Machine>::expect(any::<&mut Sim<Machine>>(), any::<&str>(), any::<fn(&mut Sim<Machine>) -> bool>());
    let _: Result<(), Violation> = Sim::<Machine>::require(any::<&Sim<Machine>>(), any::<bool>(), any::<&str>());
    let _: Vec<NodeId> = Sim::<Machine>::ids(any::<&Sim<Machine>>());
    let _: bool = Sim::<Machine>::is_up(any::<&Sim<Machine>>(), any::<u64>());
    let _: bool = Sim::<Machine>::is_lost(any::<&Sim<Machine>>(), any::<u64>());
    let _: Option<&str> = Sim::<Machine>::last_words(any::<&Sim<Machine>>(), any::<u64>());
    Sim::<Machine>::start(any::<&mut Sim<Machine>>(), any::<u64>());
    Sim::<Machine>::start_in(any::<&mut Sim<Machine>>(), any::<u64>(), any::<&str>());
    Sim::<Machine>::crash(any::<&mut Sim<Machine>>(), any::<u64>());
    Sim::<Machine>::crash_in_silence(any::<&mut Sim<Machine>>(), any::<u64>());
    let _: bool = Sim::<Machine>::shut_down(any::<&mut Sim<Machine>>(), any::<u64>());
    Sim::<Machine>::crash_machine(any::<&mut Sim<Machine>>(), any::<u64>());
    Sim::<Machine>::wipe(any::<&mut Sim<Machine>>(), any::<u64>());
    Sim::<Machine>::pause(any::<&mut Sim<Machine>>(), any::<u64>());
    Sim::<Machine>::resume(any::<&mut Sim<Machine>>(), any::<u64>());
    Sim::<Machine>::mend_all(any::<&mut Sim<Machine>>());
    let _: Option<NodeId> = Sim::<Machine>::leader(any::<&Sim<Machine>>());
    let _: Duration = Sim::<Machine>::now(any::<&Sim<Machine>>());
    let _: Result<(), Violation> = Sim::<Machine>::run_for(any::<&mut Sim<Machine>>(), any::<Duration>());
    let _: Result<bool, Violation> = Sim::<Machine>::run_until(
        any::<&mut Sim<Machine>>(),
        any::<Duration>(),
        any::<fn(&mut Sim<Machine>) -> bool>(),
    );
}
