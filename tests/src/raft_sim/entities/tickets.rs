//! The followers and the workers of tickets, which delete themselves and begin again.

use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::select;
use raft_actor::collections::AskOutbox;
use raft_actor_entities::prelude::*;
use raft_actor_entities::sim::{CheckResult, SimCaller};

use super::clients::{Clients, PATIENCE};
use super::history::require;
use super::post::{Build, EventsAfter, TicketEvent, key_of};

pub(super) const TICKETS: u64 = 2;
const SHIFT: Duration = Duration::from_millis(400);

impl Clients {
    /// Follows a ticket from a punch on, after a pause in which it may have been deleted.
    pub(super) async fn follow<B: Build>(
        &self,
        caller: &SimCaller<B>,
        ticket: u64,
        punch: Stamped<TicketEvent>,
    ) -> CheckResult {
        caller.sleep(Duration::from_millis(caller.between(0..=1_000))).await;
        let events = caller.entity::<B::Ticket>(key_of(ticket)).follow(punch.index, EventsAfter);
        let mut events = pin!(events.take_until(caller.sleep(SHIFT)));
        let mut last = punch.value;
        // The last punch and the last event have the same index.
        last.2 = last.1 == super::post::TICKET_PUNCHES_MAX;
        while let Some(next) = events.next().await {
            let is_right = match &next {
                Ok(next) => !last.2 && (next.event.0, next.event.1) == (last.0, last.1 + 1),
                Err(FollowError::Compacted(_)) => last.2,
                Err(FollowError::Read(_)) => true,
            };
            require(
                is_right,
                "follower_gets_one_whole_life",
                format_args!("at ticket {ticket}, {next:?} follows {last:?}"),
            )?;
            let Ok(next) = next else { break };
            last = next.event;
            self.history().seen_rarely.entity_follower_saw_deletion += u64::from(last.2);
        }
        Ok(())
    }

    /// Runs a worker for a moment.
    pub(super) async fn work<B: Build>(&self, caller: &SimCaller<B>, ticket: u64) {
        let clients = self.clone();
        let options =
            DeliveryOptions::default().claim_for(SHIFT).renew_up_to(Duration::ZERO).retry_delays(SHIFT, SHIFT);
        let worker = caller.entity::<B::Ticket>(key_of(ticket)).deliver_to(options, move |job: Delivery<usize>| {
            clients.history().jobs.insert((ticket, job.id, job.message));
            async { Ok::<(), Retry>(()) }
        });
        select(worker, pin!(caller.sleep(SHIFT))).await;
    }

    pub(super) async fn finish_jobs<B: Build>(&self, caller: &SimCaller<B>) -> CheckResult {
        for ticket in 0..TICKETS {
            let entity = caller.with_timeout(PATIENCE).entity::<B::Ticket>(key_of(ticket));
            while entity.ask(AskOutbox::<usize>::default()).await?.pending > 0 {
                self.work(caller, ticket).await;
            }
        }
        Ok(())
    }
}
