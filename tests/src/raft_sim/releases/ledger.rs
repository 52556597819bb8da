//! The values that all builds of the shop exchange with their clients.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy)]
pub(super) struct Order {
    pub(super) id: u64,
    pub(super) has_key: bool,
    pub(super) has_coupon: bool,
}

pub(super) fn has_receipt(id: u64) -> bool {
    id.is_multiple_of(5)
}

/// The date in microseconds, and a random number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ticket(pub(super) u64, pub(super) u64);

/// What an order has cost. Each build has another fee. The timer of the order leaves such a record too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "SaleTuple", into = "SaleTuple")]
pub(super) struct Sale {
    pub(super) id: u64,
    pub(super) fee: u64,
    /// The number of earlier records in its list.
    pub(super) position: usize,
    pub(super) ticket: Option<Ticket>,
}

/// A sale is stored without the names of its fields, because encoding them would take much of a run.
type SaleTuple = (u64, u64, usize, Option<Ticket>);

impl From<SaleTuple> for Sale {
    fn from((id, fee, position, ticket): SaleTuple) -> Self {
        Self { id, fee, position, ticket }
    }
}

impl From<Sale> for SaleTuple {
    fn from(Sale { id, fee, position, ticket }: Sale) -> Self {
        (id, fee, position, ticket)
    }
}

/// The state of both actors.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Ledger {
    pub(super) sales: Vec<Sale>,
    /// The records of the timers that have fired.
    pub(super) fired: Vec<Sale>,
    /// The tips of which the nested actor has told the shop.
    pub(super) thanked: Vec<u64>,
    /// The sales of which the shop has told the nested actor.
    pub(super) booked: Vec<Sale>,
    /// The tips that clients have given to the nested actor.
    pub(super) tips: Vec<u64>,
    /// The tips whose timers have fired in the nested actor.
    pub(super) paid_out: Vec<u64>,
    /// The sums of the fees, which each actor keeps in the unit of its build.
    pub(super) takings_cents: u64,
    pub(super) booked_cents: u64,
    /// Whether the build that has answered stores cents.
    pub(super) is_migrated: bool,
    /// The sales that another entity had got as messages before this read, if the shop is an entity.
    pub(super) journal: Option<Vec<Sale>>,
}

impl Ledger {
    pub(super) fn of_sales(sales: Vec<Sale>, fired: Vec<Sale>) -> Self {
        let takings_cents = sales.iter().map(|sale| sale.fee * 100).sum();
        Self { sales, fired, takings_cents, ..Self::default() }
    }

    pub(super) fn has_no_waiting_message(&self) -> bool {
        self.journal.as_ref().is_none_or(|journal| journal.len() == self.sales.len())
    }

    pub(super) fn has_no_waiting_timer(&self) -> bool {
        self.fired.len() == self.sales.len() && self.paid_out.len() == self.tips.len()
    }
}

/// Returns the records whose predecessor is of another build. A committed switch lies between the two.
pub(super) fn first_after_switch(records: &[Sale]) -> impl Iterator<Item = &Sale> {
    records.windows(2).filter(|pair| pair[0].fee != pair[1].fee).map(|pair| &pair[1])
}
