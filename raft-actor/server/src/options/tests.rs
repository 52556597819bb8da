use super::*;

fn parse_node_options(args: &str) -> Result<Node, String> {
    let all = format!("raft-kv node {args}");
    let parsed = CommandLine::try_parse_from(all.split_whitespace()).map_err(|error| error.to_string())?;
    match parsed.command {
        Some(Command::Node(node)) => node.check().map(|()| node).map_err(|error| error.to_string()),
        Some(Command::Dev(_)) | None => Err("not a node".into()),
    }
}

fn parse_dev_options(args: &str) -> Result<Dev, String> {
    let all = format!("raft-kv {args}");
    let parsed = CommandLine::try_parse_from(all.split_whitespace()).map_err(|error| error.to_string())?;
    let dev = match parsed.command {
        Some(Command::Dev(dev)) => dev,
        None => parsed.dev,
        Some(Command::Node(_)) => return Err("not dev".into()),
    };
    dev.check().map(|()| dev).map_err(|error| error.to_string())
}

const REST: &str = "--cluster c --data-dir d --listen 127.0.0.1:7101 --http 127.0.0.1:8101";

#[test]
fn default_subcommand_is_dev() {
    assert_eq!(parse_dev_options("").unwrap().nodes, 3);
    assert_eq!(parse_dev_options("--nodes 5").unwrap().nodes, 5);
    assert_eq!(parse_dev_options("dev --nodes 1").unwrap().members().len(), 1);
}

#[test]
fn help_shows_an_example() {
    for args in ["--help", "dev --help", "node --help"] {
        let parser = command_line(Program::named("raft-kv"), &|option| option);
        let help = parser.try_get_matches_from(format!("raft-kv {args}").split_whitespace()).unwrap_err().to_string();
        assert!(help.contains("Example"), "{help}");
    }
}

#[test]
fn complete_node_command_line_is_accepted() {
    let node = parse_node_options(&format!("--id 1 {REST} --peer 1=127.0.0.1:7101 --peer 2=db-2.local:7102")).unwrap();
    assert_eq!(node.peers[1], Peer { id: 2, address: "db-2.local:7102".into() });
    assert_eq!((node.timing.election_timeout_ms, node.timing.heartbeat_ms), (1000, 100));
}

/// Like etcd, one option can contain the whole list. If the list were read as one entry, each node would found a
/// cluster of its own.
#[test]
fn one_peer_option_accepts_a_list() {
    let apart = parse_node_options(&format!("--id 1 {REST} --peer 1=a:7101 --peer 2=b:7102 --peer 3=c:7103")).unwrap();
    for list in ["1=a:7101,2=b:7102,3=c:7103", "1 = a:7101, 2 = b:7102, 3 = c:7103"] {
        let line = format!("raft-kv node --id 1 {REST} --peer");
        let parsed = CommandLine::try_parse_from(line.split(' ').chain([list])).unwrap();
        let Some(Command::Node(together)) = parsed.command else { panic!("it says node") };
        assert_eq!(together.peers, apart.peers);
    }
}

#[test]
fn option_names_and_units_are_parsed() {
    let node = parse_node_options(
        "--id 1 --cluster c --data-dir d --listen localhost:7101 --http localhost:8101 --peer 1=localhost:7101 \
         --election-timeout-ms 2s --heartbeat-ms 200ms",
    );
    let node = node.unwrap();
    assert_eq!((node.listen.to_string(), node.http.to_string()), ("127.0.0.1:7101".into(), "127.0.0.1:8101".into()));
    assert_eq!((node.timing.election_timeout_ms, node.timing.heartbeat_ms), (2000, 200));
}

#[test]
fn node_that_joins_needs_no_peers() {
    let joins = |line: &str| parse_node_options(&format!("--id 4 {line}")).expect(line).joining.join;
    assert_eq!(joins(&format!("--join {REST}")), Some(vec![]));
    let seeds = vec!["a:7101".to_owned(), "b:7102".to_owned()];
    for list in ["a:7101,b:7102", "a:7101 b:7102"] {
        assert_eq!(joins(&format!("--join {list} {REST}")), Some(seeds.clone()), "{list}");
    }
    assert!(parse_node_options(&format!("--id 4 {REST} --join 1=a:7101")).is_err());
}

#[test]
fn invalid_node_command_line_is_explained() {
    let peers = "--peer 1=127.0.0.1:7101 --peer 2=127.0.0.1:7102";
    for (line, says) in [
        (format!("--id 1 {REST}"), "--peer 1=HOST:PORT"),
        (format!("--id 3 {REST} {peers}"), "node 3 is not among"),
        (format!("--id 1 {REST} --init"), "--init founds a cluster of the nodes in --peer"),
        (format!("--id 1 {REST} {peers} --init --join"), "and no --join"),
        (format!("--id 0 {REST} {peers}"), "0 is not in 1.."),
        (format!("--id 1 {REST} --peer 1"), "expected ID=HOST:PORT"),
        (format!("--id 1 {REST} --peer x=127.0.0.1:1"), "is not a node number"),
        (format!("--id 1 {REST} --peer 1=127.0.0.1"), "lacks a port"),
        (format!("--id 1 {REST} --peer 1=127.0.0.1:0"), "is not a port"),
        (format!("--id 1 {REST} --peer 1=:7101"), "lacks a host"),
        (format!("--id 1 {REST} --peer 1=a:1 --peer 1=b:1"), "given twice"),
        (format!("--id 1 {REST} --peer 1=a:1 --peer 2=a:1"), "same address"),
        (format!("--id 1 {REST} {peers} --heartbeat-ms 501"), "at most half of --election-timeout-ms"),
        (format!("--id 1 {REST} --peer 1=localhost:7101,2=127.0.0.1:7101"), "same address"),
        (format!("--id 1 {REST} --peer 1=a:1,1=b:1"), "given twice"),
        (format!("--id 3 {REST} --peer 1=a:1,2=b:1"), "node 3 is not among"),
        (format!("--id 1 {REST} --peer 1=a:1, 2=b:1"), "in quotes"),
        (format!("--id 1 {REST} --peer 1=http://a:1"), "is a URL"),
        (format!("--id 1 {REST} --peer 1=fd00:1:7101"), "into brackets"),
        (format!("--id 1 {REST} --peer 1=a:99999"), "is not a port"),
        (
            format!("--id 1 --cluster c --data-dir d --listen 127.0.0.1:1 --http http://127.0.0.1:8101 {peers}"),
            "without http://",
        ),
        (format!("--id 1 --cluster c --data-dir d --listen 127.0.0.1:1 --http 8101 {peers}"), "the host is missing"),
        (format!("--id 1 --cluster c --data-dir d --listen 127.0.0.1:1 --http :8101 {peers}"), "0.0.0.0:8101"),
        (
            format!("--id 1 --cluster c --data-dir d --listen 127.0.0.1:1 --http localhost:99999 {peers}"),
            "is not a port",
        ),
        (format!("--id 1 {REST} {peers} --heartbeat-ms 1x"), "as in 1000"),
        (format!("--id 1 {REST} {peers} --heartbeat-ms 0"), "at least 1 ms"),
        (
            format!("--id 1 --cluster c --data-dir d --listen 127.0.0.1:1 --http 127.0.0.1:1 {peers}"),
            "a port of its own",
        ),
        (format!("--id 1 --data-dir d --listen 127.0.0.1:1 --http 127.0.0.1:2 {peers}"), "--cluster"),
    ] {
        let error = parse_node_options(&line).unwrap_err();
        assert!(error.contains(says), "{line}: {error}");
    }
}

#[test]
fn invalid_ports_are_refused() {
    assert!(parse_dev_options("--http-base 65535").unwrap_err().contains("leaves no room"));
    assert!(parse_dev_options("--http-base 7103").unwrap_err().contains("overlap"));
    assert!(parse_dev_options("--raft-base 0").unwrap_err().contains("0 is not in 1.."));
    assert!(parse_dev_options("--nodes 0").is_err());
}
