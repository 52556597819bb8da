//! A state machine that keeps accounts and their balances in an embedded database, [redb](https://docs.rs/redb).
//! `examples/on_disk.rs` runs it.

use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raft_actor::{ApplyContext, Digest, OnDisk, Records, Snapshot, StateMachine, View};
use redb::{Database, Error, ReadTransaction, ReadableDatabase, ReadableTable, ReadableTableMetadata};
use redb::{TableDefinition, TransactionError, WriteTransaction};
use serde::{Deserialize, Serialize};

const BALANCES: TableDefinition<'_, &str, u64> = TableDefinition::new("balances");
/// The framework's own records, such as the index of the last applied entry. They are written in the same transactions
/// as the balances.
const RECORDS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("raft");

/// The key and the value of one of the framework's records.
type Record = (Vec<u8>, Vec<u8>);

/// Adds an amount to an account.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Deposit {
    /// The name of the account.
    pub account: String,
    /// The amount to add.
    pub amount: u64,
}

/// Accounts in a database file.
pub struct Accounts {
    database: Database,
    /// The open database transaction. It contains everything that was applied since the last commit.
    batch: Option<WriteTransaction>,
    applied: Arc<AtomicU64>,
}

impl Accounts {
    /// Opens the file, or creates it if it does not exist.
    ///
    /// # Errors
    /// If the file cannot be used, or another process has opened it.
    pub fn open(file: impl AsRef<Path>) -> io::Result<Self> {
        let open = || {
            let database = Database::create(file)?;
            let begin = database.begin_write()?;
            begin.open_table(BALANCES)?;
            begin.open_table(RECORDS)?;
            begin.commit()?;
            Ok::<_, Error>(Self { database, batch: None, applied: Arc::default() })
        };
        open().map_err(io::Error::other)
    }

    /// Returns a counter of the deposits that were applied since the file was opened. It is not part of the state.
    pub fn applied(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.applied)
    }

    /// Returns the open database transaction, or begins one.
    fn open_transaction(&mut self) -> Result<&WriteTransaction, Error> {
        if self.batch.is_none() {
            self.batch = Some(self.database.begin_write()?);
        }
        Ok(self.batch.as_ref().expect("it was just begun"))
    }

    fn deposit(&mut self, Deposit { account, amount }: &Deposit) -> Result<u64, Error> {
        let mut balances = self.open_transaction()?.open_table(BALANCES)?;
        let before = balances.get(account.as_str())?.map_or(0, |balance| balance.value());
        let balance = before.saturating_add(*amount);
        balances.insert(account.as_str(), balance)?;
        Ok(balance)
    }

    fn write_records(&mut self, records: &Records) -> Result<(), Error> {
        let mut kept = self.open_transaction()?.open_table(RECORDS)?;
        for (key, value) in records.iter() {
            match value {
                Some(value) => kept.insert(key, value)?,
                None => kept.remove(key)?,
            };
        }
        Ok(())
    }

    fn read_records(&self) -> Result<Vec<Record>, Error> {
        let kept = self.database.begin_read()?.open_table(RECORDS)?;
        let mut records = Vec::new();
        for record in kept.iter()? {
            let (key, value) = record?;
            records.push((key.value().to_vec(), value.value().to_vec()));
        }
        Ok(records)
    }
}

impl StateMachine for Accounts {
    type Command = Deposit;
    /// The balance after the deposit.
    type Response = u64;
    /// The name of an account.
    type Query = String;
    /// The balance of the account; `None` if the disk fails.
    type Answer = Option<u64>;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, deposit: Deposit) -> u64 {
        self.applied.fetch_add(1, Ordering::Relaxed);
        self.deposit(&deposit).unwrap_or_else(|error| {
            ctx.fail(io::Error::other(error));
            0
        })
    }

    fn query(&self, account: String) -> Option<u64> {
        read_balance(&self.database.begin_read().ok()?, &account).ok()
    }

    /// Clients read from this transaction on their own threads, until the next batch of deposits is committed.
    fn view(&self) -> Option<View<Self>> {
        let read = self.database.begin_read().ok()?;
        Some(View::new(move |account: String| read_balance(&read, &account).ok()))
    }

    /// The members compare the bytes of a snapshot, which has the accounts in the order of their names.
    fn digest(&self) -> Option<Digest> {
        let frozen = self.freeze();
        Some(Digest::of_bytes(|out| Self::save(frozen, out)))
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        Some(self)
    }
}

impl OnDisk for Accounts {
    fn commit(&mut self, records: &Records) -> io::Result<()> {
        self.write_records(records).map_err(io::Error::other)?;
        self.batch.take().map_or(Ok(()), WriteTransaction::commit).map_err(io::Error::other)
    }

    fn records(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        self.read_records().map_err(io::Error::other)
    }

    /// Nothing is left to sync, because every commit is on the disk when it returns.
    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A snapshot is the view of a read transaction. Taking one needs no time, and deposits continue while it is saved.
impl Snapshot for Accounts {
    type Frozen = Result<ReadTransaction, TransactionError>;

    fn freeze(&self) -> Self::Frozen {
        self.database.begin_read()
    }

    fn save(frozen: Self::Frozen, out: &mut dyn Write) -> io::Result<()> {
        let mut out = BufWriter::new(out);
        let balances = frozen.map_err(io::Error::other)?.open_table(BALANCES).map_err(io::Error::other)?;
        out.write_all(&balances.len().map_err(io::Error::other)?.to_le_bytes())?;
        for entry in balances.iter().map_err(io::Error::other)? {
            let (account, balance) = entry.map_err(io::Error::other)?;
            let account = account.value().as_bytes();
            out.write_all(&(account.len() as u64).to_le_bytes())?;
            out.write_all(account)?;
            out.write_all(&balance.value().to_le_bytes())?;
        }
        out.flush()
    }

    /// Loads a snapshot. It replaces the former state at the next `commit`. After a crash before that, the former state
    /// is still there.
    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        let mut input = BufReader::new(input);
        // Dropping the transaction undoes everything that was not committed.
        self.batch = None;
        let batch = self.open_transaction().map_err(io::Error::other)?;
        batch.delete_table(BALANCES).map_err(io::Error::other)?;
        let mut balances = batch.open_table(BALANCES).map_err(io::Error::other)?;
        for _ in 0..read_u64(&mut input)? {
            let length = read_u64(&mut input)?;
            let mut account = Vec::new();
            input.by_ref().take(length).read_to_end(&mut account)?;
            let account = String::from_utf8(account).map_err(io::Error::other)?;
            balances.insert(account.as_str(), read_u64(&mut input)?).map_err(io::Error::other)?;
        }
        Ok(())
    }
}

fn read_balance(read: &ReadTransaction, account: &str) -> Result<u64, Error> {
    let balances = read.open_table(BALANCES)?;
    Ok(balances.get(account)?.map_or(0, |balance| balance.value()))
}

fn read_u64(input: &mut dyn Read) -> io::Result<u64> {
    let mut bytes = [0; 8];
    input.read_exact(&mut bytes)?;
    Ok(u64::from_le_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_contract_of_a_state_machine_on_disk() {
        let deposits = ["ada", "ada", "bob", "ada"].map(|account| Deposit { account: account.into(), amount: 5 });
        raft_actor::check_on_disk(
            |directory| Accounts::open(directory.join("db")),
            deposits,
            ["ada", "bob"].map(String::from),
        );
    }
}
