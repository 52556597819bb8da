use raft_actor::collections::StateMap;
use raft_actor::nested::Tell;
use raft_actor::prelude::*;

#[replicated]
#[derive(Default)] // a nested actor needs this
struct Limiter {
    used: StateMap<String, u32>,
}

#[handlers]
impl Limiter {
    fn admit(&mut self, player: String, ctx: &mut ApplyContext<'_>) -> bool {
        let used = self.used.entry(player.clone()).or_default();
        *used += 1;
        if *used == 3 {
            ctx.tell::<Lobby>(lobby::Kick { player });
        }
        *used <= 2
    }
}

#[replicated]
#[derive(Default)]
struct Lobby {
    players: Vec<String>,
    #[actor]
    limiter: Limiter,
}

#[handlers]
impl Lobby {
    fn join(&mut self, player: String, ctx: &mut ApplyContext<'_>) {
        if self.limiter.admit(player.clone(), ctx) {
            self.players.push(player);
        }
    }

    fn kick(&mut self, player: String) {
        self.players.retain(|other| *other != player);
    }
}

fn main() {}
