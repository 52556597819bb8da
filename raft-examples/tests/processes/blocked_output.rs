//! Nodes whose output is read by a process that has exited, or that does not read.

use std::io::{PipeReader, Read, Write, pipe};

use raft_test_clusters::{ProcessCluster, eventually};

use crate::kv;

/// The capacity of a pipe on Linux. After that, a write waits until the pipe is read.
const PIPE_BYTES: usize = 64 * 1024;

/// Restarts the nodes of a cluster with pipes for their output.
fn start_with_pipes(cluster: &mut ProcessCluster, are_full: bool) -> Vec<PipeReader> {
    for node in &mut cluster.nodes {
        assert!(node.terminate().success(), "{}", node.printed());
    }
    let readers = cluster.nodes.iter_mut().map(|node| {
        let (reader, mut writer) = pipe().expect("a pipe");
        if are_full {
            writer.write_all(&[b'.'; PIPE_BYTES]).expect("a reader");
        }
        let second = writer.try_clone().expect("a second descriptor");
        node.try_start(|command| command.stdout(second).stderr(writer)).expect("the program can be started");
        reader
    });
    readers.collect()
}

#[test]
fn nodes_serve_after_output_reader_exits() {
    let mut cluster = kv::start(3);
    let readers = start_with_pipes(&mut cluster, false);
    cluster.write_until_accepted("x", "before");
    drop(readers);
    let leader = eventually("a node leads", || cluster.leader());
    cluster.nodes[leader].kill();
    cluster.write_until_accepted("x", "after");
    for (at, node) in cluster.nodes.iter_mut().enumerate().filter(|(at, _)| *at != leader) {
        assert!(node.is_running(), "node {} has ended", at + 1);
    }
}

#[test]
fn nodes_serve_and_stop_while_output_reader_stalls() {
    let mut cluster = kv::start(3);
    let mut readers = start_with_pipes(&mut cluster, true);
    cluster.write_until_accepted("x", "stalled");
    cluster.terminate(0);

    // Node 2's reader continues, and gets the lines that waited for it.
    let mut said = String::new();
    let mut piece = [0; 4096];
    while !said.contains("role") {
        let bytes = readers[1].read(&mut piece).expect("a pipe");
        assert!(bytes > 0, "node 2 has ended: {said}");
        said.push_str(&String::from_utf8_lossy(&piece[..bytes]));
    }
}
