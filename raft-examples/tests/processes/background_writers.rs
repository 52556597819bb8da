//! Clients that write one new key after another, for tests in which no write may fail.

use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;

use raft_test_clusters::{Client, eventually};

/// Writes a key, with its name as the value, to one of the nodes. It panics if the write fails.
type WriteFn = fn(nodes: &[Client], writer: usize, turn: usize, key: &str);

/// The running clients.
pub(crate) struct Writers {
    state: Arc<Mutex<WritersState>>,
    threads: Vec<JoinHandle<()>>,
}

struct WritersState {
    /// The nodes to use; `None` stops the clients.
    nodes: Option<Vec<Client>>,
    /// The number of acknowledged writes of each client.
    written: Vec<usize>,
}

fn lock(state: &Mutex<WritersState>) -> MutexGuard<'_, WritersState> {
    state.lock().expect("no writer panicked")
}

fn key(writer: usize, turn: usize) -> String {
    format!("w{writer}-{turn}")
}

impl Writers {
    pub(crate) fn start(nodes: &[Client], writers: usize, write: WriteFn) -> Self {
        let state = Arc::new(Mutex::new(WritersState { nodes: Some(nodes.to_vec()), written: vec![0; writers] }));
        let threads = (0..writers).map(|writer| {
            let state = Arc::clone(&state);
            std::thread::spawn(move || {
                for turn in 0.. {
                    let Some(nodes) = lock(&state).nodes.clone() else { break };
                    write(&nodes, writer, turn, &key(writer, turn));
                    lock(&state).written[writer] += 1;
                }
            })
        });
        Self { threads: threads.collect(), state }
    }

    /// Waits until every client has written at least 5 more times, and all together at least 20.
    pub(crate) fn await_progress(&self) {
        let before = lock(&self.state).written.clone();
        let more = 20_usize.div_ceil(self.threads.len()).max(5);
        eventually("every writer's writes go on", || {
            assert!(self.threads.iter().all(|thread| !thread.is_finished()), "a write failed");
            lock(&self.state).written.iter().zip(&before).all(|(now, before)| *now >= before + more).then_some(())
        });
    }

    /// Makes the clients use these nodes. When this returns, no client still waits for one of the former nodes.
    pub(crate) fn switch_to_nodes(&self, nodes: &[Client]) {
        lock(&self.state).nodes = Some(nodes.to_vec());
        self.await_progress();
    }

    /// Stops the clients, and reads every key that they have written, using these nodes in turn.
    pub(crate) fn stop_and_verify(self, nodes: &[Client]) {
        lock(&self.state).nodes = None;
        self.threads.into_iter().for_each(|thread| thread.join().expect("no write failed"));
        let written = lock(&self.state).written.clone();
        let keys =
            written.iter().enumerate().flat_map(|(writer, count)| (0..*count).map(move |turn| key(writer, turn)));
        for (key, node) in keys.zip(nodes.iter().cycle()) {
            assert_eq!(node.get(&key, 5_000).map(|answer| answer.text), Ok(key));
        }
        println!("{} writes were acknowledged, none failed", written.iter().sum::<usize>());
    }
}
