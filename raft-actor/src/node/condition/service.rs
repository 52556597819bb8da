//! A member's state of service, and the questions that its parts ask about it.
//!
//! Only this file names the states. Each question has a `match` without a wildcard, so a new state does not compile until every
//! question has an answer for it.
//!
//! **This view lags behind the state machine's own, on purpose.** The state machine decides whether it serves (`ServiceState` in
//! `state_machine/runner/service_state.rs`). It may run on another thread, and the node never waits for it, because that would delay
//! heartbeats and votes. So the member learns of each change from a notice, later but in order.
//!
//! - After the state machine has stopped serving, the member may still give it entries and reads. That is safe, because the state machine
//!   tests its own state before it applies an entry, answers a caller or takes a snapshot. It fails those callers, or gives their reads back.
//! - After the state machine has begun to serve again, the member still refuses or forwards requests. That only costs time. If a snapshot
//!   is about to replace the state, the member even waits for that snapshot, because it would otherwise send entries that follow the
//!   wrong state.
//!
//! The core lags by one more step: the member tells it with `MachineInput::CannotApply` and `CanApply` whether it may campaign.

use raft_actor_core::LogIndex;

use crate::builds::StandbyProgress;
use crate::handle::{Fault, FaultCause};

/// What a member knows of its state machine. In every state, the member votes, stores the log and forwards writes.
#[derive(Debug)]
pub(in crate::node) enum Service {
    Serving,
    /// It applies the log, but the [verdict](crate::verdict) of a check has not named its state.
    Diverged(Box<Fault>),
    /// It has halted before the entry of a repair, and needs the state of that repair's source.
    AwaitsRepair(Box<Fault>),
    /// It has halted before a command that another build may apply in another way, and needs a snapshot that covers the command.
    AwaitsSnapshot(Box<Fault>),
    /// It has halted before a command that its build cannot decode.
    Undecodable(Box<Fault>),
    /// It has halted because its replay has not reached a recorded state, or its snapshot has lost values.
    ReplayDiffers(Box<Fault>),
    /// It has halted because a handler has panicked.
    Panicked(Box<Fault>),
    /// Another build is in charge, and the state machine has followed the log this far.
    Standby(Box<StandbyProgress>),
    /// The state machine of a standby has taken charge. The member acts as a standby until it [resumes](Self::resume).
    TakingCharge,
    /// The state machine has taken charge, and has halted or diverged before the member has resumed. The snapshot for which the member
    /// waits ends this state.
    StoppedStandby {
        /// The state that the member would have if it were no standby.
        stop: Box<Service>,
        /// `Some` if that snapshot has already made the state machine a standby again.
        progress: Option<Box<StandbyProgress>>,
    },
}

/// How a member gets past the entry of a repair from another member.
#[derive(Debug)]
pub(in crate::node) enum WayPastRepair<'a> {
    /// It needs no help, because it reaches the entry, or already fetches snapshots.
    ByItself,
    /// It will never reach the entry, so it has to be told to fetch the state.
    ByFetching,
    /// No state can help, because its build cannot decode this entry.
    None(&'a Fault),
}

/// The changes of the state.
impl Service {
    /// Returns the state of a member that starts as a standby, or with an entry that it cannot apply, or with neither.
    pub(in crate::node) fn at_start(standby: Option<StandbyProgress>, cannot_apply: Option<Fault>) -> Self {
        match (standby, cannot_apply) {
            (Some(progress), _) => Self::Standby(Box::new(progress)),
            (None, Some(entry)) => Self::stopped_at(entry),
            (None, None) => Self::Serving,
        }
    }

    fn stopped_at(entry: Fault) -> Self {
        let entry = Box::new(entry);
        match entry.cause {
            FaultCause::Diverged => Self::Diverged(entry),
            FaultCause::AwaitsRepair => Self::AwaitsRepair(entry),
            FaultCause::AwaitsSnapshot => Self::AwaitsSnapshot(entry),
            FaultCause::Undecodable => Self::Undecodable(entry),
            FaultCause::ReplayDiffers => Self::ReplayDiffers(entry),
            FaultCause::Panicked => Self::Panicked(entry),
        }
    }

    fn copy_progress(&self) -> Option<Box<StandbyProgress>> {
        self.standby_progress().cloned().map(Box::new)
    }

    /// The state machine has halted or diverged at this entry.
    pub(in crate::node) fn stop_at(&mut self, entry: Fault) {
        let stop = Self::stopped_at(Fault { follows_verdict: self.has_rejected_state(), ..entry });
        *self = if self.is_standby() {
            Self::StoppedStandby { stop: Box::new(stop), progress: self.copy_progress() }
        } else {
            stop
        };
    }

    /// The state that had diverged is the right one after all.
    pub(in crate::node) fn end_divergence(&mut self) {
        *self = match self.copy_progress() {
            Some(progress) => Self::Standby(progress),
            None if self.is_standby() => Self::TakingCharge,
            None => Self::Serving,
        };
    }

    /// The state machine is a standby, and has come this far.
    pub(in crate::node) fn stand_by(&mut self, progress: StandbyProgress) {
        let progress = Box::new(progress);
        if let Self::StoppedStandby { progress: known, .. } = self {
            *known = Some(progress);
        } else {
            *self = Self::Standby(progress);
        }
    }

    /// The state machine has a state in which its own build is in charge.
    pub(in crate::node) fn take_charge(&mut self) {
        if let Self::StoppedStandby { progress, .. } = self {
            *progress = None;
        } else if self.is_standby() {
            *self = Self::TakingCharge;
        }
    }

    /// The member gives its state machine the entries after its present state again. That ends every reason to serve nothing, unless
    /// another build is in charge of that state.
    pub(in crate::node) fn resume(&mut self) {
        *self = match self.copy_progress() {
            Some(progress) => Self::Standby(progress),
            None => Self::Serving,
        };
    }
}

/// What the member reports.
impl Service {
    /// Returns whether the state machine applies commands and answers callers.
    pub(in crate::node) fn serves(&self) -> bool {
        match self {
            Self::Serving => true,
            // Its answers may be wrong.
            Self::Diverged(_) => false,
            // Its answers would be stale.
            Self::AwaitsRepair(_) | Self::AwaitsSnapshot(_) => false,
            Self::Undecodable(_) | Self::ReplayDiffers(_) | Self::Panicked(_) => false,
            // It gets no commands.
            Self::Standby(_) | Self::TakingCharge | Self::StoppedStandby { .. } => false,
        }
    }

    /// Returns whether the state machine follows the log. Otherwise no part may wait for it, and a leader knows no log time.
    pub(in crate::node) fn applies_entries(&self) -> bool {
        match self {
            Self::Serving => true,
            // It has to reach the next check, or the entry of a repair.
            Self::Diverged(_) => true,
            // It has halted.
            Self::AwaitsRepair(_) | Self::AwaitsSnapshot(_) => false,
            Self::Undecodable(_) | Self::ReplayDiffers(_) | Self::Panicked(_) => false,
            // A standby passes neutral entries, but the core does not learn of that.
            Self::Standby(_) | Self::TakingCharge | Self::StoppedStandby { .. } => false,
        }
    }

    /// Returns the fault that the status and the errors of callers name.
    pub(in crate::node) fn cannot_apply(&self) -> Option<&Fault> {
        match self {
            Self::Serving => None,
            Self::Diverged(entry) | Self::AwaitsRepair(entry) | Self::AwaitsSnapshot(entry) => Some(entry),
            Self::Undecodable(entry) | Self::ReplayDiffers(entry) | Self::Panicked(entry) => Some(entry),
            // Standing by is no fault, and the leader serves its callers.
            Self::Standby(_) | Self::TakingCharge => None,
            Self::StoppedStandby { stop, .. } => stop.cannot_apply(),
        }
    }

    /// Returns whether the member has a [fault](Self::cannot_apply). It then does not campaign, so it may name a leader that is long gone.
    pub(in crate::node) fn has_fault(&self) -> bool {
        self.cannot_apply().is_some()
    }

    /// Returns the [fault](Self::cannot_apply), if it has this cause.
    pub(in crate::node) fn fault_of(&self, cause: FaultCause) -> Option<&Fault> {
        let entry = self.cannot_apply()?;
        if entry.cause == cause { Some(entry) } else { None }
    }

    pub(in crate::node) fn has_diverged(&self) -> bool {
        self.fault_of(FaultCause::Diverged).is_some()
    }

    /// Returns whether a verdict has stopped the member, also if it has halted since then. Its snapshot may have that state.
    pub(in crate::node) fn has_rejected_state(&self) -> bool {
        self.has_diverged() || self.cannot_apply().is_some_and(|entry| entry.follows_verdict)
    }

    /// Returns the text that tells an operator why the state machine applies nothing.
    pub(in crate::node) fn describe_halt(&self) -> Option<String> {
        if self.applies_entries() {
            return None;
        }
        Some(match self.cannot_apply() {
            Some(entry) => entry.explanation().to_string(),
            None => "it is a standby".to_owned(),
        })
    }

    /// Returns whether the member acts as a standby, and shows itself as one.
    pub(in crate::node) fn is_standby(&self) -> bool {
        match self {
            Self::Standby(_) => true,
            // The state machine gets no commands before the member has resumed.
            Self::TakingCharge | Self::StoppedStandby { .. } => true,
            // The state machine has met no switch to another build.
            Self::Serving | Self::Diverged(_) | Self::AwaitsRepair(_) | Self::AwaitsSnapshot(_) => false,
            Self::Undecodable(_) | Self::ReplayDiffers(_) | Self::Panicked(_) => false,
        }
    }

    /// Returns how far the state machine has come, while another build is in charge of its state.
    pub(in crate::node) fn standby_progress(&self) -> Option<&StandbyProgress> {
        match self {
            Self::Standby(progress) => Some(progress),
            Self::StoppedStandby { progress, .. } => progress.as_deref(),
            // Its own build is in charge by now.
            Self::TakingCharge => None,
            // It is no standby.
            Self::Serving | Self::Diverged(_) | Self::AwaitsRepair(_) | Self::AwaitsSnapshot(_) => None,
            Self::Undecodable(_) | Self::ReplayDiffers(_) | Self::Panicked(_) => None,
        }
    }
}

/// What the member may do with requests.
impl Service {
    /// Returns whether a leader may put commands into the log. `needs_own_state`: whether it has to be able to run them itself.
    pub(super) fn may_propose(&self, needs_own_state: bool) -> bool {
        match self {
            Self::Serving => true,
            // The members with a newer build can apply the commands.
            Self::Undecodable(_) => !needs_own_state,
            // A member whose state may be wrong leads only to pass on its log.
            Self::Diverged(_) | Self::ReplayDiffers(_) | Self::Panicked(_) => false,
            // So does a member whose state is about to be replaced.
            Self::AwaitsRepair(_) | Self::AwaitsSnapshot(_) => false,
            // A command would follow the last stored state, and so prevent the switch.
            Self::Standby(_) | Self::TakingCharge | Self::StoppedStandby { .. } => false,
        }
    }

    /// Returns whether the member is a full leader if the core leads: it confirms reads, and tells the application that it leads.
    pub(in crate::node) fn may_act_as_leader(&self) -> bool {
        match self {
            Self::Serving => true,
            // The read index needs no state, and the core gives the leadership away by itself.
            Self::Diverged(_) | Self::AwaitsRepair(_) | Self::AwaitsSnapshot(_) => true,
            Self::Undecodable(_) | Self::ReplayDiffers(_) | Self::Panicked(_) => true,
            // A standby leads only to commit a switch. Another standby that is ready, or gives a backup, relies on a leader that serves.
            Self::Standby(_) | Self::TakingCharge | Self::StoppedStandby { .. } => false,
        }
    }

    /// Returns whether the member campaigns only while no voter serves. `only_hands_over`: whether it was started only to give its state
    /// to the next build.
    pub(in crate::node) fn leads_as_last_resort(&self, only_hands_over: bool) -> bool {
        match self {
            Self::Serving => only_hands_over,
            // The group must still commit a switch.
            Self::Standby(_) | Self::TakingCharge | Self::StoppedStandby { .. } => true,
            // The core has been told that the member cannot apply, and the lack of a serving voter does not change that.
            Self::Diverged(_) | Self::AwaitsRepair(_) | Self::AwaitsSnapshot(_) => false,
            Self::Undecodable(_) | Self::ReplayDiffers(_) | Self::Panicked(_) => false,
        }
    }

    /// Returns whether the leader runs this member's queries, including its local and waiting reads.
    pub(in crate::node) fn passes_queries_on(&self) -> bool {
        match self {
            Self::Serving => false,
            // If no state has a majority, most callers would find no other node that serves.
            Self::Diverged(entry) => entry.passes_queries_on,
            // The callers get the fault as their error, so that they turn to another node.
            Self::AwaitsRepair(_) | Self::AwaitsSnapshot(_) => false,
            Self::Undecodable(_) | Self::ReplayDiffers(_) | Self::Panicked(_) => false,
            // A standby has to answer its callers during a rollout, but its state is stale.
            Self::Standby(_) | Self::TakingCharge | Self::StoppedStandby { .. } => true,
        }
    }

    /// Returns whether the state machine will do nothing more with the entries through `through`. `applied`: the core's applied index.
    pub(in crate::node) fn has_finished(&self, through: LogIndex, applied: LogIndex) -> bool {
        // One of these entries may put a standby in charge, and only its snapshot would tell the next build of that.
        let has_scanned = |progress: &StandbyProgress| progress.is_blocked || progress.scanned >= through;
        match self {
            Self::Serving | Self::Diverged(_) => applied >= through,
            // It has halted.
            Self::AwaitsRepair(_) | Self::AwaitsSnapshot(_) => true,
            Self::Undecodable(_) | Self::ReplayDiffers(_) | Self::Panicked(_) => true,
            Self::Standby(progress) | Self::StoppedStandby { progress: Some(progress), .. } => has_scanned(progress),
            // It gets the entries again when the member resumes.
            Self::TakingCharge | Self::StoppedStandby { progress: None, .. } => false,
        }
    }
}

/// What the member may do with its state.
impl Service {
    /// Returns whether the member gets a new snapshot from its leader, and not from its own state machine.
    pub(in crate::node) fn only_fetches_snapshots(&self) -> bool {
        match self {
            Self::Serving | Self::Diverged(_) => false,
            // The state machine decides whether it can still save its state.
            Self::AwaitsRepair(_) | Self::AwaitsSnapshot(_) => false,
            Self::Undecodable(_) | Self::ReplayDiffers(_) | Self::Panicked(_) => false,
            // Its build must not save a state of which another build is in charge.
            Self::Standby(_) | Self::TakingCharge | Self::StoppedStandby { .. } => true,
        }
    }

    /// Returns whether the member sends its snapshot to a member that [fetches](crate::node::snapshot_fetch) one.
    pub(in crate::node) fn may_give_state(&self) -> bool {
        match self {
            Self::Serving => true,
            // Unless a verdict has rejected it, its state only ends early. If it gave nothing, the sources of two repairs would wait for
            // each other.
            Self::AwaitsRepair(_) | Self::AwaitsSnapshot(_) => !self.has_rejected_state(),
            // Its state may be wrong, or its build does not fit the log.
            Self::Diverged(_) | Self::Undecodable(_) | Self::ReplayDiffers(_) | Self::Panicked(_) => false,
            // After a stop of all members, a standby may have the only copy of the last state.
            Self::Standby(_) | Self::TakingCharge => true,
            Self::StoppedStandby { stop, .. } => stop.may_give_state(),
        }
    }

    /// Returns whether the member names its snapshot in its reports, so that standbys fetch it.
    pub(in crate::node) fn may_offer_snapshot(&self) -> bool {
        match self {
            Self::Serving | Self::TakingCharge => true,
            Self::Standby(progress) => !progress.is_rejected,
            // The next build must not begin with a state that is wrong, or is about to be replaced.
            Self::Diverged(_) | Self::AwaitsRepair(_) | Self::AwaitsSnapshot(_) => false,
            Self::Undecodable(_) | Self::ReplayDiffers(_) | Self::Panicked(_) | Self::StoppedStandby { .. } => false,
        }
    }

    /// Returns whether a leader sends its snapshot to a follower that lacks the entries in it.
    pub(in crate::node) fn may_send_snapshot_as_leader(&self) -> bool {
        match self {
            Self::Serving | Self::TakingCharge => true,
            // A member that has diverged leads only to pass on its log, and must not pass on its state.
            Self::Diverged(_) => false,
            // Its snapshot is older than the halt, but may be younger than a verdict.
            Self::AwaitsRepair(_) | Self::AwaitsSnapshot(_) => !self.has_rejected_state(),
            Self::Undecodable(_) | Self::ReplayDiffers(_) | Self::Panicked(_) => !self.has_rejected_state(),
            Self::Standby(progress) => !progress.is_rejected,
            Self::StoppedStandby { progress: Some(progress), .. } if progress.is_rejected => false,
            Self::StoppedStandby { stop, .. } => stop.may_send_snapshot_as_leader(),
        }
    }

    pub(in crate::node) fn way_past_repair(&self) -> WayPastRepair<'_> {
        match self {
            // It halts at the entry, and then fetches the state.
            Self::Serving | Self::Diverged(_) => WayPastRepair::ByItself,
            // It fetches snapshots already.
            Self::AwaitsRepair(_) | Self::AwaitsSnapshot(_) | Self::Standby(_) | Self::TakingCharge => {
                WayPastRepair::ByItself
            }
            // It has halted before the entry, and has nothing to wait for.
            Self::ReplayDiffers(_) | Self::Panicked(_) => WayPastRepair::ByFetching,
            Self::Undecodable(entry) => WayPastRepair::None(entry),
            Self::StoppedStandby { stop, .. } => stop.way_past_repair(),
        }
    }
}
