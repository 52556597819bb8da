//! A chat between three terminals. Each terminal runs one node of a cluster, and the nodes are connected over TCP.
//!
//! Run it with: cargo run -p raft-demos --bin remote_nodes -F tcp -- 1 127.0.0.1:7201 127.0.0.1:7202 127.0.0.1:7203
//! Run the same in two other terminals, with 2 and 3 instead of 1. On several machines, use their addresses.
//! Then type a line and press enter. Ctrl-D stops a node; the other two are still a majority.

use std::error::Error;
use std::io::BufRead;
use std::time::Duration;

use raft_actor::prelude::*;
use raft_transport::Tcp;
use serde::{Deserialize, Serialize};

/// The state machine: all lines, in the same order on every node.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Chat {
    lines: Vec<String>,
}

impl StateMachine for Chat {
    type Command = String;
    type Response = ();
    type Query = usize; // the number of chat lines that the caller already has
    type Answer = Vec<String>;

    fn apply(&mut self, _: &mut ApplyContext<'_>, line: String) {
        self.lines.push(line);
    }

    fn query(&self, known: usize) -> Vec<String> {
        self.lines[known..].to_vec()
    }
}

#[actix_rt::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [id, addresses @ ..] = &args[..] else {
        return Err("usage: remote_nodes ID ADDRESS-OF-1 ADDRESS-OF-2 ...".into());
    };
    let id: u64 = id.parse()?;
    let own = addresses.get(usize::try_from(id)?.wrapping_sub(1)).ok_or("ID counts the addresses, from 1")?;

    let raft = RaftHost::builder()
        .node(id)
        .cluster("chat")
        .in_memory()
        .supervised()
        .transport(Tcp::bind(own)?)
        .peers((1_u64..).zip(addresses.iter().cloned()))
        .start(Chat::default())
        .await?;

    let (typed, mut lines) = tokio::sync::mpsc::channel(8);
    std::thread::spawn(move || {
        std::io::stdin().lock().lines().map_while(Result::ok).try_for_each(|line| typed.blocking_send(line))
    });
    let mut status = raft.watch();
    let mut known = 0;
    loop {
        tokio::select! {
            line = lines.recv() => match line {
                // A long timeout, because the other nodes may not have been started yet.
                Some(line) => raft.with_timeout(Duration::from_secs(60)).apply_once(format!("{id}: {line}")).await?,
                None => break,
            },
            changed = status.changed() => { changed?; }
        }
        for line in raft.read_local(known).await? {
            println!("{line}");
            known += 1;
        }
    }
    raft.shutdown().await;
    Ok(())
}
