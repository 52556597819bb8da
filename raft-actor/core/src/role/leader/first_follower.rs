//! Confirms the reads of clients with a heartbeat to one follower, if that follower and the leader are a quorum.
//!
//! That saves two messages and a wake-up for each read. It only chooses who is asked: a read still needs the replies of a quorum to
//! messages that were sent after it, so no choice here can make a read stale. If the reply is late, the leader asks all followers, and
//! prefers the one that answers first from then on. The regular heartbeats go to all followers as before.

use std::ops::RangeInclusive;
use std::time::Duration;

use super::Leader;
use super::quiescence::Quiescence;
use crate::common_state::CommonState;
use crate::{Effects, NodeId, Round, Time};

/// Over a longer round trip, the saving is too small to risk a second one.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(5);
/// After how many round trips a reply is late.
const LATE_AFTER_ROUND_TRIPS: u32 = 3;
/// Timers are no more precise than this.
const LATE_AFTER_MIN: Duration = Duration::from_millis(1);

#[derive(Debug, Clone)]
pub(super) struct FirstFollower {
    /// The follower that has confirmed the last reads, and its round trip.
    chosen: Option<(NodeId, Duration)>,
    /// The first and the last heartbeat that were last sent at once, and when. A follower's last contact is too coarse for a round trip.
    sent: Option<(RangeInclusive<Round>, Time)>,
    /// Whether a read waits that has to ask all followers.
    pub(super) must_ask_all: bool,
    /// When to ask all followers, because the chosen one has not answered.
    pub(super) ask_all_at: Time,
}

impl Default for FirstFollower {
    fn default() -> Self {
        Self { chosen: None, sent: None, must_ask_all: false, ask_all_at: Time::NEVER }
    }
}

impl FirstFollower {
    pub(super) fn on_heartbeats_sent(&mut self, rounds: RangeInclusive<Round>, now: Time) {
        self.sent = Some((rounds, now));
    }
}

impl Leader {
    /// Notes which follower has just confirmed reads with its reply to the message `confirmed`.
    pub(super) fn choose_first_follower(&mut self, common: &CommonState, confirmed: Round) {
        // Only a reply to the last heartbeats shows a round trip. After any other one, the next read asks all followers.
        let sent = self.first_follower.sent.as_ref().filter(|(rounds, _)| rounds.contains(&confirmed));
        let confirming = self.peers().find(|(_, progress)| progress.acked_round() == confirmed);
        let chosen = confirming.zip(sent).map(|((id, _), (_, sent_at))| (id, common.now.since(*sent_at)));
        self.first_follower.chosen = chosen.filter(|(_, round_trip)| *round_trip <= ROUND_TRIP_MAX);
    }

    /// Sends a heartbeat to the chosen follower. Returns false if all followers have to get one.
    pub(super) fn ask_first_follower(&mut self, common: &mut CommonState, effects: &mut Effects) -> bool {
        let Some((follower, round_trip)) = self.first_follower.chosen else { return false };
        let Some(at) = self.peers.iter().position(|peer| peer.id == follower) else { return false };
        let is_quorum = common.quorum.quorum_value(|id| id == follower || id == common.id) == Some(true);
        let is_active = matches!(self.quiescence, Quiescence::Active { .. });
        if self.first_follower.must_ask_all || !is_quorum || !is_active {
            return false;
        }
        self.reads.on_round_started(self.rounds.last().next());
        self.send_heartbeat(common, at, false, effects);
        self.first_follower.on_heartbeats_sent(self.rounds.last()..=self.rounds.last(), common.now);
        self.first_follower.ask_all_at = common.now.after(LATE_AFTER_MIN.max(round_trip * LATE_AFTER_ROUND_TRIPS));
        true
    }
}
