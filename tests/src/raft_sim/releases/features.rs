//! The features that a seed turns on and off.

use std::time::Duration;

use raft_simulator::SimRng;

use super::migrations::{FlawKind, MigrationFlaw};
use super::shops::Build;
use crate::raft_sim::RunConfig;

/// Where the program keeps its state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Kind {
    #[default]
    Actor,
    OnDisk,
    /// Each of several groups has the actor.
    Groups,
    Entities,
}

impl Kind {
    /// Returns whether the shops are the actor, which has receipts, coupons, a feed and a nested actor.
    pub(super) fn has_all_features(self) -> bool {
        matches!(self, Self::Actor | Self::Groups)
    }
}

/// The executables of the founders.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Beginning {
    #[default]
    OneBuild,
    /// The program still allows mixed builds.
    MixedBuilds,
    /// It allows them, and one member has got another state.
    OddMember,
    /// Some founders have compiled the first build themselves.
    SeparateCompilations,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Features {
    pub(super) kind: Kind,
    /// The number of shops. Each has a group or a shard of its own, and only the first one gets tips and watchers.
    pub(super) shops: usize,
    pub(super) voters: u64,
    pub(super) beginning: Beginning,
    /// Whether a member is down while the first build is to take charge.
    pub(super) has_absent_member: bool,
    /// The fee of the build that cannot read its own state.
    pub(super) unreadable_fee: Option<u64>,
    /// Whether the operator also has builds that migrate the state. They exist only with dates, which saves compiling them twice.
    pub(super) migrates: bool,
    pub(super) migration_flaw: Option<MigrationFlaw>,
    pub(super) is_supervised: bool,
    /// The fee of the build that panics in some calls and timers. Only a supervised program has one, because a panic would halt all
    /// members of any other.
    pub(super) panicking_fee: Option<u64>,
    pub(super) has_nested_actor: bool,
    pub(super) has_feed: bool,
    pub(super) has_waiting_reads: bool,
    pub(super) has_dates: bool,
    pub(super) has_coupons: bool,
    /// Whether bits flip on the disks, if the run has that kind of fault.
    pub(super) flips_bits: bool,
    pub(super) replaces_disks: bool,
    /// How long each handler takes after the faults. If it takes no time, no rehearsal is under way when a leader begins to hold commands.
    pub(super) handler_time: Duration,
}

impl Features {
    pub(super) fn draw(chance: &mut SimRng, voters: u64) -> Self {
        let is_supervised = chance.happens(750_000);
        let panics = is_supervised && chance.happens(600_000);
        let panicking = *chance.pick(&Build::RELEASES);
        let unreadable = *chance.pick(&Build::RELEASES);
        let migrates = chance.happens(350_000);
        let kind = *chance.pick(&[FlawKind::Panics, FlawKind::DiffersInEachRun, FlawKind::DiffersOnEachNode]);
        // A single voter has no other result to compare. Two voters become one while a disk is replaced.
        let can_notice_flaw = kind != FlawKind::DiffersOnEachNode || voters >= 3;
        let has_flaw = migrates && can_notice_flaw && chance.happens(600_000);
        Self {
            kind: Kind::Actor,
            shops: 1,
            voters,
            migrates,
            migration_flaw: has_flaw.then_some(MigrationFlaw { kind, from_sales: *chance.pick(&[0, 30, 60, 100]) }),
            beginning: *chance.pick(&[Beginning::OneBuild, Beginning::MixedBuilds, Beginning::SeparateCompilations]),
            has_absent_member: chance.happens(300_000),
            unreadable_fee: chance.happens(300_000).then_some(unreadable.fee()),
            is_supervised,
            panicking_fee: panics.then_some(panicking.fee()),
            has_nested_actor: chance.happens(500_000),
            has_feed: chance.happens(500_000),
            has_waiting_reads: chance.happens(500_000),
            has_dates: migrates || chance.happens(350_000),
            has_coupons: chance.happens(700_000),
            flips_bits: chance.happens(600_000),
            replaces_disks: chance.happens(700_000),
            handler_time: Duration::from_micros(*chance.pick(&[0, 500, 2_000])),
        }
    }

    /// Leaves the features that the kind of state of this run can have.
    pub(super) fn for_kind_of(self, run: &RunConfig) -> Self {
        let with_simple_builds = Self { migrates: false, migration_flaw: None, unreadable_fee: None, ..self };
        let plain = Self {
            is_supervised: false,
            panicking_fee: None,
            has_nested_actor: false,
            has_feed: false,
            has_waiting_reads: false,
            has_dates: false,
            has_coupons: false,
            ..with_simple_builds
        };
        if run.entities {
            Self { kind: Kind::Entities, shops: 2 + usize::from(run.seed.is_multiple_of(3)), ..plain }
        } else if run.on_disk {
            Self { kind: Kind::OnDisk, ..plain }
        } else if run.groups > 1 {
            // The operator cannot add a new disk to several groups.
            let shops = run.groups as usize;
            Self { kind: Kind::Groups, shops, flips_bits: false, replaces_disks: false, ..with_simple_builds }
        } else if run.seed % 6 == 5 && self.voters >= 3 && self.unreadable_fee.is_none() {
            Self { beginning: Beginning::OddMember, has_absent_member: false, ..self }
        } else {
            self
        }
    }

    /// Returns the shop that gets the order with this id.
    pub(super) fn shop_of(self, id: u64) -> usize {
        id as usize % self.shops
    }

    /// Returns the builds that the operator may want in charge.
    pub(super) fn releases(self) -> impl Iterator<Item = Build> {
        let migrating: &[Build] = if self.migrates { &Build::MIGRATING } else { &[] };
        Build::RELEASES.into_iter().chain(migrating.iter().copied())
    }

    pub(super) fn panics(self, build: Build) -> bool {
        self.panicking_fee == Some(build.fee())
    }

    pub(super) fn is_unreadable(self, build: Build) -> bool {
        self.unreadable_fee == Some(build.fee())
    }

    /// Returns whether the operator has to replace this build in the end.
    pub(super) fn has_bug(self, build: Build) -> bool {
        self.panics(build) || self.is_unreadable(build)
    }

    /// Returns whether this order panics in the build with the bugs.
    pub(super) fn has_fatal_call(self, id: u64) -> bool {
        self.panicking_fee.is_some() && id % 11 == 3
    }

    /// Returns whether the timer of this order panics in the build with the bugs.
    pub(super) fn has_fatal_timer(self, id: u64) -> bool {
        self.panicking_fee.is_some() && id % 37 == 20
    }
}
