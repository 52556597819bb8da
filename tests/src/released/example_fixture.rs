//! The data directories of the examples `bank` and `orders`, whose processes were killed.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;

use raft_test_clusters::{ProcessCluster, Program, eventually};
use serde_json::{Value, json};

use super::disk_archive::{pack_directory, unpack_directory};

fn start(examples: &Path, name: &str, place: &Path, options: &str) -> ProcessCluster {
    let mut cluster = ProcessCluster::new(Program::server(examples.join(name)), 300).with_founders(1, options);
    cluster.nodes[0].set("--data-dir", place.join(name).display()).restart();
    eventually("the host is ready", || {
        cluster.ports.client(0).send("GET", "/health/ready", b"").ok().filter(|got| got.status == 200)
    });
    cluster
}

/// Starts a payment service that accepts the requests with this text. Returns the option with its URL.
fn start_provider(accepted: &'static str) -> io::Result<String> {
    let provider = TcpListener::bind("127.0.0.1:0")?;
    let option = format!("--payments=http://{}/pay", provider.local_addr()?);
    std::thread::spawn(move || {
        for mut stream in provider.incoming().flatten() {
            let request = BufReader::new(&stream).split(b'}').next().and_then(Result::ok).unwrap_or_default();
            let status = if String::from_utf8_lossy(&request).contains(accepted) { 200 } else { 500 };
            let _ = write!(stream, "HTTP/1.1 {status} X\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
        }
    });
    Ok(option)
}

fn expect(cluster: &ProcessCluster, path: &str, answer: Value) {
    eventually(path, || (cluster.ports.client(0).served("GET", path, "", &[]).json() == answer).then_some(()));
}

/// Sends the requests that released builds have stored, so they must never change. A later build has to recognise their keys.
fn send_requests(bank: &ProcessCluster, orders: &ProcessCluster) {
    for (cluster, path, body, answer) in [
        (bank, "/accounts/ada/deposit", json!({ "amount": 100 }), json!({ "balance": 100 })),
        (bank, "/accounts/ada/transfer", json!({ "to": "grace", "amount": 30 }), json!({ "balance": 70 })),
        (orders, "/orders/early", json!({ "cents": 5 }), json!({ "state": "pending" })),
        (orders, "/orders/late", json!({ "cents": 7 }), json!({ "state": "pending" })),
    ] {
        let got = cluster.ports.client(0).served("POST", path, &body.to_string(), &[("Idempotency-Key", path)]);
        assert_eq!(got.json(), answer, "{path}");
    }
    expect(bank, "/accounts/grace", json!({ "balance": 30 }));
    expect(orders, "/orders/early", json!({ "state": "paid" }));
}

/// Writes new data with the programs in this directory, and returns it packed. One payment is still waiting.
///
/// # Errors
/// If a file cannot be used.
pub fn write_examples(examples: &Path) -> io::Result<Vec<u8>> {
    let place = tempfile::tempdir()?;
    let run = |name, options: &str| start(examples, name, place.path(), options);
    send_requests(&run("bank", "--shards 2"), &run("orders", &start_provider("early")?));
    pack_directory(place.path())
}

/// Checks that the programs in this directory find the packed data, and complete the waiting payment.
///
/// # Errors
/// If a file cannot be used.
pub fn continue_examples(examples: &Path, packed: &[u8]) -> io::Result<()> {
    let place = tempfile::tempdir()?;
    unpack_directory(packed, place.path())?;
    let run = |name, options: &str| start(examples, name, place.path(), options);
    let (bank, orders) = (run("bank", "--shards 2"), run("orders", &start_provider("\"cents\":7")?));
    expect(&bank, "/accounts/ada", json!({ "balance": 70 }));
    expect(&orders, "/orders?state=paid", json!(["early", "late"]));
    send_requests(&bank, &orders);
    Ok(())
}
