//! The routes for operators, with their methods and roles.

use std::process::Command;

use raft_actor::internal::web::AdminRoute;
use raft_test_clusters::{PendingResponse, ProcessCluster, Program};

use super::{Facts, RAFTCTL, assert_same, backquoted, output, rows, sources};
use crate::examples::example_path;
use crate::kv;

/// The titles of the tables. Each kind of node also has the routes of the tables before its own.
const TABLES: [&str; 3] = ["route of the library", "route of a service", "route for entities"];

/// Returns the methods and paths in these tables. A method without a path belongs to the next path, and a path alone has `GET`.
fn documented_routes(tables: &[&str]) -> Vec<(String, String)> {
    let mut routes = Vec::new();
    for row in rows("HTTP.md").iter().filter(|row| tables.contains(&row.title.as_str())) {
        let mut methods = Vec::new();
        for word in backquoted(&row.cells[0]).flat_map(|text| text.split(' ')) {
            if !word.starts_with('/') {
                methods.push(word);
                continue;
            }
            if methods.is_empty() {
                methods.push("GET");
            }
            let path = word.split('?').next().unwrap_or(word);
            routes.extend(methods.drain(..).map(|method| (method.to_owned(), path.to_owned())));
        }
    }
    routes
}

/// Returns the lowest role for a request. The table names only the paths whose `GET` needs less than `administer`.
fn documented_role(method: &str, path: &str) -> String {
    let mut roles = rows("HTTP.md").into_iter().filter(|row| row.title == "role");
    let row = roles.find(|row| method == "GET" && backquoted(&row.cells[1]).any(|named| named == path));
    row.map_or("administer".to_owned(), |row| row.cells[0].replace('`', ""))
}

/// actix-web cannot list its routes. So this returns each text of the server that looks like a path, and a node says which it has.
fn possible_paths() -> Facts {
    let code = ["raft-actor/src/web", "raft-actor/server/src"].map(|folder| sources(folder).concat()).concat();
    let is_path =
        |text: &&str| text.starts_with('/') && text.chars().all(|c| c.is_ascii_alphanumeric() || "/-_".contains(c));
    let documented = documented_routes(&TABLES).into_iter().map(|(_, path)| path);
    code.split('"').filter(is_path).map(str::to_owned).chain(documented).collect()
}

/// Asks a node that waits for its cluster about each path, and compares its methods and roles with the tables.
fn assert_routes(program: Program, tables: &[&str]) {
    let mut cluster = ProcessCluster::new(program, kv::ELECTION_TIMEOUT_MS);
    let file = cluster.path("tokens");
    let [read, backup, write, administer] = ["read", "backup", "write", "administer"].map(|role| {
        let token = output(Command::new(RAFTCTL).args(["token", role, role, "--tokens"]).arg(&file));
        format!("Authorization: Bearer {}\r\n", token.trim())
    });
    let options = format!("--join {} --tokens tokens", cluster.ports.raft(0));
    cluster.add(&options).restart();
    cluster.expect("the node answers", |cluster| cluster.clients[0].send("GET", "/health/live", b"").ok());
    let head = |method: &str, path: &str, token: &str| {
        let request =
            format!("{method} {path}?timeout_ms=1 HTTP/1.1\r\nHost: node\r\nContent-Length: 0\r\n{token}\r\n");
        PendingResponse::send(&cluster.clients[0], &request).read_response("\r\n\r\n")
    };

    let mut real = Facts::new();
    for path in possible_paths() {
        // No route has this method, so the answer lists the others, and nothing changes.
        let refusal = head("PATCH", &path, &administer);
        let Some(methods) = refusal.lines().find_map(|line| line.strip_prefix("allow: ")) else { continue };
        for method in methods.split(", ").filter(|method| *method != "HEAD") {
            let passes = |token| !matches!(head(method, &path, token).split(' ').nth(1), Some("401" | "403"));
            let lowest = [("no token", ""), ("read", &read), ("backup", &backup), ("write", &write)]
                .into_iter()
                .find(|(_, token)| passes(token));
            real.insert(format!("{method} {path} needs {}", lowest.map_or("administer", |(role, _)| role)));
        }
    }
    let routes = documented_routes(tables).into_iter();
    let documented = routes.map(|(method, path)| format!("{method} {path} needs {}", documented_role(&method, &path)));
    assert_same("HTTP.md", &documented.collect(), &real);
}

#[test]
fn http_has_the_routes_of_the_library() {
    let documented = documented_routes(&TABLES[..1]).into_iter().map(|(_, path)| path).collect();
    assert_same("HTTP.md", &documented, &AdminRoute::ALL.iter().map(|route| route.path().to_owned()).collect());
}

#[test]
fn http_has_the_routes_of_a_service() {
    assert_routes(kv::program(), &TABLES[..2]);
}

#[test]
fn http_has_the_routes_for_entities() {
    assert_routes(Program::server(example_path("bank")), &TABLES);
}

#[test]
fn roles_name_only_routes() {
    let routes = documented_routes(&TABLES);
    for row in rows("HTTP.md").iter().filter(|row| row.title == "role") {
        for path in backquoted(&row.cells[1]).filter(|text| text.starts_with('/')) {
            assert!(routes.contains(&("GET".to_owned(), path.to_owned())), "HTTP.md has no route GET {path}");
        }
    }
}
