use raft_actor::prelude::*;

#[replicated]
#[derive(Default)]
struct Billing {
    cents: u64,
}

#[handlers]
impl Billing {
    fn total(&self) -> u64 {
        self.cents
    }
}

fn main() {
    let billing: Billing = raft_actor::backup::load("monday.backup").unwrap();
    assert!(billing.total() > 0);
}
