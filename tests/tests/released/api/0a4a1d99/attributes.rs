//! Uses each option of the attributes that 0a4a1d99 added, and the items that they generate.

use std::fmt::Debug;

use raft_actor::attributes::Reply;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{Done, EntityRef};
use serde::{Deserialize, Serialize};

use super::super::{any, take};

#[derive(Serialize, Deserialize, actix::Message)]
#[rtype(result = "bool")]
struct Knock;

#[derive(Clone, Serialize, Deserialize)]
struct Arrival;

#[replicated(version = 2)]
#[derive(Default)]
struct Room {
    guests: Vec<String>,
    cleanings: Timers<room::Clean>,
    #[since(2)]
    later: Timers<room::Clean>,
    #[since(2)]
    news: Feed<String>,
    bills: Outbox<u64>,
    #[unmanaged]
    archive: Outbox<u64>,
}

#[handlers]
impl Room {
    #[handler(name = "enter")]
    fn check_in(&mut self, #[serde(rename = "name")] guest: String, ctx: &mut ApplyContext<'_>) -> usize {
        ctx.start(hotel::Charge { cents: 1 });
        self.guests.push(guest);
        self.guests.len()
    }

    #[handler(frees_space)]
    fn clean(&mut self) {}

    #[handler(tuple)]
    fn rate(&mut self, _stars: u8, _text: String) {}

    #[handler(fields)]
    fn air(&mut self) {}

    #[handler(message)]
    fn knock(&mut self, _: Knock) -> bool {
        true
    }

    fn charged(&mut self, _: Done<hotel::Charge>) {}

    fn guest(&self, number: usize, _: &QueryContext) -> Option<String> {
        self.guests.get(number).cloned()
    }

    #[state_machine]
    fn checks_snapshots() -> bool {
        false
    }
}

#[replicated(supervised = false, module = lobby_messages, handwritten(Clone))]
#[derive(Default)]
struct Lobby(u64);

impl Clone for Lobby {
    fn clone(&self) -> Self {
        Self(self.0)
    }
}

#[handlers]
impl Lobby {
    fn ring(&mut self) {}
}

#[sharded]
struct Hotel {
    room: Room,
    #[entity(name = "hall")]
    lobby: Lobby,
    charge: fn(cents: u64) -> bool,
    #[job(name = "knock")]
    wake: Knock,
    #[change]
    arrival: Arrival,
}

#[replicated]
#[derive(Default)]
struct Garage(u64);

#[handlers]
impl Garage {
    fn park(&mut self) {}
}

#[sharded(module = motel_jobs)]
struct Motel {
    garage: Garage,
    sweep: fn(floor: u8) -> bool,
}

fn messages_api() {
    let _ = room::CheckIn { guest: any::<String>() };
    let _ = room::Clean;
    let _ = room::Rate(any::<u8>(), any::<String>());
    let _ = room::Air {};
    let _ = room::Guest { number: any::<usize>() };
    let _ = lobby_messages::Ring;
    let _ = motel_jobs::Sweep { floor: any::<u8>() };
    implements!(room::CheckIn: Clone + Debug + Eq + Ord + actix::Message<Result = usize>);
    implements!(hotel::Charge: actix::Message<Result = bool>);
    implements!(Room: Clone + Serialize + StateMachine + serde::de::DeserializeOwned);
}

fn methods_api<Client: RaftClient<Room>>() {
    let _: Reply<usize, Client::WriteError> = RoomMethods::check_in(any::<&Client>(), any::<String>());
    let _: Reply<bool, Client::WriteError> = RoomMethods::knock(any::<&Client>(), Knock);
    let _: Reply<Option<String>, Client::ReadError> = RoomMethods::guest(any::<&Client>(), any::<usize>());
    take::<EntityRef<Room>>(HotelMethods::room(any::<&Entities<Hotel>>(), "7"));
}
