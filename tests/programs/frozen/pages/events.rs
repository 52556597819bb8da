use raft_actor::prelude::*;

async fn print_events<S: StateMachine>(raft: &RaftHandle<S>) -> serde_json::Result<()> {
    let mut events = raft.events();
    while let Some(event) = events.next().await {
        println!("{}", serde_json::to_string(&*event)?);
    }
    Ok(())
}
