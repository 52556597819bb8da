//! Decides when a leader writes a [preamble](crate::state_machine::Preamble).
//!
//! A database computes the date of a command from the last preamble and the log time. The log time stands still without a leader,
//! so each leader writes a preamble before its first command. It writes another one when its clock has been set, when
//! its disk has become so low that deletions need a limit, and when an older build has come or gone.
//!
//! While [no majority agrees](crate::clock_rule) with the leader's clock, each batch of commands gets a preamble with the last
//! date. So that date stands still.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::Time;

use crate::clock::Clock;
use crate::clock_rule::{LeadersDate, OwnClock};
use crate::node::MemberSetup;
use crate::node::context::PartContext;
use crate::node::snapshots::disk_space;
use crate::node::time::log_time::LogTime;
use crate::revision;
use crate::state_machine::entry::PreambleEntry;
use crate::state_machine::snapshots::SnapshotStore;
use crate::state_machine::{SharedBacklog, Versions};

/// Maximum difference between the leader's clock and the date of its commands, in milliseconds.
const DRIFT_MS_MAX: u64 = 100;
/// How long a seed is used. A backup contains the seed, so its reader can predict random numbers for this long.
const SEED_LIFETIME: Duration = Duration::from_secs(60);

/// What a leader's clock has shown when it wrote the date and a seed.
#[derive(Clone, Copy)]
pub(super) struct DateReading {
    /// The date at log time zero. It is negative if the clock has been set back to 1970.
    origin_ms: i128,
    at: Time,
}

impl DateReading {
    pub(super) fn new(unix_ms: u64, time_ms: u64, at: Time) -> Self {
        Self { origin_ms: i128::from(unix_ms) - i128::from(time_ms), at }
    }

    /// Returns whether the date and the seed need no renewal yet.
    pub(super) fn is_valid_at(self, present: Self) -> bool {
        self.origin_ms.abs_diff(present.origin_ms) <= DRIFT_MS_MAX.into() && present.at.since(self.at) < SEED_LIFETIME
    }
}

/// The preambles of a group whose state machine wants them.
pub(super) struct Preambles {
    note: Bytes,
    /// The note while a member may have an older build, and whether one may.
    note_beside_older_builds: Option<Bytes>,
    has_older_build: bool,
    clock: Clock,
    snapshots: SnapshotStore,
    revision: u32,
    /// What the last preamble has said of the free space.
    scarcity: u8,
    /// Whether this leader has appended a preamble.
    has_appended: bool,
    /// The reading in the last preamble that this leader has proposed.
    last: Option<DateReading>,
    /// The last date that this leader has given to commands, in milliseconds since 1970.
    reached_ms: Option<u64>,
    /// Has the date of the last entry that the database has applied.
    backlog: Option<Arc<SharedBacklog>>,
}

impl Preambles {
    /// Returns `None` if the state machine wants no preambles.
    pub(super) fn new(setup: &MemberSetup) -> Option<Self> {
        let (_, in_use) = setup.sessions.time_and_version();
        Some(Self {
            note: setup.preamble_note.clone()?,
            note_beside_older_builds: setup.migration_hooks.note_beside_older_builds.clone(),
            has_older_build: false,
            clock: setup.links.streams.clock.clone(),
            snapshots: setup.links.streams.snapshots.clone(),
            revision: in_use.revision,
            scarcity: 0,
            has_appended: false,
            last: None,
            reached_ms: None,
            backlog: setup.backlog.clone(),
        })
    }

    /// Chooses the note for the next commands. If it is another one, they need a preamble.
    pub(super) fn choose_note(&mut self, has_older_build: bool) {
        if self.note_beside_older_builds.is_some() && self.has_older_build != has_older_build {
            self.has_older_build = has_older_build;
            self.last = None;
        }
    }

    /// Returns the preamble that must precede the next commands, if they need one.
    pub(super) fn before_commands(&mut self, cx: &PartContext<'_>, log_time: &mut LogTime) -> Option<Vec<u8>> {
        // A leader that applies nothing knows no log time, and must not impose its note on the members that do.
        if !(self.revision >= revision::PREAMBLES || self.has_appended) || !cx.service().applies_entries() {
            return None;
        }
        let present = DateReading::new(self.next_date_ms(cx), log_time.time_ms(cx.now), cx.now);
        let stands_still = cx.condition.clock_agreement().is_disputed();
        if !stands_still
            && self.last.is_some_and(|last| last.is_valid_at(present))
            && self.scarcity == self.measure_scarcity(cx)
        {
            return None;
        }
        Some(self.write(cx, log_time, Versions { commands: 0, revision: revision::PREAMBLES }, self.last.is_none()))
    }

    /// Returns the preamble that raises the versions, if the revision allows one.
    pub(super) fn with_versions(
        &mut self,
        cx: &PartContext<'_>,
        log_time: &mut LogTime,
        versions: Versions,
    ) -> Option<Vec<u8>> {
        (versions.revision >= revision::PREAMBLES).then(|| self.write(cx, log_time, versions, true))
    }

    /// Returns the date that the group has reached, if this leader knows one.
    pub(super) fn last_date_ms(&self) -> Option<u64> {
        self.reached_ms.or_else(|| self.backlog.as_ref()?.database_date_ms())
    }

    /// Returns the date of the next commands.
    fn next_date_ms(&mut self, cx: &PartContext<'_>) -> u64 {
        let date_ms = match cx.condition.clock_agreement().date(OwnClock::from(&self.clock)) {
            LeadersDate::Runs(unix_ms) => unix_ms,
            LeadersDate::StandsStill { first_ms } => self.last_date_ms().unwrap_or(first_ms),
        };
        self.reached_ms = Some(date_ms);
        date_ms
    }

    fn measure_scarcity(&self, cx: &PartContext<'_>) -> u8 {
        let is_low = self.revision >= revision::SQL_FUNCTIONS && disk_space::is_full(cx);
        is_low.then(|| self.snapshots.scarce_bytes(1)).flatten().map_or(0, |free| free.max(1).ilog2() as u8 + 1)
    }

    fn write(&mut self, cx: &PartContext<'_>, log_time: &mut LogTime, versions: Versions, has_note: bool) -> Vec<u8> {
        self.scarcity = self.measure_scarcity(cx);
        let time_ms = log_time.stamp_own_entry(cx.now);
        let unix_ms = self.next_date_ms(cx);
        let note = match &self.note_beside_older_builds {
            Some(note) if self.has_older_build => note,
            Some(_) | None => &self.note,
        };
        let note = if has_note { &note[..] } else { &[] };
        self.last = Some(DateReading::new(unix_ms, time_ms, cx.now));
        PreambleEntry { versions, time_ms, unix_ms, scarcity: self.scarcity, seed: self.clock.seed(), note }.encode()
    }

    /// The core has appended or refused the entries that were just proposed.
    pub(super) fn on_proposed(&mut self, is_appended: bool) {
        if !is_appended {
            self.last = None;
        }
        self.has_appended |= self.last.is_some();
    }

    pub(super) fn on_applied(&mut self, in_use: Versions) {
        self.revision = in_use.revision;
    }

    pub(super) fn on_role_change(&mut self) {
        self.has_appended = false;
        self.reached_ms = None;
        self.last = None;
    }
}
