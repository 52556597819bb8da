//! Tests of nodes that require an access token from programs and from people.

use std::path::Path;
use std::process::Output;

use raft_test_clusters::spawn;
use serde_json::json;

use crate::kv;
use crate::tab::Tab;

fn raftctl(args: &[&str], token_file: Option<&Path>) -> Output {
    let token = token_file.map(|file| format!("--token-file={}", file.display()));
    spawn(crate::raftctl::command(args).args(token)).wait_with_output().expect("a child of ours")
}

#[test]
fn node_configured_by_file_requires_token() {
    let mut cluster = kv::cluster();
    let dir = cluster.dir.clone();
    let file = |name: &str| dir.join(name);
    let tokens = file("tokens");
    let token_of = |role: &str| {
        let made = raftctl(&["token", role, "ada", "--tokens", &tokens.display().to_string()], None);
        assert!(made.status.success(), "{made:?}");
        std::fs::write(file(role), &made.stdout).expect("a temporary directory");
        String::from_utf8(made.stdout).expect("text").trim().to_owned()
    };
    let reader = token_of("read");
    let _administrator = token_of("administer");
    let [http, raft, _] = cluster.ports.bases();
    let config =
        json!({ "nodes": 1, "http-base": http, "raft-base": raft, "data-dir": file("data"), "tokens": tokens });
    let lines = config.as_object().expect("an object").iter().map(|(name, value)| format!("{name} = {value}\n"));
    std::fs::write(file("dev.toml"), lines.collect::<String>()).expect("a temporary directory");
    cluster.add_command("dev --config dev.toml").restart();
    let node = cluster.ports.client(0);
    cluster.expect("it is ready, and tells that to everybody", |_| {
        node.send("GET", "/health/ready", b"").ok().filter(|answer| answer.status == 200)
    });

    let refused = node.send("GET", "/kv/x", b"").expect("an answer");
    assert_eq!((refused.status, &refused.json()["error"]), (401, &json!("token_missing")));
    let bearer = format!("Bearer {reader}");
    let read = |method: &str| node.send_with(method, "/kv/x", b"", &[("Authorization", &bearer)]).expect("an answer");
    assert_eq!((read("GET").status, read("PUT").status), (404, 403));
    let snapshot = ["--node", node.base(), "snapshot"];
    let level = ["--node", node.base(), "log-level", "debug", "--for=1h"];
    let export = ["--node", node.base(), "export"];
    for (args, token, says) in [
        (&export as &[&str], Some("read"), "ada may only read"),
        (&export, Some("administer"), r#"{"values":{}"#),
        (&snapshot, None, "RAFT_TOKEN"),
        (&snapshot, Some("read"), "ada may only read"),
        (&snapshot, Some("administer"), "there is a snapshot"),
        (&level, Some("administer"), "the node logs debug for 1h, then "),
    ] {
        let output = raftctl(args, token.map(file).as_deref());
        let said = String::from_utf8_lossy(if output.status.success() { &output.stdout } else { &output.stderr });
        assert!(said.contains(says), "{args:?}: {said}");
    }

    let Some(mut tab) = Tab::navigate(node.base(), 1280, 800) else { return };
    tab.wait_for("document.activeElement.matches('#sign-in input')");
    tab.paste(&reader);
    tab.press("Enter");
    tab.wait_for("document.querySelector('#source').textContent.includes('cluster dev')");
}

#[test]
fn client_certificate_replaces_token_over_https() {
    let mut cluster = kv::cluster();
    let dir = cluster.dir.clone();
    let file = |name: &str| dir.join(name).display().to_string();
    for args in ["ca", "node 1 --cluster demo", "client ada --cluster demo"] {
        let args = args.split(' ').collect::<Vec<_>>();
        let place = file("");
        let made = raftctl(&[&["cert"], &args[..], &["--dir", &place]].concat(), None);
        assert!(made.status.success(), "{made:?}");
    }
    std::fs::write(file("tokens"), "administer raft:demo/client/ada Ada").expect("a temporary directory");
    let options = "--https --tokens=tokens --tls-ca=ca.pem --tls-cert=node-1.pem --tls-key=node-1.key";
    cluster = cluster.with_founders(1, options);
    cluster.nodes[0].set("--cluster", "demo").restart();

    let node = format!("https://{}", cluster.ports.http(0));
    let ask = |more: &[&str]| raftctl(&[&["--node", &node, "snapshot"], more].concat(), None);
    let ca = file("ca.pem");
    let certificate = file("client-ada.pem");
    let key = file("client-ada.key");
    cluster.expect("Ada may take a snapshot", |_| {
        ask(&["--ca", &ca, "--cert", &certificate, "--key", &key]).status.success().then_some(())
    });
    let refused = |more: &[&str]| String::from_utf8_lossy(&ask(more).stderr).into_owned();
    assert!(refused(&["--ca", &ca]).contains("needs a credential"), "{}", refused(&["--ca", &ca]));
    assert!(refused(&[]).contains("does not answer"), "it does not trust our CA: {}", refused(&[]));
}
