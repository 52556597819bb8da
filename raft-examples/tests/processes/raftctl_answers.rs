//! `raftctl` with the recorded answers of each release since 0.1.6, with those of a newer node, and with the JSON of another service.
//!
//! `../released/answers/record.py` says how the answers were recorded.

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use raft_test_clusters::spawn;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::raftctl::{command, run_expecting_success};

const RECORDINGS: [&str; 3] = ["76219903-raft-kv", "76219903-bank", "76219903-orders"];
const FOREIGN: [&str; 3] = [r#"{"status":"ok"}"#, "{}", "[]"];

/// The one sentence that has changed since the recordings, because a mirror now waits after a restore.
const FORMER_MIRROR_ADVICE: &str = ": after the restore, the mirror deletes all rows that the backup lacks.";
const MIRROR_ADVICE: &str =
    ", because its scans will delete all rows that the backup lacks. They begin when you delete its stored positions.";

/// A command, with its exit code, its output in both forms, and what the node has answered.
#[derive(Deserialize)]
struct Step {
    command: String,
    code: i32,
    text: String,
    json: String,
    exchanges: Vec<Exchange>,
}

#[derive(Clone, Deserialize)]
struct Exchange {
    request: String,
    status: u16,
    kind: String,
    /// Hexadecimal digits for a backup.
    body: String,
}

fn ok(body: impl ToString) -> Exchange {
    Exchange { request: String::new(), status: 200, kind: "application/json".to_owned(), body: body.to_string() }
}

fn steps(recording: &str) -> Vec<Step> {
    let path = format!("{}/tests/released/answers/{recording}.jsonl", env!("CARGO_MANIFEST_DIR"));
    let lines = std::fs::read_to_string(path).expect("a recording");
    // 0.1.6 has escaped even the letters in the name of a type.
    let lines = lines.replace("%61%63%63%6F%75%6E%74", "account").replace("%6F%72%64%65%72", "order");
    lines.lines().map(|line| serde_json::from_str(line).expect("a step")).collect()
}

impl Step {
    /// Returns a node that gives the answers to each request in their order, and repeats the last.
    fn playback(&self) -> impl FnMut(&str) -> Exchange + Send {
        let mut left = self.exchanges.clone();
        move |request| match Vec::from_iter((0..left.len()).filter(|at| left[*at].request == request))[..] {
            [] => panic!("{}: no answer to {request} was recorded", self.command),
            [last] => left[last].clone(),
            [first, ..] => left.remove(first),
        }
    }
}

/// Returns the method, the path without the value of its timeout, and the body unless that is an upload.
fn read_request(stream: &TcpStream) -> io::Result<String> {
    let mut stream = BufReader::new(stream);
    let head = Vec::from_iter(stream.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()));
    let header = |name| head.iter().find_map(|line| line.strip_prefix(name));
    let mut body = vec![0; header("content-length: ").map_or(0, |length| length.parse().expect("a length"))];
    stream.read_exact(&mut body)?;
    let mut has_chunks = header("transfer-encoding: ").is_some();
    while has_chunks {
        let mut line = String::new();
        stream.read_line(&mut line)?;
        let length = usize::from_str_radix(line.trim(), 16).expect("a length");
        stream.read_exact(&mut vec![0; length + 2])?;
        has_chunks = length > 0;
    }
    let parts = head[0].trim_end_matches(" HTTP/1.1").split_inclusive("timeout_ms=");
    let target: String = parts.map(|part| part.trim_start_matches(char::is_numeric)).collect();
    Ok(format!("{target} {}", String::from_utf8_lossy(&body)).trim().to_owned())
}

/// Runs `raftctl` in `dir` against a server with these answers. Returns its exit code, its output and its errors.
fn run(dir: &Path, words: &str, mut answer: impl FnMut(&str) -> Exchange + Send) -> (i32, String, String) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let has_ended = &AtomicBool::new(false);
    // The recorded URLs of other nodes lead to this server too, and not to whatever has their ports now.
    let recorded_url = "http://127.0.0.1:";
    let own_url = &format!("http://{address}/");
    let output = std::thread::scope(|scope| {
        scope.spawn(move || {
            for mut stream in listener.incoming().flatten().take_while(|_| !has_ended.load(Ordering::SeqCst)) {
                let Exchange { status, kind, body, .. } = answer(&read_request(&stream).expect("a request"));
                let byte = |at| u8::from_str_radix(&body[at..at + 2], 16).expect("two digits");
                let body = match kind.as_str() {
                    "application/octet-stream" => (0..body.len()).step_by(2).map(byte).collect(),
                    _ => body.replace(recorded_url, own_url).into_bytes(),
                };
                let head = format!("HTTP/1.1 {status} \r\ncontent-type: {kind}\r\ncontent-length: {}", body.len());
                let _ = stream.write_all(&[head.as_bytes(), b"\r\nconnection: close\r\n\r\n", &body].concat());
            }
        });
        let output = spawn(command(&["--node", &address]).args(words.split(' ')).current_dir(dir)).wait_with_output();
        has_ended.store(true, Ordering::SeqCst);
        let _ = TcpStream::connect(&address);
        output.expect("a child of ours")
    });
    let text = |bytes| String::from_utf8_lossy(bytes).replace(own_url, recorded_url).replace(&address, "NODE");
    (output.status.code().expect("an exit code"), text(&output.stdout), text(&output.stderr))
}

/// Returns the words of each line, without the sizes, which 0.1.6 has rounded down and written with another unit.
fn without_sizes(text: &str) -> Vec<String> {
    let of_line = |line: &str| {
        let mut words = Vec::new();
        for word in line.split_whitespace() {
            if ["bytes", "B", "kB"].contains(&word.trim_end_matches(',')) {
                words.pop();
                words.push("SIZE");
            } else {
                words.push(word);
            }
        }
        words.join(" ")
    };
    text.lines().map(of_line).collect()
}

#[test]
fn answers_of_each_release_are_understood() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for recording in RECORDINGS {
        for step in steps(recording) {
            let (code, output, errors) = run(dir.path(), &step.command, step.playback());
            let text = step.text.replace(FORMER_MIRROR_ADVICE, MIRROR_ADVICE);
            let text = text.replace("deliver --to b", "deliver --to b --node http://NODE");
            let text = text.replace("jobs resume charge", "jobs resume charge --node http://NODE");
            let printed = without_sizes(&(output + &errors));
            assert_eq!((code, printed), (step.code, without_sizes(&text)), "{recording}: {}", step.command);
            let (code, output, _) = run(dir.path(), &format!("{} --json", step.command), step.playback());
            assert_eq!((code, &output), (step.code, &step.json), "{recording}: {} --json", step.command);
        }
    }
}

#[test]
fn nodes_of_each_release_are_exported() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for recording in RECORDINGS {
        let steps = steps(recording);
        let backup = steps.iter().find(|step| step.command.starts_with("backup")).expect("a backup");
        let (code, output, errors) = run(dir.path(), "export", backup.playback());
        assert_eq!(code, 0, "{recording}: {errors}");
        let exported: Value = serde_json::from_str(&output).expect("a group, or one entity");
        let field = if recording.ends_with("raft-kv") { "values" } else { "value" };
        assert!(exported[field].is_object(), "{recording}: {output}");
    }
}

/// Adds a field to each struct, and gives states and problems a code that no build has.
fn make_newer(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(make_newer),
        Value::Object(fields) => {
            for (name, field) in fields.iter_mut() {
                let is_code =
                    ["role", "state", "problem", "disk_room"].contains(&name.as_str()) || field == "no_answer";
                if is_code { *field = json!("later_code") } else { make_newer(field) }
            }
            if fields.keys().any(|name| name.parse::<u64>().is_err()) {
                fields.insert("a_later_field".to_owned(), json!([1]));
            }
        }
        _ => {}
    }
}

#[test]
fn fields_and_codes_of_a_newer_node_are_passed_on() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for step in RECORDINGS.into_iter().flat_map(steps) {
        let run_newer = |words: &str| {
            let mut playback = step.playback();
            run(dir.path(), words, |request| {
                let mut exchange = playback(request);
                if let Ok(mut body @ Value::Object(_)) = serde_json::from_str(&exchange.body) {
                    make_newer(&mut body);
                    exchange.body = body.to_string();
                }
                exchange
            })
        };
        assert_eq!(run_newer(&step.command).0, step.code, "{}", step.command);
        let (code, output, errors) = run_newer(&format!("{} --json", step.command));
        assert_eq!(
            (code, output.lines().count()),
            (step.code, step.json.lines().count()),
            "{}: {errors}",
            step.command
        );
        let prints_own_objects =
            ["init", "members", "backup", "locate", "entities"].iter().any(|name| step.command.starts_with(name));
        let is_passed_on = output.lines().all(|line| line.contains(r#""a_later_field":[1]"#));
        assert!(is_passed_on || prints_own_objects || code != 0, "{}: {output}", step.command);
    }
}

#[test]
fn no_command_takes_foreign_json_for_success() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let bank = steps("76219903-bank");
    let backup = bank.iter().find(|step| step.command.starts_with("backup")).expect("a backup");
    assert_eq!(run(dir.path(), &backup.command, backup.playback()).0, 0, "restore needs the file");
    let more = [
        "watch",
        "record events",
        "backup -",
        "ask count",
        "export",
        "page",
        "jobs drop 1-1",
        "jobs pause a",
        "jobs resume a",
    ];
    let commands = BTreeSet::from_iter(bank.iter().map(|step| step.command.as_str()).chain(more));

    let help = run_expecting_success(&["--help"]);
    let listed =
        help.lines().skip_while(|line| *line != "Commands:").skip(1).map_while(|line| line.split_whitespace().next());
    let without_node = ["cert", "secret", "token", "inspect", "recover", "help"];
    let covered = commands.iter().filter_map(|words| words.split(' ').next()).chain(without_node);
    assert_eq!(BTreeSet::from_iter(listed), covered.collect(), "add a new command to this test");

    for (words, foreign) in commands.iter().flat_map(|words| FOREIGN.map(|foreign| (words, foreign))) {
        let (code, output, errors) = run(dir.path(), words, |_| ok(foreign));
        assert_eq!((code, output.as_str()), (1, ""), "{words} with {foreign}: {errors}");
        assert!(errors.contains("is not the HTTP port of a node"), "{words} with {foreign}: {errors}");
    }
}

/// Many commands first ask what kind of node they have. That must not be their only check.
#[test]
fn foreign_json_fails_after_a_real_status_too() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let is_first_question = |request: &str| request.starts_with("GET /raft/status") || request.ends_with("=stale");
    for step in steps("76219903-bank").iter().filter(|step| step.code == 0) {
        let is_affected = step.exchanges.iter().any(|exchange| !is_first_question(&exchange.request));
        for foreign in FOREIGN {
            let mut playback = step.playback();
            let answer = |request: &str| if is_first_question(request) { playback(request) } else { ok(foreign) };
            assert_eq!(run(dir.path(), &step.command, answer).0, i32::from(is_affected), "{}", step.command);
        }
        assert_eq!(run(dir.path(), &step.command, step.playback()).0, 0, "{}", step.command);
    }
}

#[test]
fn answer_has_to_confirm_the_request() {
    let repaired = |from| json!({ "from": from, "repaired": [], "index": 1, "old_states": {} });
    for (words, answer, code) in [
        ("can-stop 2", json!({ "id": 2, "can_stop": true }), 0),
        ("can-stop 2", json!({ "id": 2, "can_stop": false }), 1),
        ("can-stop 2", json!({ "id": 3, "can_stop": true }), 1),
        ("can-stop 2", json!({ "id": 2, "can_stop": true, "http": null }), 1),
        ("purge", json!({ "purged": false, "hosts": [], "groups": 0 }), 1),
        ("repair --from 2", repaired(2), 0),
        ("repair --from 2", repaired(3), 1),
        ("drop-timer", json!({ "dropped": "ok" }), 0),
        ("drop-timer", json!(["ok"]), 1),
    ] {
        assert_eq!(run(Path::new("."), words, |_| ok(&answer)).0, code, "{words} with {answer}");
    }
}

#[test]
fn events_pass_a_proxy_that_changes_their_type() {
    let events = |_: &str| Exchange { kind: "text/plain".to_owned(), ..ok("data: {\"event\":\"later\"}\n\n") };
    assert_eq!(run(Path::new("."), "watch --json", events).1, "{\"event\":\"later\"}\n");
}
