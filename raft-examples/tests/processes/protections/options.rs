//! `--check`, exit codes, and the options of `raftctl` for TLS.

use std::net::TcpListener;

use super::{Site, TLS};

#[test]
fn check_and_start_fail_alike() {
    let site = Site::with_certificates();
    site.succeed("echo 'id = 0' > wrong.toml; echo 'heartbeat-ms = 5' > right.toml");
    for (line, code, says) in [
        (format!("$KV {}", TLS.replace("node-1.pem", "absent.pem")), 1, "cannot read certs/absent.pem"),
        (format!("$KV {}", TLS.replace("node-1.key", "node-2.key")), 1, "does not belong"),
        (format!("$KV {}", TLS.replace("node-1", "node-2")), 1, "give each node its own certificate"),
        ("$KV --https-cert absent.pem --https-key absent.key".into(), 1, "cannot serve HTTPS"),
        ("$KV --label a=,b=,c=,d=,e=,f=,g=,h=,i=".into(), 2, "at most 8 labels"),
        ("$KV --tls-mode require".into(), 2, "nothing would be encrypted"),
        ("RAFT_KV_SNAPSHOT_EVERY=often $KV".into(), 2, "variable RAFT_KV_SNAPSHOT_EVERY"),
        ("echo 'auto = 7' > f.toml; $KV --config f.toml".into(), 2, "f.toml, line 1"),
    ] {
        site.fail(&format!("{line} --check"), code, says);
        site.fail(&line, code, says);
    }
    let taken = TcpListener::bind(site.cluster.ports.raft(0)).expect("the port is ours");
    site.fail("$KV --check", 1, "in use by another process");
    drop(taken);
    assert!(site.succeed("HOME=. RAFT_KV_CONFIG='~/right.toml' $KV --check").contains("is valid"));
    assert!(!site.cluster.data_dir(0).exists());

    let node = site.start(TLS);
    assert!(site.succeed(&format!("$KV {TLS} --check")).contains("is valid"), "also while the node runs");
    site.fail("$(echo $KV | sed 's/--cluster test/--cluster other/') --check", 1, "other");
    drop(node);
    site.fail("rm -r data-1/wal; $KV --check", 1, "is gone");
}

#[test]
fn raftctl_with_certificates_speaks_only_tls_and_explains_failures() {
    let site = Site::with_certificates();
    site.succeed(r"$CTL token read ada --tokens tokens > plain; printf '\357\273\277' | cat - plain > token");
    let _node = site.start(&format!("{TLS} --https --tokens tokens"));
    assert!(site.succeed("$CTL --node $NODE --ca certs/ca.pem --token-file token status").contains("cluster test"));
    site.succeed("$CTL --node http://$NODE --ca certs/ca.pem --token-file token status");
    site.fail("$CTL --node https://$NODE status", 1, "with --ca FILE");
    site.fail("$CTL --node $NODE status", 1, "write https://");
    site.fail("$CTL --node $NODE --cert certs/client-ada.pem --key certs/node-1.key status", 1, "does not belong");
    let (_, said) = site.run("$KV --tokens plain");
    let token = site.succeed("cat plain");
    assert!(said.contains("expected a role") && !said.contains(token.trim()), "{said}");
}
