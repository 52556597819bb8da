//! Tests of the remote client, with real hosts and with scripted nodes that lose or refuse its requests.
//!
//! Tests wait for events, and sleep only to let a lifetime pass. The threads of the client run no actix System.

#[allow(dead_code, reason = "other tests use the rest of it")]
#[path = "../tcp/tls/certificates.rs"]
mod certificates;
mod changing_members;
mod fake_node;
mod faulty_nodes;
mod large_answers;
mod multiple_groups;
mod real_clusters;
mod silent_nodes;
mod sum_hosts;
mod tls;
mod unwritten_fields;
mod waiting_reads;
