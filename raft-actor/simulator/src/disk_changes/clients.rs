//! The state machine and its clients. Each answer is the whole state, so it shows every lost or foreign write.

use std::time::Duration;

use raft_actor::{ApplyContext, StateMachine};
use serde::{Deserialize, Serialize};

use super::checks::Checks;
use super::{ServerId, TenantId, World};

/// A write: the tenant of its client, and a number of its own.
pub(super) type Record = (TenantId, u32);

/// The list of all writes.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Journal(Vec<Record>);

impl StateMachine for Journal {
    type Command = Record;
    type Response = Vec<Record>;
    type Query = ();
    type Answer = Vec<Record>;

    fn apply(&mut self, _: &mut ApplyContext<'_>, record: Record) -> Vec<Record> {
        self.0.push(record);
        self.0.clone()
    }

    fn query(&self, (): ()) -> Vec<Record> {
        self.0.clone()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Request {
    Write,
    Read,
    LeaseRead,
    LocalRead,
}

impl World {
    /// Sends requests to some members on this server, also if it was replaced or their tenant was deleted.
    pub(super) fn send_requests(&mut self, server: ServerId) {
        let Some(program) = self.running(server).map(|process| process.program.clone()) else { return };
        for (group, handle) in program.handles.borrow().iter() {
            let Some(tenant) = self.checks.lock().tenant_of(server, *group) else { continue };
            let request = *self.chance.pick(&[Request::Write, Request::Read, Request::LeaseRead, Request::LocalRead]);
            let kind = [Request::Read, Request::Write].iter().position(|kind| self.is_calm && *kind == request);
            let is_due = kind.is_some_and(|kind| !self.checks.lock().histories[tenant].served[kind].contains(&server));
            if !self.percent(if is_due {
                60
            } else if self.is_calm {
                0
            } else {
                self.habits.request_percent
            }) {
                continue;
            }
            let handle = handle.with_timeout(Duration::from_secs(1));
            let checks = self.checks.clone();
            let record = (tenant, self.chance.number() as u32);
            let seen = checks.lock().histories[tenant].journal.len();
            let Some(process) = self.running(server) else { return };
            process.tasks.spawn(async move {
                let (answer, length_min) = match request {
                    Request::Write => (handle.write(record).await.ok(), seen + 1),
                    Request::Read => (handle.read(()).await.ok(), seen),
                    Request::LeaseRead => (handle.read_lease(()).await.ok(), seen),
                    Request::LocalRead => (handle.read_local(()).await.ok(), 0),
                };
                let Some(answer) = answer else { return };
                let checks = &mut *checks.lock();
                *(if request == Request::Write { &mut checks.acked_writes } else { &mut checks.answered_reads }) += 1;
                if let Some(kind) = kind {
                    checks.histories[tenant].served[kind].insert(server);
                }
                if request == Request::Write && answer.last() != Some(&record) {
                    checks.flag("no_write_is_lost", server, format!("acknowledges {record:?} with {answer:?}"));
                }
                checks.on_answer(server, tenant, answer, length_min);
            });
        }
    }
}

impl Checks {
    fn on_answer(&mut self, server: ServerId, tenant: TenantId, answer: Vec<Record>, length_min: usize) {
        let known = &mut self.histories[tenant].journal;
        let invariant = if answer.iter().any(|(of, _)| *of != tenant) {
            "tenants_stay_apart"
        } else if answer.iter().zip(&*known).any(|(one, other)| one != other) {
            "no_write_is_lost"
        } else if answer.len() < length_min {
            "no_read_is_stale"
        } else {
            return known.extend(answer.into_iter().skip(known.len()));
        };
        let what = format!("answers {answer:?} to tenant {tenant}, whose clients have seen {known:?}");
        self.flag(invariant, server, what);
    }
}
