//! The links with which `raftctl page` and `dev` open the page of a protected cluster.

use raft_test_clusters::{Client, Process, ProcessCluster, Program, eventually};

use crate::kv;
use crate::raftctl_credentials::{start_protected, start_with_secret, succeed};
use crate::tab::Tab;

/// Starts `raftctl page` for the first node, and returns it with its link.
fn start_proxy(cluster: &ProcessCluster, options: &str) -> (Process, String) {
    let line = format!("page --node {} {options}", cluster.ports.http(0));
    let args = line.split_whitespace().map(str::to_owned).collect();
    let mut proxy = Process::new(Program::plain(env!("CARGO_BIN_EXE_raftctl")), args, &cluster.dir, "page");
    proxy.variables.insert("XDG_CONFIG_HOME".to_owned(), cluster.dir.display().to_string());
    proxy.restart();
    let link = eventually("raftctl prints a link", || {
        assert!(proxy.is_running(), "{}", proxy.printed());
        Some(proxy.printed().split_once('\n')?.0.to_owned())
    });
    (proxy, link)
}

/// Waits until the page has itself asked each node whether it is ready, and has no token in its address.
fn await_all_nodes(tab: &mut Tab, size: usize) {
    for id in 1..=size {
        tab.wait_for(&format!(
            "document.querySelector(`[data-member='{id}'] [data-column=ready]`)?.textContent === 'yes'"
        ));
    }
    tab.wait_for("location.hash === '' && !document.querySelector('#sign-in').checkVisibility()");
    tab.wait_for("!document.querySelector('#source').textContent.includes('cannot be read')");
}

/// A browser would have too few connections for so many nodes behind one port.
#[test]
fn page_shows_all_nodes_of_a_cluster_with_a_secret() {
    let mut cluster = start_with_secret(7, "");
    let (mut proxy, link) = start_proxy(&cluster, "--secret secret");
    let Some(mut tab) = Tab::navigate(&link, 1280, 800) else { return };
    await_all_nodes(&mut tab, 7);
    cluster.nodes[2].kill();
    tab.wait_for("document.querySelector(`[data-node='3']`).dataset.role === 'stopped'");
    tab.reload("");
    await_all_nodes(&mut tab, 2);
    proxy.kill();
    tab.wait_for("document.querySelector('#sign-in').innerText.includes('raftctl page does not answer')");
    assert_eq!(tab.count("#health"), 0, "the page knows nothing of the nodes now");
}

#[test]
fn proxy_needs_its_token_and_allows_only_page_routes() {
    let cluster = start_protected(kv::cluster().with_founders(2, ""));
    let (_proxy, link) = start_proxy(&cluster, "");
    let (origin, token) = link.split_once("/#token=").expect("a token");
    let proxy = Client::new(origin);
    let ask = |method: &str, path: &str, token: &str, node: Option<&str>| {
        let bearer = format!("Bearer {token}");
        let headers =
            Vec::from_iter([("Authorization", &*bearer)].into_iter().chain(node.map(|url| ("Raft-Node", url))));
        proxy.send_with(method, path, b"", &headers).expect("an answer")
    };
    let local_token = succeed(&cluster, "cat raft-actor/administer.token");
    for (method, path, token, status) in [
        ("GET", "/", "none", 200),
        ("GET", "/raft/status", "none", 401),
        ("GET", "/raft/status", local_token.trim(), 401),
        ("GET", "/raft/metrics", token, 200),
        ("GET", "/raft/backup", token, 403),
        ("GET", "/raft/status/../backup", token, 403),
        ("GET", "/kv/x", token, 403),
        ("POST", "/raft/status", token, 403),
    ] {
        assert_eq!(ask(method, path, token, None).status, status, "{method} {path}");
    }
    let second = cluster.clients[1].base();
    eventually("the first node names the second", || {
        (ask("GET", "/raft/status", token, None).json()["http"]["2"] == second).then_some(())
    });
    assert_eq!(ask("GET", "/raft/status", token, Some(second)).json()["node_id"], 2);
    assert_eq!(ask("GET", "/raft/status", token, Some(&format!("{second}/unnamed"))).status, 403);
}

#[test]
fn link_of_dev_opens_the_page_and_lets_it_stop_nodes() {
    let dev = start_protected(kv::cluster().with_dev(3));
    let link = eventually("dev prints a link", || {
        dev.nodes[0].printed().split_whitespace().find(|word| word.starts_with("file://")).map(str::to_owned)
    });
    let Some(mut tab) = Tab::navigate(&link, 1280, 800) else { return };
    await_all_nodes(&mut tab, 3);
    tab.click("[data-node='3'] .disc");
    tab.click_text("#details button", "Stop");
    tab.wait_for("document.querySelector(`[data-node='3']`).dataset.role === 'stopped'");
}

/// The page takes only `localhost` and loopback addresses for this machine.
#[test]
fn page_sends_no_token_in_clear_text() {
    let cluster = kv::cluster();
    let token = succeed(&cluster, "$CTL token read ada --tokens tokens");
    let cluster = start_protected(cluster.with_founders(1, "--tokens tokens"));
    let link = format!("{}/#token={}", cluster.clients[0].base().replace("127.0.0.1", "db-1.localhost"), token.trim());
    let Some(mut tab) = Tab::navigate(&link, 1280, 800) else { return };
    tab.wait_for("document.querySelector('#sign-in').innerText.includes('clear text')");
    assert_eq!(tab.count("#sign-in input"), 0);
    assert!(!tab.text("#source").contains("cluster test"));
}
