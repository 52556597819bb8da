//! Uses each option of the attributes that d442502c added, and the items that they generate.

use raft_actor::attributes::Reply;
use raft_actor::date_and_random::DateAndRandom;
use raft_actor::nested::{ActorField, ActorRef, Tell};
use raft_actor::prelude::*;

use super::super::{any, take};

#[replicated(date_and_random)]
#[derive(Default)]
struct Dice {
    rolls: Vec<u64>,
    reports: Outbox<u64>,
}

#[handlers]
impl Dice {
    fn roll(&mut self, ctx: &mut ApplyContext<'_>) -> u64 {
        let eyes = ctx.random().below(6);
        ctx.tell::<Table>(table::Note { eyes });
        eyes
    }

    fn count(&self) -> usize {
        self.rolls.len()
    }
}

#[replicated(version = 2, date_and_random)]
#[derive(Default)]
struct Table {
    sum: u64,
    #[actor]
    red: Dice,
    #[actor]
    #[since(2)]
    blue: Dice,
}

#[handlers]
impl Table {
    fn play(&mut self, ctx: &mut ApplyContext<'_>) -> u64 {
        ctx.tell::<Table>(table::ToBlue(dice::Roll));
        self.red.roll(ctx)
    }

    #[since(2)]
    fn note(&mut self, eyes: u64) {
        self.sum += eyes;
    }
}

fn wrappers_api() {
    let _: Call<table::ToRed<dice::Roll>> = Call(table::ToRed(dice::Roll));
    let _: Ask<table::ToRed<dice::Count>> = Ask(table::ToRed(dice::Count));
    implements!(table::ToRed: ActorField<Root = Table, Actor = Dice>);
    implements!(table::ToRed<dice::Roll>: actix::Message<Result = u64>);
}

fn methods_api<Client: RaftClient<Table>>() {
    take::<ActorRef<table::ToRed, Client>>(TableMethods::red(any::<&Client>()));
    let _: Reply<u64, Client::WriteError> = DiceMethods::roll(any::<&ActorRef<table::ToRed, Client>>());
    let _: Reply<usize, Client::ReadError> = DiceMethods::count(any::<&ActorRef<table::ToBlue, Client>>());
}
