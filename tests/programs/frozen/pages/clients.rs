use raft_actor::prelude::*;
use raft_transport::RemoteClient;

// Usually this comes from a library that the nodes use too.
#[replicated]
#[derive(Default)]
struct Counter(u64);

#[handlers]
impl Counter {
    fn add(&mut self, amount: u64) -> u64 {
        self.0 += amount;
        self.0
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // The name of the cluster, and some of its nodes.
    let counter = RemoteClient::<Counter>::connect("counters", ["10.0.0.1:7101", "10.0.0.2:7101"]).await?;
    println!("{}", counter.add(5).await?);
    Ok(())
}
