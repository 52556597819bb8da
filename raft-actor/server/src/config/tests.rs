use std::ffi::OsString;
use std::path::Path;

use super::option_catalog::OptionCatalog;
use super::*;
use crate::options::{self, Command, CommandLine, Dev, HostContext, HttpOptions, Node, Peer};
use crate::snapshot_policy::SnapshotPolicy;

const FILE: &str = r#"
id = 1
cluster = "demo"
data-dir = "d1"
listen = "127.0.0.1:7101"
http = "127.0.0.1:8101"
heartbeat-ms = 50

[peer]
2 = "db-2:7102"
1 = "db-1:7101"
"#;

fn parser() -> clap::Command {
    options::command_line(crate::program::Program::named("raft-kv"), &|option| option)
}

fn read_as_kv(
    args: impl IntoIterator<Item = OsString>,
    variables: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<ValidatedConfig, ConfigError> {
    Ok(ValidatedConfig::read(&parser(), Vec::new(), Vec::from_iter(args), Vec::from_iter(variables))?.0)
}

/// Reads a configuration with this file, these variables and these arguments.
fn read_config(file: &str, variables: &[(&str, &str)], args: &str) -> Result<ValidatedConfig, String> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let path = dir.path().join("raft.toml");
    std::fs::write(&path, file).expect("a temporary directory");
    let mut words: Vec<OsString> = format!("raft-kv {args}").split(' ').map(OsString::from).collect();
    words.extend(["--config".into(), path.into()]);
    let variables = variables.iter().map(|(name, value)| (OsString::from(name), OsString::from(value)));
    let shown = |error: ConfigError| error.to_string().replace(&format!("{}/", dir.path().display()), "");
    read_as_kv(words, variables).map_err(shown)
}

fn node_options(start: ValidatedConfig) -> Node {
    match start.command {
        Command::Node(node) => node,
        Command::Dev(_) => panic!("it says node"),
    }
}

fn dev_options(start: ValidatedConfig) -> Dev {
    match start.command {
        Command::Dev(dev) => dev,
        Command::Node(_) => panic!("it says dev"),
    }
}

fn origin(start: &ValidatedConfig, name: &str) -> String {
    let setting = start.settings.iter().find(|setting| setting.name == name).expect("an option");
    setting.origin.to_string().rsplit('/').next().unwrap_or_default().to_owned()
}

#[test]
fn flags_override_environment_which_overrides_file() {
    let variables = [("RAFT_KV_ID", "2"), ("RAFT_KV_CLUSTER", "true"), ("HOME", "/")];
    let start = read_config(FILE, &variables, "node --cluster typed").expect("it is valid");
    assert_eq!(origin(&start, "cluster"), "command line");
    assert_eq!(origin(&start, "id"), "variable RAFT_KV_ID");
    assert_eq!(origin(&start, "heartbeat-ms"), "raft.toml, line 7");
    assert_eq!(origin(&start, "election-timeout-ms"), "default");
    let node = node_options(start);
    assert_eq!((node.cluster.as_str(), node.id, node.timing.heartbeat_ms), ("typed", 2, 50));
    let peer = |id: u64, address: &str| Peer { id, address: address.to_owned() };
    assert_eq!(node.peers, [peer(2, "db-2:7102"), peer(1, "db-1:7101")]);
}

#[test]
fn lists_and_switches_parse_as_on_command_line() {
    let rest = FILE.split("[peer]").next().expect("the first part");
    for peers in [r#"peer = ["1=a:1", "2=b:1"]"#, r#"peer = "1=a:1,2=b:1""#, r#"peer = { 1 = "a:1", 2 = "b:1" }"#] {
        let node =
            node_options(read_config(&format!("{rest}\n{peers}\nlease-reads = true"), &[], "node").expect(peers));
        assert_eq!((node.peers.len(), node.timing.lease_reads), (2, Some(10)), "{peers}");
    }
    let joins = |file: &str, variables: &[(&str, &str)]| {
        let start =
            read_config(&format!("{rest}{file}\n{}", &FILE[rest.len()..]), variables, "node").expect("it is valid");
        node_options(start).joining.join
    };
    assert!(joins("join = true", &[]).is_some() && joins("join = false", &[("RAFT_KV_JOIN", "TRUE")]).is_some());
    assert_eq!(joins("join = true", &[("RAFT_KV_JOIN", "false")]), None);
    assert_eq!(joins("join = ['a:1', 'b:1']", &[]), Some(vec!["a:1".to_owned(), "b:1".to_owned()]));
}

#[test]
fn error_names_source_and_allowed_values() {
    for (file, variables, says) in [
        ("id = 0", &[] as &[_], "raft.toml, line 1: invalid value '0' for '--id <ID>': 0 is not in 1.."),
        ("", &[("RAFT_KV_ELECTION_PRIORITY", "9")], "variable RAFT_KV_ELECTION_PRIORITY: invalid value '9' for"),
        ("\n\nid = true", &[], "raft.toml, line 3: id takes a value, not true"),
        ("allow-chaos = 1", &[], "line 1: allow-chaos takes true or false"),
        ("id = [1, 2]", &[], "line 1: id takes one value, not several"),
        ("id = 2026-01-01", &[], "line 1: id takes no such value"),
        ("id = 1\nid 2", &[], "raft.toml, line 2: "),
        ("id = 1\ndata_dir = 'd'", &[], "line 2: there is no option data_dir; did you mean data-dir?"),
        ("colour = 'red'", &[], "there is no option colour; raft-kv node --help lists the names"),
        ("nodes = 3", &[], "line 1: nodes is an option of raft-kv dev, not of raft-kv node"),
        ("config = 'other.toml'", &[], "a file cannot name another one"),
        ("", &[("RAFT_KV_DATADIR", "d")], "did you mean RAFT_KV_DATA_DIR?"),
    ] {
        let error = read_config(file, variables, "node").expect_err(says);
        assert!(error.contains(says), "{file} {variables:?}: {error}");
    }
    let error = read_as_kv(["raft-kv", "--config", "absent.toml"].map(OsString::from), []).expect_err("no such file");
    assert!(error.to_string().contains("absent.toml (given by: command line)"), "{error}");
}

#[test]
fn conflicting_options_are_named_with_sources() {
    let error =
        read_config(FILE, &[("RAFT_KV_ELECTION_TIMEOUT_MS", "60")], "node").expect_err("the heartbeat is too slow");
    assert!(error.contains("has to be at most half of"), "{error}");
    assert!(error.contains("\n--heartbeat-ms comes from: raft.toml, line 7"), "{error}");
    assert!(error.contains("\n--election-timeout-ms comes from: variable RAFT_KV_ELECTION_TIMEOUT_MS\n"), "{error}");
    let error = read_config("id = 1", &[], "node --data-dir d").expect_err("more is required");
    assert!(error.contains("required arguments were not provided") && error.contains("--cluster <NAME>"), "{error}");
}

/// Tests and containers have variables with the same beginning. Kubernetes sets some for a service named `raft-kv`.
#[test]
fn unknown_variables_are_only_reported() {
    let others = [("RAFT_KV_PORT", "tcp://10.0.0.1:8101"), ("RAFT_KV_NODES", "5"), ("RAFT_KV_IMAGE", "x")];
    let start = read_config(FILE, &others, "node").expect("it is valid");
    assert_eq!(start.unknown_variables, ["RAFT_KV_IMAGE", "RAFT_KV_PORT"]);
}

#[test]
fn config_file_is_optional() {
    let start = |line: &str| read_as_kv(line.split(' ').map(OsString::from), []);
    assert!(matches!(start("raft-kv --nodes 5").expect("dev").command, Command::Dev(dev) if dev.nodes == 5));
    for line in ["raft-kv node --help", "raft-kv --version", "raft-kv node --id x", "raft-kv node --id 1"] {
        let strict = parser().try_get_matches_from(line.split(' ')).expect_err(line).to_string();
        assert_eq!(start(line).expect_err(line).to_string(), strict, "{line}");
    }
}

#[test]
fn check_shows_each_option_with_value_and_source() {
    let start = read_config(FILE, &[], "node --check --json").expect("it is valid");
    assert!(start.is_check());
    let objects = start.overview();
    assert!(objects.contains(r#"{"option":"peer","origin":""#), "{objects}");
    let start = read_config(FILE, &[], "node --check").expect("it is valid");
    let table = start.overview();
    let line =
        |name: &str| table.lines().find(|line| line.trim_start().starts_with(name)).expect("an option").to_owned();
    assert!(line("peer").contains("2=db-2:7102, 1=db-1:7101"), "{table}");
    assert!(line("snapshot-every").contains("100000") && line("snapshot-every").ends_with("default"), "{table}");
    assert!(Path::new(line("id").rsplit("  ").next().expect("an origin")).is_absolute(), "{table}");
}

#[test]
fn explicit_snapshot_interval_is_exact() {
    let snapshots = |args: &str, variable: Option<&str>| {
        let variables = variable.map(|value| ("RAFT_KV_SNAPSHOT_EVERY".into(), value.into()));
        dev_options(read_as_kv(args.split(' ').map(Into::into), variables).expect("it is valid")).host.snapshots
    };
    assert_eq!(snapshots("raft-kv", None), SnapshotPolicy::BySize);
    assert_eq!(snapshots("raft-kv dev --snapshot-every 100000", None), SnapshotPolicy::AsOrdered);
    assert_eq!(snapshots("raft-kv dev", Some("100000")), SnapshotPolicy::AsOrdered);
    assert_eq!(snapshots("raft-kv dev", Some("0")), SnapshotPolicy::AsOrdered);
}

#[test]
fn protection_that_would_be_off_is_refused() {
    let rest = FILE.split("[peer]").next().expect("the first part");
    let labelled = format!("{rest}join = true\n[label]\nzone = 'b'\n\ntokens = 'tokens'");
    for (file, variables, says) in [
        (labelled.as_str(), &[] as &[_], "line 13: tokens is an option, but all lines after [label]"),
        (&format!("{FILE}https = true"), &[], "move this line above [peer]"),
        (&format!("tls-mode = 'require'{FILE}"), &[], "--tls-mode needs --tls-ca"),
        (FILE, &[("RAFT_KV_TLS_MODE", "prefer")], "--tls-mode comes from: variable RAFT_KV_TLS_MODE"),
        (FILE, &[("RAFT_KV_TOKENS_FILE", "t")], "did you mean RAFT_KV_TOKENS?"),
        (FILE, &[("RAFT_KV_TLS_CERT_FILE", "c")], "did you mean RAFT_KV_TLS_CERT?"),
        (FILE, &[("RAFT_KV_REQUIRE_TLS", "true")], "there is no such option"),
        (FILE, &[("RAFT_KV_SSL", "true")], "there is no such option"),
    ] {
        let error = read_config(file, variables, "node").expect_err(says);
        assert!(error.contains(says), "{file} {variables:?}: {error}");
    }
    assert!(read_config("", &[("RAFT_KV_HTTPS", "true")], "dev").is_err_and(|why| why.contains("only raft-kv node")));
    let meant =
        node_options(read_config(&format!("label = {{ http = 'x' }}{FILE}"), &[], "node").expect("it is a label"));
    assert_eq!(meant.labels[0].name, "http");
}

#[test]
fn variables_of_kubernetes_services_are_no_typing_errors() {
    let links = [
        ("RAFT_KV_HTTPS_PORT", "tcp://10.0.0.1:443"),
        ("RAFT_KV_TLS_PORT_443_TCP_ADDR", "10.0.0.1"),
        ("RAFT_KV_TLS_SERVICE_HOST", "10.0.0.1"),
        ("RAFT_KV_HTTPS_SERVICE_PORT_WEB", "443"),
    ];
    assert_eq!(read_config(FILE, &links, "node").expect("it is valid").unknown_variables.len(), 4);
}

#[test]
fn values_mean_what_people_meant_or_are_refused() {
    for (variable, value, says) in [
        ("RAFT_KV_SESSION_TTL", "30M", "minutes or months"),
        ("RAFT_KV_SESSION_TTL", "0s", "at least 1ms and at most 49d"),
        ("RAFT_KV_SESSION_TTL", "50d", "at most 49d"),
        ("RAFT_KV_REPLACE_AFTER", "30M", "minutes or months"),
        ("RAFT_KV_ELECTION_TIMEOUT_MS", "1M", "minutes or months"),
        ("RAFT_KV_LEASE_READS", "0", "a switch or a percentage"),
        ("RAFT_KV_CLUSTER", "demo\r", "carriage return"),
        ("RAFT_KV_CLUSTER", "demo # ours", "a comment"),
        ("RAFT_KV_CLUSTER", "\"demo\"", "quotes"),
        ("RAFT_KV_ALLOW_ORIGIN", "https://*.example", "no wildcards"),
        ("RAFT_KV_DATA_DIR", "$HOME/data", "no shell has expanded"),
        ("RAFT_KV_TLS_KEY", "-----BEGIN PRIVATE KEY-----\nsecret", "looks like its content"),
    ] {
        let error = read_config(FILE, &[(variable, value)], "node").expect_err(says);
        assert!(error.contains(variable) && error.contains(says) && !error.contains("secret"), "{error}");
    }
    let variables = [
        ("RAFT_KV_ALLOW_ORIGIN", "https://a.example, https://b.example"),
        ("RAFT_KV_SESSION_TTL", "1H"),
        ("RAFT_KV_LEASE_READS", "1%"),
        ("RAFT_KV_AUTO", "1"),
    ];
    let node = node_options(read_config(&format!("\u{feff}{FILE}"), &variables, "node").expect("it is valid"));
    assert_eq!(node.readers.allowed_origins, ["https://a.example", "https://b.example"]);
    assert_eq!((node.timing.session_ttl.as_secs(), node.timing.lease_reads, node.joining.auto), (3600, Some(1), true));
}

#[test]
fn any_file_gives_arguments_or_an_error_with_its_line() {
    let known =
        OptionCatalog::new(option_catalog::without_required(<CommandLine as clap::CommandFactory>::command()), "node");
    let mut accepted = 0;
    for bytes in crate::fuzz::mutations(&[FILE.as_bytes(), b"join = ['a:1']\nid = 0x1\n[label]\nzone = 'b'"]) {
        let text = String::from_utf8_lossy(&bytes);
        match file::parse(&known, Path::new("f"), &text) {
            Ok(_) => accepted += 1,
            Err(error) => assert!(error.to_string().starts_with("f, line "), "{error}"),
        }
        assert!(text.parse::<Peer>().is_err() || text.contains('='));
    }
    assert!(accepted > 0);
}

#[test]
fn options_of_the_application_come_from_its_variables() {
    #[derive(clap::Args)]
    struct ShopOptions {
        #[arg(long)]
        mail_server: String,
    }
    let server = crate::Server::<_, ShopOptions>::with_options("my-shop", |_| {
        Ok(raft_actor::internal::test_counter::Counter::default())
    });
    let read = |line: &str, variable: &str| {
        let read =
            server.read_config(line.split(' ').map(OsString::from).collect(), vec![(variable.into(), "mx".into())]);
        read.map(|(_, options)| options.mail_server).map_err(|error| error.to_string())
    };
    for line in
        ["shop", "shop dev", "shop node --id 1 --cluster c --data-dir d --listen 127.0.0.1:1 --http 127.0.0.1:2 --join"]
    {
        assert_eq!(read(line, "MY_SHOP_MAIL_SERVER").as_deref(), Ok("mx"), "{line}");
        assert!(read(line, "RAFT_KV_MAIL_SERVER").is_err_and(|why| why.contains("--mail-server")), "{line}");
        assert!(read(line, "MY_SHOP_MAILSERVER").is_err_and(|why| why.contains("did you mean MY_SHOP_MAIL_SERVER?")));
    }
}

fn plain_server() -> crate::Server<raft_actor::internal::test_counter::Counter> {
    crate::Server::new("shop", |_| Ok(raft_actor::internal::test_counter::Counter::default()))
}

/// Returns the settings for HTTP of one node on 16 cores.
fn http_options<S: 'static, O: clap::Args + Send + Sync + 'static>(
    server: crate::Server<S, O>,
    args: &str,
    variables: &[(&str, &str)],
) -> HttpOptions {
    let args = format!("shop dev --nodes 1 {args}").split_whitespace().map(OsString::from).collect();
    let variables = variables.iter().map(|(name, value)| (name.into(), value.into())).collect();
    let (config, options) = server.read_config(args, variables).expect("valid");
    let context = HostContext { default_threads: 8, ..server.into_application(options).host_context(1) };
    dev_options(config).host.http(context)
}

#[test]
fn routes_have_one_thread_unless_more_are_asked_for() {
    let threads = |server, args| {
        let HttpOptions { route_threads, app_threads, .. } = http_options(server, args, &[]);
        (route_threads, app_threads)
    };
    assert_eq!(threads(plain_server(), ""), (1, 8));
    assert_eq!(threads(plain_server(), "--host-threads 3"), (3, 3));
    assert_eq!(threads(plain_server().multi_threaded_http(), ""), (8, 8));
    assert_eq!(threads(plain_server().multi_threaded_http(), "--host-threads 1"), (1, 1));
}

#[test]
fn idle_timeout_is_an_option_like_the_others() {
    let seconds = |args, variables| http_options(plain_server(), args, variables).idle_timeout.as_secs();
    assert_eq!([seconds("", &[]), seconds("--http-idle-timeout 2h", &[])], [660, 7200]);
    assert_eq!(seconds("", &[("SHOP_HTTP_IDLE_TIMEOUT", "90s")]), 90);
    assert!(read_config("http-idle-timeout = \"75s\"", &[], "dev").is_ok());
    assert!(read_config("http-idle-timeout = \"0s\"", &[], "dev").is_err_and(|why| why.contains("at least 1s")));
}

const NODE: &str = "shop node --id 1 --cluster demo --data-dir d1 --listen 127.0.0.1:7101 --http 127.0.0.1:8101 --join";

/// Reads a command line of a program with the options `O`.
fn read_with<O: clap::Args + Send + Sync + 'static>(
    line: &str,
    variables: &[(&str, &str)],
) -> Result<(ValidatedConfig, O), ConfigError> {
    let open = |_: &crate::NodeSetup<O>| Ok(raft_actor::internal::test_counter::Counter::default());
    let variables = variables.iter().map(|(name, value)| (name.into(), value.into())).collect();
    crate::Server::with_options("shop", open)
        .read_config(line.split_whitespace().map(OsString::from).collect(), variables)
}

#[test]
fn options_of_a_rollout_are_read() {
    let read = |args: &str| {
        let (config, ()) = read_with(&format!("{NODE} {args}"), &[]).expect("valid");
        let builds = node_options(config).builds;
        (builds.holds_switch, builds.switch_pause_max.as_secs(), builds.allows_mixed_builds, builds.only_hands_over)
    };
    assert_eq!(read(""), (false, 4, false, false));
    assert_eq!(read("--hold-switch --switch-pause-max 20s --allow-mixed-builds --hand-over"), (true, 20, true, true));
}

#[test]
fn option_of_the_node_gets_the_prefix_if_the_program_has_its_name() {
    #[derive(clap::Args)]
    struct Own {
        #[arg(long)]
        key_ttl: u32,
        #[arg(long)]
        hand_over: bool,
    }
    let read = |args: &str, variables: &[(&str, &str)]| {
        let (config, own) = read_with::<Own>(&format!("{NODE} {args}"), variables).expect("valid");
        assert_eq!(config.renamed, ["hand-over", "key-ttl"]);
        let node = node_options(config);
        (own.key_ttl, own.hand_over, node.host.key_ttl.as_secs(), node.builds.only_hands_over)
    };
    assert_eq!(read("--key-ttl 7 --hand-over", &[]), (7, true, 86_400, false));
    assert_eq!(read("--key-ttl 7 --raft-key-ttl 1m --raft-hand-over", &[]), (7, false, 60, true));
    assert_eq!(read("", &[("SHOP_KEY_TTL", "7"), ("SHOP_RAFT_KEY_TTL", "1m")]), (7, false, 60, false));
}

#[test]
fn alias_of_the_program_gives_fresh_the_prefix() {
    #[derive(clap::Args)]
    struct Own {
        #[arg(long, alias = "fresh")]
        reload: bool,
    }
    for command in ["shop", "shop dev"] {
        let read = |args: &str| {
            let (config, own) = read_with::<Own>(&format!("{command} {args}"), &[]).expect("valid");
            (own.reload, dev_options(config).is_fresh)
        };
        assert_eq!([read("--fresh"), read("--raft-fresh")], [(true, false), (false, true)]);
    }
}

#[test]
fn clash_that_no_prefix_solves_is_refused() {
    #[derive(clap::Args)]
    struct SameName {
        #[arg(long = "tokens")]
        coupons: Option<String>,
    }
    #[derive(clap::Args)]
    struct SameField {
        #[arg(long = "database")]
        cluster: Option<String>,
    }
    #[derive(clap::Args)]
    struct BothNames {
        #[arg(long, alias = "raft-key-ttl")]
        key_ttl: Option<String>,
    }
    for (error, says) in [
        (read_with::<SameName>("shop dev", &[]).err(), "`coupons` clashes with the node's option --tokens"),
        (read_with::<SameField>(NODE, &[]).err(), "`cluster` clashes with the node's option --cluster"),
        (read_with::<BothNames>(NODE, &[]).err(), "`key_ttl` clashes with the node's option --raft-key-ttl"),
    ] {
        let error = error.expect(says);
        assert!(error.to_string().contains(says), "{error}");
        assert_eq!(error.exit_code(), 2);
    }
}

/// A name with a zero byte fails without a question to the name server.
#[test]
fn only_an_unknown_host_is_worth_another_start() {
    let line = "raft-kv node --id 1 --cluster demo --data-dir d1 --listen 127.0.0.1:7101 --join";
    for (address, code) in [("a\0b:8101", 1), ("a:is not known here", 2)] {
        let words = || line.split(' ').map(OsString::from);
        let typed = read_as_kv(words().chain(["--http".into(), address.into()]), []);
        let of_variable = read_as_kv(words(), [("RAFT_KV_HTTP".into(), address.into())]);
        assert_eq!([typed, of_variable].map(|read| read.err().map(|error| error.exit_code())), [Some(code); 2]);
    }
}

#[test]
fn refusal_of_a_file_names_the_character_that_causes_it() {
    for (line, says) in [
        ("data-dir =\u{a0}\"d1\"", "a special space (U+00A0)"),
        ("data-dir = \u{201c}d1\u{201d}", "a curly quote (U+201C)"),
        ("data-dir = \"d1\"\u{200b}", "an invisible character (U+200B)"),
        ("label = { zone = \"Frankfurt, DE\" }", "the value of \"zone\" contains ','"),
        ("label = { zone = \"a,rack=7\" }", "the value of \"zone\" contains ','"),
    ] {
        let error = read_config(&FILE.replace("data-dir = \"d1\"", line), &[], "node").expect_err(line);
        assert!(error.contains("line 4") && error.contains(says), "{error}");
    }
}
