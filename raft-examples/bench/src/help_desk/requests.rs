//! The requests to a help desk, which are the same for all variants.

use std::cell::Cell;
use std::rc::Rc;

use futures_util::future::try_join_all;

use crate::http_client::HttpClient;
use crate::options::ReadKind;
use crate::target_system::Target;
use crate::write_counter::Payload;

/// The tickets of each tenant come in a row, so that the id of a ticket tells its tenant.
const TENANTS: u64 = 10;
/// Each title has one of these many common words, and five rare ones. So a tenant with 2 000 tickets has two pages for each common word.
const COMMON_WORDS: u64 = 20;
const RARE_WORDS: u64 = 5_000;
/// The number of clients that open the first tickets.
const FILLERS: u64 = 128;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Request {
    /// Up to 50 tickets with a word, from a cursor on.
    Page,
    /// Closes or reopens a ticket.
    Change,
    /// Opens a ticket with six words, so the desk grows during these runs.
    Open,
}

/// The clients of one desk. Clones share their connections and their count.
#[derive(Clone)]
pub(super) struct Customers {
    http: HttpClient,
    pub(super) request: Request,
    tickets_per_tenant: u64,
    sent: Rc<Cell<u64>>,
}

/// Returns a number that looks random (the last step of SplitMix64).
fn scatter(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

impl Customers {
    /// Opens this many tickets, rounded up to the same number for each tenant.
    pub(super) async fn fill(http: HttpClient, tickets: u64) -> Result<Self, String> {
        let tickets_per_tenant = tickets.div_ceil(TENANTS);
        let this = Self { http, request: Request::Open, tickets_per_tenant, sent: Rc::default() };
        for tenant in 0..TENANTS {
            let fill = async |_| {
                while this.sent.get() < (tenant + 1) * tickets_per_tenant {
                    this.open(tenant, this.next_number()).await?;
                }
                Ok::<_, String>(())
            };
            try_join_all((0..FILLERS).map(fill)).await?;
        }
        Ok(this)
    }

    fn next_number(&self) -> u64 {
        scatter(self.sent.replace(self.sent.get() + 1))
    }

    async fn open(&self, tenant: u64, number: u64) -> Result<(), String> {
        let rare = Vec::from_iter((1..=5).map(|step| format!("word{}", scatter(number ^ step) % RARE_WORDS)));
        let body = format!(r#"{{"title":"Topic{}: {}"}}"#, number % COMMON_WORDS, rare.join(" "));
        self.http.send_json(&format!("POST /tenants/{tenant}/tickets"), &body).await
    }

    async fn send(&self) -> Result<(), String> {
        let number = self.next_number();
        let tenant = (number >> 32) % TENANTS;
        let first_id = tenant * self.tickets_per_tenant + 1;
        match self.request {
            Request::Open => self.open(tenant, number).await,
            Request::Change => {
                let id = first_id + number % self.tickets_per_tenant;
                let body = if number >> 63 == 0 { r#"{"status":"open"}"# } else { r#"{"status":"closed"}"# };
                self.http.send_json(&format!("PATCH /tenants/{tenant}/tickets/{id}"), body).await
            }
            Request::Page => {
                // In the last quarter of a tenant's tickets, a page is full at both default sizes.
                let before = first_id + self.tickets_per_tenant - (number >> 8) % self.tickets_per_tenant.div_ceil(4);
                let line = format!("GET /tenants/{tenant}/tickets?word=topic{}&before={before}", number % COMMON_WORDS);
                self.http.request(&line, &[], &[200]).await
            }
        }
    }
}

impl Target for Customers {
    async fn write(&self, _: Payload) -> Result<(), String> {
        self.send().await
    }

    async fn write_many(&self, _: Payload, writes: usize) -> Result<(), String> {
        try_join_all((0..writes).map(|_| self.send())).await.map(drop)
    }

    async fn read(&self, _: ReadKind) -> Result<(), String> {
        self.send().await
    }
}
