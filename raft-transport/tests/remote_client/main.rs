//! Tests of the remote client, with real hosts and with scripted nodes that lose or refuse its requests.
//!
//! No test waits for a fixed time. Each waits for an event. The threads of the client run no actix System.

#[allow(dead_code, reason = "other tests use the rest of it")]
#[path = "../tcp/tls/certificates.rs"]
mod certificates;
mod fake_node;
mod groups;
mod hosts;
mod lost_and_refused;
mod machine;
mod tls;
mod whole_clusters;
