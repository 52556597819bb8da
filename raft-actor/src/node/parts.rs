//! The parts of a member that an ordinary write does not need, and when they run.
//!
//! Such a part runs only if it was used, if its deadline has passed, or while it [watches](Part::watches) the core. So a
//! write neither runs its code nor reads its memory. Using a part marks it, so no caller can forget that.
//!
//! To add a feature, write a struct with private fields, implement [`Part`] for it, and add one line to the list at the
//! end of this file. If the line ends in `=> run(..)`, the part has a method `run`, which ends what has timed out and does
//! the work that is due. It may be called at any time, and gets the context and the fields of [`Lent`] that the line names.

use raft_actor_core::{LogIndex, NodeId, Role, Term, Time};

use super::context::PartContext;
use super::status::StatusPublisher;
use super::{
    MemberSetup, MembersChanged, builds, membership, repairs, requests, shutdown, snapshot_fetch, snapshots, speed,
    state_checks, time,
};
use crate::handle::{ClientQueue, StopReason};
use crate::transport::Outbound;

/// The state of one feature of a member.
pub(super) trait Part {
    fn from_setup(setup: &MemberSetup) -> Self;

    /// Returns when the part has to run again at the latest.
    fn next_deadline(&self, _cx: &PartContext<'_>) -> Time {
        Time::NEVER
    }

    /// Returns whether the part waits for something that any step may bring. It then runs in each turn of its member.
    fn watches(&self, _cx: &PartContext<'_>) -> bool {
        false
    }

    /// The member has another role, or the group has another leader.
    fn on_role_change(&mut self, _change: &RoleChange) {}

    /// The log has another latest configuration, or that one is committed now.
    fn on_members_change(&mut self, _change: &MembersChanged) {}

    /// Messages to a peer are being lost.
    fn on_peer_lost(&mut self, _peer: NodeId) {}

    /// The member stops for good. The part must answer all its callers.
    fn on_stop(&mut self, _reason: &StopReason) {}
}

/// The role and the leader that a member has from `now` on.
pub(super) struct RoleChange {
    pub(super) role: Role,
    pub(super) term: Term,
    pub(super) leader: Option<NodeId>,
    /// The index of this member's no-op, if it was elected.
    pub(super) noop: Option<LogIndex>,
    pub(super) now: Time,
}

/// What the member can lend to a part that runs. No part gets the whole of it.
pub(super) struct Lent<'a> {
    pub(super) status: &'a mut StatusPublisher,
    pub(super) log_time: &'a time::log_time::LogTime,
    pub(super) own_speed: &'a speed::OwnSpeed,
    pub(super) queue: &'a ClientQueue,
    pub(super) outbound: &'a dyn Outbound,
    pub(super) leader_has: LogIndex,
    pub(super) first_leader: Option<crate::catch_up::LeaderProgress>,
    pub(super) apply: &'a super::apply::ApplyProgress,
}

/// A set of parts, with one bit for each.
type PartSet = u32;

/// The parts of a member, and which of them have to run.
pub(super) struct Parts {
    /// The parts that run at the next opportunity.
    due: PartSet,
    /// The parts that have run since their deadlines were computed.
    have_run: PartSet,
    watching: PartSet,
    /// The earliest deadline of any part.
    earliest: Time,
    all: Box<AllParts>,
}

impl Parts {
    pub(super) fn new(setup: &MemberSetup) -> Self {
        Self { due: ALL, have_run: 0, watching: 0, earliest: Time::NEVER, all: Box::new(AllParts::new(setup)) }
    }

    /// Lets all parts run, after a rare event that may concern any of them.
    pub(super) fn mark_all(&mut self) {
        self.due = ALL;
    }

    /// Lets the part `builds` run, after an event that concerns only a standby.
    pub(super) fn mark_builds(&mut self) {
        self.due |= 1 << Number::builds as usize;
    }

    /// Lets the part `repairs` run whenever the fetching does. A step that waits for a snapshot then notices its timeout sooner.
    pub(super) fn mark_repairs_while_fetching(&mut self) {
        if self.is_due(Number::snapshot_fetch as usize) {
            self.due |= 1 << Number::repairs as usize;
        }
    }

    /// Adds the parts that watch the core, and those whose deadline has passed. Returns whether any part has to run.
    pub(super) fn find_due(&mut self, now: Time) -> bool {
        self.due |= self.watching;
        if now >= self.earliest {
            let passed = self.all.deadlines.iter().enumerate().filter(|(_, deadline)| **deadline <= now);
            passed.for_each(|(number, _)| self.due |= 1 << number);
        }
        self.due != 0
    }

    pub(super) fn is_due(&self, number: usize) -> bool {
        self.due & 1 << number != 0
    }

    /// Runs the part with this number.
    pub(super) fn run(&mut self, number: usize, cx: &mut PartContext<'_>, lent: Lent<'_>) {
        self.due &= !(1 << number);
        self.have_run |= 1 << number;
        self.all.run(number, cx, lent);
    }

    /// Returns when a part has to run next. A part that was used after it has run stays due, until its deadline or the
    /// member's next turn.
    pub(super) fn next_deadline(&mut self, cx: &PartContext<'_>) -> Time {
        let changed = std::mem::take(&mut self.have_run) | self.due;
        if changed != 0 {
            for number in (0..COUNT).filter(|number| changed & 1 << number != 0) {
                let (deadline, watches) = self.all.plan(number, cx);
                self.all.deadlines[number] = deadline;
                self.watching = self.watching & !(1 << number) | PartSet::from(watches) << number;
            }
            self.earliest = self.all.deadlines.into_iter().fold(Time::NEVER, Time::min);
        }
        self.earliest
    }
}

/// Defines a method of `Parts` for each part, and passes events to all parts, without dynamic dispatch.
macro_rules! parts {
    ($($field:ident: $part:ty $(=> run($($lent:ident),*))?,)*) => {
        #[expect(non_camel_case_types, reason = "the variants number the fields")]
        enum Number {
            $($field,)*
        }

        /// The number of parts.
        pub(super) const COUNT: usize = [$(Number::$field),*].len();
        const ALL: PartSet = (1 << COUNT) - 1;

        struct AllParts {
            deadlines: [Time; COUNT],
            $($field: $part,)*
        }

        impl AllParts {
            fn new(setup: &MemberSetup) -> Self {
                Self { deadlines: [Time::NEVER; COUNT], $($field: Part::from_setup(setup),)* }
            }

            fn run(&mut self, number: usize, cx: &mut PartContext<'_>, lent: Lent<'_>) {
                $($(if number == Number::$field as usize {
                    self.$field.run(cx $(, lent.$lent)*);
                })?)*
            }

            fn plan(&self, number: usize, cx: &PartContext<'_>) -> (Time, bool) {
                $(if number == Number::$field as usize {
                    return (self.$field.next_deadline(cx), self.$field.watches(cx));
                })*
                (Time::NEVER, false)
            }
        }

        impl Parts {
            $(pub(super) fn $field(&mut self) -> &mut $part {
                self.due |= 1 << Number::$field as usize;
                &mut self.all.$field
            })*

            pub(super) fn on_role_change(&mut self, change: &RoleChange) {
                $(self.$field().on_role_change(change);)*
            }

            pub(super) fn on_members_change(&mut self, change: &MembersChanged) {
                $(self.$field().on_members_change(change);)*
            }

            pub(super) fn on_peer_lost(&mut self, peer: NodeId) {
                $(self.$field().on_peer_lost(peer);)*
            }

            pub(super) fn on_stop(&mut self, reason: &StopReason) {
                $(self.$field().on_stop(reason);)*
            }
        }
    };
}

// The parts run in this order. It decides which message leaves first, so changing it changes the hashes of simulations.
parts! {
    snapshot_transfers: snapshots::transfers::SnapshotTransfers,
    snapshots: snapshots::Snapshots => run(apply),
    forwarding: requests::forwarding::Forwarding => run(),
    changes: membership::changes::Changes => run(status),
    leadership: membership::leadership::LeadershipTransfers => run(),
    peer_addresses: membership::peer_addresses::PeerAddresses => run(outbound),
    introductions: membership::introductions::Introductions => run(status),
    autopilot: membership::autopilot::AutopilotDriver => run(),
    removal: membership::removal::OwnRemovalState => run(status),
    leader_only: requests::leader_only::WritesHeldAtLeader => run(),
    machine_alarm: time::alarm::MachineAlarm => run(log_time),
    rehearsals: requests::rehearsals::Rehearsals => run(status),
    waiting_reads: requests::waiting_reads::WaitingReads => run(leader_has),
    speeds: speed::Speeds => run(own_speed, status),
    precedences: membership::precedences::ShownPrecedences => run(status),
    leader_spread: membership::leader_spread::LeaderSpread => run(),
    state_checks: state_checks::StateChecks => run(queue, status),
    repairs: repairs::Repairs => run(),
    snapshot_fetch: snapshot_fetch::SnapshotFetch => run(apply),
    builds: builds::Builds => run(apply, status, log_time),
    new_members: snapshots::new_members::NewMembers,
    quiet_snapshots: snapshots::quiet::QuietSnapshots => run(apply),
    local_reads: requests::local_reads::LocalReads => run(queue, first_leader),
    lost_files: membership::lost_files::LostFileQuestions => run(),
    clock_check: time::clock_check::ClockCheck => run(),
    clock_poll: time::clock_poll::ClockPoll => run(status),
    job_failures: requests::job_failures::JobFailureQuestions => run(),
    shutdown: shutdown::Shutdown,
}
