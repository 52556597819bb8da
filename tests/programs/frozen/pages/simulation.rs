use std::time::Duration;

use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor::prelude::*;
use raft_simulator::{Faults, Request, SimCluster, SimRng};

#[replicated]
#[derive(Default)]
struct Account {
    balance: u64,
}

#[handlers]
impl Account {
    fn deposit(&mut self, sum: u64) {
        self.balance += sum;
    }

    fn withdraw(&mut self, sum: u64) -> Option<u64> {
        self.balance = self.balance.checked_sub(sum)?;
        Some(self.balance)
    }

    fn balance(&self) -> u64 {
        self.balance
    }
}

fn main() {
    let next_request = |_client: usize, chance: &mut SimRng| {
        let sum = chance.between(1..=100);
        match chance.between(0..=2) {
            0 => Request::Read(Account::wrap_query(account::Balance)),
            1 => Request::Write(Account::wrap_command(account::Deposit { sum })),
            _ => Request::Write(Account::wrap_command(account::Withdraw { sum })),
        }
    };
    let cluster = SimCluster::<Account>::of(3).faults(Faults::all()).fault_duration(Duration::from_secs(5));
    for seed in 0..3 {
        let report = cluster.run(seed, next_request).unwrap_or_else(|failure| panic!("{failure}"));
        assert!(report.acked_writes > 0);
    }
}
