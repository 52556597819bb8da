//! What a node lets pass without any option for access, and with the cluster's secret.

use std::time::Duration;

use raft_kv::state_machine::{Command, Kv, Query};
use raft_test_clusters::{Process, eventually};
use raft_transport::client::{ClientOptions, RemoteError};
use raft_transport::tls::{CertificateName, Secret, Tls};
use raft_transport::{RemoteClient, Role};

use super::both_servers::board;
use super::{Site, TLS};
use crate::kv;

/// Lets a node run without `--insecure`, and keep its local secret in the site's directory `config`.
fn with_defaults(site: &Site, mut node: Process) -> Process {
    node.is_insecure = false;
    node.variables.insert("XDG_CONFIG_HOME".into(), site.cluster.path("config").display().to_string());
    node
}

/// Returns the status of the answer to curl, and its body.
fn curl(site: &Site, arguments: &str) -> String {
    site.run(&format!(": > body; curl -s --noproxy '*' -o body -w '%{{http_code}} ' {arguments}; cat body")).1
}

#[track_caller]
fn expect(site: &Site, arguments: &str, status: u16, part: &str) {
    let answer = eventually(arguments, || Some(curl(site, arguments)).filter(|answer| !answer.starts_with("503")));
    assert!(answer.starts_with(&status.to_string()) && answer.contains(part), "{arguments}: {answer:.300}");
}

/// Writes a new secret to the file `name`.
fn new_secret(site: &Site, name: &str) -> Secret {
    std::fs::write(site.cluster.path(name), Secret::generate().expect("a key")).expect("our directory");
    site.succeed(&format!("chmod 600 {name}"));
    Secret::from_file(site.cluster.path(name)).expect("it is new")
}

/// Writes the files of a client, and returns curl's options for them.
fn issue(site: &Site, secret: &Secret, file: &str, name: &CertificateName) -> String {
    let issued = secret.issue(name, &[], None).expect("a certificate");
    for (ending, text) in
        [("ca", secret.ca_certificates(None).expect("a CA")), ("pem", issued.certificate), ("key", issued.key)]
    {
        std::fs::write(site.cluster.path(format!("{file}.{ending}")), text).expect("our directory");
    }
    format!("--cacert {file}.ca --cert {file}.pem --key {file}.key --connect-to ::$NODE https://raft.internal")
}

fn client(name: &str, role: Role) -> CertificateName {
    CertificateName::client("test", name).with_role(role)
}

#[test]
fn operators_routes_need_the_local_secret_with_every_server() {
    for kind in ["main", "serve", "run"] {
        let site = Site::new();
        let node = with_defaults(&site, board(&site, kind, "")).serving();
        let with = |file: &str| format!("-H \"Authorization: Bearer $(cat config/raft-actor/{file}.token)\"");
        expect(&site, "$NODE/health/ready", 200, "");
        expect(&site, "$NODE/", 200, "<!doctype html>");
        expect(&site, "$NODE/slow", 200, "at last");
        for request in ["$NODE/raft/status", "$NODE/raft/backup", "$NODE/%72aft/backup", "-d {} $NODE/raft/membership"]
        {
            expect(&site, request, 401, "config/raft-actor/administer.token");
        }
        expect(&site, &format!("{} $NODE/raft/metrics", with("read")), 200, "raft_term");
        expect(&site, &format!("{} $NODE/raft/backup", with("read")), 403, "role_missing");
        expect(&site, &format!("{} $NODE/raft/backup", with("administer")), 200, "");
        assert!(!node.printed().contains(site.succeed("cat config/raft-actor/administer.token").trim()));
    }
}

#[test]
fn node_that_cannot_keep_the_local_secret_needs_an_option() {
    let site = Site::new();
    new_secret(&site, "secret");
    site.succeed("touch file; $CTL token read ada --tokens tokens");
    let node = "XDG_CONFIG_HOME=$PWD/file $KV";
    site.fail(node, 1, "set XDG_CONFIG_HOME");
    site.fail(&format!("{node} --check"), 1, "set XDG_CONFIG_HOME");
    for option in ["--secret secret", "--tokens tokens", "--insecure"] {
        site.succeed(&format!("{node} {option} --check"));
    }
    let (code, said) = site.run("RAFT_KV_SECRET=hunter2 $KV");
    assert!(code == Some(2) && said.contains("RAFT_KV_SECRET") && !said.contains("hunter2"), "{said}");
}

#[test]
fn open_port_beyond_loopback_is_refused_before_anything_is_stored() {
    let site = Site::new();
    for option in ["--listen", "--http"] {
        let node = format!("$(echo $KV | sed 's/{option} 127.0.0.1/{option} 0.0.0.0/')");
        site.fail(&node, 2, "raftctl secret > raft-kv.secret");
        site.fail(&format!("{node} --check"), 2, option);
        site.succeed(&format!("{node} --insecure --check"));
    }
    assert!(!site.cluster.data_dir(0).exists());
}

#[test]
fn secret_protects_the_operators_routes_and_leaves_the_others_plain() {
    let site = Site::new();
    let secret = new_secret(&site, "secret");
    let _node = board(&site, "serve", "--secret secret").serving();
    expect(&site, "$NODE/health/ready", 200, "");
    expect(&site, "$NODE/slow", 200, "at last");
    expect(&site, "$NODE/raft/status", 401, "--secret FILE");
    for (name, status, backup, snapshot) in [
        (client("a", Role::Read), 200, 403, 403),
        (client("a", Role::Write), 200, 403, 403),
        (client("a", Role::Backup), 200, 200, 403),
        (client("a", Role::Administer), 200, 200, 200),
        (CertificateName::client("test", "a"), 401, 401, 401),
        (CertificateName::client("other", "a").with_role(Role::Administer), 401, 401, 401),
    ] {
        let node = issue(&site, &secret, "a", &name);
        expect(&site, &format!("{node}/raft/status"), status, "");
        expect(&site, &format!("{node}/raft/backup"), backup, "");
        expect(&site, &format!("-X POST {node}/raft/snapshot"), snapshot, "");
    }
    let stranger = issue(&site, &new_secret(&site, "foreign"), "b", &client("b", Role::Administer));
    expect(&site, &format!("{}/raft/status", stranger.replace("b.ca", "a.ca")), 0, "000");
}

#[test]
fn server_of_the_application_takes_a_secret_only_with_https() {
    let site = Site::new();
    new_secret(&site, "secret");
    let mut refused = board(&site, "run", "--secret secret");
    refused.restart();
    assert_eq!(refused.exited().code(), Some(2));
    assert!(refused.last_lines().contains("only together with --https"), "{}", refused.last_lines());

    let site = Site::new();
    let secret = new_secret(&site, "secret");
    let _node = board(&site, "run", "--secret secret --https").serving();
    let node = issue(&site, &secret, "a", &client("a", Role::Read));
    expect(&site, &format!("{node}/raft/status"), 200, "node_id");
    expect(&site, "--cacert a.ca https://$NODE/raft/status", 401, "token_missing");
}

#[test]
fn browsers_get_the_public_certificate_and_operators_that_of_the_secret() {
    let site = Site::with_certificates();
    let secret = new_secret(&site, "secret");
    let _node = site.start("--secret secret --https-cert certs/node-1.pem --https-key certs/node-1.key");
    expect(&site, "--cacert certs/ca.pem https://$NODE/health/ready", 200, "");
    expect(&site, &format!("{}/raft/status", issue(&site, &secret, "a", &client("a", Role::Read))), 200, "node_id");
}

#[test]
fn keys_of_raft_kv_need_a_credential_beyond_loopback() {
    let site = Site::new();
    let secret = new_secret(&site, "secret");
    let mut node = site.node(kv::program(), "--secret secret");
    node.set("--http", site.cluster.ports.http(0).replace("127.0.0.1", "0.0.0.0"));
    let _node = node.serving();
    let writer = issue(&site, &secret, "w", &client("w", Role::Write));
    let reader = issue(&site, &secret, "r", &client("r", Role::Read));
    expect(&site, &format!("-X PUT -d 7 {writer}/kv/x"), 200, "index");
    expect(&site, &format!("-X PUT -d 8 {reader}/kv/x"), 403, "role_missing");
    expect(&site, &format!("{reader}/kv/x"), 200, " 7");
    for request in ["$NODE/kv/x", "$NODE/kv", "$NODE/watch", "-X DELETE $NODE/kv/x"] {
        expect(&site, request, 401, "token_missing");
    }
}

#[test]
fn insecure_counts_requests_and_keeps_tokens_and_tls() {
    let site = Site::new();
    new_secret(&site, "secret");
    let node = site.start("--secret secret --insecure");
    expect(&site, "$NODE/raft/status", 200, "");
    let metrics = site.client().send("GET", "/raft/metrics", b"").expect("an answer");
    assert_eq!(metrics.metric("raft_insecure_requests_total"), Some(2));
    assert_eq!(use_raft_port(&site, None), "wrote");
    drop(node);

    let site = Site::new();
    new_secret(&site, "secret");
    let node = site.start("--secret secret --tls-mode require --insecure");
    assert_eq!(use_raft_port(&site, None), "refused");
    drop(node);

    let site = Site::with_certificates();
    site.succeed("$CTL token read ada --tokens tokens");
    let _node = site.start(&format!("{TLS} --tokens tokens --insecure"));
    expect(&site, "$NODE/raft/status", 401, "token_missing");
    assert_eq!(use_raft_port(&site, None), "refused");
}

/// Returns the most that a remote client can do.
fn use_raft_port(site: &Site, tls: Option<Tls>) -> &'static str {
    eventually("it is ready", || curl(site, "$NODE/health/ready").starts_with("200").then_some(()));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let options = ClientOptions { timeout: Duration::from_secs(3), ..ClientOptions::default() };
        let builder = RemoteClient::<Kv>::builder("test", [site.cluster.ports.raft(0)]).options(options);
        let Ok(kv) = tls.into_iter().fold(builder, |builder, tls| builder.tls(tls)).connect().await else {
            return "refused";
        };
        let kv = kv.with_timeout(raft_test_clusters::DEADLINE);
        let written = kv.write(Command::Put { key: "k".into(), value: "v".into() }).await;
        kv.read(Query::Get { key: "k".into() }).await.expect("every role may read");
        match written {
            Ok(_) => "wrote",
            Err(RemoteError::RoleTooLow { .. }) => "read",
            Err(error) => panic!("{error}"),
        }
    })
}

#[test]
fn role_of_a_certificate_holds_on_the_raft_port() {
    let site = Site::new();
    let secret = new_secret(&site, "secret");
    site.succeed("printf 'read raft:test/client/listed L\\nwrite raft:test/read/raised R\\n' > tokens");
    let _node = site.start("--secret secret --tokens tokens");
    for (name, expected) in [
        (client("a", Role::Read), "read"),
        (client("a", Role::Backup), "read"),
        (client("raised", Role::Read), "read"),
        (CertificateName::client("test", "listed"), "read"),
        (client("a", Role::Write), "wrote"),
        (CertificateName::client("test", "unlisted"), "wrote"),
    ] {
        issue(&site, &secret, "a", &name);
        let [ca, certificate, key] = ["a.ca", "a.pem", "a.key"].map(|file| site.cluster.path(file));
        let tls = Tls::from_files(ca, certificate, key).expect("they belong together");
        assert_eq!(use_raft_port(&site, Some(tls)), expected, "{name}");
    }
    new_secret(&site, "foreign");
    let of_secret = |file| Some(Tls::from_secret(site.cluster.path(file)).expect("a secret"));
    assert_eq!(use_raft_port(&site, of_secret("secret")), "wrote");
    assert_eq!([use_raft_port(&site, of_secret("foreign")), use_raft_port(&site, None)], ["refused"; 2]);
}
