use std::ops::Bound::{Excluded, Unbounded};

use raft_actor::collections::StateMap;
use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Customer {
    email: String,
    plan: String,
    cents: u64,
}

#[replicated]
#[derive(Default)]
struct Billing {
    customers: StateMap<u64, Customer>,
    /// The secondary index. For a value that is not unique, use the pair `(value, id)` as its key.
    by_email: StateMap<String, u64>,
}

#[handlers]
impl Billing {
    /// Inserts or corrects one record. Returns false if another customer has the email address.
    fn put(&mut self, id: u64, customer: Customer) -> bool {
        if self.by_email.get(&customer.email).is_some_and(|owner| *owner != id) {
            return false;
        }
        if let Some(old) = self.customers.insert(id, customer.clone()) {
            self.by_email.remove(&old.email);
        }
        self.by_email.insert(customer.email, id);
        true
    }

    /// Returns the ids of the rows that it refuses. It skips an id that exists, so you can repeat an import.
    fn import(&mut self, rows: Vec<(u64, Customer)>) -> Vec<u64> {
        let mut refused = Vec::new();
        for (id, customer) in rows {
            if !self.customers.contains_key(&id) && !self.put(id, customer) {
                refused.push(id);
            }
        }
        refused
    }

    fn find(&self, email: String) -> Option<(u64, Customer)> {
        let id = *self.by_email.get(&email)?;
        Some((id, self.customers.get(&id)?.clone()))
    }

    /// Returns the next 100 records. Pass the last id of a page to get the page after it.
    fn page(&self, after: Option<u64>) -> Vec<(u64, Customer)> {
        let records = self.customers.range((after.map_or(Unbounded, Excluded), Unbounded));
        records.take(100).map(|(id, customer)| (*id, customer.clone())).collect()
    }
}

#[actix::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = LocalCluster::<Billing>::start(3).await?;
    let billing = cluster.node(1);

    // Import existing rows in batches. Your program reads them with its usual driver for Postgres.
    let row = |id| (id, Customer { email: format!("{id}@example.org"), plan: "free".into(), cents: 0 });
    let rows: Vec<_> = (1..=2_500).map(row).collect();
    for batch in rows.chunks(1_000) {
        let refused = billing.import(batch.to_vec()).await?;
        assert!(refused.is_empty(), "{refused:?}");
    }

    // Correct one record.
    let (id, customer) = billing.find("7@example.org".into()).await?.ok_or("no such customer")?;
    assert!(billing.put(id, Customer { email: "ada@example.org".into(), ..customer }).await?);
    assert_eq!(billing.find("7@example.org".into()).await?, None);

    let first = billing.page(None).await?;
    let second = billing.page(first.last().map(|(id, _)| *id)).await?;
    assert_eq!((first[6].1.email.as_str(), second[0].0), ("ada@example.org", 101));
    Ok(())
}
