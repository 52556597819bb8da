//! A chat between three terminals. Each terminal runs one node of a cluster, and the nodes are connected over TCP.
//!
//! Run it with: cargo run -p raft-demos --bin remote_nodes -F tcp -- 1 127.0.0.1:7201 127.0.0.1:7202 127.0.0.1:7203
//! Run the same in two other terminals, with 2 and 3 instead of 1. On several machines, use their addresses.
//! Then type a line and press enter. Ctrl-D stops a node; the other two are still a majority.

use std::collections::BTreeMap;
use std::error::Error;
use std::io::BufRead;
use std::time::Duration;

use raft_actor::prelude::*;
use raft_transport::Tcp;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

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

/// Returns the lines that the user types. Reading the terminal blocks, so it has a thread of its own.
fn read_terminal() -> mpsc::Receiver<String> {
    let (sender, receiver) = mpsc::channel(8);
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().lines().map_while(Result::ok) {
            if sender.blocking_send(line).is_err() {
                break;
            }
        }
    });
    receiver
}

#[actix_rt::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [id, addresses @ ..] = &args[..] else {
        return Err("usage: remote_nodes ID ADDRESS-OF-1 ADDRESS-OF-2 ...".into());
    };
    let id: u64 = id.parse()?;
    let peers: BTreeMap<u64, String> = (1..).zip(addresses.iter().cloned()).collect();
    let own_address = peers.get(&id).ok_or("ID counts the addresses, from 1")?;

    let raft = RaftHost::builder()
        .node(id)
        .cluster("chat")
        .in_memory()
        .supervised()
        .transport(Tcp::bind(own_address)?)
        .peers(peers)
        .found() // the log is in memory, so each run is a new cluster
        .start(Chat::default())
        .await?;

    let mut typed_lines = read_terminal();
    let mut status = raft.watch();
    let mut lines_shown = 0;
    loop {
        tokio::select! {
            line = typed_lines.recv() => {
                let Some(line) = line else { break };
                // A long timeout, because the other nodes may not have been started yet.
                raft.with_timeout(Duration::from_secs(60)).apply_once(format!("{id}: {line}")).await?;
            }
            // The status changes whenever this node applies a line.
            changed = status.changed() => {
                changed?;
            }
        }

        // A read would wait for the other nodes, which may not have been started yet.
        if raft.status().last_applied.get() == 0 {
            continue;
        }
        for line in raft.read_local(lines_shown).await? {
            println!("{line}");
            lines_shown += 1;
        }
    }

    raft.shutdown().await;
    Ok(())
}
