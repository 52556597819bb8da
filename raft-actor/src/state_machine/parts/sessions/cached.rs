//! The sessions as the state machine uses them, with copies of the values that every command needs.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use raft_actor_core::{LogIndex, LogPosition, prefetch};

use super::{Calendar, DuplicateCheck, Sessions, SharedSessions};
use crate::builds::{Charge, Switch};
use crate::clock::unix_millis;
use crate::history::{HistoryId, IndexGaps};
use crate::state_machine::api::apply_context::ApplyContext;
use crate::state_machine::api::date_and_random::DateAndSeed;
use crate::state_machine::api::needs::Needs;
use crate::state_machine::api::query_context::QueryContext;
use crate::state_machine::formats::entry::{DateEntry, StampedSession, Tick};
use crate::state_machine::formats::versions::Versions;

/// The shared sessions. The other fields are copies of their values, which can be read without the lock.
pub(crate) struct CachedSessions {
    shared: SharedSessions,
    /// The log time of the entry that is being applied, in milliseconds.
    time_ms: u64,
    /// The version of commands and the revision that the group uses at that entry.
    versions: Versions,
    gaps: IndexGaps,
    history: HistoryId,
    calendar: Option<Arc<Calendar>>,
    has_build_in_charge: bool,
}

impl CachedSessions {
    pub(crate) fn new(shared: SharedSessions) -> Self {
        let sessions = shared.lock();
        let time_ms = sessions.time_ms();
        let versions = sessions.versions();
        let gaps = sessions.gaps.clone();
        let history = sessions.history;
        let calendar = sessions.calendar.clone();
        let has_build_in_charge = sessions.charge.release.is_some();
        drop(sessions);
        Self { shared, time_ms, versions, gaps, history, calendar, has_build_in_charge }
    }

    /// Applies the switch at this index, and returns the new charge. That ends a trial.
    pub(crate) fn enter_switch(&mut self, switch: &Switch, index: LogIndex) -> Charge {
        let charge = switch.charge_at(index);
        self.has_build_in_charge = charge.release.is_some();
        let mut sessions = self.shared.lock();
        sessions.charge = charge.clone();
        sessions.loaded_by = None;
        charge
    }

    pub(crate) fn has_build_in_charge(&self) -> bool {
        self.has_build_in_charge
    }

    /// Continues with the sessions of a snapshot.
    pub(crate) fn replace(&mut self, by: Sessions) {
        self.shared.lock().replace(by);
        *self = Self::new(self.shared.clone());
    }

    #[inline]
    pub(crate) fn shared(&self) -> &SharedSessions {
        &self.shared
    }

    #[inline]
    pub(crate) fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// Returns whether an entry with a time stamp was applied. A leader writes one before the group's first command.
    pub(crate) fn has_time_begun(&self) -> bool {
        self.time_ms > 0
    }

    #[inline]
    pub(crate) fn versions(&self) -> Versions {
        self.versions
    }

    pub(crate) fn gaps(&self) -> &IndexGaps {
        &self.gaps
    }

    #[inline]
    pub(crate) fn apply_context<'a>(&self, position: LogPosition) -> ApplyContext<'a> {
        let ctx = ApplyContext::new(position, Duration::from_millis(self.time_ms), self.versions.commands);
        ctx.with_revision(self.versions.revision).with_history(self.history)
    }

    #[inline]
    pub(crate) fn query_context(&self, applied: LogIndex) -> QueryContext {
        let mut ctx = QueryContext::new(applied, Duration::from_millis(self.time_ms), self.versions.commands);
        ctx.history = self.history;
        ctx.date_ms =
            self.calendar.as_ref().and_then(|calendar| std::num::NonZeroU64::new(calendar.date_ms(self.time_ms)));
        ctx.with_revision(self.versions.revision)
    }

    /// Moves on the time that later commands see. The caller passes it on to the sessions, which a snapshot stores.
    fn pass_time(&mut self, time_ms: u64) {
        self.time_ms = self.time_ms.max(time_ms);
    }

    /// Moves the log time on for an entry that changes no session. A member that loads a snapshot must continue from that time too.
    pub(crate) fn skip_to(&mut self, time_ms: u64) {
        self.pass_time(time_ms);
        self.shared.lock().time_ms = self.time_ms;
    }

    /// Moves the log time on, and forgets the clients and keys whose time is over. Returns whether a client has taken the
    /// [tick's name](Tick::as_keep_alive), so that its session was extended.
    pub(crate) fn tick(&mut self, tick: &Tick<'_>) -> bool {
        self.keep_alive(&tick.as_keep_alive())
    }

    /// See [`Sessions::keep_alive`].
    pub(crate) fn keep_alive(&mut self, session: &StampedSession<'_>) -> bool {
        self.pass_time(session.stamp.time_ms);
        self.shared.lock().keep_alive(&session.header, session.stamp)
    }

    /// See [`Sessions::look_up`].
    pub(crate) fn look_up(&mut self, session: &StampedSession<'_>) -> DuplicateCheck {
        self.pass_time(session.stamp.time_ms);
        self.shared.lock().look_up(&session.header, session.stamp)
    }

    /// Remembers the answer to a new command. Returns the revisions that the sessions now ask for.
    pub(crate) fn remember(&mut self, session: &StampedSession<'_>, answer: Bytes) -> Needs {
        let mut sessions = self.shared.lock();
        sessions.remember(session.header.client, session.header.sequence, answer);
        let mut needs = Needs::rules_of(sessions.wanted_revision());
        if session.header.is_ordered() {
            needs.add(Needs::ORDERED_CALLS);
        }
        needs
    }

    /// Raises the versions that the group uses. Returns whether one of them is higher than before.
    pub(crate) fn raise_versions(&mut self, versions: Versions) -> bool {
        self.shared.lock().raise_versions(versions);
        let has_risen = versions.exceeds(self.versions);
        self.versions = self.versions.highest(versions);
        has_risen
    }

    pub(crate) fn name_history(&mut self, history: HistoryId) {
        self.history = history;
        self.shared.lock().history = history;
    }

    pub(crate) fn history(&self) -> HistoryId {
        self.history
    }

    pub(crate) fn date_and_seed(&self) -> Option<DateAndSeed> {
        Some(self.calendar.as_ref()?.date_and_seed(self.time_ms))
    }

    pub(crate) fn apply_date(&mut self, entry: &DateEntry) {
        self.set_calendar(Calendar::after(self.calendar.as_deref(), entry, self.time_ms));
    }

    /// Lets no later command have an earlier date than this.
    pub(crate) fn raise_date_to(&mut self, seen: SystemTime) {
        if let Some(mut calendar) = self.calendar.as_deref().copied() {
            calendar.raise_floor(unix_millis(seen));
            self.set_calendar(calendar);
        }
    }

    fn set_calendar(&mut self, calendar: Calendar) {
        self.calendar = Some(Arc::new(calendar));
        self.shared.lock().calendar.clone_from(&self.calendar);
    }

    /// Asks the processor for the memory of the sessions.
    #[inline]
    pub(crate) fn prefetch(&self) {
        prefetch::value(&*self.shared.0);
    }
}
