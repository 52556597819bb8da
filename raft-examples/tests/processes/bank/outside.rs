//! Retries with idempotency keys, and the jobs of the example `orders`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use raft_test_clusters::eventually;
use serde_json::{Value, json};

use super::site::Site;

const ORDERS: u64 = 60;

#[test]
fn transfer_is_applied_once_under_its_key() {
    let mut site = Site::new(&[]);
    site.found(3);
    let path = "/accounts/ada/transfer";
    let body = r#"{"to":"grace","amount":30}"#;
    assert_eq!(site.http.post_once(1, path, "early", body).status, 409);
    site.http.post_once(1, "/accounts/ada/deposit", "first", r#"{"amount":100}"#);
    assert_eq!(site.http.post_once(1, path, "k", body).json()["balance"], 70);
    site.host(1).kill();
    assert_eq!(site.http.post_once(2, path, "k", r#"{ "amount": 30, "to": "grace" }"#).json()["balance"], 70);
    assert_eq!(site.http.post_once(3, path, "early", body).status, 409, "a refusal is a result, too");
    assert_eq!(site.http.post_once(3, path, "k", r#"{"to":"grace","amount":31}"#).status, 422);
    assert_eq!(site.http.post_once(3, path, &"k".repeat(256), body).status, 400);
    eventually("it arrives", || (site.http.get(2, "/accounts/grace").json()["balance"] == 30).then_some(()));
    assert_eq!(site.http.get(3, "/accounts/ada").json()["balance"], 70);
}

/// The key of each request, by order.
type Requests = Arc<Mutex<BTreeMap<String, Vec<String>>>>;

/// Returns the idempotency key and the body of a request.
pub(crate) fn read_payment(stream: &TcpStream) -> Option<(String, Value)> {
    let mut reader = BufReader::new(stream);
    let head = Vec::from_iter((&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()));
    let header =
        |name: &str| head.iter().find_map(|line| Some(line.to_lowercase().strip_prefix(name)?.trim().to_owned()));
    let body: Value = serde_json::from_reader(reader.take(header("content-length:")?.parse().ok()?)).ok()?;
    Some((header("idempotency-key:")?, body))
}

/// Fails the first request of each order, breaks off the second one, and then declines odd amounts.
fn answer_payment(mut stream: TcpStream, requests: &Requests) -> Option<()> {
    let (key, body) = read_payment(&stream)?;
    let mut requests = requests.lock().ok()?;
    let keys = requests.entry(body["order"].as_str()?.to_owned()).or_default();
    keys.push(key);
    let status = match keys.len() {
        1 => 500,
        2 => return None,
        _ => [200, 402][body["cents"].as_u64()? as usize % 2],
    };
    write!(stream, "HTTP/1.1 {status} X\r\ncontent-length: 0\r\nconnection: close\r\n\r\n").ok()
}

#[test]
fn each_order_is_paid_under_one_key_despite_failures_a_kill_and_a_move() {
    let provider = TcpListener::bind("127.0.0.1:0").expect("a port");
    let requests = Requests::default();
    let option = format!("--payments=http://{}/pay", provider.local_addr().expect("bound"));
    let seen = Arc::clone(&requests);
    thread::spawn(move || provider.incoming().flatten().for_each(|stream| _ = answer_payment(stream, &seen)));
    let mut site = Site::of("orders", &[&option]);
    site.found(3);
    for order in 0..ORDERS {
        match order {
            20 => site.host(1).kill(),
            30 => site.start(1),
            40 => site.start_and_add(2, 4),
            _ => {}
        }
        let placed = site.http.post_once(2, &format!("/orders/{order}"), "k", &json!({ "cents": order }).to_string());
        assert_eq!((placed.status, &placed.json()["state"]), (200, &json!("pending")));
    }
    let list = |state: &str| -> BTreeSet<u64> {
        let ids: Vec<String> =
            serde_json::from_value(site.http.get(3, &format!("/orders?state={state}")).json()).expect("ids");
        ids.iter().map(|id| id.parse().expect("a number")).collect()
    };
    eventually("all are settled", || list("pending").is_empty().then_some(()));
    assert_eq!((list("paid"), list("declined")), (0..ORDERS).partition(|order| order % 2 == 0));
    assert_eq!(
        (site.http.get(4, "/orders/7").json(), site.http.get(4, "/orders/x").status),
        (json!({ "state": "declined" }), 404)
    );
    let requests = requests.lock().expect("no panic");
    assert!(requests.values().all(|keys| keys.len() >= 3 && keys.iter().all(|key| *key == keys[0])), "{requests:?}");
    assert_eq!(BTreeSet::from_iter(requests.values().map(|keys| &keys[0])).len() as u64, ORDERS);
}

#[test]
fn purge_under_load_loses_and_repeats_no_transfer() {
    let mut site = Site::new(&[]);
    site.found(4);
    site.open_accounts();
    site.under_load(&[1, 2, 3], |site| assert_eq!(site.json(4, "purge")[0]["groups"], 17));
    let token = site.succeed(1, "token write shop --tokens tokens");
    site.host(1).try_signal("-HUP").expect("it runs");
    eventually("a writer may not purge", || {
        let headers = [("Authorization", &*format!("Bearer {}", token.trim()))];
        site.http.clients[0].send_with("POST", "/raft/purge", b"", &headers).ok().filter(|answer| answer.status == 403)
    });
}

#[test]
fn operator_finds_and_drops_a_job_that_always_fails() {
    let provider = TcpListener::bind("127.0.0.1:0").expect("a port");
    let mut site = Site::of("orders", &[&format!("--payments=http://{}/pay", provider.local_addr().expect("bound"))]);
    thread::spawn(move || provider.incoming().for_each(drop));
    site.found(3);
    site.http.post_once(1, "/orders/7", "k", r#"{"cents":1}"#);
    let failing = || site.json(2, "jobs").iter().find_map(|shard| shard["jobs"][0]["oldest_failing"].get(0).cloned());
    let job = eventually("the job fails", failing);
    assert!(job["type"] == "order" && job["key"] == "7", "{job}");
    let drop_it = format!("jobs drop {}", job["id"].as_str().expect("an id"));
    assert_eq!((site.json(3, &drop_it), failing()), (vec![json!({ "dropped": job["id"] })], None));
    site.fail(3, &drop_it, "no job with the id");
}
