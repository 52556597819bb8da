//! A replicated actor with timers, an outbox and a feed. Released builds have written its logs and snapshots, so its
//! fields, its messages, their order and their effects must never change.

use std::time::Duration;

use actix::Message;
use raft_actor::collections::OutboxStep;
use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// The state. Its journal records everything in order, so that a build which applies a log differently gets another one.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Shop {
    journal: Vec<JournalLine>,
    shipping: Timers<Shipping>,
    billing: Timers<Billing>,
    mail: Outbox<String>,
    news: Feed<String>,
}

/// The index and the log time in milliseconds of a command, and what it did.
pub(super) type JournalLine = (u64, u64, String);

// The fields and the variants are not in the order of their names, and `SetTimers` has a third order. So each rule for
// equal deadlines gives another journal.
replicated_actor!(Shop {
    commands { set_timers: SetTimers, send: SendMail, note_mail: NoteMail, publish: Publish }
    queries { journal: AskJournal, news: NewsAfter }
    timers { shipping, billing }
    outboxes { mail: String }
});

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Message)]
#[rtype(result = "()")]
enum Shipping {
    Pack,
    Label,
    Dispatch,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Message)]
#[rtype(result = "()")]
enum Billing {
    Remind,
    Charge(u8),
    Quote,
}

const SHIPPING: [Shipping; 3] = [Shipping::Label, Shipping::Dispatch, Shipping::Pack];
const BILLING: [Billing; 4] = [Billing::Charge(10), Billing::Remind, Billing::Charge(2), Billing::Quote];

/// Sets all timers to the same deadline, so many milliseconds from now. Only `Quote` is due a millisecond earlier.
#[derive(Serialize, Deserialize, Message)]
#[rtype(result = "()")]
pub(super) struct SetTimers(pub(super) u64);

/// Pushes so many messages into the outbox. Returns the id and the text of those that fit.
#[derive(Serialize, Deserialize, Message)]
#[rtype(result = "Vec<(u64, String)>")]
pub(super) struct SendMail(pub(super) u64);

/// Writes into the journal what the outbox counts, and what workers would claim now.
#[derive(Serialize, Deserialize, Message)]
#[rtype(result = "()")]
pub(super) struct NoteMail;

/// Pushes so many events into the feed.
#[derive(Serialize, Deserialize, Message)]
#[rtype(result = "()")]
pub(super) struct Publish(pub(super) u64);

/// Returns the journal, and the name and the deadline in milliseconds of each pending timer.
#[derive(Serialize, Deserialize, Message)]
#[rtype(result = "(Vec<JournalLine>, Vec<(String, u64)>)")]
pub(super) struct AskJournal;

#[derive(Serialize, Deserialize, Message)]
#[rtype(result = "FeedPage<String>")]
pub(super) struct NewsAfter(pub(super) LogIndex);

/// Returns the command of a worker that reports an attempt, claims a message, or both. An attempt is its id, its number,
/// and the delay in milliseconds if it has failed.
pub(super) fn worker_step(finished: Option<(u64, u32, Option<u64>)>, claim_ms: Option<u64>) -> OutboxStep<String> {
    let finished =
        finished.map(|(id, attempt, retry_ms)| json!({ "id": id, "attempt": attempt, "retry_ms": retry_ms }));
    serde_json::from_value(json!({ "finished": finished, "claim_ms": claim_ms })).expect("released logs have this form")
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).expect("a short time")
}

impl Shop {
    pub(super) fn new() -> Self {
        let (journal, shipping, billing) = Default::default();
        Self { journal, shipping, billing, mail: Outbox::with_capacity(6), news: Feed::with_limits(10, 1 << 20) }
    }

    fn record(&mut self, text: String, ctx: &ApplyContext<'_>) {
        self.journal.push((ctx.index().get(), millis(ctx.time()), text));
    }
}

impl Update<SetTimers> for Shop {
    fn update(&mut self, SetTimers(delay_ms): SetTimers, ctx: &mut ApplyContext<'_>) {
        for key in BILLING {
            let delay_ms = delay_ms - u64::from(key == Billing::Quote);
            self.billing.set(key, Duration::from_millis(delay_ms), ctx);
        }
        for key in SHIPPING {
            self.shipping.set(key, Duration::from_millis(delay_ms), ctx);
        }
    }
}

impl Update<Shipping> for Shop {
    fn update(&mut self, timer: Shipping, ctx: &mut ApplyContext<'_>) {
        self.record(format!("{timer:?}"), ctx);
    }
}

impl Update<Billing> for Shop {
    fn update(&mut self, timer: Billing, ctx: &mut ApplyContext<'_>) {
        self.record(format!("{timer:?}"), ctx);
    }
}

impl Update<SendMail> for Shop {
    fn update(&mut self, SendMail(count): SendMail, ctx: &mut ApplyContext<'_>) -> Vec<(u64, String)> {
        let mut accepted = Vec::new();
        for number in 0..count {
            let text = format!("mail {}.{number}", ctx.index());
            let pushed = self.mail.push(text.clone(), ctx).map_err(|full| full.capacity);
            self.record(format!("{text}: {pushed:?}"), ctx);
            accepted.extend(pushed.map(|id| (id, text)));
        }
        accepted
    }
}

impl Update<NoteMail> for Shop {
    fn update(&mut self, _: NoteMail, ctx: &mut ApplyContext<'_>) {
        let (mut copy, status) = (self.mail.clone(), self.mail.status());
        let claims = (0..status.ready).filter_map(|_| copy.step(worker_step(None, Some(1_000)), ctx));
        let claims: Vec<_> = claims.map(|delivery| (delivery.id, delivery.attempt)).collect();
        let next_ms = self.mail.next_deadline().map(millis);
        self.record(
            format!("{} of {} pending, ready {claims:?}, next {next_ms:?}", status.pending, status.pushed),
            ctx,
        );
    }
}

impl Update<Publish> for Shop {
    fn update(&mut self, Publish(count): Publish, ctx: &mut ApplyContext<'_>) {
        for number in 0..count {
            self.news.push(format!("news {}.{number}", ctx.index()), ctx);
        }
    }
}

impl Answer<AskJournal> for Shop {
    fn answer(&self, _: AskJournal, _: &QueryContext) -> (Vec<JournalLine>, Vec<(String, u64)>) {
        let shipping = SHIPPING.iter().map(|key| (format!("{key:?}"), self.shipping.deadline(key)));
        let billing = BILLING.iter().map(|key| (format!("{key:?}"), self.billing.deadline(key)));
        let pending = shipping.chain(billing).filter_map(|(name, deadline)| Some((name, millis(deadline?))));
        (self.journal.clone(), pending.collect())
    }
}

impl Answer<NewsAfter> for Shop {
    fn answer(&self, NewsAfter(after): NewsAfter, _: &QueryContext) -> FeedPage<String> {
        self.news.after(after, |_| true)
    }
}
