//! Tokens and certificates that change while the node runs.

use raft_test_clusters::{PendingResponse, eventually};

use super::{Site, TLS};

#[test]
fn sighup_revokes_a_token_and_ends_its_streams() {
    let site = Site::new();
    let [ada, bob] = ["ada", "bob"].map(|name| site.succeed(&format!("$CTL token read {name} --tokens tokens")));
    let mut node = site.start("--tokens tokens");
    let open = |path: &str, token: &str| {
        let request = format!(
            "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nAuthorization: Bearer {}\r\n\r\n",
            token.trim()
        );
        PendingResponse::send(&site.client(), &request)
    };
    let mut streams = [open("/raft/events", &ada), open("/watch", &ada), open("/raft/events", &bob)];
    streams.iter_mut().for_each(|stream| drop(stream.read_response("200 OK")));
    let [events, watch, of_bob] = streams;
    let revoke = |name: &str| {
        site.succeed(&format!("sed '/ {name}$/s/^/# /' tokens > new && mv new tokens"));
        node.try_signal("-HUP").expect("the node runs");
    };
    revoke("ada");
    for stream in [events, watch] {
        assert!(stream.answer().ends_with("0\r\n\r\n"), "the stream ends in order");
    }
    assert!(open("/raft/status", &ada).answer().starts_with("HTTP/1.1 401"));
    assert!(open("/raft/status", &bob).answer().starts_with("HTTP/1.1 200"));
    revoke("bob");
    of_bob.answer();
    assert!(open("/raft/status", &bob).answer().starts_with("HTTP/1.1 401"), "also the last token");
    assert!(node.terminate().success(), "{}", node.printed());
}

#[test]
fn sighup_loads_certificates_and_each_has_a_metric() {
    let site = Site::with_certificates();
    let node = site.start(TLS);
    let expiry = |name: &str| {
        let metrics = site.client().send("GET", "/raft/metrics", b"").expect("an answer");
        metrics.metric(&format!("raft_{name}_expiry_timestamp_seconds"))
    };
    let before = expiry("tls_certificate");
    assert!(expiry("tls_ca") > before && expiry("https_certificate").is_none());
    site.succeed("$CTL cert node 1 --cluster test --days 2 --out short && cp short/* certs");
    node.try_signal("-HUP").expect("the node runs");
    eventually("the new one is in use", || node.printed().contains("use the new certificate").then_some(()));
    assert!(expiry("tls_certificate") < before);
    drop(node);

    let node = site.start("--https-cert short/node-1.pem --https-key short/node-1.key");
    eventually("it warns", || node.printed().contains("short/node-1.pem expires in 47 hours").then_some(()));
}
