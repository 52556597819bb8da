//! Tests for the sentences of §5.1 to §5.4 of the extended Raft paper, one each, with a single core. The doc comments
//! number them from 1 to 26.
//!
//! This implementation asks for pre-votes (dissertation 9.6) before it campaigns, and the tests grant them. The paper's
//! candidate corresponds to ours after that.
#[path = "../support/mod.rs"]
mod support;

mod election;
mod election_timing;
mod replication;
mod replication_follower;
mod safety;
mod terms;
