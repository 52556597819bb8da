#!/usr/bin/env python3
"""Records what the real nodes of a release answer to raftctl. ../../processes/raftctl_answers.rs plays that back.

Build the release's program from `git archive COMMIT`, with `cargo build -p raft-examples --bin raft-kv`, `--example bank` or `--example orders`.
Then, with today's raftctl and 20 free ports from PORT on:

    record.py RAFTCTL PROGRAM PORT > COMMIT-NAME.jsonl

raftctl asks node 1 of a new cluster through a proxy. Each line has a command, its requests with their answers, and what raftctl
has printed. Read that output before you commit it. If raftctl sends other requests, record again: never edit an answer.
"""
import http.client, http.server, json, os, re, subprocess, sys, tempfile, threading, time

raftctl, program, port = os.path.abspath(sys.argv[1]), os.path.abspath(sys.argv[2]), int(sys.argv[3])
name, directory, nodes, exchanges = os.path.basename(program), tempfile.TemporaryDirectory(), [], []
playback = None


def address(offset):
    return f"127.0.0.1:{port + offset}"


def ask(method, path, body=None, headers={}):
    connection = http.client.HTTPConnection(address(11), timeout=90)
    connection.request(method, path, body, headers)
    response = connection.getresponse()
    kind = response.getheader("Content-Type", "")
    is_endless = kind.startswith("text/event-stream")
    return response.status, kind, b"".join(response.readline() for _ in range(8)) if is_endless else response.read()


class Proxy(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/payments":  # The jobs of `orders` fail, so that they wait.
            return self.send_error(500)
        request = f"{self.command} {re.sub(r'timeout_ms=[0-9]+', 'timeout_ms=', self.path)} {body.decode()}".strip()
        while "Transfer-Encoding" in self.headers and (chunk := self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2]):
            body += chunk
        if playback is None:
            headers = {key: value for key, value in self.headers.items() if key.lower().startswith("raft-")}
            exchanges.append(exchange := (request, *ask(self.command, self.path, body, headers)))
        else:
            exchange, *later = [exchange for exchange in playback if exchange[0] == request]
            if later:
                playback.remove(exchange)
        _, status, kind, answer = exchange
        self.send_response(status)
        for header in ("Content-Type", kind), ("Content-Length", len(answer)), ("Connection", "close"):
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(answer)

    do_POST = do_GET

    def log_message(self, *_):
        pass


def record(*commands):
    """Runs each command on the cluster, and then with --json on the same answers."""
    global playback
    for command in commands:
        words = [raftctl, "--node", address(0), *command.split()]
        exchanges.clear()
        playback = None
        text = subprocess.run(words, cwd=directory.name, capture_output=True, text=True)
        playback = list(exchanges)
        objects = subprocess.run([*words, "--json"], cwd=directory.name, capture_output=True, text=True)
        rows = [
            {"request": request, "status": status, "kind": kind, "body": body.hex() if "octet" in kind else body.decode()}
            for request, status, kind, body in exchanges
        ]
        printed = (text.stdout + text.stderr).replace(address(0), "NODE")
        print(json.dumps({"command": command, "code": text.returncode, "text": printed, "json": objects.stdout, "exchanges": rows}))


def start(ids, peers, *options):
    options += ("--payments", f"http://{address(0)}/payments") if name == "orders" else ()
    for id in ids:
        words = f"node --id {id} --cluster old --data-dir d{len(nodes)} --listen {address(id)} --http {address(10 + id)}".split()
        words += [f"--peer={peer}={address(peer)}" for peer in peers]
        nodes.append(subprocess.Popen([program, *words, *options], cwd=directory.name, stdout=sys.stderr))
    time.sleep(6)


def stop():
    for node in nodes:
        node.kill()
        node.wait()


threading.Thread(target=http.server.ThreadingHTTPServer(("127.0.0.1", port), Proxy).serve_forever, daemon=True).start()
try:
    start([1, 2, 3], [1, 2, 3], "--join")
    record("status", "init", "transfer 1")
    writes = {"raft-kv": ("PUT", "/kv/a", "1"), "bank": ("POST", "/accounts/a/deposit", '{"amount":5}')}
    ask(*writes.get(name, ("POST", "/orders/a", '{"cents":5}')), {"Content-Type": "application/json"})
    start([4], [1, 2, 3, 4], "--join")
    record("status", "members", "groups", "can-stop 1", "can-stop 9", "transfer 9", "check", "snapshot", "backup file --force")
    record("log-level", "log-level info --for 10m", "purge", "repair --from 1", "drop-timer", "jobs")
    if name == "orders":
        job = next(job for shard in json.loads(exchanges[-1][3])["shards"] for job in shard["jobs"])
        record(f"jobs drop {job['oldest']}")
    if name == "bank":
        record("messages set-aside --to b")
        ask("POST", "/accounts/a/transfer", '{"to":"b","amount":1}', {"Content-Type": "application/json"})
        time.sleep(2)
        record("messages", "messages drop --to b", "messages deliver --all")
    if name == "raft-kv":
        record("watch", f"add 4={address(4)} --learner", f"add 4={address(4)}", "remove 4")
        nodes[-2].kill()
        time.sleep(3)
        record("members", "check")
    else:
        record("locate a", "entities", "transfer 1 --group 2")
    if name == "bank":
        record(f"add 4={address(4)}")
        hosts = set(json.loads(ask("GET", "/raft/groups")[2])["groups"][0]["voters"])
        record(f"move 0 --from {max(hosts)} --to {min({1, 2, 3, 4} - hosts)}", "remove 4")
        stop()
        start([1], [1, 2], "--join")
        record("init --for-restore", "restore file")
finally:
    stop()
