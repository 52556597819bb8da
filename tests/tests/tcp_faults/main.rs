//! The real TCP transport, on real sockets and unreliable links.
//!
//! Complete hosts communicate through a proxy for each direction (`raft_tests::proxy`). The same checks follow each
//! fault. Nodes that are not affected must not notice it, and there must be no unnecessary election. The cluster must
//! commit writes, and all acknowledged lines must be present once on every node. Memory must stay bounded, and the
//! transport's counters must show what has happened. The tests do not measure durations. They wait for conditions with
//! long timeouts.

mod black_holes;
mod cluster;
mod connection_resets;
mod half_open;
mod reconnects;
mod slow_readers;
mod write_outcomes;
