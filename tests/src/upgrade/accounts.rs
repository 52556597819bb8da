//! Clients that count the writes to 40 accounts, which are groups or entities.
//!
//! Each account has one client, and each answer shows how many writes the account has had. So a lost write shows in the
//! next answer. In the bank, a write is a transfer to the account's own payee, which must get each transfer once.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

use raft_test_clusters::{Client, NoResponse, poll};
use serde_json::json;

use super::options::Program;

/// The numbers of the accounts, which are also the groups of `many_groups`.
pub(super) const ACCOUNTS: std::ops::RangeInclusive<u64> = 1..=40;
const OPENING_BALANCE: u64 = 1_000_000_000;
/// Time between two writes of a client. It leaves processor time for the nodes.
const PAUSE: Duration = Duration::from_millis(50);

/// What a client knows of its account.
#[derive(Default)]
pub(super) struct Account {
    pub(super) number: u64,
    is_entity: bool,
    pub(super) acknowledged: AtomicU64,
    /// The number of writes whose outcome is unknown.
    pub(super) unknown: AtomicU64,
    /// The number of writes that the latest answer has shown.
    seen: AtomicU64,
}

impl Account {
    /// Waits until the account answers, and gives an account of the bank its money.
    pub(super) fn open(number: u64, program: Program, node: &Client) -> Option<Self> {
        poll(|| balance(node, &number.to_string()))?;
        let is_entity = program == Program::Bank;
        if is_entity {
            let body = json!({ "amount": OPENING_BALANCE }).to_string();
            let answer = node.send("POST", &format!("/accounts/{number}/deposit"), body.as_bytes());
            answer.ok().filter(|answer| answer.status == 200)?;
        }
        Some(Self { number, is_entity, ..Self::default() })
    }

    fn write(&self, node: &Client) -> Result<(), String> {
        let path = format!("/accounts/{}/{}", self.number, if self.is_entity { "transfer" } else { "deposit" });
        let body = json!({ "to": self.payee(), "amount": 1 }).to_string();
        match node.send("POST", &path, body.as_bytes()).map(|answer| (answer.status, answer.json())) {
            Ok((200, answer)) => {
                self.acknowledged.fetch_add(1, SeqCst);
                self.check(answer["balance"].as_u64().ok_or_else(|| format!("{path} answered {answer}"))?, 1)?;
            }
            Ok((503, answer)) if answer["maybe_applied"] == false => {}
            Ok((408, _)) | Err(NoResponse::NotSent) => {}
            Ok((503, _)) | Err(NoResponse::Unknown) => _ = self.unknown.fetch_add(1, SeqCst),
            Ok((status, answer)) => return Err(format!("{path} answered {status} {answer}")),
        }
        Ok(())
    }

    /// Checks a balance, which must show at least `new_writes` more than the answer before.
    fn check(&self, balance: u64, new_writes: u64) -> Result<(), String> {
        let found = if self.is_entity { OPENING_BALANCE.wrapping_sub(balance) } else { balance };
        let most = self.acknowledged.load(SeqCst) + self.unknown.load(SeqCst);
        let expected = self.seen.swap(found, SeqCst) + new_writes..=most;
        if expected.contains(&found) {
            return Ok(());
        }
        Err(format!("account {} shows {found} writes, not {expected:?}", self.number))
    }

    /// Checks the balances through one node, after the last write.
    pub(super) fn audit(&self, node: &Client) -> Result<(), String> {
        let name = self.number.to_string();
        let mut found = None;
        let settled = poll(|| {
            let own = balance(node, &name)?;
            found = Some((own, self.is_entity.then(|| balance(node, &self.payee())).flatten()));
            (!self.is_entity || own + found?.1? == OPENING_BALANCE).then_some(own)
        });
        self.check(settled.ok_or_else(|| format!("account {name} and its payee have {found:?} at {}", node.base()))?, 0)
    }

    fn payee(&self) -> String {
        format!("payee-{}", self.number)
    }
}

fn balance(node: &Client, name: &str) -> Option<u64> {
    node.send("GET", &format!("/accounts/{name}"), b"").ok()?.json()["balance"].as_u64()
}

/// Writes and reads these accounts in turn through random nodes, until `stop` is set or an answer is wrong.
pub(super) fn run_client(accounts: &[Account], nodes: &[Client], stop: &AtomicBool) -> Result<(), String> {
    let any_node = || &nodes[rand::random_range(0..nodes.len())];
    for account in accounts.iter().cycle().take_while(|_| !stop.load(SeqCst)) {
        account.write(any_node())?;
        if let Some(balance) = balance(any_node(), &account.number.to_string()) {
            account.check(balance, 0)?;
        }
        thread::sleep(PAUSE);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_and_repeated_writes_are_noticed() {
        // The fifth acknowledged write returns. One of two unknown writes is known to have been applied.
        let account = || Account { acknowledged: 5.into(), unknown: 2.into(), seen: 5.into(), ..Account::default() };
        assert_eq!([5, 6, 7, 8].map(|balance| account().check(balance, 1).is_ok()), [false, true, true, false]);
    }
}
