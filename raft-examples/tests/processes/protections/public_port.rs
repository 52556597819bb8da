//! The option `--app` of an embedded node.

use raft_test_clusters::Client;

use super::both_servers::board;
use super::services::send;
use super::{Site, TLS};

fn with_app(site: &Site) -> String {
    format!("--app {}", site.cluster.ports.app(0))
}

#[test]
fn public_sees_the_application_and_the_health_checks_and_no_route_for_operators() {
    let site = Site::new();
    site.succeed("$CTL token administer ada --tokens tokens > ada");
    let _node = board(&site, "serve", &format!("{} --tokens tokens", with_app(&site))).serving();
    let token = format!("Bearer {}", site.succeed("cat ada").trim());
    let ada = [("Authorization", token.as_str())];
    let public = Client::new(&format!("http://{}", site.cluster.ports.app(0)));
    assert_eq!(site.client().served("POST", "/notes/news", "[]", &ada).status, 200, "--http keeps all routes");
    assert!(send(&site.client(), "GET", "/raft/status", "", &ada).starts_with("200 {"));
    for (method, path, headers, expected) in [
        ("GET", "/slow", &ada[..], "200 at last"),
        ("GET", "/slow", &[], "401 token_missing"),
        ("GET", "/health/live", &[], "200 "),
        ("GET", "/health/ready", &[], "200 "),
        ("GET", "/", &ada, "404 no_such_route"),
        ("GET", "/raft/status", &[], "404 no_such_route"),
        ("GET", "/raft/status", &ada, "404 no_such_route"),
        ("GET", "/%72aft/backup", &ada, "404 no_such_route"),
        ("GET", "/health/../raft/metrics", &ada, "404 no_such_route"),
        ("POST", "/raft/snapshot", &ada, "404 no_such_route"),
        ("OPTIONS", "/raft/status", &[("Access-Control-Request-Method", "GET")], "404 no_such_route"),
    ] {
        let answer = send(&public, method, path, "", headers);
        assert!(answer.starts_with(expected), "{method} {path}: {answer:.100}");
    }
}

#[test]
fn https_covers_the_public_port() {
    let site = Site::with_certificates();
    let _node = board(&site, "serve", &format!("{} {TLS} --https", with_app(&site))).serving();
    let get = |path| {
        format!(
            "curl -sS --noproxy '*' --retry 30 --retry-connrefused --cacert certs/ca.pem https://{}{path}",
            site.cluster.ports.app(0)
        )
    };
    assert!(site.succeed(&get("/slow")).ends_with("at last"));
    assert!(site.succeed(&get("/raft/status")).contains("no_such_route"));
}

#[test]
fn each_port_checks_host_names_by_its_own_address() {
    let site = Site::new();
    let port = site.cluster.ports.app(0).rsplit_once(':').map(|(_, port)| port.to_owned()).expect("it has a port");
    let _node = board(&site, "serve", &format!("--app 0.0.0.0:{port}")).serving();
    let public_name = [("Host", "shop.example")];
    assert_eq!(send(&site.client(), "GET", "/slow", "", &public_name), "403 foreign_page");
    assert_eq!(
        send(&Client::new(&format!("http://127.0.0.1:{port}")), "GET", "/slow", "", &public_name),
        "200 at last"
    );
}

#[test]
fn port_that_cannot_be_served_stops_the_node_with_its_reason() {
    let site = Site::new();
    let address = site.cluster.ports.app(0);
    for (kind, more, variable, code, reason) in [
        ("run", with_app(&site), None, 2, "call EmbeddedNode::serve"),
        ("serve", format!("--app {}", site.cluster.ports.http(0)), None, 1, "--app"),
        ("serve", String::new(), Some("shop"), 2, "variable BOARD_APP: invalid value 'shop'"),
        ("run", String::new(), Some("shop"), 2, "variable BOARD_APP: invalid value 'shop'"),
        ("run", String::new(), Some(address.as_str()), 2, "(given by: variable BOARD_APP)"),
    ] {
        let mut node = board(&site, kind, &more);
        node.variables.extend(variable.map(|value| ("BOARD_APP".into(), value.into())));
        node.restart();
        assert_eq!(node.exited().code(), Some(code), "{}", node.last_lines());
        assert!(node.last_lines().contains(reason), "{}", node.last_lines());
    }
}
